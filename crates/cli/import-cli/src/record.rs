//! The changes that stop and start a service in Swarm; pure.
//!
//! Each change is one update of the spec, which includes the label that describes how to undo it.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use label::IMPORT_STATE;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use swarm_import::Volume;
use swarm_import::edit;
use swarm_import::view::View;

/// Stops a global service, since no node meets it.
const STOP_CONSTRAINT: &str = "node.id==stopped-by-drover-import";

/// A service as it was before a switch. Swarm deletes the tasks that would show this.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Record {
    /// `None` for a global service.
    pub replicas: Option<u64>,
    /// The number of tasks that were starting or running. Commands wait for no more than these.
    pub running: u64,
    /// The Swarm ids of the nodes with unfinished tasks.
    pub nodes: Vec<String>,
    pub volumes: Vec<Volume>,
    /// The constraints that the import has added.
    pub constraints: Vec<String>,
}

impl Record {
    /// Returns `true` if Swarm runs as many tasks as before. A global service may have fewer nodes by now.
    pub fn is_restored(&self, tasks: TaskCounts) -> bool {
        tasks.ready >= self.running || self.replicas.is_none() && tasks.ready >= tasks.assigned.max(1)
    }
}

/// The next step in starting a service in Swarm.
#[derive(Debug, PartialEq)]
pub enum Start {
    Update(Value),
    /// The last update, which lets replicas leave their volumes. It is due once this many tasks keep running.
    RemoveConstraints(Value, u64),
    Wait,
    /// Constraints cannot direct this slot to the node with this Swarm id.
    Ambiguous(u64, String),
}

pub fn read(spec: &Value) -> Result<Option<Record>> {
    let record = spec.spec_view().labels()[IMPORT_STATE.name]
        .as_str()
        .map(|label| serde_json::from_slice(label.as_bytes()));
    record
        .transpose()
        .with_context(|| format!("read label {} of {}", IMPORT_STATE.name, spec.spec_view().name()))
}

pub fn replicas(spec: &Value) -> Option<u64> {
    spec.spec_view().mode().replicated().replicas()
}

/// Returns `true` if a switch has stopped the service, and nobody has started it since.
pub fn is_stopped(spec: &Value) -> bool {
    spec.spec_view().labels()[IMPORT_STATE.name].is_string()
        && (replicas(spec) == Some(0)
            || constraints(spec).iter().any(|constraint| constraint == STOP_CONSTRAINT))
}

fn constraints(spec: &Value) -> &[Value] {
    spec.spec_view().task_template().placement().constraints()
}

fn set_replicas(spec: &mut Value, replicas: Option<u64>) {
    if let Some(replicas) = replicas {
        edit::Spec(spec).set_replicated(replicas);
    }
}

/// Restores the replicas and the constraints, and keeps the label.
pub fn undo(spec: &mut Value) -> Result<()> {
    let Some(record) = read(spec)? else { return Ok(()) };
    set_replicas(spec, record.replicas);
    edit::Spec(spec)
        .constraints()
        .retain(|constraint| !record.constraints.iter().any(|added| constraint == added));
    Ok(())
}

fn with_record(
    spec: &Value,
    mut record: Record,
    replicas: Option<u64>,
    mut added: Vec<String>,
) -> Result<Value> {
    let mut spec = spec.clone();
    undo(&mut spec)?;
    set_replicas(&mut spec, replicas);
    let mut all = constraints(&spec).to_vec();
    added.retain(|added| !all.iter().any(|own| own == added));
    if !added.is_empty() {
        all.extend(added.iter().map(|added| Value::from(added.as_str())));
        edit::Spec(&mut spec).set_constraints(all);
    }
    record.constraints = added;
    edit::Spec(&mut spec).set_label(IMPORT_STATE.name, &serde_json::to_string(&record)?);
    Ok(spec)
}

