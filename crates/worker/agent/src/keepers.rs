//! Fetches the images that this node has to keep, and reports their states.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{EndCause, KeeperState, KeptImageId};
use timing::Backoff;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use wire::assignment::{AssignedImage, Assignment, AssignmentItem, ItemKey, KeeperReport};
use wire::pb;

use crate::runtime::Runtime;
use crate::session;

const CONCURRENT_FETCHES_MAX: usize = 16;
/// The pause after a failed attempt.
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(300) };
/// The interval at which a report is repeated until managers have stored it.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The queue of the latest session.
type Outbox = Option<mpsc::WeakSender<pb::AgentMessage>>;

/// An [`ImageFetcher`] for each assigned image.
pub(crate) struct Keepers {
    runtime: Arc<dyn Runtime>,
    assigned: BTreeMap<KeptImageId, (watch::Sender<Arc<AssignedImage>>, AbortHandle)>,
    running: JoinSet<()>,
    permits: Arc<Semaphore>,
    outbox: watch::Sender<Outbox>,
}

impl Keepers {
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self {
            runtime,
            assigned: BTreeMap::new(),
            running: JoinSet::new(),
            permits: Arc::new(Semaphore::new(CONCURRENT_FETCHES_MAX)),
            outbox: watch::Sender::default(),
        }
    }

    /// Sends reports to a new session, whose first assignment causes them.
    pub fn report_to(&self, outbox: &mpsc::Sender<pb::AgentMessage>) {
        self.outbox.send_replace(Some(outbox.downgrade()));
    }

    /// Starts, updates and stops keepers.
    pub fn apply(&mut self, assignment: &Assignment) {
        let mut released =
            if assignment.sequence == 0 { std::mem::take(&mut self.assigned) } else { BTreeMap::new() };
        for key in &assignment.removed {
            if let ItemKey::Image(id) = key {
                released.extend(self.assigned.remove_entry(id));
            }
        }
        for item in &assignment.put {
            let AssignmentItem::Image(image) = item else { continue };
            self.assigned.extend(released.remove_entry(&image.id));
            match self.assigned.get(&image.id) {
                Some((sender, _)) => drop(sender.send_replace(image.clone())),
                None => self.start(image),
            }
        }
        released.values().for_each(|(_, keeper)| keeper.abort());
        while self.running.try_join_next().is_some() {}
    }

    fn start(&mut self, image: &Arc<AssignedImage>) {
        let (sender, assigned) = watch::channel(image.clone());
        let keeper = ImageFetcher { assigned, outbox: self.outbox.subscribe() };
        let handle = self.running.spawn(keeper.run(self.runtime.clone(), self.permits.clone()));
        self.assigned.insert(image.id, (sender, handle));
    }
}

/// The work on one image.
struct ImageFetcher {
    assigned: watch::Receiver<Arc<AssignedImage>>,
    outbox: watch::Receiver<Outbox>,
}

impl ImageFetcher {
    async fn run(mut self, runtime: Arc<dyn Runtime>, permits: Arc<Semaphore>) {
        let mut backoff = BACKOFF.min;
        loop {
            let permit = permits.acquire().await;
            let image = self.assigned.borrow().clone();
            let result = runtime.keep_image(&image).await;
            drop(permit);
            let report = |state| KeeperReport {
                image: image.id,
                requested_at: image.requested_at,
                state,
                is_in_registry: false,
                is_foreign: false,
            };
            match result {
                Ok(held) => {
                    backoff = BACKOFF.min;
                    let success = KeeperReport {
                        is_in_registry: held.is_in_registry,
                        is_foreign: held.is_foreign,
                        ..report(KeeperState::Held)
                    };
                    tokio::select! {
                        () = self.report_until_outdated(&image, success) => continue,
                        () = runtime.wait_for_image_removal(&held.id) => {}
                    }
                }
                // It had no credentials. These come once managers know that the copy is missing.
                Err(_) if image.state == KeeperState::Held => {}
                Err(error) => {
                    if !image.state.is_failed() {
                        tracing::info!(image = %image.name, %error, "cannot fetch an image to keep, retrying");
                    }
                    let cause = error.cause.unwrap_or(EndCause::ImageUnavailable);
                    let failure = report(KeeperState::Failed { message: error.message, cause });
                    let pause = backoff.mul_f64(1.0 - rand::random::<f64>() / 4.0);
                    backoff = BACKOFF.next(backoff);
                    tokio::select! {
                        () = self.report_until_outdated(&image, failure) => backoff = BACKOFF.min,
                        _ = timeout(pause, runtime.wait_for_image(&image.name)) => continue,
                    }
                    self.send(&report(KeeperState::Wanted)).await;
                    continue;
                }
            }
            // The pause lets the release of an image arrive that was removed together with its service.
            let _elapsed =
                timeout(backoff, self.report_until_outdated(&image, report(KeeperState::Wanted))).await;
            backoff = BACKOFF.next(backoff);
        }
    }

    /// Sends a report whenever managers have another state. Returns when the assignment calls for another attempt.
    async fn report_until_outdated(&mut self, attempted: &AssignedImage, report: KeeperReport) {
        loop {
            let latest = self.assigned.borrow_and_update().clone();
            if (latest.requested_at, latest.resolved) != (attempted.requested_at, attempted.resolved)
                || (report.state != KeeperState::Held
                    && !latest.credentials.is_empty()
                    && latest.credentials != attempted.credentials)
            {
                return;
            }
            let is_stored = latest.state.is_equivalent(&report.state);
            if !is_stored {
                self.send(&report).await;
            }
            tokio::select! {
                Ok(()) = self.assigned.changed() => {}
                () = sleep(REPORT_INTERVAL), if !is_stored => {}
                else => std::future::pending::<()>().await,
            }
        }
    }

    async fn send(&self, report: &KeeperReport) {
        let outbox = self.outbox.borrow().as_ref().and_then(mpsc::WeakSender::upgrade);
        if let Some(outbox) = outbox {
            let _session_ended =
                outbox.send(session::message(pb::agent_message::Kind::Keeper(report.into()))).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Version;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn report_is_repeated_until_it_is_stored_or_outdated() {
        let id = KeptImageId::from_bits(1);
        let image = |request, state| AssignedImage {
            id,
            name: "shop".into(),
            resolved: None,
            requested_at: Version(request),
            state,
            credentials: Vec::new(),
        };
        let attempted = image(1, KeeperState::Wanted);

        for (request, stored, reports) in
            [(1, KeeperState::Wanted, 2), (1, KeeperState::Held, 0), (2, KeeperState::Wanted, 0)]
        {
            let (outbox, sent) = mpsc::channel(8);
            let (_sender, assigned) = watch::channel(Arc::new(image(request, stored)));
            let mut keeper = ImageFetcher { assigned, outbox: watch::channel(Some(outbox.downgrade())).1 };
            let held = KeeperReport {
                image: id,
                requested_at: Version(1),
                state: KeeperState::Held,
                is_in_registry: false,
                is_foreign: false,
            };

            let ended =
                timeout(REPORT_INTERVAL * 3 / 2, keeper.report_until_outdated(&attempted, held)).await;

            assert_eq!((sent.len(), ended.is_ok()), (reports, request == 2));
        }
    }
}
