//! The decisions together with the orchestrator.

use std::ops::Range;

use engine_json::extension::{ResponseReport, ResponseSample, VersionResponses};
use model::SpecVersion;
use model::UpdateState::{self, Completed, Paused, RollbackStarted, Updating};
use model::VerdictState::{Collecting, Due, Passed, TooLittleEvidence, Worse};
use testkit::TestCluster;
use testkit::notation::NOW;

use super::*;

const CHECKED: &str = "drover.update.check_requests=true";
const REPLACED: &str = "status=updating/20s : 1→a shutdown to-shutdown v1, 1→a running 9s made=10s";

fn cluster(words: &str, tasks: &str) -> TestCluster {
    TestCluster::parse(&format!(
        "cluster history=5 | node a | web v2 previous=v1 drover.balance_requests=80 {words} {tasks}"
    ))
}

fn web(cluster: &TestCluster) -> Service {
    Service::clone(cluster.view.service_by_name("web").expect("the service exists"))
}

/// Returns 50 successes of the old version, followed by responses of the new one, of which the first fail.
fn reports(cluster: &TestCluster, requests: u32, errors: u32) -> Reports {
    let versions = [(1, 50, 0), (2, requests, errors)].map(|(version, requests, errors)| {
        let sample = |index: u32| ResponseSample {
            age_ms: 3000 - 1000 * version - index,
            source: 0,
            is_error: index < errors,
        };
        let samples = (0..requests).map(sample).collect();
        VersionResponses {
            version,
            requests: requests.into(),
            errors: errors.into(),
            samples,
            ..Default::default()
        }
    });
    let services = [(web(cluster).id.to_string(), versions.to_vec())].into();
    Reports { received: vec![(NOW, ResponseReport { services })], is_incomplete: false }
}

/// Lets the controller and the orchestrator take turns.
fn settle(cluster: &mut TestCluster, reports: &Reports) -> (Option<VerdictState>, UpdateState) {
    settle_turns(cluster, reports, 3)
}

fn settle_turns(
    cluster: &mut TestCluster,
    reports: &Reports,
    turns: usize,
) -> (Option<VerdictState>, UpdateState) {
    for _ in 0..turns {
        let (mut service, view) = (web(cluster), &cluster.view);
        if let Some(next) =
            observed(view, &service, NOW).and_then(|it| decide(view, &service, it, reports, NOW))
        {
            service.request_check.record(next);
            cluster.edit(|draft| draft.put(service));
        }
        cluster.run_stage(orchestrator::plan);
    }
    let Service { request_check, update_status, .. } = web(cluster);
    (request_check.verdicts.first().map(|it| it.state), update_status.expect("it has started").state)
}

#[test]
fn only_a_worse_version_fails_its_update() {
    for (setting, words, requests, errors, verdict, update) in [
        ("drover.update.check_requests=false", "", 9, 9, Worse, Completed),
        ("", "", 9, 9, Worse, Paused),
        (CHECKED, "", 9, 9, Worse, Paused),
        (CHECKED, "on-failure=rollback", 9, 9, Worse, RollbackStarted),
        (CHECKED, "on-failure=continue", 9, 9, Worse, Completed),
        (CHECKED, "", 3, 0, TooLittleEvidence, Completed),
        ("drover.update.check_requests=false", "", 3, 3, TooLittleEvidence, Completed),
        (CHECKED, "", 30, 0, Passed, Completed),
        (CHECKED, "monitor=60s", 30, 0, Collecting, Updating),
        (CHECKED, "monitor=60s", 9, 9, Worse, Paused),
    ] {
        let cluster = &mut cluster(&format!("{setting} {words}"), REPLACED);
        let reports = reports(cluster, requests, errors);

        assert_eq!(settle(cluster, &reports), (Some(verdict), update), "{setting} {words} {errors}");
        assert_eq!(
            web(cluster).is_version_rejected(SpecVersion(2)),
            matches!(update, Paused | RollbackStarted)
        );
    }
}

