//! Whether a stack serves its visitors after a failed release, and with which revision.

use std::collections::BTreeSet;

use model::{PortSet, Release, ReleaseState, Revision, Service, Task};
use store::View;

use crate::listener::target_ports;
use crate::replicas::{Replicas, has_opened_port};

/// Returns what visitors get now; `None` if the stack has no route or port.
pub fn visitors(view: &View, failed: &Release) -> Option<String> {
    let mut releases = view.releases_of_stack(&failed.stack);
    let success = releases.rfind(|it| it.state == ReleaseState::Succeeded && it.number.is_some());
    let revisions = RevisionNumbers {
        succeeded: success.and_then(|release| release.number),
        good: success.and_then(|release| release.kind.restored_number().or(release.number)),
        failed: failed.number,
    };
    describe(view, &failed.stack, revisions)
}

/// Revisions of the stack.
#[derive(Clone, Copy)]
struct RevisionNumbers {
    /// That of the last success.
    succeeded: Option<u32>,
    /// The same, or the one that it has restored.
    good: Option<u32>,
    failed: Option<u32>,
}

fn describe(view: &View, stack: &str, revisions: RevisionNumbers) -> Option<String> {
    let services = view.services_of_stack(stack).map(|service| Replicas::of(view, service));
    let services: Vec<Replicas<'_>> = services.filter(concerns_visitors).collect();
    services.iter().find(|replicas| is_entry_point(replicas.service))?;
    let (mut is_reachable, mut numbers, mut faults) = (false, BTreeSet::new(), Vec::new());
    let mut meanwhile = Vec::new();
    for replicas in &services {
        let (name, tasks) = (replicas.name(), serving_tasks(replicas));
        is_reachable |= is_entry_point(replicas.service) && !tasks.is_empty();
        if tasks.is_empty() {
            faults.push(format!("{name} has no ready replica"));
        } else if tasks.iter().any(|task| replicas.service.is_version_rejected(task.spec_version)) {
            faults.push(format!("{name} answers with errors"));
        }
        numbers.extend(tasks.iter().filter_map(|task| revision_of(view, task, revisions)));
        let mut listened = replicas.tasks.iter().filter(|task| has_opened_port(task));
        if listened.any(|task| revision_of(view, task, revisions) == revisions.failed) {
            meanwhile.push(name);
        }
    }
    if numbers.is_empty() {
        numbers.extend(revisions.good);
    }
    let serving = match &Vec::from_iter(numbers.iter().map(u32::to_string))[..] {
        [] => "an earlier revision".to_owned(),
        [number] => format!("revision {number}"),
        all => format!("revisions {}", all.join(" and ")),
    };
    let line = match (is_reachable, faults.join(", ")) {
        (false, faults) => format!("Visitors are not served: {faults}"),
        (true, faults) if faults.is_empty() => format!("Visitors are served by {serving}"),
        (true, faults) => format!("Visitors reach {serving}, but may get errors: {faults}"),
    };
    Some(match revisions.failed.filter(|number| !numbers.contains(number) && !meanwhile.is_empty()) {
        Some(number) => {
            format!("{line}; before the failure, revision {number} ran in {}", meanwhile.join(", "))
        }
        None => line,
    })
}

/// Returns `false` for jobs, for services that are scaled to 0, and for workers, to which nothing connects.
fn concerns_visitors(replicas: &Replicas<'_>) -> bool {
    let Replicas { view, service, tasks, .. } = replicas;
    let is_server = is_entry_point(service)
        || tasks.iter().any(|task| has_opened_port(task))
        || view.revisions_of_service(service.id).any(|revision| !revision.served_ports.is_empty());
    is_server && !service.spec.mode.is_job() && service.spec.replicas() != Some(0)
}

fn is_entry_point(service: &Service) -> bool {
    let endpoint = &service.spec.endpoint;
    endpoint.route_format.is_some() || !endpoint.ports.is_empty()
}

/// Returns the ready tasks. Those of a rejected version get traffic only if there are no others.
fn serving_tasks<'a>(replicas: &Replicas<'a>) -> Vec<&'a Task> {
    let is_up = |task: &Task| task.node.is_some_and(|node| replicas.view.is_node_up(node));
    let ready = replicas
        .live()
        .filter(|task| task.is_ready() && is_up(task) && accepts_clients(replicas.service, task));
    let (rejected, others): (Vec<&Task>, Vec<&Task>) =
        ready.partition(|task| replicas.service.is_version_rejected(task.spec_version));
    if others.is_empty() { rejected } else { others }
}

