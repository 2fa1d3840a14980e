//! Waits for the copies of images.

use std::time::{Duration, Instant};

use client::Context;
use engine_json::Explanation;
use format::escape;

use super::{POLL, poll};

/// The time for which a command waits for copies. They are no condition of its success.
const COPY_TIMEOUT: Duration = Duration::from_secs(300);
/// The time after which a wait for copies is mentioned.
const NOTICE_DELAY: Duration = Duration::from_secs(10);

/// Waits until two nodes hold the images of these services, and otherwise warns.
pub(crate) async fn wait_for_copies(context: &mut Context, services: &[&str], is_quiet: bool) {
    let (started, mut needs_notice) = (Instant::now(), !is_quiet);
    for service in services {
        loop {
            let Explanation { name, missing_copies, .. } =
                poll::explanation(context, service).await.unwrap_or_default();
            if !missing_copies.iter().any(|copy| copy.in_progress) || started.elapsed() >= COPY_TIMEOUT {
                for copy in missing_copies {
                    context
                        .console
                        .write_error_line(&format!("WARNING: {name}: {}", escape::line(&copy.reason)));
                }
                break;
            }
            if started.elapsed() >= NOTICE_DELAY && std::mem::take(&mut needs_notice) {
                context
                    .console
                    .write_error_line(&format!("Waiting for nodes to copy the images of {name}..."));
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
