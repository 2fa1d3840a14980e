//! Reports of proxies, as problems.

use problem::node_report::NodeReport;
use problem::node_report::requests::{FailingRequests, RequestFault};
use problem::node_report::task::Symptoms;
use testkit::notation::{NOW, node, parse};

use super::*;
use crate::Engine;

const WEB: &str = "node a | web x2 drover.autoscale=1..2 : 1→a running, 2→a running";

/// Returns the problems of a saturated service, after a change of a report in which its requests fail.
fn problems(change: impl Fn(&mut FailingRequests, &mut NodeReport, String)) -> Vec<Problem> {
    let (view, mut report) = (parse(WEB), NodeReport::default());
    let task = view.tasks().next().expect("the cluster has tasks");
    let mut failing =
        FailingRequests { last_versions: [task.spec_version.0].into(), ..FailingRequests::default() };
    change(&mut failing, &mut report, task.id.to_string());
    report.requests.insert(task.service.to_string(), failing);
    let reports = Reports::from([(node("a").id, report)]);
    let quoted = tasks_with_failing_requests(&view, &reports).into_keys();
    let logs = quoted.map(|task| (task, vec!["line".to_owned()])).collect();
    let traffic = Traffic { logs, saturated: [(task.service, "load".to_owned())].into() };
    let found = Engine::default().problems(&Input { traffic: &traffic, ..Input::new(&view, &reports, NOW) });
    found.into_iter().map(|it| it.problem).filter(|it| !it.is_advisory() && it.object.name == "web").collect()
}

#[test]
fn each_fault_is_one_problem_with_counts_and_the_log() {
    for (fault, cause) in [
        (RequestFault::Status(500), "status 500, on 1 of 2 replicas"),
        (RequestFault::NotHttp, "not valid HTTP"),
        (RequestFault::ClientError(404), "refuses them with status 404"),
        (RequestFault::Closed, "reset"),
        (RequestFault::TimedOut, "do not answer"),
        (RequestFault::QueueFull, "the queue is full (503), and the autoscaler is at its maximum of 2"),
    ] {
        let found = problems(|failing, _, task| {
            (failing.successes, failing.faults) = (3, vec![(fault, 9)]);
            failing.tasks.insert(task);
        });

        assert!(found.len() == 1 && found[0].cause.contains(cause), "{found:?}");
        assert_eq!(found[0].evidence[0], "9 of the last 12 requests failed");
        assert_eq!(found[0].output, ["line"]);
        assert_eq!(found[0].remedy.command, None);
    }
}

#[test]
fn failures_after_a_restore_from_before_a_migration_name_that_cause() {
    let mut view = parse(
        "node a volume=data:x | db stack=shop volume=data : 1→a running | bound data a:x=db.1 \
         | web stack=shop : 1→a running | migrate job stack=shop volume=data : 0→a complete",
    );
    let job = view.service_by_name("migrate").unwrap();
    let latest = orchestrator::revision::latest(&view, job, NOW);
    let revision =
        model::Revision { state: model::RevisionState::Succeeded, ..model::Revision::clone(&latest) };
    let mut binding = model::VolumeBinding::clone(view.volume_binding("data").unwrap());
    let saved_at = model::Timestamp(revision.meta.updated_at.0 - 1);
    binding.restores.push(model::PastRestore { at: NOW, saved_at, former_copy: String::new() });
    view.apply_unchecked(&store::Change::Put(revision.into()));
    view.apply_unchecked(&store::Change::Put(binding.into()));
    let (web, mut report) = (view.service_by_name("web").unwrap(), NodeReport::default());
    let (last_versions, faults) = ([web.spec_version.0].into(), vec![(RequestFault::Status(500), 9)]);
    report
        .requests
        .insert(web.id.to_string(), FailingRequests { last_versions, faults, ..Default::default() });

    let found = crate::problems(&view, &Reports::from([(node("a").id, report)]), NOW);

    for kind in [Kind::MigrationUndone, Kind::RequestsFailing] {
        let problem = found.iter().map(|it| &it.problem).find(|it| it.is(kind)).unwrap();
        assert!(problem.cause.contains("data from before the migration migrate"), "{problem:?}");
        assert!(problem.remedy.text.starts_with("deploy stack shop"), "{problem:?}");
    }
}

