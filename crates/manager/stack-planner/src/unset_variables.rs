//! The risk `unset-variable`: a value that a service gets only because a variable has none.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{ServiceSpec, UnsetEffect, UnsetVariable};
use model::{Risk, RiskFinding, StackInput};

use crate::origin::digest;
use crate::planner::Planner;
use crate::services::ServiceChange;

/// What a deployment does to a setting.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueChange {
    None,
    Added,
    Replaced,
    /// A variable of the container becomes empty, or is removed.
    Emptied,
}

impl Planner<'_> {
    pub(crate) fn unset_variable_risks(&self, change: &ServiceChange<'_>) -> Vec<RiskFinding> {
        let record = self.view.stack_record(self.stack);
        let earlier = record.and_then(|record| record.deployments.input_of(&change.spec.name));
        let mut earlier_files = earlier.iter().flat_map(|input| &input.env_files);
        let missing_file = earlier_files
            .find(|file| !self.has_stored_variables() && !self.request.variables.env_files.contains(*file));
        // The first `set` is refused if it may hide a `.env`.
        let can_set = self.has_stored_variables()
            || record.and_then(|it| it.deployments.has_read_env_file()) == Some(false);

        let removed = self.removed_variables();
        let (mut names, mut truncated) = (BTreeSet::new(), BTreeSet::new());
        for unset in self.request.variables.unset.iter().filter(|it| it.service == change.spec.name) {
            let value_change = value_change(change, &unset.field);
            if removed.contains(&unset.name) || !is_cause(unset, value_change, earlier) {
                continue;
            }
            let is_running = value_change != ValueChange::Added;
            match unset.effect {
                UnsetEffect::Truncated => truncated.insert(unset.location.clone()),
                UnsetEffect::Blank | UnsetEffect::Default if is_running => names.insert(unset.name.clone()),
                UnsetEffect::Blank | UnsetEffect::Default => continue,
            };
        }
        let list = |items: BTreeSet<String>| format::abridged(Vec::from_iter(items)).join(", ");
        let mut findings = Vec::new();
        if !names.is_empty() {
            let mut text = format!("running values would change without {}", list(names));
            let (stack, verb) = (self.stack, if can_set { "set" } else { "import" });
            let mut remedy =
                format!("set that here, or in the cluster with `drover stack env {verb} {stack}`");
            if let Some(file) = missing_file {
                text = format!("{text}, since the last deployment has read {file}, and this one has not");
                remedy =
                    format!("provide that file, or store it with `drover stack env import {stack} {file}`");
            }
            findings.push(RiskFinding::new(Risk::UnsetVariable, text, remedy));
        }
        if !truncated.is_empty() {
            // The name may be a part of a password.
            let text = format!(
                "the value at {} loses a part, since its `$` starts an unset variable",
                list(truncated)
            );
            let remedy = "put the value in single quotes, or set that variable";
            findings.push(RiskFinding::new(Risk::UnsetVariable, text, remedy));
        }
        findings
    }

    pub(crate) fn has_stored_variables(&self) -> bool {
        self.view.stack_record(self.stack).is_some_and(|record| record.variables.is_some())
    }

    /// Returns the unset variables that an administrator has removed from the stored ones, which is no mistake.
    pub(crate) fn removed_variables(&self) -> Vec<String> {
        let record = self.view.stack_record(self.stack);
        let mut names = record.map(|it| it.deployments.removed_variables.clone()).unwrap_or_default();
        names.retain(|name| self.request.variables.unset.iter().any(|it| it.name == *name));
        names
    }

    pub(crate) fn unset_variable_digests(&self) -> Vec<u64> {
        let digests = BTreeSet::from_iter(self.request.variables.unset.iter().map(digest_of));
        digests.into_iter().take(StackInput::DIGESTS_MAX).collect()
    }
}

fn digest_of(unset: &UnsetVariable) -> u64 {
    digest(&format!("{} {}", unset.field, unset.name))
}

/// Returns `true` unless the setting stays, or an edit explains its change.
fn is_cause(unset: &UnsetVariable, change: ValueChange, earlier: Option<&StackInput>) -> bool {
    match change {
        ValueChange::None => false,
        ValueChange::Emptied => true,
        ValueChange::Added | ValueChange::Replaced => match earlier {
            Some(earlier) => !earlier.unset_variables.contains(&digest_of(unset)),
            // These change with each edit of the project's files.
            None => ![UnsetVariable::IMAGE, UnsetVariable::MOUNTS].contains(&unset.field.as_str()),
        },
    }
}

/// Returns `true` if a deployment changes a field of a service, or its mount at a target.
pub(crate) fn changes_setting(change: &ServiceChange<'_>, setting: &str) -> bool {
    let Some(current) = change.current_spec() else { return true };
    let mount = |spec: &ServiceSpec| {
        let mut mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
        mounts.find(|it| it.target == setting).map(|it| (it.source.clone(), it.volume_options.clone()))
    };
    if setting == UnsetVariable::ENVIRONMENT {
        return environment(current) != environment(&change.spec);
    }
    mount(current) != mount(&change.spec) || value_change(change, setting) != ValueChange::None
}

fn value_change(change: &ServiceChange<'_>, field: &str) -> ValueChange {
    let Some(current) = change.current_spec() else { return ValueChange::Added };
    if let Some(name) = field.strip_prefix(UnsetVariable::ENVIRONMENT).and_then(|it| it.strip_prefix('.')) {
        let [old, new] =
            [current, &change.spec].map(|spec| environment(spec).remove(name).unwrap_or_default());
        return match (old, new) {
            _ if old == new => ValueChange::None,
            ("", _) => ValueChange::Added,
            (_, "") => ValueChange::Emptied,
            _ => ValueChange::Replaced,
        };
    }
    if field == UnsetVariable::ENVIRONMENT {
        let new = environment(&change.spec);
        let stays = environment(current).iter().all(|(name, value)| new.get(name) == Some(value));
        return if stays { ValueChange::None } else { ValueChange::Replaced };
    }
    let mut result = ValueChange::None;
    for difference in &change.differences {
        // The difference of a mapping that is removed as a whole has the name of that mapping.
        if is_within(&difference.field, field) || is_within(field, &difference.field) {
            if !difference.from.is_null() {
                return ValueChange::Replaced;
            }
            result = ValueChange::Added;
        }
    }
    result
}

fn is_within(field: &str, parent: &str) -> bool {
    field.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn environment(spec: &ServiceSpec) -> BTreeMap<&str, &str> {
    let variables = spec.task_template.container_spec.iter().flat_map(|container| &container.env);
    variables.filter_map(|variable| variable.split_once('=')).collect()
}
