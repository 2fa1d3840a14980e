//! Problems and states of the service `web` in small clusters.

#[path = "remedies/audit.rs"]
mod audit;

use std::sync::Arc;
use std::time::Duration;

use diagnosis::Summary;
use model::{LabelFormat, Listeners, NodeId, Run, RunState, Service, SkipReason, Task, TaskState};
use problem::node_report::task::{FailedCheck, LastOutput, Sockets, Symptoms};
use problem::node_report::{NodeReport, Reports};
use problem::{Kind, Problem};
use store::{Change, View};
use testkit::TestCluster;
use testkit::notation::{NOW, id_bits, live_task, parse};

/// Parses a cluster whose tasks were written at the time of their status.
fn cluster(text: &str) -> View {
    let mut view = parse(text);
    change_tasks(&mut view, |task| task.meta.updated_at = task.status.at);
    view
}

fn change_tasks(view: &mut View, change: impl Fn(&mut Task)) {
    for mut task in view.tasks().map(|task| Task::clone(task)).collect::<Vec<_>>() {
        change(&mut task);
        view.apply_unchecked(&Change::Put(task.into()));
    }
}

fn web(view: &View) -> &Service {
    view.service_by_name("web").expect("the cluster has a web")
}

fn problems(view: &View, reports: &Reports) -> Vec<Problem> {
    let others = [Kind::NodeDown, Kind::Risk, Kind::RouteWithoutBackend];
    let all = diagnosis::problems(view, reports, NOW).into_iter().map(audit::checked);
    all.filter(|problem| !others.iter().any(|kind| problem.is(*kind))).collect()
}

/// Checks the state of each service, followed by the severity and kind of its problems.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (service, expected) in cases {
        let view = cluster(&format!("node a cpu=2 | node b drain | node c down | {service}"));
        let mut found = problems(&view, &Reports::new());
        found.retain(|problem| problem.object.name == "web");

        let state = Summary::of(&view, web(&view), &Vec::from_iter(&found)).state.as_str().to_owned();

        let text =
            found.iter().fold(state, |text, it| format!("{text}, {} {}", it.severity.as_str(), it.kind));
        assert_eq!(text, *expected, "{service}");
    }
}

#[test]
fn what_passes_by_itself_or_is_intended_is_no_problem() {
    check(&[
        ("web : 1→a running", "healthy"),
        ("web x0", "stopped"),
        ("web x2 : 1→a running, 2→a preparing 60s", "deploying"),
        ("web v2 status=updating : 1→a running v1 to-shutdown, 1 pending err=port_in_use", "deploying"),
        ("web global : 0→a running, 0→b failed to-shutdown, 0→c running to-shutdown", "healthy"),
        ("web : 1→a failed to-shutdown 9s, 1→a running 3s restarts=1", "healthy"),
        ("web : 1→a failed to-shutdown 40s, 1→a running 31s restarts=9", "healthy"),
        ("web : 1→a rejected to-shutdown 9s, 1→a running 1s restarts=9", "healthy"),
        ("web status=rollback_completed : 1→a running, 1→a failed v2 to-shutdown made=9s 3s", "healthy"),
        ("web restart=none : 1→a complete to-shutdown", "completed"),
        ("web delay=3600s : 1→a complete to-shutdown, 1→a ready to-ready restarts=9", "scheduled"),
        ("web job=1/1 : 0→a failed to-shutdown, 0→a complete to-complete restarts=1", "completed"),
        ("web job=2/2 : 0→a running to-complete, 1 pending to-complete err=insufficient", "running"),
        ("web job=1/1 drover.schedule=@daily", "scheduled"),
        ("db : 1→a starting | web after=db:service_healthy : 1→a ready to-ready", "pending"),
    ]);
}

