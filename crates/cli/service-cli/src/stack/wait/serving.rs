//! Whether a stack serves its visitors, and with which revision.

use std::collections::BTreeSet;

use client::{Context, Route};
use engine_json::{Release, ReleaseState, Revision, RouteSummary, Service, Task};
use format::escape;

use crate::revision;
use crate::service::converge::poll;
use crate::stack::{progress, release, stack_filter};

/// What the managers report about a stack.
struct Snapshot {
    services: Vec<Service>,
    /// The tasks, except for those on nodes that are down.
    tasks: Vec<Task>,
    routes: Vec<RouteSummary>,
    /// Oldest first.
    revisions: Vec<Revision>,
    /// The last release that has succeeded with a revision.
    last_success: Option<Release>,
}

/// Returns what visitors get now; `None` if the stack has no route or port, or its state cannot be read.
pub(super) async fn line(context: &Context, stack: &str) -> Option<String> {
    let (services, mut tasks, nodes, routes, revisions, releases) = tokio::try_join!(
        context.engine.get::<Vec<Service>>(progress::services_route(stack)),
        poll::tasks(context, stack_filter(stack)),
        poll::active_nodes(context),
        context.engine.get::<Vec<RouteSummary>>(Route::new("/drover/routes")),
        revision::recorded(context, stack),
        release::list(context, stack),
    )
    .ok()?;
    tasks.retain(|task| nodes.contains(&task.node_id));
    let last_success =
        releases?.into_iter().rfind(|it| it.state == ReleaseState::Succeeded && it.revision.is_some());
    let line = Snapshot { services, tasks, routes, revisions, last_success }.describe()?;
    Some(escape::line(&line).into_owned())
}

impl Snapshot {
    fn describe(&self) -> Option<String> {
        let (mut has_entry_point, mut is_reachable) = (false, false);
        let (mut numbers, mut faults) = (BTreeSet::new(), Vec::new());
        for service in self.services.iter().filter(|service| self.needs_replicas(service)) {
            let (name, tasks) = (&service.spec.name, self.serving_tasks(service));
            if self.is_entry_point(service) {
                has_entry_point = true;
                is_reachable |= !tasks.is_empty();
            }
            if tasks.is_empty() {
                faults.push(format!("{name} has no ready replica"));
            } else if tasks.iter().any(|task| is_rejected(service, task)) {
                faults.push(format!("{name} answers with errors"));
            }
            numbers.extend(tasks.iter().filter_map(|task| self.revision_of(task)));
        }
        if !has_entry_point {
            return None;
        }
        let (revisions, faults) = (self.name_revisions(numbers), faults.join(", "));
        Some(if !is_reachable {
            format!("Visitors are not served: {faults}")
        } else if faults.is_empty() {
            format!("Visitors are served by {revisions}")
        } else {
            format!("Visitors reach {revisions}, but may get errors: {faults}")
        })
    }

    fn tasks_of<'a>(&'a self, service: &'a Service) -> impl Iterator<Item = &'a Task> {
        self.tasks.iter().filter(|task| task.service_id == service.id)
    }

    /// Returns `false` for jobs, and for services that are scaled to 0 or have run once.
    fn needs_replicas(&self, service: &Service) -> bool {
        let mode = &service.spec.mode;
        let is_job = mode.replicated_job.is_some() || mode.global_job.is_some();
        let is_stopped = mode.replicated.is_some_and(|it| it.replicas == Some(0));
        let has_completed = self.tasks_of(service).any(|task| task.status.state == "complete");
        let is_desired = self.tasks_of(service).any(|it| matches!(&*it.desired_state, "ready" | "running"));
        let has_run_once = has_completed && !is_desired && !self.is_entry_point(service);
        !(is_job || is_stopped || has_run_once)
    }

    fn is_entry_point(&self, service: &Service) -> bool {
        service.spec.endpoint_spec.as_ref().is_some_and(|endpoint| !endpoint.ports.is_empty())
            || self.routes.iter().any(|route| route.service_id == service.id)
    }

    /// Returns the ready tasks. Those of a rejected version get traffic only if there are no others.
    fn serving_tasks<'a>(&'a self, service: &'a Service) -> Vec<&'a Task> {
        let is_ready = |task: &&Task| {
            task.status.state == "running"
                && task.desired_state == "running"
                && task.status.awaited_ports.is_empty()
        };
        let (rejected, others): (Vec<&Task>, Vec<&Task>) =
            self.tasks_of(service).filter(is_ready).partition(|task| is_rejected(service, task));
        if others.is_empty() { rejected } else { others }
    }

