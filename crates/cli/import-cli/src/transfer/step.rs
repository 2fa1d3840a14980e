//! The next step of a switch or a revert; pure.
//!
//! It depends on what both clusters show, and not on what a former command has done. Either command can therefore
//! follow an interrupted one.

/// What the user has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferMode {
    Switch,
    /// A switch in which Drover runs the group before Swarm stops it.
    Overlap,
    Revert,
}

/// The spec of a service in Swarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InSwarm {
    Original,
    Stopped,
    /// A revert has started some replicas.
    Starting,
    /// A job is left as it is, since each update runs it again.
    Job,
}

/// A service in Drover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InDrover {
    Absent,
    /// Absent, and not to be created.
    Skipped,
    Starting,
    Ready,
    /// Removed, with tasks that have not ended.
    Stopping,
}

/// A service in both clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Status {
    pub swarm: InSwarm,
    /// Whether dockerd runs a container of it, or may yet start one.
    pub is_active_in_swarm: bool,
    pub drover: InDrover,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    StopInSwarm,
    AwaitSwarmStop,
    /// Has no effect on volumes that were moved before, so that each command takes this step once.
    MoveVolumes,
    CreateInDrover,
    AwaitDroverStart,
    RemoveFromDrover,
    AwaitDroverStop,
    StartInSwarm,
}

use Step::*;

impl TransferMode {
    fn steps(self) -> &'static [Step] {
        match self {
            Self::Switch => {
                &[AwaitDroverStop, StopInSwarm, AwaitSwarmStop, MoveVolumes, CreateInDrover, AwaitDroverStart]
            }
            Self::Overlap => {
                &[AwaitDroverStop, CreateInDrover, AwaitDroverStart, StopInSwarm, AwaitSwarmStop]
            }
            Self::Revert => &[RemoveFromDrover, AwaitDroverStop, AwaitSwarmStop, MoveVolumes, StartInSwarm],
        }
    }
}

impl Status {
    pub fn needs(self, step: Step) -> bool {
        match step {
            StopInSwarm => matches!(self.swarm, InSwarm::Original | InSwarm::Starting),
            AwaitSwarmStop => self.swarm == InSwarm::Stopped && self.is_active_in_swarm,
            MoveVolumes => true,
            CreateInDrover => self.drover == InDrover::Absent,
            AwaitDroverStart => self.drover == InDrover::Starting,
            RemoveFromDrover => matches!(self.drover, InDrover::Starting | InDrover::Ready),
            AwaitDroverStop => self.drover == InDrover::Stopping,
            StartInSwarm => matches!(self.swarm, InSwarm::Stopped | InSwarm::Starting),
        }
    }
}

/// Returns the first step that a service needs, or `None` at the goal.
pub fn next(transfer_mode: TransferMode, services: &[Status], has_moved_volumes: bool) -> Option<Step> {
    let mut steps =
        transfer_mode.steps().iter().copied().filter(|step| !(*step == MoveVolumes && has_moved_volumes));
    steps.find(|step| services.iter().any(|service| service.needs(*step)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const ORIGINAL: Status =
        Status { swarm: InSwarm::Original, is_active_in_swarm: true, drover: InDrover::Absent };
    const SWITCHED: Status =
        Status { swarm: InSwarm::Stopped, is_active_in_swarm: false, drover: InDrover::Ready };

    /// Two services, and whether Drover has their volume.
    type GroupState = ([Status; 2], bool);

    /// Returns each state that a command passes through.
    fn run(
        transfer_mode: TransferMode,
        (mut services, mut is_volume_in_drover): GroupState,
    ) -> Vec<GroupState> {
        let (mut states, mut has_moved) = (Vec::new(), false);
        while let Some(step) = next(transfer_mode, &services, has_moved) {
            let service = services.iter_mut().find(|service| service.needs(step)).unwrap();
            match step {
                StopInSwarm => service.swarm = InSwarm::Stopped,
                AwaitSwarmStop => service.is_active_in_swarm = false,
                MoveVolumes => {
                    (has_moved, is_volume_in_drover) = (true, transfer_mode == TransferMode::Switch)
                }
                CreateInDrover => service.drover = InDrover::Starting,
                AwaitDroverStart => service.drover = InDrover::Ready,
                RemoveFromDrover => service.drover = InDrover::Stopping,
                AwaitDroverStop => service.drover = InDrover::Absent,
                StartInSwarm if service.swarm == InSwarm::Starting => service.swarm = InSwarm::Original,
                StartInSwarm => {
                    assert!(!service.is_active_in_swarm, "a second container in Swarm");
                    (service.swarm, service.is_active_in_swarm) = (InSwarm::Starting, true);
                }
            }
            states.push((services, is_volume_in_drover));
        }
        states
    }

    #[test]
    fn only_the_side_with_the_volume_runs_after_any_interruptions() {
        let (mut pending, mut visited) = (vec![([ORIGINAL; 2], false)], BTreeSet::new());
        while let Some(group_state @ (services, is_volume_in_drover)) = pending.pop() {
            for service in services {
                assert!(!service.is_active_in_swarm || !is_volume_in_drover, "{group_state:?}");
                assert!(service.drover == InDrover::Absent || is_volume_in_drover, "{group_state:?}");
            }
            for (transfer_mode, end) in [
                (TransferMode::Switch, ([SWITCHED; 2], true)),
                (TransferMode::Revert, ([ORIGINAL; 2], false)),
            ] {
                let states = run(transfer_mode, group_state);
                assert_eq!(states.last(), Some(&end));
                pending.extend(states.into_iter().filter(|state| visited.insert(*state)));
            }
        }
    }

    #[test]
    fn overlap_stops_nothing_until_all_services_are_ready() {
        let states = run(TransferMode::Overlap, ([ORIGINAL; 2], false));

        assert_eq!(states.last(), Some(&([SWITCHED; 2], false)));
        for (services, _) in states {
            assert!(
                services.iter().all(|service| service.swarm == InSwarm::Original)
                    || services.iter().all(|service| service.drover == InDrover::Ready)
            );
        }
    }
}