#[test]
fn plain_port_gets_a_verdict_only_if_it_carries_http() {
    for (errors, expected) in
        [(None, (None, Completed)), (Some(0), (Some(Passed), Completed)), (Some(30), (Some(Worse), Paused))]
    {
        let cluster = &mut TestCluster::parse(&format!(
            "cluster history=5 | node a | web v2 previous=v1 publish=8080:8000 {REPLACED}"
        ));
        let reports = errors.map(|errors| reports(cluster, 30, errors)).unwrap_or_default();

        assert_eq!(settle(cluster, &reports), expected, "{errors:?}");
    }
}

#[test]
fn frontend_with_a_plain_port_judges_its_dependency_only_if_it_carries_http() {
    for (is_http, expected) in [(false, (None, Completed)), (true, (Some(Worse), Paused))] {
        let cluster = &mut TestCluster::parse(
            "cluster history=5 | node a \
             | nginx stack=s publish=8080:80 drover.depends_on=web:service_started : 1→a running \
             | web stack=s v2 previous=v1 status=updating/60s : 1→a shutdown to-shutdown v1, 1→a running 31s made=31s",
        );
        let sample = |age_ms| ResponseSample { age_ms, source: age_ms, is_error: age_ms < 60_000 };
        let samples = (0..90_000).step_by(500).map(sample).collect();
        let responses = VersionResponses { version: 1, samples, ..Default::default() };
        let nginx = cluster.view.service_by_name("nginx").unwrap().id.to_string();
        let services = is_http.then_some((nginx, vec![responses])).into_iter().collect();
        let reports = Reports { received: vec![(NOW, ResponseReport { services })], is_incomplete: false };

        assert_eq!(settle(cluster, &reports), expected, "{is_http}");
    }
}

#[test]
fn frontend_judges_a_server_on_its_network_without_a_declared_dependency() {
    for (network, ports, expected) in [
        ("back", &[8000][..], (Some(Worse), Paused)),
        ("back", &[], (None, Completed)),
        ("other", &[8000], (None, Completed)),
    ] {
        let cluster = &mut TestCluster::parse(&format!(
            "cluster history=5 | node a | net back | net other | nginx stack=s publish=8080:80 on=back : 1→a running \
             | web stack=s on={network} v2 previous=v1 status=updating/60s \
             : 1→a shutdown to-shutdown v1, 1→a running 31s made=31s"
        ));
        let listeners = model::Listeners { open: ports.iter().copied().collect(), ..Default::default() };
        cluster.change_tasks(
            |task| !task.is_live(),
            |task| task.status.listeners = Some(listeners.clone().into()),
        );
        let reports = responses_of(cluster, "nginx", &[(1, 60..90, false), (1, 0..60, true)]);

        assert_eq!(settle(cluster, &reports), expected, "{network} {ports:?}");
    }
}

#[test]
fn few_requests_with_errors_are_observed_for_a_minute() {
    for (uptime, requests, errors, expected) in [
        (9, 1, 1, (Some(Due), Updating)),
        (9, 6, 3, (Some(Due), Updating)),
        (9, 30, 1, (Some(Passed), Completed)),
        (61, 2, 2, (Some(TooLittleEvidence), Completed)),
        (61, 6, 3, (Some(TooLittleEvidence), Completed)),
        (61, 3, 3, (Some(Worse), Paused)),
    ] {
        let tasks = format!(
            "status=updating/80s : 1→a shutdown to-shutdown v1, 1→a running {uptime}s made={uptime}s"
        );
        let cluster = &mut cluster(CHECKED, &tasks);
        let reports = reports(cluster, requests, errors);

        assert_eq!(settle(cluster, &reports), expected, "{errors} of {requests} after {uptime} s");
    }
}

