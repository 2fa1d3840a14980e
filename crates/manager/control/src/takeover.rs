//! Takeovers: the replicas of an unavailable copy continue on its standby.
//!
//! The standby's node turns the standby into inactive copies, to which the replicas then revert.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine_json::Time;
use engine_json::standby::StandbyStatus;
use model::{NodeId, RestoreKind, RestoredVolume, Standby, Timestamp, VolumeRestore, inactive_name};
use safety::node_name;
use store::View;

use crate::volume_bind::refusal;
use crate::{Control, Error, OperationClient, PlacedCopy, Restored, restore_destination};

/// What nodes have told about a standby and its source.
#[derive(Debug, Clone, Default)]
pub struct TakeoverEvidence {
    /// Absent if the standby's node does not have it.
    pub status: Option<StandbyStatus>,
    /// The nodes that still reach the host of a source that is down.
    pub reached_from: Vec<NodeId>,
}

/// A takeover that may begin.
#[derive(Debug, Clone)]
pub struct Takeover {
    pub standby: Arc<Standby>,
    /// The times of which the standby has the data, by the names of the volumes.
    pub instants: BTreeMap<String, Timestamp>,
    /// Its `saved_at` is the earliest of these times.
    pub restore: VolumeRestore,
}

impl Takeover {
    /// Returns a text such as `the standby on node w2 (data: 4 seconds old)`.
    pub fn describe(&self, view: &View, now: Timestamp) -> String {
        let ages = self.instants.iter().map(|(name, instant)| {
            format!("{name}: {} old", format::duration::human(now.duration_since(*instant)).to_lowercase())
        });
        let (node, ages) = (node_name(view, self.standby.node), Vec::from_iter(ages).join(", "));
        format!("the standby on node {node} ({ages})")
    }

    /// Returns what the user has to do with the former host, unless its node is up.
    pub fn former_host_note(&self, view: &View) -> Option<String> {
        former_host_note(view, &self.restore, Some(self.standby.source))
    }
}

/// Returns the note of a takeover on the host of its source. A source that has been removed may be unknown.
pub(crate) fn former_host_note(
    view: &View,
    restore: &VolumeRestore,
    source: Option<NodeId>,
) -> Option<String> {
    let instant = Time::from(restore.saved_at.filter(|_| restore.is_takeover())?).to_fixed_width();
    let server = match source {
        Some(node) if view.is_node_up(node) => return None,
        Some(node) => format!("the server of node {}", node_name(view, node)),
        None => "the former server".to_owned(),
    };
    Some(format!("power off {server}, and keep its disk: it has the last writes, those after {instant:.19}Z"))
}

/// Returns the usable standbys of the copies that are lost, or whose node is down or removed.
pub fn standbys_of_unavailable_copies(view: &View) -> Vec<Arc<Standby>> {
    let is_needed = |standby: &&Arc<Standby>| {
        covered_copies(view, standby).iter().any(|copy| {
            copy.is_unavailable(view)
                && view.usable_standby(&copy.name, copy.node).is_some_and(|usable| usable.id == standby.id)
        })
    };
    view.standbys().filter(is_needed).cloned().collect()
}

/// Returns the copies that a standby follows, and to which replicas are still bound.
fn covered_copies(view: &View, standby: &Standby) -> Vec<PlacedCopy> {
    let copies = standby.volumes.iter().filter_map(|(name, copy)| {
        let bound = view.volume_binding(name)?.copies.get(&standby.source)?;
        let placed = PlacedCopy { name: name.clone(), node: standby.source, bound: bound.clone() };
        (bound.state.id() == Some(copy.source_id)).then_some(placed)
    });
    copies.collect()
}

/// Decides whether a standby takes over. It returns `None` if the standby is missing or a backup is newer, and an
/// error if the standby has the best data but must not take over now.
pub fn plan_takeover(
    view: &View,
    standby: &Arc<Standby>,
    evidence: &TakeoverEvidence,
    now: Timestamp,
) -> Result<Option<Takeover>, Error> {
    let Some(status) = &evidence.status else { return Ok(None) };
    let (copies, source) = (covered_copies(view, standby), node_name(view, standby.source));
    if !copies.iter().any(|copy| copy.is_unavailable(view)) {
        return Err(refusal(format!(
            "node {source} has returned, or another command has restored its volumes"
        )));
    }
    let instants: BTreeMap<String, Timestamp> =
        copies.iter().map(|copy| (copy.name.clone(), status.instant_of(&copy.name).into())).collect();
    let backups = copies.iter().filter_map(|copy| view.newest_backup(&copy.name, copy.node));
    if backups.map(|backup| backup.instant).max() >= instants.values().copied().max() {
        return Ok(None);
    }
    if let Some(witness) = evidence.reached_from.first() {
        return Err(refusal(format!(
            "node {source} is down, but node {} still reaches its host, where the replicas may still write: \
             reconnect it to the managers, or power that server off",
            node_name(view, *witness)
        )));
    }
    let to_volume = |copy: PlacedCopy| RestoredVolume {
        source: inactive_name(&copy.name, standby.volumes[&copy.name].id),
        name: copy.name,
        replicas: copy.bound.replicas,
        dump_service: None,
        adoption: None,
    };
    let restore = VolumeRestore {
        kind: RestoreKind::Revert,
        backup: String::new(),
        saved_at: instants.values().copied().min(),
        volumes: copies.into_iter().map(to_volume).collect(),
        host: source,
        node: standby.node.to_string(),
    };
    restore_destination(view, &restore, now)?;
    Ok(Some(Takeover { standby: standby.clone(), instants, restore }))
}

