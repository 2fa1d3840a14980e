//! Migrates state of an earlier format, and raises the active format, when [`store::FormatStatus`] says so.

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
            let view = proposer.view();
            let result = if view.awaits_migration() {
                migrate_if_due(&proposer, &view).await
            } else {
                raise_if_due(&proposer, &view).await
            };
            match result {
                // After a conflict, the next check uses the new view.
                Ok(()) | Err(UpdateError::Conflict(_)) => {}
                Err(error) => tracing::warn!(%error, "could not raise the active format"),
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let _closed = statuses.wait_for(|status| status.stopped.is_some()).await;
}

/// Only the format changes. The decoders have returned the present model, and what it lacks, such as the numbers of
/// revisions and the tags of images, is added by the loops that write it.
async fn migrate_if_due(proposer: &Proposer, view: &View) -> Result<(), UpdateError> {
    let is_due = view.format_status(proposer.now(), &[]).is_some_and(|status| status.is_migration_due());
    let Some(cluster) = view.cluster().filter(|_| is_due) else { return Ok(()) };
    let migrated = Cluster { format: FormatVersion::PREVIOUS, ..Cluster::clone(cluster) };
    proposer.propose(vec![Change::Put(migrated.into())]).await?;
    tracing::info!(from = %cluster.format, to = %FormatVersion::PREVIOUS, "migrated the state");
    // The first entry with the new format, before which older binaries stop.
    proposer.propose(Vec::new()).await.map(drop)
}

async fn raise_if_due(proposer: &Proposer, view: &View) -> Result<(), UpdateError> {
    let unreachable = proposer.status().unreachable_nodes();
    let next = view.format_status(proposer.now(), &unreachable).and_then(|status| status.next());
    let Some((format, cluster)) = next.zip(view.cluster()) else { return Ok(()) };
    let mut raised = Cluster { format, ..Cluster::clone(cluster) };
    raised.spec.labels.edit(|labels| labels.retain(|name, _| !label::is_removed(name)));
    proposer.propose(vec![Change::Put(raised.into())]).await?;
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
            ("format=7", true),
            ("format=7 down", false),
            ("format=8", true),
            ("format=6", false),
            ("format=6 manager", false),
            ("format=6 down drain", false),
            ("format=1 down", false),
            ("blank", false),
        ] {
            let view = view(&format!("node a manager format=7 | node b {other}"), |_| {});

            assert_eq!(next(&view, NOW), is_due.then_some(FormatVersion::CURRENT), "{other}");
            assert_eq!(view.format_status(NOW, &[]).unwrap().awaited_nodes.is_empty(), is_due, "{other}");
        }
    }

    #[test]
    fn earlier_format_is_migrated_despite_a_hold_once_no_older_daemon_runs() {
        for (other, is_due) in [
            ("format=7", true),
            ("format=5 down", true),
            ("blank", true),
            ("format=5", false),
            ("format=6 manager", false),
        ] {
            let view = view(&format!("node a manager format=7 | node b {other}"), |cluster| {
                cluster.format = FormatVersion::V5;
                cluster.spec.labels.insert(label::HOLD_FORMAT.into(), "true".into());
            });

            let status = view.format_status(NOW, &[]).unwrap();

            assert_eq!((status.is_migration_due(), status.next()), (is_due, None), "{other}");
        }
    }

    #[test]
    fn only_reports_of_nodes_and_the_migration_are_written_to_an_earlier_format() {
        let earlier = view("node a format=7 | web x1", |cluster| cluster.format = FormatVersion::V5);
        let cluster = Cluster::clone(earlier.cluster().unwrap());
        let migrated = Cluster { format: FormatVersion::PREVIOUS, ..cluster.clone() };
        let (node, service) = (testkit::notation::node("a"), testkit::notation::service("web x2"));
        let drained = testkit::notation::node("a drain");
        let objects: [store::Object; 5] =
            [node.into(), migrated.into(), cluster.into(), service.into(), drained.into()];
        let are_written =
            |view: &View| objects.clone().map(|it| view.check_migrated(&[Change::Put(it)]).is_ok());

        assert_eq!(are_written(&earlier), [true, true, false, false, false]);
        assert_eq!(are_written(&view("node a format=7", |_| {})), [true; 5]);
    }

    #[test]
    fn format_waits_for_a_manager_of_which_only_the_worker_has_started() {
        let view = view("node a manager format=7 | node b manager format=7", |_| {});

        let status = view.format_status(NOW, &[testkit::notation::node("b").id]).unwrap();

        assert_eq!((status.next(), status.awaited_nodes.len()), (None, 1));
    }

    #[test]
    fn any_value_of_the_label_but_false_holds_the_format() {
        for (text, is_due) in [("true", false), ("", false), ("ture", false), ("false", true)] {
            let hold = |cluster: &mut Cluster| {
                drop(cluster.spec.labels.insert(label::HOLD_FORMAT.into(), text.into()))
            };

            assert_eq!(next(&view("node a format=7", hold), NOW).is_some(), is_due, "{text}");
        }
    }

    #[test]
    fn format_waits_until_the_lock_of_an_upgrade_has_expired() {
        let expires_at = NOW.plus(Duration::from_secs(30));
        let lock = UpgradeLock { holder: UpgradeHolder::Client("1".into()), expires_at };

        let view = view("node a format=7", |cluster| cluster.upgrade_lock = Some(lock));

        assert_eq!([NOW, expires_at].map(|now| next(&view, now)), [None, Some(FormatVersion::CURRENT)]);
    }

    #[test]
    fn format_never_falls() {
        let mut view = view("node a format=7", |cluster| cluster.format = FormatVersion::CURRENT);
        let dropped = Cluster { format: FormatVersion::V4, ..(**view.cluster().unwrap()).clone() };

        view.apply(view.index() + 1, NOW, [Change::Put(dropped.into())]).unwrap();

        assert_eq!((view.format(), next(&view, NOW)), (FormatVersion::CURRENT, None));
    }
}