#[test]
fn open_requests_without_any_success_fail_an_update_after_90_s() {
    let nginx =
        "| nginx stack=s drover.balance_requests=80 drover.depends_on=web:service_started : 1→a running";
    for (words, others, answering) in [("drover.balance_requests=80", "", "web"), ("", nginx, "nginx")] {
        for (uptime, open, expected) in [
            (9, 5, (Some(Due), Updating)),
            (80, 5, (Some(Due), Updating)),
            (91, 5, (Some(Worse), Paused)),
            (91, 2, (Some(TooLittleEvidence), Completed)),
        ] {
            let cluster = &mut TestCluster::parse(&format!(
                "cluster history=5 | node a | web stack=s v2 previous=v1 {words} status=updating/100s \
                 : 1→a shutdown to-shutdown v1, 1→a running {uptime}s made={uptime}s {others}"
            ));
            let mut reports = responses_of(cluster, answering, &[(1, 100..110, false)]);
            reports.received[0].1.services.values_mut().flatten().for_each(|it| it.open_requests = open);

            assert_eq!(settle(cluster, &reports), expected, "{answering} {uptime}");
        }
    }
}

#[test]
fn service_and_deployment_can_skip_the_check() {
    for (words, skipped, update) in
        [("", 1, Paused), ("", 2, Completed), ("drover.update.check_requests=false", 1, Completed)]
    {
        let cluster = &mut cluster(words, REPLACED);
        let (mut service, reports) = (web(cluster), reports(cluster, 9, 9));
        service.request_check.skipped_version = Some(SpecVersion(skipped));
        cluster.edit(|draft| draft.put(service));

        assert_eq!(settle(cluster, &reports), (Some(Worse), update), "{words} {skipped}");
    }
}

#[test]
fn update_waits_for_the_controller_and_for_the_reports() {
    let cluster = &mut cluster(CHECKED, REPLACED);

    cluster.run_stage(orchestrator::plan);

    assert_eq!(
        settle(cluster, &Reports { is_incomplete: true, ..Reports::default() }),
        (Some(Due), Updating)
    );
}

#[test]
fn errors_after_the_update_are_reported_until_they_end() {
    let cluster = &mut cluster(CHECKED, REPLACED);
    for (requests, errors, verdict, is_failing) in
        [(0, 0, TooLittleEvidence, false), (9, 9, Worse, true), (99, 9, Worse, false)]
    {
        let reports = reports(cluster, requests, errors);

        assert_eq!(settle(cluster, &reports), (Some(verdict), Completed));
        assert_eq!(web(cluster).current_verdict().unwrap().is_failing, is_failing);
        assert!(!web(cluster).is_version_rejected(SpecVersion(2)));
    }
}

const OVERLAPPING: &str =
    "order=start-first status=updating/20s : 1→a running 99s made=100s v1, 1→a running 9s made=10s";

fn has_old_task(cluster: &TestCluster) -> bool {
    cluster.view.tasks().any(|task| task.spec_version == SpecVersion(1) && task.is_live())
}

#[test]
fn last_old_task_stays_until_the_verdict_and_after_a_rejection() {
    for (errors, states) in [(0, (Some(Passed), Completed)), (30, (Some(Worse), Paused))] {
        let cluster = &mut cluster(CHECKED, OVERLAPPING);
        let silence = Reports { is_incomplete: true, ..Reports::default() };
        assert_eq!(settle(cluster, &silence), (Some(Due), Updating));
        assert!(has_old_task(cluster));
        let reports = reports(cluster, 30, errors);

        assert_eq!(settle(cluster, &reports), states);
        assert_eq!(has_old_task(cluster), errors > 0);
    }
}

/// Returns the responses of a service, two per second, by their version and their age in seconds.
fn responses_of(cluster: &TestCluster, service: &str, periods: &[(u32, Range<u32>, bool)]) -> Reports {
    let versions = [1, 2].map(|version| {
        let own = periods.iter().filter(|period| period.0 == version);
        let samples = own.flat_map(|(_, ages, is_error)| {
            let ages_ms = (ages.start * 1000 + 1..ages.end * 1000).step_by(500);
            ages_ms.map(|age_ms| ResponseSample { age_ms, source: age_ms, is_error: *is_error })
        });
        VersionResponses { version, samples: samples.collect(), ..Default::default() }
    });
    let id = cluster.view.service_by_name(service).unwrap().id.to_string();
    let services = [(id, versions.to_vec())].into();
    Reports { received: vec![(NOW, ResponseReport { services })], is_incomplete: false }
}