#[test]
fn one_cause_is_one_problem() {
    check(&[
        ("web : 1→a failed to-shutdown 9s, 1→a running 3s restarts=64", "crashing, critical crash-loop"),
        ("web : 1→a running 3s restarts=64", "crashing, critical crash-loop"),
        ("web x3 : 1→a failed, 2→a failed, 3→a running", "crashing, warning crash-loop"),
        ("web : 1→a failed cause=out-of-memory", "crashing, critical out-of-memory"),
        ("web : 1→a failed cause=unhealthy", "crashing, critical unhealthy"),
        ("web : 1→a rejected cause=image-unavailable", "failed, critical image-unavailable"),
        ("web : 1→a rejected cause=credentials-refused", "failed, critical image-unavailable"),
        ("web x2 : 1→a rejected, 2→a running", "degraded, warning start-failed"),
        ("web restart=none : 1→c running to-shutdown", "failed, critical not-restarted"),
        ("web job=1/1 : 0→a failed to-shutdown", "failed, critical job-failed"),
        ("web x2 v2 status=paused : 1→a failed, 2→a running v1", "degraded, warning update-paused"),
        ("web x2 cpu=4 : 1 pending err=no, 2 pending err=no", "pending, critical unschedulable"),
        ("web : 1 new err=no_free_address", "pending, critical unschedulable"),
        ("web global where=node.labels.a==b", "pending, warning unschedulable"),
        ("web global publish=1:80 where=node.labels.a==b", "pending, critical unschedulable"),
        ("web : 1→a preparing 601s", "pending, critical start-stalled"),
        (
            "db job=1/1 restart=none : 0→a failed to-shutdown | web after=db:service_completed_successfully",
            "pending, critical dependency-blocked",
        ),
        ("node d port-in-use=81 | web has=81:80 : 1→a running", "degraded, warning port-unavailable"),
    ]);
}

#[test]
fn restarts_are_counted_beyond_the_history() {
    let mut cluster = TestCluster::parse("cluster history=1 | node a | web delay=0s : 1→a running");
    let mut fail_after = |uptime: u64| {
        let mut task = Task::clone(&live_task(&cluster.view, "web", 1));
        task.running_since = Some(cluster.now);
        cluster.advance_clock(Duration::from_secs(uptime));
        (task.status.state, task.status.at) = (TaskState::Failed, cluster.now);
        cluster.edit(|draft| draft.put(task));
        cluster.run_stage(orchestrator::plan);
        let restarts = live_task(&cluster.view, "web", 1).restarts;
        (restarts.total, restarts.consecutive)
    };

    assert!((1..=64).all(|count| fail_after(1) == (count, count)));
    assert_eq!(fail_after(600), (65, 1));
    assert!(cluster.view.task_count() <= 2);
}

#[test]
fn crashes_are_reported_although_the_replica_runs_for_long_between_them() {
    for (uptimes, hours_later, is_reported) in
        [(&[620, 620][..], 0, true), (&[620], 0, false), (&[620, 620], 25, false), (&[1, 1], 1, false)]
    {
        let mut cluster = TestCluster::parse("node a | web delay=0s : 1→a running");
        for uptime in uptimes {
            let mut task = Task::clone(&live_task(&cluster.view, "web", 1));
            task.running_since = Some(cluster.now);
            cluster.advance_clock(Duration::from_secs(*uptime));
            (task.status.state, task.status.at) = (TaskState::Failed, cluster.now);
            cluster.edit(|draft| draft.put(task));
            cluster.run_stage(orchestrator::plan);
        }
        cluster.change_tasks(|task| task.is_live(), |task| task.status.state = TaskState::Running);

        let now = cluster.now.plus(Duration::from_secs(60 + hours_later * 3600));
        let found = diagnosis::problems(&cluster.view, &Reports::new(), now);

        assert_eq!(found.iter().any(|it| it.problem.is(Kind::RecurringCrash)), is_reported, "{uptimes:?}");
        assert!(found.iter().all(|it| it.problem.is_advisory()), "{found:?}");
    }
}

#[test]
fn no_command_gives_up_the_data_of_a_volume() {
    for (node, command) in
        [("down volume=data:x", ""), ("drain volume=data:x", "drover node update"), ("removed=x", "")]
    {
        let view = cluster(&format!(
            "node a | node b {node} | web volume=data : 1 pending err=no | bound data b:x=web.1"
        ));

        let [problem] = &problems(&view, &Reports::new())[..] else { panic!("{node}") };

        assert_eq!(problem.kind, "volume-unavailable", "{node}");
        assert_eq!(problem.remedy.text.contains("`node retire b`"), node.starts_with("drain"), "{node}");
        assert_eq!(
            problem.remedy.command.as_deref().unwrap_or_default().split(" --availability active").next(),
            Some(command)
        );
    }
}

