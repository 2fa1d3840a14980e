//! The loop of each manager, which starts the jobs of the plan.

use std::sync::OnceLock;
use std::time::Duration;

use consensus::Proposer;
use control::Control;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use model::BackupSubject;
use node_client::NodeClient;
use store::{Change, View};
use tokio::time::{Instant, sleep};

use crate::Backups;
use crate::attempt::Attempt;
use crate::plan::{Local, Plan, plan, writable_target};
use crate::records::record_changes;

/// The pause between two passes over the view, and what each service adds to it.
const DEBOUNCE: Duration = Duration::from_millis(200);
const DEBOUNCE_PER_SERVICE: Duration = Duration::from_micros(400);
/// The pause between two checks of the target, and its minimum per volume, each of which costs a few requests.
const CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);
const CHECK_INTERVAL_PER_VOLUME: Duration = Duration::from_secs(10);

/// A job that has ended.
enum FinishedJob {
    File { pause: Duration },
    Requests,
    Attempt(Vec<BackupSubject>),
}

impl Backups {
    /// Makes backups until the manager stops.
    pub async fn run_controller(self, control: Control, nodes: NodeClient) {
        self.steps.send_modify(|steps| steps.clear());
        if let Some(files) = self.files() {
            files.start(&control).await;
        }
        tokio::select! {
            biased;
            () = self.run_jobs(&control, &nodes) => {}
            () = reconcile_records(control.proposer()) => {}
            () = self.check_target_periodically(&control) => {}
        }
    }

    async fn check_target_periodically(&self, control: &Control) {
        loop {
            let volume_count = u32::try_from(control.view().backup_records().count()).unwrap_or(u32::MAX);
            sleep(CHECK_INTERVAL.max(CHECK_INTERVAL_PER_VOLUME.saturating_mul(volume_count))).await;
            let is_responsible =
                control.proposer().status().is_leader() && writable_target(&control.view()).is_some();
            if is_responsible && let Err(error) = self.check_target(control).await {
                tracing::debug!(%error, "cannot store the result of a check of the backup target");
            }
        }
    }

    async fn run_jobs(&self, control: &Control, nodes: &NodeClient) {
        let proposer = control.proposer();
        let mut pending: FuturesUnordered<BoxFuture<'_, FinishedJob>> = FuturesUnordered::new();
        let (mut local, mut file_due_at) = (Local::default(), self.files().map(|_| Instant::now()));
        let mut is_requesting = false;
        loop {
            let (status, view, now) = (proposer.status(), proposer.view(), proposer.now());
            local.is_leader = status.is_leader();
            local.file_due_in = file_due_at.map(|time| time.saturating_duration_since(Instant::now()));
            let Plan { is_file_due, requests, jobs, pause } = plan(&view, &local, now);
            if is_file_due && let Some(files) = self.files() {
                file_due_at = None;
                pending.push(files.attempt(control).map(|pause| FinishedJob::File { pause }).boxed());
            }
            if !requests.is_empty() && !is_requesting {
                is_requesting = true;
                pending.push(store_requests(proposer, requests).map(|()| FinishedJob::Requests).boxed());
            }
            for job in jobs {
                let Some(target) = view.backup_target().cloned() else { break };
                let subjects: Vec<_> = job.subjects.keys().cloned().collect();
                local.running.extend(subjects.iter().map(|subject| (subject.clone(), now)));
                let attempt = Attempt {
                    backups: self,
                    control,
                    nodes,
                    target,
                    term: status.term,
                    started_at: now,
                    job,
                    sent: OnceLock::new(),
                    opened: Default::default(),
                };
                pending.push(attempt.execute().map(|()| FinishedJob::Attempt(subjects)).boxed());
            }
            tokio::select! {
                biased;
                Some(ended) = pending.next() => match ended {
                    FinishedJob::File { pause } => file_due_at = Some(Instant::now() + pause),
                    FinishedJob::Requests => is_requesting = false,
                    FinishedJob::Attempt(subjects) => local.running.retain(|subject, _| !subjects.contains(subject)),
                },
                () = sleep(pause) => {}
                is_open = changed(proposer, view, status.is_leader().then_some(status.term)) => if !is_open { return },
            }
        }
    }
}

async fn store_requests(proposer: &Proposer, requests: Vec<Change>) {
    if let Err(error) = proposer.propose_in_parts(requests).await {
        tracing::debug!(%error, "cannot begin the scheduled backups yet");
        sleep(DEBOUNCE).await;
    }
}

/// Keeps the status records equal to the bound copies.
async fn reconcile_records(proposer: &Proposer) {
    loop {
        let (status, view) = (proposer.status(), proposer.view());
        let changes = if status.is_leader() { record_changes(&view) } else { Vec::new() };
        if !changes.is_empty()
            && let Err(error) = proposer.propose_in_parts(changes).await
        {
            tracing::debug!(%error, "cannot update the records of backups yet");
        }
        if !changed(proposer, view, status.is_leader().then_some(status.term)).await {
            return;
        }
    }
}

/// Waits for a later view with a target, or until this manager leads in another term. Returns `false` if it has stopped.
async fn changed(proposer: &Proposer, view: View, led_term: Option<u64>) -> bool {
    let (index, service_count) = (view.index(), u32::try_from(view.service_count()).unwrap_or(u32::MAX));
    drop(view);
    sleep(DEBOUNCE + DEBOUNCE_PER_SERVICE * service_count).await;
    let (mut views, mut statuses) = (proposer.views(), proposer.statuses());
    let has_view =
        async { views.wait_for(|view| view.index() > index && view.backup_target().is_some()).await.is_ok() };
    let is_elected =
        async { statuses.wait_for(|it| it.is_leader() && Some(it.term) != led_term).await.is_ok() };
    tokio::select! {
        biased;
        is_open = has_view => is_open,
        is_open = is_elected => is_open,
    }
}