#[test]
fn version_that_kept_connections_have_avoided_is_judged_after_the_old_task_has_ended() {
    let nginx = "| nginx stack=s publish=8080:80 drover.depends_on=web:service_started : 1→a running";
    for (words, others, answering, version, is_error, expected) in [
        ("publish=8080:8000", "", "web", 2, true, (Some(Worse), Paused)),
        ("publish=8080:8000", "", "web", 2, false, (Some(Passed), Completed)),
        ("", nginx, "nginx", 1, true, (Some(Worse), Paused)),
        ("", nginx, "nginx", 1, false, (Some(Passed), Completed)),
    ] {
        let cluster = &mut TestCluster::parse(&format!(
            "cluster history=5 | node a | web stack=s v2 previous=v1 {words} order=start-first status=updating/60s \
             : 1→a running 99s made=100s v1, 1→a running 59s made=60s {others}"
        ));
        let set_old_task = |cluster: &mut TestCluster, state, age_seconds: i64| {
            let stopped = cluster.view.tasks().find(|task| task.desired_state.is_stop());
            let mut task = model::Task::clone(stopped.expect("the old task has to stop"));
            task.status.state = state;
            task.meta.updated_at = Timestamp(NOW.0 - age_seconds * 1_000_000_000);
            cluster.view.apply_unchecked(&store::Change::Put(task.into()));
        };
        let kept = responses_of(cluster, answering, &[(1, 0..80, false)]);
        let moved = responses_of(cluster, answering, &[(1, 40..80, false), (version, 0..40, is_error)]);

        assert_eq!(settle_turns(cluster, &kept, 2), (Some(Due), Updating), "{answering}");
        set_old_task(cluster, TaskState::Running, 1);
        assert_eq!(settle(cluster, &kept), (Some(Due), Updating), "{answering}");
        set_old_task(cluster, TaskState::Shutdown, 40);
        assert_eq!(settle(cluster, &moved), expected, "{answering} {is_error}");
    }
}

#[test]
fn last_old_replica_of_a_stop_first_update_stays_until_the_verdict() {
    for (requests, errors, states, stays) in [
        (3, 3, (Some(Due), Updating), true),
        (9, 9, (Some(Worse), Paused), true),
        (30, 0, (Some(Collecting), Updating), false),
    ] {
        let cluster =
            &mut cluster(&format!("{CHECKED} x2"), &format!("{REPLACED}, 2→a running 99s made=100s v1"));
        let reports = reports(cluster, requests, errors);

        assert_eq!(
            (settle(cluster, &reports), has_old_task(cluster)),
            (states, stays),
            "{errors} of {requests}"
        );
    }
}

#[test]
fn resumed_update_monitors_a_rejected_task_again() {
    let cluster = &mut cluster(CHECKED, OVERLAPPING);
    let reports = reports(cluster, 9, 9);
    assert_eq!(settle(cluster, &reports), (Some(Worse), Paused));
    let mut service = Service { update_status: None, ..web(cluster) };
    service.revisions.last_good = service.revisions.previous.clone();

    cluster.edit(|draft| draft.put(service));

    assert_eq!(settle(cluster, &reports), (Some(Collecting), Updating));
    assert!(has_old_task(cluster));
}

#[test]
fn result_waits_for_enough_probes_for_a_limited_time() {
    let late = "status=updating/50s : 1→a shutdown to-shutdown v1, 1→a running 40s made=41s";
    for (tasks, probes, errors, verdict) in [
        (REPLACED, 4, 4, Due),
        (REPLACED, 9, 0, Due),
        (REPLACED, 10, 0, Passed),
        (REPLACED, 8, 8, Worse),
        (late, 4, 0, TooLittleEvidence),
    ] {
        let cluster = &mut cluster(&format!("{CHECKED} drover.update.probes=/"), tasks);
        let mut reports = reports(cluster, probes, errors);
        for version in reports.received[0].1.services.values_mut().flatten() {
            version.probes = std::mem::take(&mut version.samples);
        }

        assert_eq!(settle(cluster, &reports).0, Some(verdict), "{probes} {errors}");
    }
}

