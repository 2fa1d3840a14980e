//! Second copies while format 4 is active. From format 5 on, the leader announces none.

use std::sync::Arc;
use std::time::Duration;

use content_exchange::{ContentExchange, ImageToKeep};
use image::Peers;
use task_runtime::Runtime;
use timing::Backoff;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Number of times that a node tries to get an image that it should keep for a service.
const KEEP_ATTEMPTS_MAX: u32 = 8;
const KEEP_BACKOFF: Backoff = Backoff { min: Duration::from_secs(10), max: Duration::from_secs(30 * 60) };

/// Pulls the images that this node has to keep for services.
pub(crate) async fn keep_images(
    runtime: Arc<Runtime>,
    peers: ContentExchange,
    mut images: mpsc::Receiver<ImageToKeep>,
) {
    let mut pulls = JoinSet::new();
    loop {
        tokio::select! {
            image = images.recv() => match image {
                Some(image) => drop(pulls.spawn(keep_image(runtime.clone(), peers.clone(), image))),
                None => return,
            },
            Some(_ended) = pulls.join_next() => {}
        }
    }
}

async fn keep_image(
    runtime: Arc<Runtime>,
    peers: ContentExchange,
    ImageToKeep { service_id, image }: ImageToKeep,
) {
    for attempt in 1..=KEEP_ATTEMPTS_MAX {
        let inventory = runtime.images.watch_inventory();
        match runtime.keep_announced_image(&service_id, &image).await {
            Ok(id) => {
                // The leader notices the removal of a copy only after it has learned of that copy.
                if inventory.has_changed().unwrap_or(false) {
                    peers.announce().await;
                }
                if runtime.images.find(&id.to_string()).is_some() {
                    return;
                }
            }
            Err(error) => {
                tracing::warn!(image, service = service_id, %error, "cannot keep an image of a service")
            }
        }
        tokio::time::sleep(KEEP_BACKOFF.after(attempt)).await;
    }
}