#[test]
fn output_counts_only_from_the_node_of_the_task() {
    let view = cluster("node a | node b | web : 1→a failed");
    let mut report = NodeReport::default();
    let output = LastOutput { log: vec!["secret".into()], failed_check: None };
    report.tasks.failures.insert(view.tasks().next().unwrap().id.to_string(), output);

    let [own, foreign] = ["a", "b"]
        .map(|node| problems(&view, &[(NodeId::from_bits(id_bits(node)), report.clone())].into()).remove(0));

    assert_eq!(own.output, ["secret"]);
    assert_eq!(Problem { output: Vec::new(), ..own }, foreign);
}

#[test]
fn output_has_no_secrets_and_is_withheld_once_one_is_removed() {
    let mut view = cluster("node a | web : 1→a failed");
    let (id, kind, name) = (model::SecretId::from_bits(1), model::SecretKind::Secret, "key".to_owned());
    let mut template = model::TaskTemplate::clone(view.templates().next().unwrap());
    let container = &mut template.task.container;
    container.env = vec!["API_TOKEN=t0ken".into(), "HOST=database".into()];
    container.secrets = vec![model::SecretMount {
        kind,
        id,
        name: name.clone(),
        target: name.clone(),
        uid: 0,
        gid: 0,
        mode: 0,
    }];
    view.apply_unchecked(&Change::Put(template.into()));
    let mut report = NodeReport::default();
    let log = vec!["database refuses t0ken".into(), "key: line one".into(), "line two".into()];
    report
        .tasks
        .failures
        .insert(view.tasks().next().unwrap().id.to_string(), LastOutput { log, failed_check: None });
    let reports = Reports::from([(NodeId::from_bits(id_bits("a")), report)]);
    let without_secret = view.clone();
    let data = model::SecretData("line one\nline two\n".into());
    let spec = model::SecretSpec { name, labels: model::Labels::new(), data, is_template: false };
    view.apply_unchecked(&Change::Put(model::Secret { id, meta: model::Meta::default(), kind, spec }.into()));

    let [masked, withheld] = [view, without_secret].map(|view| problems(&view, &reports).remove(0).output);

    assert_eq!(masked, ["database refuses ***", "key: ***", "***"]);
    assert!(withheld.len() == 3 && withheld.iter().all(|line| line.contains("withheld")), "{withheld:?}");
}

/// Returns the problem of a service whose task has opened these ports, and has these sockets now.
fn listening(service: &str, opened: &[u16], sockets: Option<Sockets>) -> Option<Problem> {
    let mut view = cluster(&format!("node a | web {service}"));
    let listeners = Arc::new(Listeners { open: opened.iter().copied().collect(), ..Listeners::default() });
    change_tasks(&mut view, |task| task.status.listeners = Some(listeners.clone()));
    let mut web = web(&view).clone();
    web.spec.endpoint.route_format = service.contains("route").then_some(LabelFormat::Drover);
    view.apply_unchecked(&Change::Put(web.into()));
    let mut report = NodeReport::default();
    report.tasks.sockets.extend(sockets.map(|sockets| (live_task(&view, "web", 1).id.to_string(), sockets)));
    problems(&view, &[(NodeId::from_bits(id_bits("a")), report)].into()).pop()
}

#[test]
fn ports_that_need_no_listener_are_no_problem() {
    for service in [
        "publish=1:80 : 1→a running 3s",
        "publish=1:80/udp : 1→a running",
        "publish=1:8080 publish=2:443 : 1→a running",
        "publish=1:80 v2 status=updating : 1→a running v1",
        "drover.route=http://a.test drover.route.redirect=http://b.test : 1→a running",
    ] {
        assert_eq!(listening(service, &[8080], None), None, "{service}");
    }
}

#[test]
fn refused_port_is_explained_by_the_sockets() {
    let local = Sockets { unreachable: [([127, 0, 0, 1], 80).into()].into(), ..Sockets::default() };
    for (opened, sockets, expected) in [
        (&[][..], None, "listen on no TCP port"),
        (&[], Some(local), "listen on 127.0.0.1:80"),
        (&[80], Some(Sockets::default()), "stopped listening"),
        (&[81, 82], None, "listen on ports 81, 82"),
    ] {
        let cause = listening("publish=1:80 : 1→a running", opened, sockets).unwrap().cause;

        assert!(cause.contains(expected), "{cause}");
    }
}