#[test]
fn earlier_verdict_replaces_a_lost_baseline_of_probes() {
    for (state, errors, verdict) in
        [(Passed, 10, Worse), (Passed, 9, TooLittleEvidence), (Worse, 10, TooLittleEvidence)]
    {
        let cluster = &mut cluster(&format!("{CHECKED} drover.update.probes=/"), REPLACED);
        let (mut service, mut reports) = (web(cluster), reports(cluster, 10, errors));
        service.request_check.record(Verdict { version: SpecVersion(1), state, ..Verdict::default() });
        cluster.edit(|draft| draft.put(service));
        for versions in reports.received[0].1.services.values_mut() {
            versions.remove(0);
            versions[0].probes = std::mem::take(&mut versions[0].samples);
        }

        assert_eq!(settle(cluster, &reports).0, Some(verdict), "{state:?} {errors}");
    }
}

#[test]
fn later_errors_do_not_change_a_verdict_that_has_passed() {
    let cluster = &mut cluster(CHECKED, REPLACED);
    let (good, bad) = (reports(cluster, 30, 0), reports(cluster, 30, 30));
    settle(cluster, &good);
    let passed = web(cluster).request_check;

    settle(cluster, &bad);

    assert_eq!(web(cluster).request_check, passed);
}

#[test]
fn connections_to_a_new_port_may_be_refused_for_a_minute() {
    for (uptime, expected) in [(9, Due), (69, Worse)] {
        let tasks = format!(
            "status=updating/80s : 1→a shutdown to-shutdown v1, 1→a running {uptime}s made={uptime}s"
        );
        let cluster = &mut cluster(CHECKED, &tasks);
        cluster.change_tasks(
            |task| task.is_live(),
            |task| {
                task.expected_ports = Some(
                    model::ExpectedPorts { targets: [80].into_iter().collect(), ..Default::default() }.into(),
                );
                task.status.listeners = Some(Default::default());
            },
        );
        let reports = reports(cluster, 30, 30);

        assert_eq!(settle(cluster, &reports).0, Some(expected), "{uptime}");
    }
}

#[test]
fn service_behind_a_frontend_fails_by_errors_that_begin_with_its_update_and_last() {
    // Errors are given by their age in seconds. The update began 60 s ago.
    for (case, uptime, errors, skipped, expected) in [
        ("planned gap", 10, 8..60, 1, (Some(Passed), Completed)),
        ("warming up", 10, 0..60, 1, (Some(Due), Updating)),
        ("bad version", 31, 0..60, 1, (Some(Worse), Paused)),
        ("few visitors, too early", 31, 0..60, 1, (Some(Due), Updating)),
        ("few visitors", 60, 0..60, 1, (Some(Worse), Paused)),
        ("bad correction", 31, 0..90, 1, (Some(Worse), Paused)),
        ("maintenance page", 31, 0..60, 2, (None, Completed)),
        ("earlier outage", 31, 0..90, 1, (Some(TooLittleEvidence), Completed)),
    ] {
        let cluster = &mut TestCluster::parse(&format!(
            "cluster history=5 | node a \
             | nginx stack=s drover.balance_requests=80 {CHECKED} drover.depends_on=web:service_started : 1→a running \
             | web stack=s v2 previous=v1 {CHECKED} status=updating/60s \
             : 1→a shutdown to-shutdown v1, 1→a running {uptime}s made={uptime}s"
        ));
        let mut service = web(cluster);
        service.request_check.skipped_version = Some(SpecVersion(skipped));
        if case == "bad correction" {
            let old = model::RequestCounts { requests: 16, errors: 0 };
            service.request_check.record(Verdict {
                state: Worse,
                fails_update: true,
                old,
                ..Verdict::default()
            });
        }
        cluster.edit(|draft| draft.put(service));
        let sample =
            |age_ms| ResponseSample { age_ms, source: age_ms, is_error: errors.contains(&(age_ms / 1000)) };
        let interval_ms = if case.starts_with("few visitors") { 9_000 } else { 500 };
        let samples = (0..90_000).step_by(interval_ms).map(sample).collect();
        let responses = VersionResponses { version: 1, samples, ..Default::default() };
        let services =
            [(cluster.view.service_by_name("nginx").unwrap().id.to_string(), vec![responses])].into();
        let reports = Reports { received: vec![(NOW, ResponseReport { services })], is_incomplete: false };

        assert_eq!(settle(cluster, &reports), expected, "{case}");
    }
}

