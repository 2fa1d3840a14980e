//! The operations of `backup restore`, in their order.

use control::Error;
use engine_json::{BackupEntry, RestoreReport};
use model::{NodeId, RestoreKind, VolumeAction, VolumeRestore};
use store::View;

use super::groups::{self, Scope};
use super::removed_stack::RemovedStack;
use super::volume::{describe_restore, to_entry, to_restore};
use crate::{BackupSelector, Manifest, Unreadable, check_choice};

/// What a restore does, and what it cannot do.
#[derive(Default)]
pub struct Steps {
    pub steps: Vec<Step>,
    pub refused: Vec<String>,
}

/// An operation, with the backup that it reads.
pub struct Step {
    pub action: VolumeAction,
    manifest: Option<Manifest>,
    /// The lines for the user if it succeeds.
    pub notes: Vec<String>,
}

impl Steps {
    pub fn plan(
        view: &View,
        (manifests, unreadable): (&[Manifest], &[Unreadable]),
        (scope, at): (&Scope, &BackupSelector),
        removed: Option<&RemovedStack>,
    ) -> Self {
        let mut plan = Self::default();
        plan.refused
            .extend(groups::describe_unsaved_stack(view, manifests, scope).filter(|_| removed.is_none()));
        let needs_images = view.is_rehearsal() || *scope == Scope::Unavailable;
        let state = groups::state_manifest(view, manifests).filter(|_| needs_images);
        plan.steps.extend(removed.map(|stack| &stack.manifest).or(state).map(Step::images));
        let kind =
            if *scope == Scope::Unavailable { RestoreKind::ReplaceUnavailable } else { RestoreKind::Replace };
        for group in groups::groups(view, manifests, (scope, at), removed, &mut RestoreReport::default()) {
            let checked = check_choice(&group.manifest, at, unreadable).map_err(Error::from);
            match checked.and_then(|()| to_restore(view, &group.manifest)) {
                Ok(restore) => {
                    let action = VolumeAction::Restore(VolumeRestore { kind, ..restore });
                    plan.steps.push(Step { manifest: Some(group.manifest), ..Step::new(action) });
                }
                Err(error) => plan.refused.push(format!("{}: {}", group.names(), error.message)),
            }
        }
        if let Some(stack) = removed {
            plan.add_services(stack);
        }
        if *scope == Scope::Unavailable {
            plan.steps.push(Step::new(VolumeAction::RemoveReplacedNodes));
        }
        plan
    }

    /// Creates the services of a removed stack last, except those that load dumps.
    fn add_services(&mut self, stack: &RemovedStack) {
        if !self.refused.is_empty() {
            return self.refused.push(control::missing_data_error(&stack.name, &stack.manifest.id).message);
        }
        let release = |dump_services| {
            let (backup, name) = (stack.manifest.id.clone(), stack.name.clone());
            Step::new(VolumeAction::RestoreStack { backup, name, dump_services })
        };
        if let Some(first_dump) = self.steps.iter().position(|step| !step.dump_services().is_empty()) {
            let services = self.steps.iter().flat_map(Step::dump_services).collect();
            self.steps.insert(first_dump, release(services));
        }
        let (names, instant) = (stack.service_names(), stack.manifest.instant.to_fixed_width());
        let notes = vec![format!("restored the services {names}, as of {instant:.19}Z")];
        self.steps.push(Step { notes, ..release(Vec::new()) });
    }

    /// Lists the volumes of a step, and reports it if it has no destination now.
    pub fn describe(
        &self,
        view: &View,
        step: &Step,
        destination: Result<NodeId, Error>,
        report: &mut RestoreReport,
    ) -> Vec<BackupEntry> {
        let (VolumeAction::Restore(restore), Some(manifest)) = (&step.action, &step.manifest) else {
            return Vec::new();
        };
        let error = match destination {
            Ok(node) => return describe_restore(view, manifest, restore, node),
            Err(error) => error,
        };
        let creates_services =
            self.steps.iter().any(|it| matches!(it.action, VolumeAction::RestoreStack { .. }));
        // Earlier steps create the services, and give new nodes the labels of lost ones.
        if !creates_services && restore.kind != RestoreKind::ReplaceUnavailable {
            report.remaining.push(step.describe_failure(&error.message));
        }
        manifest.volumes().iter().map(|saved| to_entry(manifest, saved)).collect()
    }
}

impl Step {
    fn new(action: VolumeAction) -> Self {
        Self { action, manifest: None, notes: Vec::new() }
    }

    fn images(manifest: &Manifest) -> Self {
        let missing = manifest.state().into_iter().flat_map(|state| &state.missing_images);
        let notes = missing.map(|image| format!("the backup lacks the image {image}")).collect();
        Self { notes, ..Self::new(VolumeAction::RestoreImages { backup: manifest.id.clone() }) }
    }

    fn dump_services(&self) -> Vec<String> {
        let VolumeAction::Restore(restore) = &self.action else { return Vec::new() };
        restore.volumes.iter().filter_map(|volume| volume.dump_service.clone()).collect()
    }

    /// Describes the volumes that it has restored on a node.
    pub fn describe_success(&self, node: &str) -> String {
        let instant = self.manifest.as_ref().map(|it| it.instant.to_fixed_width()).unwrap_or_default();
        format!("restored {} on node {node}, as of {instant:.19}Z", self.action.volume_names().join(", "))
    }

    pub fn describe_failure(&self, cause: &str) -> String {
        match &self.action {
            VolumeAction::Move { .. } | VolumeAction::Restore(_) => {
                format!("{}: {cause}", self.action.volume_names().join(", "))
            }
            VolumeAction::RestoreImages { .. } => format!("images: {cause}"),
            VolumeAction::RestoreStack { .. } | VolumeAction::RemoveReplacedNodes => cause.to_owned(),
        }
    }
}
