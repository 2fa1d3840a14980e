//! Removal of networks, secrets and configs that are no longer in the compose files.

use std::time::Duration;

use anyhow::Result;
use client::{Context, Route};
use compose::{ObjectKind, Stack};
use engine_json::{Revision, SecretKind, Service, Task, TaskSpec};

use super::rm::TERMINAL_STATES;
use super::stack_filter;
use super::state::StackState;
use super::versions::first_name;

/// The polling interval while tasks stop.
const POLL: Duration = Duration::from_millis(200);
/// The number of polls after which objects that are still in use are left to the next deployment.
const POLLS_MAX: usize = 150;

/// A network, secret or config of a stack that its files no longer define.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Orphan {
    pub kind: ObjectKind,
    pub name: String,
    id: String,
    /// A revision that uses it, for which it is kept.
    pub needed_by: Option<String>,
}

/// What happens to an orphan.
#[derive(Debug, PartialEq, Eq)]
enum Decision<'a> {
    /// It is removed, although the previous specs of these services refer to it.
    Remove { rollbacks: Vec<&'a str> },
    /// It is kept, for this reason.
    Keep(String),
}

/// Returns the objects of a stack that its files do not define.
pub(super) fn orphans(stack: &Stack, current: &StackState, revisions: &[Revision]) -> Vec<Orphan> {
    let orphan = |kind, id: &str, name: &str, name_in_files: &str| {
        let is_defined = [name, name_in_files].iter().any(|name| stack.definition(kind, name).is_some());
        let orphan = (!is_defined).then(|| Orphan {
            kind,
            name: name.to_owned(),
            id: id.to_owned(),
            needed_by: None,
        })?;
        let revision = revisions.iter().rfind(|revision| orphan.is_needed_by(revision));
        Some(Orphan {
            needed_by: revision.map(|it| format!("revision {} of service {}", it.number, it.spec.name)),
            ..orphan
        })
    };
    let secrets = [SecretKind::Secret, SecretKind::Config].into_iter().flat_map(|kind| {
        let secrets = current.secrets_of_kind(kind).iter();
        secrets
            .filter_map(move |secret| orphan(kind.into(), &secret.id, &secret.spec.name, first_name(secret)))
    });
    let networks = current.networks.iter();
    let networks =
        networks.filter_map(|network| orphan(ObjectKind::Network, &network.id, &network.name, &network.name));
    secrets.chain(networks).collect()
}

/// Whether to wait for tasks that still use an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitPolicy {
    UntilTasksStop,
    Never,
}

/// Removes the orphans that are not in use, and names the others.
pub(super) async fn remove(
    context: &mut Context,
    stack: &str,
    orphans: &[Orphan],
    waiting: WaitPolicy,
) -> Result<()> {
    if orphans.is_empty() {
        return Ok(());
    }
    let route = |path: &str| Route::new(path).with_filters(&stack_filter(stack));
    let mut polls = if waiting == WaitPolicy::Never { 0 } else { POLLS_MAX };
    let (services, tasks) = loop {
        // Tasks come first: if the old ones have stopped, the services show the update that stopped them.
        let tasks: Vec<Task> = context.engine.get(route("/tasks")).await?;
        let services: Vec<Service> = context.engine.get(route("/services")).await?;
        let is_kept = |orphan: &Orphan| {
            orphan.needed_by.is_none() && matches!(decide(orphan, &services, &tasks), Decision::Keep(_))
        };
        if polls == 0 || !orphans.iter().any(is_kept) {
            break (services, tasks);
        }
        polls -= 1;
        tokio::time::sleep(POLL).await;
    };
    for orphan in orphans {
        execute(context, orphan, decide(orphan, &services, &tasks)).await?;
    }
    Ok(())
}

