//! The invariants of commands during releases, as `docs/dev/simulation.md` lists them.
//!
//! They use only the commands, specs, tasks and outcomes: no step, takeover, hold or revision.

use std::collections::{BTreeMap, BTreeSet};

use model::{ReleaseId, ReleaseState, ServiceSpec, TaskState};
use store::View;

use super::{
    Command, Edit, MIGRATION, NOTE_LABEL, Name, Operation, RESTRICTION_LABEL, StackFile, WEB, WORKER,
    version_of,
};

/// A part of a service that a command sets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// It has no value if the service does not exist.
    Version,
    Note,
    Restriction,
    Replicas,
}

impl Part {
    fn of(self, spec: &ServiceSpec) -> Option<String> {
        match self {
            Self::Version => Some(version_of(&spec.task).to_string()),
            Self::Note => spec.labels.get(NOTE_LABEL).cloned(),
            Self::Restriction => spec.labels.get(RESTRICTION_LABEL).cloned(),
            Self::Replicas => spec.replicas().map(|count| count.to_string()),
        }
    }

    fn requested(self, view: &View, name: &str) -> Option<String> {
        self.of(view.service_by_name(name)?.requested_spec())
    }
}

/// Panics at the first view that violates an invariant.
#[derive(Default)]
pub struct Oracle {
    view: View,
    /// The command that has no response yet.
    current: Option<Operation>,
    /// The values that only a further command may change.
    written: BTreeMap<(Name, Part), Option<String>>,
    /// The last command that has asked for a version of each service.
    last_writers: BTreeMap<Name, u128>,
    last_rollbacks: BTreeMap<Name, u128>,
    files: BTreeMap<u128, StackFile>,
    /// The versions of the migration, in the order of their commands.
    migrations: Vec<u128>,
    /// The versions whose tasks were allowed to start.
    started: BTreeSet<(Name, u128)>,
    /// The versions of which a replica has run, or a job has completed.
    effective: BTreeSet<(Name, u128)>,
    /// The versions that `--force` has asked for after their failure.
    retried: BTreeSet<(Name, u128)>,
}

impl Oracle {
    /// Starts with this view, in which versions of ended releases may have started already.
    pub fn new(view: View) -> Self {
        let mut oracle = Self::default();
        oracle.observe(&view);
        oracle
    }

    /// Returns the index of the last checked view.
    pub fn index(&self) -> u64 {
        self.view.index()
    }

    /// Records a command before it is sent. It may take effect even if it returns an error.
    pub fn begin(&mut self, Command { number, operation }: &Command) {
        let mut version = *number;
        match operation {
            Operation::Release(file, _) | Operation::DockerWrite(_, file) => {
                version = file.version;
                self.files.insert(version, file.clone());
            }
            Operation::Rollback(name) => {
                self.last_rollbacks.insert(*name, *number);
            }
            Operation::Update(name, Edit::Force) => {
                let forced = requested_version(&self.view, name);
                let status = self.view.service_by_name(name).and_then(|it| it.reported_update_status());
                // An update is paused a moment before its release fails.
                let is_paused = status.is_some_and(|it| it.state.is_paused());
                let failed = forced.filter(|it| {
                    let state = state(&self.view, *it);
                    state == Some(ReleaseState::Failed) || is_paused && state == Some(ReleaseState::Running)
                });
                self.retried.extend(failed.map(|it| (*name, it)));
            }
            Operation::Update(..)
            | Operation::Cancel(_)
            | Operation::Remove(_)
            | Operation::DockerStart
            | Operation::DockerEnd(_) => {}
        }
        for (name, part) in parts(operation) {
            self.written.remove(&(name, part));
            if part == Part::Version {
                self.last_writers.insert(name, *number);
                self.migrations.extend((name == MIGRATION).then_some(version));
            }
        }
        self.current = Some(operation.clone());
    }

    /// Records the response, after the views up to it.
    pub fn end<E>(&mut self, result: &Result<(), E>) {
        let operation = self.current.take().expect("a command has begun");
        // A release may write later, and a queued one creates a removed job again.
        if result.is_err() || matches!(operation, Operation::Release(..) | Operation::Remove(MIGRATION)) {
            return;
        }
        let is_update = matches!(operation, Operation::Update(..));
        for (name, part) in parts(&operation).into_iter().filter(|it| is_update || it.1 == Part::Version) {
            self.written.insert((name, part), part.requested(&self.view, name));
        }
    }

    /// Records the completion of a migration whose task may be deleted before the next view.
    pub fn complete_migration(&mut self, version: u128) {
        self.effective.insert((MIGRATION, version));
    }

    /// Checks the next view.
    pub fn observe(&mut self, view: &View) {
        if view.index() <= self.index() {
            return;
        }
        for name in [MIGRATION, WEB, WORKER] {
            self.observe_service(view, name);
        }
        self.check_later_writes(view);
        self.check_outcomes(view);
        self.check_restriction(view);
        self.view = view.clone();
    }

    /// Returns an error while a release has no outcome.
    pub fn check_all_ended(&self) -> Result<(), String> {
        let unfinished = self.view.releases().find(|it| !it.state.has_ended());
        unfinished.map_or(Ok(()), |release| Err(format!("W5: no outcome: {release:?}")))
    }