/// A first replica is ready before it listens, since nothing proves yet that its program uses the target ports.
fn accepts_clients(service: &Service, task: &Task) -> bool {
    let own = task.expected_ports.iter().flat_map(|ports| ports.targets.iter());
    let targets: PortSet = own.chain(target_ports(&service.spec)).collect();
    match &task.status.listeners {
        Some(listeners) => targets.is_empty() || listeners.open.intersects(&targets),
        // A program that keeps crashing also runs for a moment.
        None => task.restarts.consecutive == 0,
    }
}

/// Returns the revision of the stack that a task runs; `None` if its service is unchanged since the last success.
fn revision_of(view: &View, task: &Task, revisions: RevisionNumbers) -> Option<u32> {
    let container = &view.template(task.template_id())?.task.container;
    let all = view.revisions_of_service(task.service).map(|revision| &**revision);
    let (earlier, later): (Vec<&Revision>, Vec<&Revision>) =
        all.partition(|revision| Some(revision.stack_number) <= revisions.succeeded);
    let is_run = |revision: &&Revision| revision.spec.task.container == *container;
    if !later.is_empty() && earlier.last().is_some_and(is_run) {
        return revisions.good;
    }
    let revision = later.into_iter().rfind(is_run)?;
    revision.restored_stack_number.or(Some(revision.stack_number))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{Listeners, RevisionId, SpecVersion};
    use store::Change;
    use testkit::notation::{NOW, parse, spec_at};

    use super::*;

    /// Describes a stack whose revision 2 has changed `web`, and has failed. All tasks but those of `worker` listen.
    fn line(services: &str) -> Option<String> {
        let mut view = parse(&format!("node a | {services}"));
        let parsed = view.clone();
        for task in parsed.tasks().filter(|task| parsed.service(task.service).unwrap().spec.name != "worker")
        {
            let mut task = Task::clone(task);
            let listeners = Listeners { open: [80].into_iter().collect(), ..Listeners::default() };
            task.status.listeners = Some(Arc::new(listeners));
            view.apply_unchecked(&Change::Put(task.into()));
        }
        let web = parsed.service_by_name("web").unwrap();
        for number in [1, 2] {
            let mut revision = Revision::clone(&orchestrator::revision::latest(&parsed, web, NOW));
            (revision.id, revision.stack_number) = (RevisionId { service: web.id, number }, number);
            revision.spec.task.container.image = format!("web:{number}");
            let mut template = spec_at(web, SpecVersion(number));
            template.task.container = revision.spec.task.container.clone();
            view.apply_unchecked(&Change::Put(template.into()));
            view.apply_unchecked(&Change::Put(revision.into()));
        }
        describe(&view, "s", RevisionNumbers { succeeded: Some(1), good: Some(1), failed: Some(2) })
    }

    #[test]
    fn line_names_the_revisions_of_the_replicas_that_visitors_reach() {
        let (old, new, ended) = ("1→a running v1", "2→a running", "3→a shutdown to-shutdown");
        for (web, db, expected) in [
            (vec![old], "running", "are served by revision 1"),
            (vec![new], "running", "are served by revision 2"),
            (vec![old, new], "running", "are served by revisions 1 and 2"),
            (
                vec![old, ended],
                "running",
                "are served by revision 1; before the failure, revision 2 ran in web",
            ),
            (vec![old], "failed", "reach revision 1, but may get errors: db has no ready replica"),
            (vec!["1→a failed v1"], "running", "are not served: web has no ready replica"),
        ] {
            let web = format!("web v2 stack=s publish=80:80 : {}", web.join(", "));

            let line = line(&format!("{web} | db stack=s : 1→a {db} | worker stack=s : 1→a failed"));

            assert_eq!(line, Some(format!("Visitors {expected}")), "{web}");
        }
    }

    #[test]
    fn replica_that_listens_on_another_port_serves_nobody() {
        let line = line("web v2 stack=s publish=80:8000 : 1→a running").unwrap();

        assert!(line.starts_with("Visitors are not served: web has no ready replica"), "{line}");
    }

    #[test]
    fn stack_without_a_route_or_port_has_no_visitors() {
        assert_eq!(line("web v2 stack=s : 1→a running"), None);
    }
}