async fn execute(context: &mut Context, orphan: &Orphan, decision: Decision<'_>) -> Result<()> {
    let (kind, name) = (orphan.kind.as_str(), &orphan.name);
    let reason = match decision {
        Decision::Keep(reason) => reason,
        Decision::Remove { rollbacks } => {
            match context.engine.delete(Route::new(format!("/{kind}s/{}", orphan.id))).await {
                // For example, a service of another stack uses it.
                Err(client::Error::ErrorResponse { message, status })
                    if status != http::StatusCode::NOT_FOUND =>
                {
                    message
                }
                Err(error) if !error.is_not_found() => return Err(error.into()),
                _ => {
                    context.console.write_line(&format!("Removing {kind} {name}"))?;
                    for service in rollbacks {
                        context.console.write_error_line(&format!(
                            "warning: service {service} can no longer be rolled back: its previous spec uses {kind} {name}"
                        ));
                    }
                    return Ok(());
                }
            }
        }
    };
    Ok(context.console.write_line(&format!("Keeping {kind} {name} until a later --prune: {reason}"))?)
}

fn decide<'a>(orphan: &Orphan, services: &'a [Service], tasks: &[Task]) -> Decision<'a> {
    if let Some(revision) = &orphan.needed_by {
        return Decision::Keep(format!("{revision} uses it"));
    }
    let mut rollbacks = Vec::new();
    for service in services {
        let name = service.spec.name.as_str();
        if orphan.is_used_by(&service.spec.task_template) {
            return Decision::Keep(format!("service {name} uses it"));
        }
        if service.previous_spec.as_ref().is_some_and(|previous| orphan.is_used_by(&previous.task_template)) {
            let state = service.update_status.as_ref().map(|status| status.state.as_str());
            if matches!(state, Some("updating" | "paused")) {
                return Decision::Keep(format!("the unfinished update of service {name} may be rolled back"));
            }
            rollbacks.push(name);
        }
    }
    let is_live = |task: &&Task| !TERMINAL_STATES.contains(&task.status.state.as_str());
    match tasks.iter().filter(is_live).find(|task| orphan.is_used_by(&task.spec)) {
        Some(task) => Decision::Keep(format!("task {} still uses it", task.id)),
        None => Decision::Remove { rollbacks },
    }
}

impl Orphan {
    fn is_needed_by(&self, Revision { spec, .. }: &Revision) -> bool {
        let is_certificate = |name: &str| {
            self.name.strip_suffix(name).is_some_and(|stack| stack.is_empty() || stack.ends_with('_'))
        };
        self.is_used_by(&spec.task_template)
            || self.kind == ObjectKind::Secret
                && ::route::certificate_secret_names(&spec.labels).any(is_certificate)
    }

    fn is_used_by(&self, task: &TaskSpec) -> bool {
        let mut containers = task.container_spec.iter();
        match self.kind {
            ObjectKind::Network => {
                task.networks.iter().any(|network| [&self.id, &self.name].contains(&&network.target))
            }
            ObjectKind::Secret => {
                containers.any(|spec| spec.secrets.iter().any(|secret| secret.secret_id == self.id))
            }
            ObjectKind::Config => {
                containers.any(|spec| spec.configs.iter().any(|config| config.config_id == self.id))
            }
            ObjectKind::Service => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn orphan_is_removed_once_no_task_and_no_unfinished_update_needs_it() {
        let orphan =
            Orphan { kind: ObjectKind::Network, name: "old".into(), id: "n1".into(), needed_by: None };
        let user = json!({"Networks": [{"Target": "n1"}]});
        let check = |update: &str, task_state: &str, expected: Decision<'_>| {
            let service = json!({"Spec": {"Name": "web"}, "PreviousSpec": {"TaskTemplate": user}, "UpdateStatus": {"State": update}});
            let task = json!({"ID": "t1", "Spec": user, "Status": {"State": task_state}});
            let services = [from_value(service).unwrap()];
            assert_eq!(decide(&orphan, &services, &[from_value(task).unwrap()]), expected);
        };

        check("completed", "shutdown", Decision::Remove { rollbacks: vec!["web"] });
        check("completed", "running", Decision::Keep("task t1 still uses it".into()));
        check(
            "paused",
            "shutdown",
            Decision::Keep("the unfinished update of service web may be rolled back".into()),
        );
    }
}