#[test]
fn no_remedy_leads_clients_to_another_open_port() {
    for settings in ["host=1:80", "publish=1:80", "drover.route=http://a.test"] {
        let remedy = listening(&format!("{settings} : 1→a running"), &[9010], None).unwrap().remedy;

        assert!(remedy.command.is_none() && !remedy.text.contains("9010"), "{remedy:?}");
    }
}

#[test]
fn no_command_publishes_a_further_port_of_a_service_that_works() {
    let problem = listening("publish=1:80 publish=2:443 : 1→a running", &[80, 9113], None).unwrap();

    assert_eq!(
        (problem.severity.as_str(), problem.remedy.command.as_deref().unwrap_or_default()),
        ("warning", "")
    );
}

#[test]
fn server_that_exits_with_status_0_is_an_outage() {
    check(&[
        ("web publish=1:80 restart=none : 1→a complete to-shutdown", "failed, critical not-restarted"),
        (
            "web publish=1:53/udp delay=10s : 1→a complete to-shutdown, 1→a ready to-ready restarts=9",
            "crashing, critical crash-loop",
        ),
        ("web job=1/1 publish=1:80 : 0→a complete to-complete", "completed"),
    ]);
    for (settings, opened) in [("drover.route=http://a.test", &[][..]), ("", &[6379])] {
        let problem = |task| listening(&format!("{settings} : 1→a {task}"), opened, None).unwrap();

        assert_eq!(problem("complete to-shutdown").kind, "not-restarted");
        assert_eq!(problem("complete restarts=2").remedy.command, None);
    }
}

#[test]
fn service_is_not_healthy_before_it_listens() {
    let mut view = cluster("node a | web publish=1:80 : 1→a running 1s");
    change_tasks(&mut view, |task| task.status.listeners = Some(Arc::default()));

    assert_eq!(Summary::of(&view, web(&view), &[]).state.as_str(), "deploying");
}

#[test]
fn refused_port_stays_a_problem_when_it_pauses_the_update() {
    let mut view =
        cluster("node a | web publish=1:80 v2 status=paused : 1→a running v1 900s, 1→a running 300s");
    let (version, target) = (web(&view).spec_version, || [80].into_iter().collect());
    change_tasks(&mut view, |task| {
        task.expected_ports = Some(Arc::new(model::ExpectedPorts {
            targets: target(),
            required: target(),
            common: target(),
            moves: Vec::new(),
        }));
        task.status.listeners = Some(Arc::new(match task.spec_version == version {
            true => Listeners { open: [81].into_iter().collect(), closed: target(), ..Listeners::default() },
            false => Listeners { open: target(), ..Listeners::default() },
        }));
    });

    let causes = Vec::from_iter(problems(&view, &Reports::new()).into_iter().map(|problem| problem.cause));

    assert_eq!(
        causes,
        [
            "replicas refuse port 80: they listen on port 81",
            "its update is paused: a new task does not listen on port 80"
        ]
    );
}

#[test]
fn exposed_port_on_a_loopback_address_is_a_problem_in_a_network() {
    let cause = |network: &str, unreachable_exposed_port| {
        let unreachable = [([127, 0, 0, 1], 6379).into()].into();
        let sockets = Sockets { unreachable, unreachable_exposed_port, ..Sockets::default() };
        listening(&format!("{network} : 1→a running | net app"), &[], Some(sockets))
            .filter(|problem| problem.severity.as_str() == "critical")
            .map(|problem| problem.cause)
    };

    assert!(cause("on=app", Some(6379)).unwrap().contains("127.0.0.1:6379"));
    assert_eq!([cause("on=app", None), cause("", Some(6379))], [None, None]);
}

#[test]
fn overloaded_replica_is_a_problem() {
    let mut view = cluster("node a | web : 1→a running");
    change_tasks(&mut view, |task| task.status.check_failure = Some(model::CheckFailure::Overloaded));

    let found = problems(&view, &Default::default());

    assert_eq!(Vec::from_iter(found.iter().map(|it| &it.kind)), ["overloaded"]);
}