#[test]
fn restore_undoes_a_migration_only_in_a_database_or_in_what_the_job_writes() {
    for (content, job_mount, is_undone) in [
        ("uploads", "", false),
        ("uploads", "volume-ro=data", false),
        ("uploads", "volume=data", true),
        ("server", "", true),
        ("sqlite", "", true),
    ] {
        let mut view = parse(&format!(
            "node a volume=data:x | app stack=shop volume=data : 1→a running | bound data a:x=app.1 \
             | migrate job stack=shop {job_mount} : 0→a complete"
        ));
        let (app, job) = (view.service_by_name("app").unwrap(), view.service_by_name("migrate").unwrap());
        let latest = orchestrator::revision::latest(&view, job, NOW);
        let revision =
            model::Revision { state: model::RevisionState::Succeeded, ..model::Revision::clone(&latest) };
        let mut binding = model::VolumeBinding::clone(view.volume_binding("data").unwrap());
        let saved_at = model::Timestamp(revision.meta.updated_at.0 - 1);
        binding.restores.push(model::PastRestore { at: NOW, saved_at, former_copy: String::new() });
        let mut task = model::Task::clone(view.tasks_of_service(app.id).next().unwrap());
        let target = app.spec.task.container.mounts[0].target.clone();
        if content == "server" {
            let (location, hostname_id) = (String::new(), task.id);
            binding.databases.push(model::BoundDatabase {
                slot: 1,
                location,
                target,
                hostname_id,
                is_nested: false,
            });
        } else if content == "sqlite" {
            task.status.mounts =
                Some(model::MountReport { sqlite: vec![target], ..Default::default() }.into());
        }
        view.apply_unchecked(&store::Change::Put(revision.into()));
        view.apply_unchecked(&store::Change::Put(task.into()));

        assert_eq!(!view.undone_migrations(&binding).is_empty(), is_undone, "{content} {job_mount}");
    }
}

#[test]
fn known_cause_replaces_the_problem() {
    let found = problems(|failing, report, task| {
        (failing.is_unanswered, failing.is_outage) = (true, true);
        report.tasks.symptoms.insert(task, Symptoms { is_paused: true, ..Symptoms::default() });
    });

    assert!(found.iter().any(|it| it.is(Kind::ContainerPaused)));
    assert!(!found.iter().any(|it| it.is(Kind::RequestsFailing)));
}

#[test]
fn only_the_load_remains_once_the_failing_version_is_replaced() {
    let found = problems(|failing, _, _| (failing.is_outage, failing.last_versions) = (true, [99].into()));

    assert!(found.len() == 1 && found[0].is(Kind::Overloaded), "{found:?}");
}

#[test]
fn load_is_a_problem_only_at_the_maximum() {
    for (words, expected) in [("drover.autoscale=1..2", true), ("drover.autoscale=1..3", false), ("", false)]
    {
        let view = parse(&format!("web x2 {words}"));

        assert_eq!(
            saturated(&view, view.services().next().unwrap().id, "load").is_some(),
            expected,
            "{words}"
        );
    }
}

#[test]
fn only_the_most_frequent_faults_are_listed() {
    let found = problems(|failing, _, _| {
        failing.is_outage = true;
        failing.faults = (1..=8_u16).map(|count| (RequestFault::Status(500 + count), count.into())).collect();
    });

    let listed = Vec::from_iter(found[0].evidence.iter().filter(|fact| fact.contains("status")));
    assert!(listed.len() == 5 && listed[0].ends_with("508"), "{listed:?}");
}

#[test]
fn requests_without_a_replica_fail_until_one_is_ready() {
    for (web, expected) in [
        ("web : 1→a starting", Some(Severity::Critical)),
        ("web x0", Some(Severity::Warning)),
        ("web : 1→a running", None),
    ] {
        let view = parse(&format!("node a | {web}"));
        let failing = FailingRequests {
            faults: vec![(RequestFault::NoReplica, 9)],
            is_outage: true,
            ..Default::default()
        };
        let requests = [(view.services().next().unwrap().id.to_string(), failing)].into();
        let reports = Reports::from([(node("a").id, NodeReport { requests, ..NodeReport::default() })]);

        assert_eq!(Failures::all(&view, &reports).pop().map(|it| it.severity()), expected, "{web}");
    }
}
