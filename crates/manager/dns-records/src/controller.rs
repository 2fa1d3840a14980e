//! The loop of the leader. Each name has its own, so that a slow provider delays no other.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposer, UpdateError};
use futures_util::future::join_all;
use model::{DnsName, DnsStatus, Timestamp};
use store::{Change, View};
use timing::Backoff;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::plan::{self, Input, Plan, PlanError, Targets, is_suspended};
use crate::zone::Connector;

/// The longest time until a change at the provider, or its failure, is noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: CHECK_INTERVAL };
/// The interval at which the nodes are compared. While tasks start, views change much faster than nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An addition, the removal that it allows, and a confirmation take three rounds. Nodes may change meanwhile.
const ROUNDS_MAX: usize = 5;
const MESSAGE_CHARS_MAX: usize = 500;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Provider(#[from] dns_provider::Error),
    #[error(transparent)]
    Secret(#[from] control::Error),
    #[error(transparent)]
    Store(#[from] UpdateError),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("the provider accepts changes, but does not list them")]
    NotApplied,
}

struct Controller {
    proposer: Proposer,
    connector: Arc<dyn Connector>,
    /// Keeps the names from conflicting with each other: all are in the cluster object.
    store_lock: Mutex<()>,
}

/// A name that the controller may change.
#[derive(PartialEq, Eq)]
struct ActiveName {
    name: String,
    secret: String,
}

/// Keeps the records of all names current while this manager is the leader. Returns when the manager stops.
pub async fn run(proposer: Proposer, connector: Arc<dyn Connector>) {
    let mut statuses = proposer.statuses();
    let controller = Controller { proposer, connector, store_lock: Mutex::default() };
    loop {
        let is_leader = statuses.wait_for(|status| status.is_leader() || status.stopped.is_some()).await;
        if !is_leader.is_ok_and(|status| status.stopped.is_none()) {
            return;
        }
        tokio::select! {
            () = controller.lead() => return,
            _ = statuses.wait_for(|status| !status.is_leader() || status.stopped.is_some()) => {}
        }
    }
}

fn active_names(view: &View) -> Vec<ActiveName> {
    let names = view.dns_names().filter(|(_, entry)| !is_suspended(view, entry));
    names.map(|(name, entry)| ActiveName { name: name.clone(), secret: entry.secret.clone() }).collect()
}

impl ActiveName {
    fn entry<'v>(&self, view: &'v View) -> Option<&'v DnsName> {
        let entry = view.cluster()?.dns_names.get(&self.name)?;
        (entry.secret == self.secret && !is_suspended(view, entry)).then_some(entry)
    }
}

impl Controller {
    async fn lead(&self) {
        let mut views = self.proposer.views();
        loop {
            let names = active_names(&views.borrow_and_update());
            tokio::select! {
                _ = join_all(names.iter().map(|name| self.follow_nodes(name))), if !names.is_empty() => {}
                changed = views.wait_for(|view| active_names(view) != names) => if changed.is_err() { return },
            }
        }
    }

    async fn follow_nodes(&self, name: &ActiveName) -> Infallible {
        let mut backoff = BACKOFF.min;
        loop {
            let view = self.proposer.view();
            let result = self.reconcile(name).await;
            if let Err(error) = self.store_status(name, result.as_ref().err()).await {
                tracing::debug!(name = name.name, %error, "cannot store the status of a DNS name");
            }
            let pause = match result {
                Ok(wake_at) => {
                    backoff = BACKOFF.min;
                    wake_at.map_or(CHECK_INTERVAL, |time| time.duration_since(self.proposer.now()))
                }
                Err(_) => {
                    backoff = BACKOFF.next(backoff);
                    backoff
                }
            };
            let _elapsed = tokio::time::timeout(pause.min(CHECK_INTERVAL), self.changed(name, view)).await;
        }
    }

    /// Waits until the addresses or their health differ from those in a view, or the name is added again.
    async fn changed(&self, name: &ActiveName, mut last: View) {
        let targets = Targets::of(&last);
        loop {
            sleep(POLL_INTERVAL).await;
            let view = self.proposer.view();
            let is_pending = name.entry(&view).is_some_and(|entry| entry.status == DnsStatus::Pending);
            if is_pending || (!view.has_same_nodes(&last) && Targets::of(&view) != targets) {
                return;
            }
            last = view;
        }
    }