#[test]
fn symptoms_are_problems_until_their_task_is_stopped() {
    let failed_check = Some(FailedCheck { exit_code: Some(127), output: vec!["curl: not found".into()] });
    let symptoms = Symptoms { is_paused: true, oom_kills: 2, failed_check };
    let [running, stopping] = ["running", "running to-remove"].map(|task| {
        let (view, mut report) = (cluster(&format!("node a | web : 1→a {task}")), NodeReport::default());
        report.tasks.symptoms.extend(view.tasks().map(|task| (task.id.to_string(), symptoms.clone())));
        problems(&view, &[(NodeId::from_bits(id_bits("a")), report)].into())
    });

    assert_eq!(
        Vec::from_iter(running.iter().map(|it| &it.kind)),
        ["container-paused", "out-of-memory", "unhealthy"]
    );
    assert_eq!(running[2].output.last().unwrap(), "curl: not found");
    assert_eq!(stopping, []);
}

#[test]
fn remedy_does_not_refer_to_an_empty_log() {
    let (view, mut report) = (cluster("node a | web : 1→a failed"), NodeReport::default());
    report.tasks.failures.extend(view.tasks().map(|task| (task.id.to_string(), LastOutput::default())));

    let found = problems(&view, &[(NodeId::from_bits(id_bits("a")), report)].into());

    assert!(found[0].remedy.text.ends_with("since its log is empty"), "{found:?}");
}

#[test]
fn rollback_is_no_remedy_for_a_forced_update() {
    let mut view = cluster("node a | web v2 previous=v1 status=paused : 1→a failed");
    let command = |view: &View| problems(view, &Reports::new()).remove(0).remedy.command.unwrap_or_default();
    assert_eq!(command(&view), "drover service rollback --detach web");

    let mut service = web(&view).clone();
    *testkit::notation::previous_spec_mut(&mut service) = service.spec.clone();
    service.spec.task.force_update += 1;
    view.apply_unchecked(&Change::Put(service.into()));

    assert_eq!(command(&view), "");
}

#[test]
fn skipped_runs_are_a_problem_after_a_deadline_or_behind_a_long_run() {
    let run = |number: u32, state, count| Run {
        number: number.try_into().unwrap(),
        due_at: NOW,
        last_due_at: NOW,
        count,
        is_manual: false,
        state,
        started_at: None,
        finished_at: None,
        exit_code: None,
        error: String::new(),
    };
    for (first, reason, count, expected) in [
        (RunState::Running, SkipReason::Overlap, 2, false),
        (RunState::Running, SkipReason::Overlap, 3, true),
        (RunState::Running, SkipReason::QueueFull, 3, true),
        (RunState::Completed, SkipReason::Overlap, 9, false),
        (RunState::Completed, SkipReason::Deadline, 1, true),
    ] {
        let mut view = cluster("node a | web job=1/1 drover.schedule=@daily");
        let mut job = web(&view).clone();
        let runs = vec![run(1, first, 1), run(2, RunState::Skipped(reason), count)];
        job.schedule_status = Some(model::ScheduleStatus { runs, ..Default::default() }.into());
        view.apply_unchecked(&Change::Put(job.into()));

        let found = problems(&view, &Reports::new());

        assert_eq!(found.iter().any(|it| it.kind == "run-skipped"), expected, "{first:?} {reason} {count}");
    }
}

#[test]
fn second_copy_of_a_volume_is_a_problem() {
    let view = cluster("node a volume=data:x | node b empty=data:y | bound data a:x=db.1");

    assert_eq!(problems(&view, &Reports::new())[0].kind, "duplicate-volume");
}

#[test]
fn remedy_is_to_wait_if_only_the_old_version_lacks_a_node() {
    for (new, waits) in [("2→a running", true), ("2 pending err=no", false)] {
        let view = cluster(&format!("node a | web x2 v2 status=updating : 1 pending v1 err=no, {new}"));

        let found = problems(&view, &Reports::new());

        assert_eq!(found[0].remedy.text.starts_with("wait for the update"), waits, "{new}");
    }
}

#[test]
fn failed_replica_does_not_hide_the_faults_of_the_others() {
    let mut view =
        cluster("node a | web x2 publish=1:80 restart=none : 1→a running 300s, 2→a failed to-shutdown");
    change_tasks(&mut view, |task| task.status.listeners = Some(Arc::default()));

    let found = problems(&view, &Reports::new());

    assert_eq!(
        Vec::from_iter(found.iter().map(|it| (it.severity.as_str(), it.kind.as_str()))),
        [("critical", "not-listening"), ("warning", "not-restarted")]
    );
}

