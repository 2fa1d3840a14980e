//! Tasks that have a fault and keep running.

use std::time::Duration;

use model::EndCause;
use model::Task;
use problem::node_report::Reports;
use problem::node_report::task::Symptoms;
use problem::{Command, Detected, Kind, Remedy, Severity};

use crate::failure::Failure;
use crate::replicas::{Replicas, nodes_of};

/// The time for which a commit or a snapshot may pause a container.
const PAUSE_DELAY: Duration = Duration::from_secs(6);

type Reported<'a> = (&'a Task, &'a Symptoms);

pub(crate) fn problems(replicas: &Replicas<'_>, reports: &Reports) -> Vec<Detected> {
    let reported = replicas.live().filter_map(|task| {
        let symptoms = Some(&reports.get(&task.node?)?.tasks.symptoms).filter(|all| !all.is_empty())?;
        Some((task, symptoms.get(&task.id.to_string())?))
    });
    let reported: Vec<Reported<'_>> = reported.collect();
    let found = [
        paused(replicas, &reported),
        overloaded(replicas),
        oom_kills(replicas, reports, &reported),
        failing_check(replicas, reports, &reported),
    ];
    found.into_iter().flatten().collect()
}

fn paused(replicas: &Replicas<'_>, reported: &[Reported<'_>]) -> Option<Detected> {
    let tasks = tasks_with(reported, |symptoms| symptoms.is_paused);
    let first = tasks.first()?;
    let node = replicas.node_name(first);
    let cause = format!("its container on {node} is paused, and answers no request");
    let remedy =
        Remedy::new("resume the container", "a copy of its files that is in progress may be inconsistent")
            .command(Command::Unpause { container: engine_json::container_id(first.id) })
            .on_node(node);
    let problem = replicas.problem(Kind::ContainerPaused, replicas.severity(&tasks), cause, remedy);
    Some(add_tasks(problem, replicas, &tasks).delay(PAUSE_DELAY))
}

fn overloaded(replicas: &Replicas<'_>) -> Option<Detected> {
    let tasks: Vec<&Task> = replicas.live().filter(|task| task.is_overloaded()).collect();
    (!tasks.is_empty()).then(|| {
        let cause = "replicas answer requests, but so slowly that their health check times out";
        let action = match replicas.service.is_rolling_out() {
            true => "an update waits while all its new tasks are overloaded: roll back if the new version is the cause; \
                     otherwise add replicas, or set --update-failure-action continue",
            false => "give the service more replicas or resources, or limit its load with --max-concurrency",
        };
        let remedy = Remedy::advice(action);
        replicas
            .problem(Kind::Overloaded, Severity::Warning, cause, remedy)
            .evidence([replicas.affected(&tasks)])
    })
}

fn oom_kills(replicas: &Replicas<'_>, reports: &Reports, reported: &[Reported<'_>]) -> Option<Detected> {
    let tasks = tasks_with(reported, |symptoms| symptoms.oom_kills > 0);
    let failure = Failure::with_cause(replicas, tasks.first()?, EndCause::OutOfMemory);
    let count = reported.iter().map(|(_, symptoms)| symptoms.oom_kills).fold(0, u64::saturating_add);
    let problem =
        replicas.problem(Kind::OutOfMemory, Severity::Warning, failure.describe(), failure.remedy(reports));
    Some(add_tasks(problem, replicas, &tasks).evidence([format!("killed processes: {count}")]))
}

fn failing_check(replicas: &Replicas<'_>, reports: &Reports, reported: &[Reported<'_>]) -> Option<Detected> {
    let reported: Vec<Reported<'_>> =
        reported.iter().copied().filter(|(task, _)| !task.is_overloaded()).collect();
    let (first, check) =
        reported.iter().find_map(|(task, symptoms)| Some((task, symptoms.failed_check.as_ref()?)))?;
    let tasks = tasks_with(&reported, |symptoms| symptoms.failed_check.is_some());
    let failure = Failure::with_cause(replicas, first, EndCause::Unhealthy);
    let problem = replicas.problem(
        Kind::Unhealthy,
        replicas.severity(&tasks),
        failure.describe(),
        failure.remedy(reports),
    );
    Some(failure.add_check(add_tasks(problem, replicas, &tasks), check))
}

fn tasks_with<'a>(reported: &[Reported<'a>], has: impl Fn(&Symptoms) -> bool) -> Vec<&'a Task> {
    reported.iter().filter(|(_, symptoms)| has(symptoms)).map(|(task, _)| *task).collect()
}

fn add_tasks(problem: Detected, replicas: &Replicas<'_>, tasks: &[&Task]) -> Detected {
    problem.evidence([replicas.affected(tasks)]).reported_by(nodes_of(tasks))
}
