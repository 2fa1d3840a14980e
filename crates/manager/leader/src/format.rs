//! Raises the active format of the cluster when [`store::FormatStatus`] says so.

use std::time::Duration;

use consensus::{Proposer, UpdateError};
use model::{Cluster, FormatVersion};
use store::{Change, View};

/// The interval between two checks. They cannot wait for a change, since the lock of an upgrade expires without one.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Raises the active format while this manager is the leader, until Raft has stopped.
pub async fn raise_format(proposer: Proposer) {
    let mut statuses = proposer.statuses();
    while proposer.view().format() < FormatVersion::CURRENT {
        let status = statuses.borrow_and_update().clone();
        if status.stopped.is_some() {
            return;
        }
        if status.is_leader() {
            match raise_if_due(&proposer, &proposer.view()).await {
                // After a conflict, the next check uses the new view.
                Ok(()) | Err(UpdateError::Conflict(_)) => {}
                Err(error) => tracing::warn!(%error, "could not raise the active format"),
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let _closed = statuses.wait_for(|status| status.stopped.is_some()).await;
}

async fn raise_if_due(proposer: &Proposer, view: &View) -> Result<(), UpdateError> {
    let unreachable = proposer.status().unreachable_nodes();
    let next = view.format_status(proposer.now(), &unreachable).and_then(|status| status.next());
    let Some((format, cluster)) = next.zip(view.cluster()) else { return Ok(()) };
    let changes = if format == FormatVersion::V7 {
        view.migration_to_format_7(cluster)
    } else {
        vec![Change::Put(Cluster { format, ..(**cluster).clone() }.into())]
    };
    proposer.propose(changes).await?;
    tracing::info!(%format, "raised the active format");
    // Older binaries ignore the field. This is the first entry with the new format, before which they stop.
    proposer.propose(Vec::new()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use model::{Timestamp, UpgradeHolder, UpgradeLock};
    use testkit::notation::{NOW, parse};

    use super::*;

    /// Returns a view whose cluster has the previous format.
    fn view(nodes: &str, change: impl FnOnce(&mut Cluster)) -> View {
        let mut view = parse(nodes);
        let mut cluster = Cluster { format: FormatVersion::PREVIOUS, ..(**view.cluster().unwrap()).clone() };
        change(&mut cluster);
        view.apply_unchecked(&Change::Put(cluster.into()));
        view
    }

    fn next(view: &View, now: Timestamp) -> Option<FormatVersion> {
        view.format_status(now, &[]).unwrap().next()
    }

    #[test]
    fn format_rises_once_every_node_has_reported_it() {
        for (other, is_due) in [
            ("format=6", true),
            ("format=6 down", false),
            ("format=7", true),
            ("format=5", false),
            ("format=5 manager", false),
            ("format=5 down drain", false),
            ("format=1 down", false),
            ("blank", false),
        ] {
            let view = view(&format!("node a manager format=6 | node b {other}"), |_| {});

            assert_eq!(next(&view, NOW), is_due.then_some(FormatVersion::CURRENT), "{other}");
            assert_eq!(view.format_status(NOW, &[]).unwrap().awaited_nodes.is_empty(), is_due, "{other}");
        }
    }

    #[test]
    fn format_rises_by_one_version_at_a_time() {
        for (other, expected) in [(4, None), (5, Some(FormatVersion::V5)), (6, Some(FormatVersion::V5))] {
            let nodes = format!("node a manager format=6 | node b format={other}");

            let view = view(&nodes, |cluster| cluster.format = FormatVersion::V4);

            assert_eq!(next(&view, NOW), expected, "{other}");
        }
    }

    #[test]
    fn format_waits_for_a_manager_of_which_only_the_worker_has_started() {
        let view = view("node a manager format=6 | node b manager format=6", |_| {});

        let status = view.format_status(NOW, &[testkit::notation::node("b").id]).unwrap();

        assert_eq!((status.next(), status.awaited_nodes.len()), (None, 1));
    }

    #[test]
    fn any_value_of_the_label_but_false_holds_the_format() {
        for (text, is_due) in [("true", false), ("", false), ("ture", false), ("false", true)] {
            let hold = |cluster: &mut Cluster| {
                drop(cluster.spec.labels.insert(label::HOLD_FORMAT.into(), text.into()))
            };

            assert_eq!(next(&view("node a format=6", hold), NOW).is_some(), is_due, "{text}");
        }
    }

    #[test]
    fn format_waits_until_the_lock_of_an_upgrade_has_expired() {
        let expires_at = NOW.plus(Duration::from_secs(30));
        let lock = UpgradeLock { holder: UpgradeHolder::Client("1".into()), expires_at };

        let view = view("node a format=6", |cluster| cluster.upgrade_lock = Some(lock));

        assert_eq!([NOW, expires_at].map(|now| next(&view, now)), [None, Some(FormatVersion::CURRENT)]);
    }

    #[test]
    fn format_stays_when_an_older_manager_writes_the_cluster_without_it() {
        let mut view = view("node a format=6", |cluster| cluster.format = FormatVersion::CURRENT);
        let dropped = Cluster { format: Cluster::FORMAT_MIN, ..(**view.cluster().unwrap()).clone() };

        view.apply(view.index() + 1, NOW, [Change::Put(dropped.into())]).unwrap();

        assert_eq!((view.format(), next(&view, NOW)), (FormatVersion::CURRENT, None));
    }
}
