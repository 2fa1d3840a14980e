//! Cutovers: the change of replicas from one copy of a volume to another, in a move or a restore.

use std::time::Duration;

use crate::{NodeId, Timestamp, VolumeId};

/// The record of a cutover. All bindings that take part in it have one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cutover {
    /// Identifies the attempt. No copy has this id.
    pub id: VolumeId,
    /// The node whose copy the replicas are bound to.
    pub node: NodeId,
    /// The time at which the planner undoes the cutover. The controller postpones it while the attempt runs.
    pub deadline: Timestamp,
    pub phase: CutoverPhase,
}

/// The phase of a cutover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CutoverPhase {
    /// The replicas are stopped, and still bound to the former copy.
    Stopping,
    /// The replicas run on the new copy, into which a dump is loaded.
    Loading(FormerCopy),
    /// Loading has failed. The replicas are stopped, and then bound to the former copy.
    Reverting(FormerCopy),
}

/// The copy to which replicas return. They wait if its node does not have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormerCopy {
    pub node: NodeId,
    pub id: VolumeId,
}

impl Cutover {
    /// The time by which a cutover outlasts its controller.
    pub const TIME_TO_LIVE: Duration = Duration::from_secs(20);

    /// Returns `true` if no task may use the copy.
    pub fn stops_replicas(&self) -> bool {
        !matches!(self.phase, CutoverPhase::Loading(_))
    }

    /// Returns what remains of a cutover whose attempt has failed.
    pub fn aborted(self) -> Option<Self> {
        match self.phase {
            CutoverPhase::Stopping => None,
            CutoverPhase::Loading(former) | CutoverPhase::Reverting(former) => {
                Some(Self { phase: CutoverPhase::Reverting(former), ..self })
            }
        }
    }
}

/// Returns the name of an inactive copy: one that a node keeps beside the volume `name`, before or after a restore.
pub fn inactive_name(name: &str, id: VolumeId) -> String {
    format!("{name}.copy-{:.12}", id.to_string().as_str())
}

/// Returns the name of the volume of an inactive copy, and an id that gives the same name of an inactive copy.
pub fn parse_inactive_name(inactive: &str) -> Option<(&str, VolumeId)> {
    let (name, prefix) = inactive.rsplit_once(".copy-")?;
    let id = format!("{prefix:0<25}").parse().ok()?;
    (inactive_name(name, id) == inactive).then_some((name, id))
}

/// Returns the id that a host directory gets when the copy with this id replaces it. It has no id of its own.
pub fn replaced_id(id: VolumeId) -> VolumeId {
    VolumeId::from_bits(!id.bits())
}

/// Returns the inactive name that a host directory gets when the copy with this id replaces it.
pub fn replaced_path(path: &str, id: VolumeId) -> String {
    inactive_name(path, replaced_id(id))
}

/// A request to a node about an inactive copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum CopyAction {
    /// Fails unless the copy can be activated now.
    Check,
    /// Gives the copy the name of the volume. The one with that name becomes an inactive copy.
    Activate,
    /// Turns the volume into an inactive copy. For a host directory, removes the inactive copy unless it was activated.
    Deactivate,
}

impl CopyAction {
    /// All actions.
    pub const ALL: [Self; 3] = [Self::Check, Self::Activate, Self::Deactivate];

    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}