    /// Changes the records until a plan has no changes, and returns the time of the next one.
    async fn reconcile(&self, name: &ActiveName) -> Result<Option<Timestamp>, Error> {
        let view = self.proposer.view();
        let config = control::dns_config(&view, &name.secret)?;
        let propagation_delay = config.propagation_delay();
        let zone = self.connector.connect(config, view.acme_settings().map_or("", |it| &it.ca_pem))?;
        for _ in 0..ROUNDS_MAX {
            let present = &zone.addresses(&name.name).await?;
            let decide = |view: &View, entry: &mut DnsName| {
                let (targets, now) = (&Targets::of(view), self.proposer.now());
                let plan =
                    plan::plan(&Input { targets, stored: &entry.records, present, propagation_delay, now });
                (entry.records, entry.foreign) = (plan.records.clone(), plan.foreign.clone());
                plan
            };
            let Plan { changes, wake_at, error, .. } = self.store(name, decide).await?;
            if changes.is_empty() {
                return error.map_or(Ok(wake_at), |error| Err(error.into()));
            }
            for (action, address) in changes {
                zone.apply(action, &name.name, address).await?;
                tracing::info!(name = name.name, ?action, address = %address.ip, "changed a DNS record");
            }
        }
        Err(Error::NotApplied)
    }

    async fn store_status(&self, name: &ActiveName, error: Option<&Error>) -> Result<(), UpdateError> {
        let message = match error {
            None => None,
            // That is no failure of the name, and has a problem of its own.
            Some(Error::Store(_)) => return Ok(()),
            Some(error) => Some(describe(error)),
        };
        if let Some(error) = &message {
            tracing::warn!(name = name.name, error, "cannot update the DNS records");
        }
        let set_status = |_: &View, entry: &mut DnsName| {
            let since = match entry.status {
                DnsStatus::Failing { since, .. } => since,
                DnsStatus::Pending | DnsStatus::Current | DnsStatus::Suspended => self.proposer.now(),
            };
            entry.status =
                message.clone().map_or(DnsStatus::Current, |message| DnsStatus::Failing { since, message });
        };
        self.store(name, set_status).await
    }

    /// Edits the entry of a name on a view that a quorum has confirmed, so that a deposed leader changes no record.
    async fn store<T: Default>(
        &self,
        name: &ActiveName,
        edit: impl Fn(&View, &mut DnsName) -> T,
    ) -> Result<T, UpdateError> {
        let _guard = self.store_lock.lock().await;
        let mut result = T::default();
        let decide = |view: &View| {
            result = T::default();
            let Some((cluster, stored)) = view.cluster().zip(name.entry(view)) else { return Ok(Vec::new()) };
            let mut entry = stored.clone();
            result = edit(view, &mut entry);
            if entry == *stored {
                return Ok(Vec::new());
            }
            let mut cluster = (**cluster).clone();
            cluster.dns_names.insert(name.name.clone(), entry);
            Ok::<_, UpdateError>(vec![Change::Put(cluster.into())])
        };
        self.proposer.update(decide).await?;
        Ok(result)
    }
}

/// Returns a message for the log and for terminals. It may quote a provider.
fn describe(error: &Error) -> String {
    let text = format::error_chain(error);
    text.chars().take(MESSAGE_CHARS_MAX).map(|it| if it.is_control() { ' ' } else { it }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_cluster_changes_no_name() {
        for (cluster, status, is_active) in [
            ("cluster", DnsStatus::Current, true),
            ("cluster", DnsStatus::Suspended, false),
            ("cluster restored=1s", DnsStatus::Current, false),
            ("cluster restored=1s", DnsStatus::Pending, false),
        ] {
            let mut view = testkit::notation::parse(cluster);
            let mut cluster = (**view.cluster().unwrap()).clone();
            cluster.dns_names.insert("shop.test".into(), DnsName { status, ..DnsName::default() });
            view.apply_unchecked(&Change::Put(cluster.into()));
            let name = ActiveName { name: "shop.test".into(), secret: String::new() };

            assert_eq!(
                (active_names(&view).len(), name.entry(&view).is_some()),
                (is_active.into(), is_active)
            );
        }
    }
}