/// Returns the spec that stops a service.
pub fn stop(spec: &Value, mut record: Record) -> Result<Value> {
    record.replicas = replicas(spec);
    if let Some(former) = read(spec)? {
        (record.replicas, record.running) = (former.replicas, former.running);
    }
    match record.replicas {
        Some(_) => with_record(spec, record, Some(0), Vec::new()),
        None => with_record(spec, record, None, vec![STOP_CONSTRAINT.to_owned()]),
    }
}

/// The tasks that Swarm wants to run.
#[derive(Clone, Copy, Default)]
pub struct TaskCounts {
    pub assigned: u64,
    pub ready: u64,
}

/// Returns the next step in starting a service, given the ids of the nodes that accept new tasks.
///
/// Swarm would place a replica on any node, with an empty volume. Replicas are therefore added one by one, each with
/// constraints that allow only its node and those of the lower slots; of these, Swarm takes the one with the fewest
/// replicas. Relaxing constraints restarts no task.
pub fn start(spec: &Value, record: &Record, tasks: TaskCounts, nodes: &[&str]) -> Result<Start> {
    let current = replicas(spec).unwrap_or(0);
    let mut volumes: BTreeMap<u64, &Volume> = BTreeMap::new();
    for volume in &record.volumes {
        let own = volume.replicas.iter().filter(|replica| spec.spec_view().name() == replica.service);
        volumes.extend(own.map(|replica| (replica.slot, volume)));
    }
    volumes.retain(|slot, _| Some(*slot) <= record.replicas);
    let Some((&slot, volume)) = volumes.range(current + 1..).next() else {
        // A task that fails to start without the constraints would be replaced on another node.
        let expected = current.min(record.running);
        if !volumes.is_empty() && (tasks.assigned < current || tasks.ready < expected) {
            return Ok(Start::Wait);
        }
        let mut spec = spec.clone();
        undo(&mut spec)?;
        edit::Spec(&mut spec).remove_label(IMPORT_STATE.name);
        let is_monitored = !volumes.is_empty() && expected > 0;
        return Ok(if is_monitored { Start::RemoveConstraints(spec, expected) } else { Start::Update(spec) });
    };
    if tasks.assigned < current {
        return Ok(Start::Wait);
    }
    let count_on = |node: &str| volumes.range(..slot).filter(|(_, lower)| lower.node == node).count();
    let (allowed, excluded): (Vec<&str>, Vec<&str>) =
        nodes.iter().partition(|node| **node == volume.node || count_on(node) > 0);
    let is_mounted = |it: &&Volume| {
        it.replicas.iter().any(|replica| spec.spec_view().name() == replica.service && replica.slot == slot)
    };
    let has_copies = |node: &str| {
        let mut mounted = record.volumes.iter().filter(is_mounted);
        mounted.all(|own| record.volumes.iter().any(|copy| copy.name == own.name && copy.node == node))
    };
    let has_no_preferences = spec.spec_view().task_template().placement().preferences().is_empty();
    let is_ambiguous = allowed
        .iter()
        .any(|node| !has_copies(node) && (!has_no_preferences || count_on(node) <= count_on(&volume.node)));
    if is_ambiguous {
        return Ok(Start::Ambiguous(slot, volume.node.clone()));
    }
    let constraints = excluded.iter().map(|node| format!("node.id!={node}")).collect();
    with_record(spec, record.clone(), Some(slot), constraints).map(Start::Update)
}

/// Returns `true` if [`start`] will reach a replica that constraints cannot direct to its node.
pub fn needs_paused_nodes(spec: &Value, record: &Record, nodes: &[&str]) -> Result<bool> {
    let (mut spec, tasks) = (spec.clone(), TaskCounts { assigned: u64::MAX, ready: u64::MAX });
    loop {
        match start(&spec, record, tasks, nodes)? {
            Start::Update(next) if read(&next)?.is_some() => spec = next,
            last => return Ok(matches!(last, Start::Ambiguous(..))),
        }
    }
}

#[cfg(test)]
mod tests;