impl Control {
    /// Binds the replicas to the copies of a standby that its node has promoted.
    pub async fn revert_to_standby(
        &self,
        takeover: &Takeover,
        client: OperationClient<'_>,
    ) -> Result<Restored, Error> {
        let Takeover { standby, restore, instants: _ } = takeover;
        for volume in &restore.volumes {
            self.wait_for_report(&volume.source, standby.node, Some(standby.volumes[&volume.name].id)).await;
        }
        self.restore_volumes(restore.clone(), client).await
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use engine_json::standby::FilesPosition;
    use model::{BackupRecord, BackupSubject, SavedBackup, StandbyCopy, StandbyId, VolumeId};
    use store::Change;
    use testkit::notation::{self, NOW, parse};

    use super::*;

    /// Returns these nodes with a database on `a`, whose standby is on `s`.
    pub(crate) fn with_standby(nodes: &str) -> View {
        let mut view = parse(&format!("{nodes} | bound data a:x=db.1 | db volume=data : 1→a running"));
        let (source, node) = (notation::node("a").id, notation::node("s").id);
        let source_id = view.volume_binding("data").unwrap().copies[&source].state.id().unwrap();
        let standby = Standby {
            id: StandbyId::from_bits(1),
            meta: model::Meta::default(),
            source,
            node,
            volumes: [("data".to_owned(), StandbyCopy { source_id, id: VolumeId::from_bits(7) })].into(),
            completed_at: Some(NOW),
            is_diverged: false,
            failure: None,
        };
        view.apply_unchecked(&Change::Put(standby.into()));
        view
    }

    fn ago(seconds: i64) -> Timestamp {
        Timestamp(NOW.0 - seconds * 1_000_000_000)
    }

    /// Plans with a standby that is four seconds old.
    pub(crate) fn plan(view: &View, reached_from: &[&str]) -> Result<Option<Takeover>, Error> {
        let files = FilesPosition { instant: ago(4).into(), ..FilesPosition::default() };
        let evidence = TakeoverEvidence {
            status: Some(StandbyStatus { files, ..StandbyStatus::default() }),
            reached_from: reached_from.iter().map(|name| notation::node(name).id).collect(),
        };
        plan_takeover(view, view.standbys().next().unwrap(), &evidence, NOW)
    }

    #[test]
    fn standby_takes_over_only_from_an_unavailable_copy_whose_host_no_node_reaches() {
        let taken = "the standby on node s (data: 4 seconds old)";
        for (nodes, reached_from, is_needed, expected) in [
            ("node a down volume=data:x | node s", &[][..], true, taken),
            ("node a | node s", &[], true, taken),
            ("node a volume=data:x | node s", &[], false, "node a has returned"),
            ("node a down volume=data:x | node s", &["s"], true, "node a is down, but node s still reaches"),
            ("node a down volume=data:x | node s down", &[], false, "node s is not ready"),
        ] {
            let view = with_standby(nodes);

            let text =
                plan(&view, reached_from).map_or_else(|it| it.message, |it| it.unwrap().describe(&view, NOW));

            assert!(text.starts_with(expected), "{nodes}: {text}");
            assert_eq!(!standbys_of_unavailable_copies(&view).is_empty(), is_needed, "{nodes}");
        }
    }

    #[test]
    fn newer_backup_is_preferred_to_the_standby() {
        for (backup_age, expected) in [(5, true), (3, false)] {
            let mut view = with_standby("node a down volume=data:x | node s");
            let mut record = BackupRecord::new(BackupSubject::Volume {
                name: "data".into(),
                node: notation::node("a").id,
            });
            record.newest = Some(SavedBackup { id: "b".into(), instant: ago(backup_age), size_bytes: 0 });
            view.apply_unchecked(&Change::Put(record.into()));

            assert_eq!(plan(&view, &[]).unwrap().is_some(), expected);
        }
    }

    #[test]
    fn planned_takeover_is_refused_once_the_node_has_returned() {
        let takeover = plan(&with_standby("node a down volume=data:x | node s"), &[]).unwrap().unwrap();

        let result =
            restore_destination(&with_standby("node a volume=data:x | node s"), &takeover.restore, NOW);

        assert_eq!(takeover.restore.saved_at, Some(ago(4)));
        assert!(result.unwrap_err().message.starts_with("its node has returned"));
    }
}