    fn observe_service(&mut self, view: &View, name: Name) {
        let Some(service) = view.service_by_name(name) else {
            // An automatic rollback removes an added service together with its labels and tuning.
            self.written.retain(|key, _| key.0 != name || key.1 == Part::Version);
            return;
        };
        if !service.is_awaiting_dependencies() {
            self.check_start(name, version_of(&service.spec.task));
        }
        for task in view.tasks_of_service(service.id).filter(|it| it.running_since.is_some()) {
            let Some(template) = view.template(task.template_id()) else { continue };
            let version = version_of(&template.task);
            self.check_start(name, version);
            if name != MIGRATION || task.status.state == TaskState::Complete {
                self.effective.insert((name, version));
            }
        }
    }

    fn check_start(&mut self, name: Name, version: u128) {
        // A rollback asks for an earlier version, and waits for nothing.
        let may_be_restored = self.last_rollbacks.get(name).is_some_and(|number| *number > version);
        if !self.started.insert((name, version)) || may_be_restored {
            return;
        }
        if name != MIGRATION && self.files.get(&version).is_some_and(|it| it.services.contains(&MIGRATION)) {
            // A later version of the migration replaces it.
            let mut sufficient = self.migrations.iter().skip_while(|it| **it != version);
            assert!(
                sufficient.any(|it| self.effective.contains(&(MIGRATION, *it))),
                "W3: version {version} of {name} starts without its migration"
            );
        }
        let has_ended =
            matches!(state(&self.view, version), Some(ReleaseState::Failed | ReleaseState::Cancelled));
        assert!(
            !has_ended || self.retried.contains(&(name, version)),
            "W4: version {version} of {name} starts after the end of its release"
        );
    }

    fn check_later_writes(&self, view: &View) {
        for (&(name, part), value) in &self.written {
            assert_eq!(part.requested(view, name), *value, "W1: {part:?} of {name} is undone");
            if matches!(part, Part::Restriction | Part::Replicas) {
                let running = view.service_by_name(name).and_then(|it| part.of(&it.spec));
                assert_eq!(running, *value, "W1: {part:?} of {name} is not in effect");
            }
        }
        for (&name, &number) in &self.last_writers {
            let may_roll_back =
                matches!(state(view, number), Some(ReleaseState::Failed | ReleaseState::Superseded));
            if requested_version(&self.view, name) == Some(number) && !may_roll_back {
                assert_eq!(
                    requested_version(view, name),
                    Some(number),
                    "W1: the last write of {name} is undone"
                );
            }
        }
    }

    fn check_outcomes(&self, view: &View) {
        for old in self.view.releases().filter(|it| it.state.has_ended()) {
            let new = view.release(old.id).map_or(old.state, |it| it.state);
            assert_eq!(new, old.state, "W2: the outcome of {} has changed", old.id);
        }
        for file in self.files.values().filter(|it| state(view, it.version) == Some(ReleaseState::Succeeded))
        {
            for &name in &file.services {
                assert!(
                    file.failing != Some(name) && self.effective.contains(&(name, file.version)),
                    "W2: release {} has succeeded, but its {name} has not",
                    file.version
                );
            }
        }
    }

    fn check_restriction(&self, view: &View) {
        let is_restricted =
            |view: &View| view.service_by_name(WEB).map(|it| Part::Restriction.of(&it.spec).is_some());
        let is_opened = is_restricted(&self.view) == Some(true) && is_restricted(view) == Some(false);
        assert!(
            !is_opened || matches!(self.current, Some(Operation::Rollback(WEB))),
            "W6: the route has lost its restriction"
        );
    }
}

/// Returns what an operation may change.
fn parts(operation: &Operation) -> Vec<(Name, Part)> {
    let all =
        |name: Name| [Part::Version, Part::Note, Part::Restriction, Part::Replicas].map(|it| (name, it));
    match *operation {
        Operation::Release(ref file, _) => {
            file.services.iter().copied().flat_map(all).filter(|it| it.1 != Part::Replicas).collect()
        }
        Operation::Rollback(name) | Operation::Remove(name) | Operation::DockerWrite(name, _) => {
            all(name).to_vec()
        }
        Operation::Update(name, Edit::Template { .. }) => vec![(name, Part::Version)],
        Operation::Update(name, Edit::Label) => vec![(name, Part::Note)],
        Operation::Update(name, Edit::Restriction) => vec![(name, Part::Restriction)],
        Operation::Update(name, Edit::Scale) => vec![(name, Part::Replicas)],
        Operation::Update(_, Edit::Force)
        | Operation::Cancel(_)
        | Operation::DockerStart
        | Operation::DockerEnd(_) => Vec::new(),
    }
}

fn state(view: &View, release: u128) -> Option<ReleaseState> {
    view.release(ReleaseId::from_bits(release)).map(|it| it.state)
}

fn requested_version(view: &View, name: &str) -> Option<u128> {
    view.service_by_name(name).map(|it| version_of(&it.requested_spec().task))
}