#[test]
fn old_replica_behind_a_frontend_hides_no_errors_of_the_new_one() {
    let cluster = &mut TestCluster::parse(&format!(
        "cluster history=5 | node a \
         | nginx stack=s drover.balance_requests=80 {CHECKED} drover.depends_on=web:service_started : 1→a running \
         | web x2 stack=s v2 previous=v1 {CHECKED} status=updating/62s \
         : 1→a shutdown to-shutdown v1, 1→a running 61s made=61s, 2→a running 99s made=100s v1"
    ));
    // A visitor comes every 5 s, and each second one has reached the new replica.
    let sample = |index: u32| ResponseSample {
        age_ms: index * 5000,
        source: 0,
        is_error: index < 12 && index % 2 == 1,
    };
    let responses =
        VersionResponses { version: 1, samples: (0..22).map(sample).collect(), ..Default::default() };
    let services = [(cluster.view.service_by_name("nginx").unwrap().id.to_string(), vec![responses])].into();
    let reports = Reports { received: vec![(NOW, ResponseReport { services })], is_incomplete: false };

    assert_eq!((settle(cluster, &reports), has_old_task(cluster)), ((Some(Worse), Paused), true));
}

/// Returns a cluster whose update has begun 20 s ago with version 1 of the project files.
fn with_project_files(new_files: u8, words: &str) -> TestCluster {
    let mut cluster = cluster(&format!("{CHECKED} project={new_files} {words}"), REPLACED);
    let service = web(&cluster);
    let mut old = testkit::notation::spec_at(&testkit::notation::service("web project=1"), SpecVersion(1));
    let mut new = model::TaskTemplate::clone(cluster.view.template(service.template_id()).unwrap());
    (old.id.service, new.meta.created_at) = (service.id, Timestamp(NOW.0 - 20_000_000_000));
    [old, new].into_iter().for_each(|it| cluster.view.apply_unchecked(&store::Change::Put(it.into())));
    cluster
}

#[test]
fn errors_since_a_rejected_delivery_are_no_baseline() {
    let cluster = &mut with_project_files(3, "");
    let service = web(cluster);
    let mut rejected = model::TaskTemplate::clone(cluster.view.template(service.template_id()).unwrap());
    let at = |age: i64| Timestamp(NOW.0 - age * 1_000_000_000);
    (rejected.id.version, rejected.meta.created_at) = (SpecVersion(9), at(60));
    cluster.view.apply_unchecked(&store::Change::Put(rejected.into()));

    let window = crate::evidence::SharedFiles::of(&cluster.view, &service, SpecVersion(1));

    let is_baseline =
        |(age, is_error)| window.is_baseline(&crate::comparison::Sample { at: at(age), source: 0, is_error });
    assert_eq!(
        [(70, true), (40, true), (40, false), (10, false)].map(is_baseline),
        [true, false, true, false]
    );
}

#[test]
fn new_project_files_fail_by_one_path_whose_probes_all_fail() {
    for (errors, expected) in [(10, Worse), (0, Passed)] {
        let cluster = &mut with_project_files(2, "drover.update.probes=/,/api");
        let mut reports = reports(cluster, 20, errors);
        for version in reports.received[0].1.services.values_mut().flatten() {
            version.probes = std::mem::take(&mut version.samples);
            version.probes.iter_mut().take(10).for_each(|probe| probe.source = 1);
        }

        assert_eq!(settle(cluster, &reports).0, Some(expected), "{errors}");
    }
}

