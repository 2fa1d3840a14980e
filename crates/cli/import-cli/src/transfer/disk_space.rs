//! Whether the volumes that have to be copied fit on their target file systems.

use anyhow::{Context as _, Result, ensure};
use client::Context;
use engine_json::import::DiskSpace;
use swarm_import::Volume;

use super::observation::{Observation, ServiceState, is_unfinished};
use super::step::{Step, TransferMode};
use super::{Transfer, report};
use crate::node;

impl Transfer<'_> {
    pub(super) async fn check_disk_space(
        &self,
        context: &mut Context,
        services: &[Observation<'_>],
        volumes: &[Volume],
    ) -> Result<()> {
        let is_revert = self.transfer_mode == TransferMode::Revert;
        // Once the group is stopped, an estimate would only prolong the outage.
        let stop = if is_revert { Step::RemoveFromDrover } else { Step::StopInSwarm };
        let copied: Vec<&Volume> = volumes
            .iter()
            .filter(|volume| self.on_node(volume).is_some_and(|found| found.needs_copy))
            .collect();
        if copied.is_empty() || !services.iter().any(|service| service.status().needs(stop)) {
            return Ok(());
        }
        for node in &self.plan.nodes {
            let own = copied.iter().filter(|volume| volume.node == node.swarm_id);
            let names: Vec<&str> = own.map(|volume| volume.name.as_str()).collect();
            if names.is_empty() {
                continue;
            }
            let description = format!("{} on {}", names.join(", "), node.hostname);
            report(context, &format!("Measuring {description}"));
            let dockerd = node::measure(&context.engine, self.drover_node(&node.swarm_id)?, &names).await;
            let dockerd = dockerd.with_context(|| format!("measure {description}"))?;
            let space = if is_revert { dockerd.revert_space } else { dockerd.import_space };
            (space.context("the node does not report its disk space").and_then(|space| check(&space)))
                .with_context(|| format!("cannot copy {description}, and nothing was stopped"))?;
        }
        // Measuring may take minutes, in which a replica can go on to another copy of its volume.
        for (old, new) in services.iter().zip(self.observe(&context.engine).await?) {
            let has_moved = self.has_bound_volume(old)
                && (has_moved(&old.swarm, &new.swarm) || has_moved(&old.drover, &new.drover));
            ensure!(
                !has_moved && old.swarm.spec() == new.swarm.spec(),
                "{} has changed while the volumes were measured, and nothing was stopped: repeat the command",
                old.planned.name
            );
        }
        Ok(())
    }
}

fn check(space: &DiskSpace) -> Result<()> {
    let DiskSpace { directory, needed_bytes, available_bytes, needed_inodes, available_inodes } = space;
    let size = |bytes: &u64| format::size::decimal(bytes.cast_signed());
    ensure!(
        needed_bytes <= available_bytes,
        "{directory} has room for {} of {}: free disk space there",
        size(available_bytes),
        size(needed_bytes)
    );
    ensure!(
        needed_inodes <= available_inodes,
        "{directory} has inodes for {available_inodes} of {needed_inodes} files: remove files there"
    );
    Ok(())
}

/// Returns `true` if a slot has a task on another node than before.
fn has_moved(before: &ServiceState, after: &ServiceState) -> bool {
    after.tasks.iter().filter(|new| is_unfinished(new)).any(|new| {
        !before
            .tasks
            .iter()
            .any(|old| is_unfinished(old) && old.slot == new.slot && old.node_id == new.node_id)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::response::decode;

    #[test]
    fn copy_needs_an_inode_for_each_file() {
        let space = |needed_inodes| DiskSpace { needed_inodes, available_inodes: 10, ..DiskSpace::default() };

        assert!(check(&space(10)).is_ok());
        assert!(check(&space(11)).is_err_and(|error| error.to_string().contains("inodes for 10 of 11")));
    }

    #[test]
    fn return_to_a_former_node_is_a_move() {
        let state = |tasks: &[(&str, &str)]| {
            let tasks = tasks
                .iter()
                .map(|(node, state)| json!({"Slot": 1, "NodeID": node, "Status": {"State": state}}));
            ServiceState { tasks: tasks.map(decode).collect(), ..ServiceState::default() }
        };
        let before = state(&[("a", "failed"), ("b", "running")]);

        assert!(has_moved(&before, &state(&[("b", "failed"), ("a", "running")])));
        assert!(!has_moved(&before, &state(&[("b", "failed"), ("b", "running")])));
    }
}
