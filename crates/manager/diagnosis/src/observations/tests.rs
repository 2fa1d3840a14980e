use std::sync::Arc;

use model::Listeners;
use problem::node_report::NodeReport;
use problem::node_report::container::FullMount;
use store::Change;
use testkit::notation::{NOW, node, parse};

use super::*;

/// Returns the problems if node `a` reports the faults for all tasks, which listen on the ports.
fn detect(services: &str, faults: &Faults, ports: &[u16]) -> Vec<Detected> {
    let parsed = parse(&format!("node a | node b | net back subnet=10.0.5.0/24 vni=4097 | {services}"));
    let (mut view, mut report) = (parsed.clone(), NodeReport::default());
    for task in parsed.tasks() {
        let mut task = Task::clone(task);
        task.status.listeners =
            Some(Arc::new(Listeners { open: ports.iter().copied().collect(), ..Listeners::default() }));
        report.containers.faults.insert(task.id.to_string(), faults.clone());
        view.apply_unchecked(&Change::Put(task.into()));
    }
    problems(&Input::new(&view, &Reports::from([(node("a").id, report)]), NOW))
}

#[test]
fn faults_count_for_current_tasks_of_the_reporting_node() {
    let cpu = Faults { is_at_cpu_limit: true, ..Faults::default() };
    let pids = Faults { reached_pids_limit: Some(5), ..Faults::default() };
    let mount = FullMount { target: "/data".into(), volume: Some("data".into()), lacks_inodes: false };
    let full = Faults { full_mounts: vec![mount], ..Faults::default() };
    for (services, faults, expected) in [
        ("web x2 : 1→a running, 2→a running", &cpu, "its tasks are constantly at their CPU limit"),
        ("web : 1→b running", &cpu, ""),
        ("web : 1→a starting", &cpu, ""),
        ("web job=1/1 : 1→a running", &cpu, ""),
        ("web drover.autoscale=1..20 : 1→a running", &cpu, ""),
        ("web : 1→a running", &pids, "its tasks have reached their limit of 5 processes and threads"),
        ("web : 1→a running to-shutdown", &pids, ""),
        ("db : 1→a failed to-shutdown", &full, "the volume data at /data is full on a"),
        ("db v2 : 1→a failed to-shutdown v1", &full, ""),
    ] {
        let found = detect(services, faults, &[]);

        assert!(found.iter().all(|it| it.problem.remedy.command.is_none()));
        assert_eq!(found.into_iter().map(|it| it.problem.cause).collect::<String>(), expected, "{services}");
    }
}

#[test]
fn refusal_names_the_ports_that_listen() {
    let faults = Faults { refused_by: ["10.0.5.4:81".parse().unwrap()].into(), ..Faults::default() };
    for (server, ports, expected) in [
        ("running ip=back:10.0.5.4", vec![80], Some(("only on port 80", REFUSAL_DELAY))),
        ("running ip=back:10.0.5.4", vec![], Some(("on no reachable port", SERVER_START_DELAY))),
        ("running ip=back:10.0.5.4", vec![80, 81], None),
        ("starting ip=back:10.0.5.4", vec![80], None),
        ("running ip=back:10.0.5.5", vec![80], None),
    ] {
        let services = format!("web on=back : 1→a running ip=back:10.0.5.3 | db on=back : 1→a {server}");

        let found = detect(&services, &faults, &ports).into_iter().map(|it| (it.problem.cause, it.delay));

        let cause = |ports| format!("its tasks keep connecting to port 81 of db, which listens {ports}");
        assert_eq!(
            Vec::from_iter(found),
            Vec::from_iter(expected.map(|(ports, delay)| (cause(ports), delay)))
        );
    }
}

#[test]
fn crash_loop_of_a_container_is_a_problem_of_its_node() {
    let mut report = NodeReport::default();
    report
        .containers
        .crash_loops
        .insert("c".into(), CrashLoop { restarts: 4, exit_code: 3, log: vec!["no db".into()] });

    let found = problems(&Input::new(&parse("node a"), &Reports::from([(node("a").id, report)]), NOW));

    assert_eq!(found[0].problem.cause, "the container c keeps exiting with status 3");
    assert_eq!(found[0].problem.output, ["no db"]);
}