#[test]
fn errors_of_old_replicas_do_not_excuse_a_version_whose_files_they_share() {
    for (new_files, expected) in [(2, (Some(Worse), Paused)), (1, (Some(TooLittleEvidence), Completed))] {
        let cluster = &mut with_project_files(new_files, "");
        let mut reports = reports(cluster, 30, 30);
        let samples = &mut reports.received[0].1.services.values_mut().next().unwrap()[0].samples;
        samples.iter_mut().take(30).for_each(|sample| sample.age_ms += 30_000);
        samples.iter_mut().skip(30).for_each(|sample| sample.is_error = true);

        assert_eq!(settle(cluster, &reports), expected, "{new_files}");
    }
}

#[test]
fn renamed_service_is_compared_with_the_last_good_version_of_the_one_that_it_replaces() {
    let words = "stack=s publish=80:80";
    let cluster = &mut cluster(
        &format!("{CHECKED} {words}"),
        &format!("{REPLACED} | old {words} v2 previous=v1 status=paused : 1→a running"),
    );
    let mut old = Service::clone(cluster.view.service_by_name("old").unwrap());
    let mut reports = reports(cluster, 9, 9);
    let services = &mut reports.received[0].1.services;
    let baseline = services.values_mut().next().unwrap().remove(0);
    services.insert(old.id.to_string(), vec![baseline]);
    old.meta.created_at.0 -= 1;
    cluster.view.apply_unchecked(&store::Change::Put(old.into()));

    assert_eq!(settle(cluster, &reports), (Some(Worse), Paused));
}

#[test]
fn frontend_is_compared_with_its_responses_before_the_update_of_its_dependency() {
    for (errors, expected) in [(0, (Some(Passed), Completed)), (30, (Some(Worse), Paused))] {
        let cluster = &mut cluster(
            &format!("{CHECKED} drover.depends_on=app:service_started"),
            "status=updating/40s : 1→a shutdown to-shutdown v1, 1→a running 35s made=35s | app status=completed/50s : 1→a running",
        );
        let mut app = Service::clone(cluster.view.service_by_name("app").unwrap());
        app.request_check.record(Verdict {
            started_at: app.update_status.as_ref().unwrap().started_at.unwrap(),
            version: app.spec_version,
            state: TooLittleEvidence,
            old: model::RequestCounts { requests: 16, errors: 0 },
            ..Verdict::default()
        });
        cluster.edit(|draft| draft.put(app));
        let mut reports = reports(cluster, 30, errors);
        let previous = &mut reports.received[0].1.services.values_mut().next().unwrap()[0];
        previous.samples.iter_mut().skip(1).for_each(|sample| sample.is_error = true);

        assert_eq!(settle(cluster, &reports), expected, "{errors}");
    }
}

#[test]
fn errors_do_not_count_while_the_release_restarts_a_server_of_the_stack() {
    for (new_task, ports, expected) in [
        ("starting made=9s", &[5432][..], Due),
        ("starting made=9s", &[], Worse),
        ("running 8s made=9s", &[5432], Worse),
    ] {
        let other = format!(
            "db stack=s v2 previous=v1 status=updating/20s : 1→a shutdown to-shutdown v1, 1→a {new_task}"
        );
        let cluster = &mut cluster(&format!("{CHECKED} stack=s"), &format!("{REPLACED} | {other}"));
        let listeners = model::Listeners { open: ports.iter().copied().collect(), ..Default::default() };
        cluster.change_tasks(
            |task| !task.is_live(),
            |task| task.status.listeners = Some(listeners.clone().into()),
        );
        let reports = reports(cluster, 30, 30);

        assert_eq!(settle(cluster, &reports).0, Some(expected), "{new_task} {ports:?}");
    }
}