    /// Returns the revision of the stack that a task runs; `None` if its service is unchanged since the last success.
    fn revision_of(&self, task: &Task) -> Option<u32> {
        let succeeded = self.last_success.as_ref().and_then(|release| release.revision);
        let own = self.revisions.iter().filter(|revision| revision.service_id == task.service_id);
        let (earlier, later): (Vec<&Revision>, Vec<&Revision>) =
            own.partition(|revision| revision.stack_revision <= succeeded);
        let is_run = |it: &&Revision| it.spec.task_template.container_spec == task.spec.container_spec;
        if !later.is_empty() && earlier.last().is_some_and(is_run) {
            return self.good_revision();
        }
        let revision = later.into_iter().rfind(is_run)?;
        revision.restored_stack_revision.or(revision.stack_revision)
    }

    /// Returns the revision of the last success, or the one that it has restored.
    fn good_revision(&self) -> Option<u32> {
        self.last_success.as_ref().and_then(|release| release.restored_revision.or(release.revision))
    }

    fn name_revisions(&self, mut numbers: BTreeSet<u32>) -> String {
        if numbers.is_empty() {
            numbers.extend(self.good_revision());
        }
        match &Vec::from_iter(numbers.iter().map(u32::to_string))[..] {
            [] => "an earlier revision".to_owned(),
            [number] => format!("revision {number}"),
            all => format!("revisions {}", all.join(" and ")),
        }
    }
}

/// Returns `true` if a task has the version that the request check of its service has rejected.
fn is_rejected(service: &Service, task: &Task) -> bool {
    service.verdict.as_ref().is_some_and(|verdict| verdict.result == "worse")
        && !service.update_status.as_ref().is_some_and(|status| status.state.starts_with("rollback_"))
        && task.spec.container_spec == service.spec.task_template.container_spec
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn template(version: &str) -> Value {
        json!({"ContainerSpec": {"Image": version}})
    }

    /// Returns a stack whose revision 2 has changed `web`, with ready tasks in the notation `SERVICE:VERSION`.
    fn snapshot(tasks: &str, verdict: &str) -> Snapshot {
        let web = json!({"ID": "web", "Verdict": {"Result": verdict},
            "Spec": {"Name": "web", "TaskTemplate": template("2")}});
        let db = json!({"ID": "db", "Spec": {"Name": "db"}});
        let job = json!({"ID": "job", "Spec": {"Name": "job", "Mode": {"ReplicatedJob": {}}}});
        let task = |text: &str| {
            let (service, version) = text.split_once(':').unwrap();
            json!({"ServiceID": service, "Spec": template(version), "DesiredState": "running",
                "Status": {"State": "running"}})
        };
        let revisions = [("db", 1), ("web", 1), ("web", 2)].map(|(service, number)| {
            json!({"ServiceID": service, "Number": number, "StackRevision": number, "User": "", "Action": "",
                "CreatedAt": "2020-01-01T00:00:00Z", "Outcome": "",
                "Spec": {"TaskTemplate": template(&number.to_string())}})
        });
        Snapshot {
            services: from_value(json!([db, job, web])).unwrap(),
            tasks: from_value(tasks.split_whitespace().map(task).collect()).unwrap(),
            routes: from_value(json!([{"ServiceID": "web"}])).unwrap(),
            revisions: from_value(json!(revisions)).unwrap(),
            last_success: Some(Release { revision: Some(1), ..Release::default() }),
        }
    }

    #[test]
    fn line_names_the_revisions_of_the_ready_replicas() {
        for (tasks, verdict, expected) in [
            ("db:1 web:1", "", "are served by revision 1"),
            ("db:1 web:2", "", "are served by revision 2"),
            ("db:1 web:1 web:2", "", "are served by revisions 1 and 2"),
            ("db:1 web:1 web:2", "worse", "are served by revision 1"),
            ("db:1 web:2", "worse", "reach revision 2, but may get errors: web answers with errors"),
            ("web:1", "", "reach revision 1, but may get errors: db has no ready replica"),
            ("db:1", "", "are not served: web has no ready replica"),
        ] {
            assert_eq!(snapshot(tasks, verdict).describe(), Some(format!("Visitors {expected}")), "{tasks}");
        }
    }

    #[test]
    fn stack_without_a_route_or_port_has_no_visitors() {
        assert_eq!(Snapshot { routes: Vec::new(), ..snapshot("db:1", "") }.describe(), None);
    }
}