#[test]
fn pausing_a_node_or_scaling_to_zero_neither_ends_nor_escalates_a_problem() {
    for (service, expected) in [
        ("global-job : 0→a complete to-complete, 0→b failed to-shutdown", "critical job-failed"),
        ("global restart=none : 0→a running, 0→b failed to-shutdown", "warning not-restarted"),
        ("x0 v2 status=paused", "warning update-paused"),
    ] {
        let found = problems(&cluster(&format!("node a | node b pause | web {service}")), &Reports::new());

        assert_eq!(
            Vec::from_iter(found.iter().map(|it| format!("{} {}", it.severity.as_str(), it.kind))),
            [expected]
        );
    }
}

#[test]
fn old_replica_that_closes_its_port_during_an_update_is_a_problem() {
    let service = "publish=1:80 v2 status=updating : 1→a running v1";

    let problem = listening(service, &[80], Some(Sockets::default())).unwrap();

    assert_eq!((problem.severity.as_str(), problem.kind.as_str()), ("critical", "not-listening"));
}

#[test]
fn no_remedy_waits_for_a_paused_update() {
    let view = cluster("node a | web x2 v2 status=paused : 1 pending v1 err=no, 2→a running");

    let found = problems(&view, &Reports::new());

    assert!(found.len() == 2 && found.iter().all(|it| !it.remedy.text.starts_with("wait")), "{found:?}");
}

#[test]
fn global_job_that_a_drain_has_stopped_on_its_only_node_is_a_problem() {
    let view = cluster("node a drain | web global-job : 0→a shutdown to-shutdown");

    assert_eq!(problems(&view, &Reports::new())[0].kind, "unschedulable");
}

#[test]
fn version_is_a_server_if_one_of_its_tasks_has_listened() {
    let mut view = cluster("node a | web : 1→a complete to-shutdown 9s, 1→a complete 1s restarts=2");
    let listeners = Arc::new(Listeners { open: [80].into_iter().collect(), ..Listeners::default() });
    change_tasks(&mut view, |task| {
        task.status.listeners = task.desired_state.is_stop().then(|| listeners.clone())
    });

    assert_eq!(problems(&view, &Reports::new())[0].remedy.command, None);
}

#[test]
fn update_is_blocked_by_a_waiting_replacement_but_not_by_an_additional_replica() {
    for (old, is_blocked) in [("2→a shutdown v1 to-shutdown,", true), ("", false)] {
        let view = cluster(&format!(
            "node a cpu=1 | web x2 v2 cpu=1 status=updating : 1→a running, {old} 2 pending err=full"
        ));

        let found = format!("{:?}", problems(&view, &Reports::new()));

        assert_eq!(found.contains("the update does not continue"), is_blocked, "{found}");
    }
}

#[test]
fn problem_and_finding_have_the_advice_of_the_typed_cause() {
    let mut view = cluster("node a | web : 1→a rejected cause=image-unavailable");
    let error = model::StatusText::with_detail("No such image", Some(model::ErrorDetail::ImageOnLostNode));
    change_tasks(&mut view, |task| task.status.err = error.clone());

    let problem = problems(&view, &Reports::new()).remove(0);
    let findings = diagnosis::explain(&view, web(&view), NOW).findings;

    assert!(problem.remedy.text.starts_with("start the node"), "{problem:?}");
    assert_eq!(findings[0].help, problem.remedy.text);
}

#[test]
fn replica_out_of_service_is_no_deployment() {
    for failure in [model::CheckFailure::Restarting, model::CheckFailure::Unhealthy] {
        let mut cluster = TestCluster::parse("node a | web x2 : 1→a running, 2→a running");
        let mut task = Task::clone(&live_task(&cluster.view, "web", 1));
        task.status.check_failure = Some(failure);
        cluster.edit(|draft| draft.put(task));

        assert_eq!(Summary::of(&cluster.view, web(&cluster.view), &[]).state.as_str(), "degraded");
    }
}

#[test]
fn restart_that_an_update_has_replaced_at_once_is_not_the_last_task() {
    let (restart, new) = ("1 new to-shutdown v1 made=9s", "1→a complete to-shutdown made=9s");
    for tasks in [[restart, new], [new, restart]] {
        let view =
            cluster(&format!("node a | web v2 restart=failure status=completed : {}", tasks.join(", ")));

        assert_eq!(problems(&view, &Reports::new()).len(), 0, "{tasks:?}");
    }
}
