use consensus::MemberRole;
use problem::milliseconds;
use problem::node_report::NodeReport;
use problem::node_report::host::{Backups, HostReport, LowDisk};
use problem::node_report::network::{FirewallDrop, Traffic};
use testkit::notation::{self, NOW};

use super::*;
use crate::Snapshot;

/// Observes a cluster whose node `a` has this report. Its managers are reachable, except for one named `cut`.
fn observe(cluster: &str, host: Option<HostReport>) -> Observation {
    let (view, a) = (notation::parse(cluster), notation::node("a").id);
    let members = view.nodes().filter(|node| node.role == Role::Manager).map(|node| Member {
        raft_id: 1,
        node_id: node.id.to_string(),
        address: String::new(),
        role: MemberRole::Voter,
        is_reachable: node.name() != "cut",
    });
    let mut nodes = Coverage::default();
    match host {
        Some(host) => nodes.reports = Arc::new([(a, NodeReport { host, ..NodeReport::default() })].into()),
        None => nodes.missing = [(a, None)].into(),
    }
    Observation {
        members: members.collect(),
        view,
        nodes,
        traffic: diagnosis::Traffic::default(),
        excused_nodes: BTreeMap::new(),
        delivery_problem: None,
        now: NOW,
        elapsed: Duration::ZERO,
    }
}

fn evaluate(tracker: &mut Tracker, observation: &Observation) -> ProblemList {
    super::evaluate(&mut Engine::default(), tracker, observation)
}

/// Returns the list after the same was observed for longer than all delays.
fn settle(tracker: &mut Tracker, observation: Observation) -> ProblemList {
    evaluate(tracker, &observation);
    evaluate(tracker, &Observation { elapsed: Duration::from_secs(100), ..observation })
}

fn kinds(list: &ProblemList) -> String {
    list.problems.iter().map(|problem| problem.kind.as_str()).collect::<Vec<_>>().join(" ")
}

fn disk(has_pressure: bool) -> HostReport {
    HostReport { low_disk: Some(LowDisk { has_pressure, ..LowDisk::default() }), ..HostReport::default() }
}

fn backups(age_hours: i64, error: Option<&str>) -> HostReport {
    let newest = Some(milliseconds(NOW) - age_hours * 3_600_000);
    let backups = Backups { interval_seconds: 3600, newest, error: error.map(Into::into) };
    HostReport { backups: Some(backups), ..HostReport::default() }
}

#[test]
fn each_cause_is_one_problem() {
    let healthy = HostReport::default;
    for (cluster, report, expected) in [
        ("node a manager | node b", healthy(), ""),
        ("node a | node b down", healthy(), "node-down"),
        ("node a | node b down drain", healthy(), ""),
        ("node a manager | node cut manager down drain", healthy(), "node-down two-managers"),
        ("node a manager | node cut manager", healthy(), "two-managers manager-unreachable"),
        ("node a", disk(true), "disk-full"),
        ("node a", HostReport { unpublished_tags: vec!["shop:1".into()], ..healthy() }, "tag-unpublished"),
        ("node a | node b down", disk(false), "node-down disk-low"),
        ("node a manager", backups(1, None), ""),
        ("node a manager", backups(3, None), "backup-failing"),
        ("node a manager", backups(1, Some("no passphrase")), "backup-failing"),
        ("node a", backups(1, Some("claim of a worker")), ""),
        (
            "node a",
            HostReport { certificate_expiry: Some(i64::MAX), ..healthy() },
            "node-certificate-expiring",
        ),
    ] {
        let list = settle(&mut Tracker::default(), observe(cluster, Some(report)));

        assert_eq!(kinds(&list), expected, "{cluster}");
        assert_eq!(list.is_healthy(), expected.is_empty(), "{cluster}");
    }
}

#[test]
fn overloaded_manager_is_named_with_the_nodes_whose_failover_it_delays() {
    let mut observation =
        observe("node a manager | node b manager | node cut manager", Some(HostReport::default()));
    let cut = notation::node("cut").id;
    observation.nodes.missing.insert(cut, None);
    observation.excused_nodes.insert(notation::node("a").id, vec![cut]);

    let list = settle(&mut Tracker::default(), observation);

    assert_eq!(kinds(&list), "manager-overloaded");
    assert_eq!(list.problems[0].cause, "a is overloaded, which delays the failover of silent nodes: cut");
}

#[test]
fn missing_report_is_never_healthy() {
    let mut tracker = Tracker::default();

    let first = evaluate(&mut tracker, &observe("node a", None));
    let later = settle(&mut tracker, observe("node a", None));

    assert_eq!((kinds(&first).as_str(), first.incomplete.as_str()), ("", "there is no report yet from a"));
    assert_eq!((kinds(&later).as_str(), later.incomplete.as_str()), ("node-unreported", ""));
    assert!(later.of_service(notation::service("web").id).incomplete.contains("no report from a"));
}

#[test]
fn new_leader_closes_a_problem_only_on_a_report() {
    let mut tracker = Tracker::default();
    let list = settle(&mut tracker, observe("node a", Some(disk(false))));
    let snapshot = Snapshot { reporters: tracker.reporters(&list.problems), list, ..Snapshot::default() };
    for (cluster, report, stays) in [
        ("node a", Some(disk(false)), true),
        ("node a", None, true),
        ("node a", Some(HostReport { is_starting: true, ..HostReport::default() }), true),
        ("node a down", Some(HostReport::default()), true),
        ("node a", Some(HostReport::default()), false),
        ("node b", Some(HostReport::default()), false),
    ] {
        let later =
            Observation { now: NOW.plus(Duration::from_secs(60)), ..observe(cluster, report.clone()) };

        let list = settle(&mut Tracker::resume(&snapshot), later);

        let since =
            list.problems.iter().find(|problem| problem.kind == "disk-low").map(|problem| problem.since);
        assert_eq!(since, stays.then(|| milliseconds(NOW)), "{cluster} {report:?}");
    }
}

fn report_drop(observation: &mut Observation, node: &str, traffic: Traffic) {
    let report = Arc::make_mut(&mut observation.nodes.reports).entry(notation::node(node).id).or_default();
    report.network.firewall_drops.push(FirewallDrop {
        traffic,
        description: String::new(),
        command: String::new(),
    });
}

#[test]
fn down_node_keeps_the_problems_of_its_host_until_it_is_a_drained_worker() {
    for (cluster, expected) in [
        ("node a manager down drain", "node-down firewall-drop backup-failing disk-low"),
        ("node a down", "node-down firewall-drop disk-low"),
        ("node a down drain", ""),
    ] {
        let host = HostReport { backups: backups(3, None).backups, ..disk(false) };
        let (mut tracker, mut before) = (Tracker::default(), observe("node a manager", Some(host)));
        report_drop(&mut before, "a", Traffic::ImageContent);
        evaluate(&mut tracker, &before);

        let list = settle(&mut tracker, observe(cluster, Some(HostReport::default())));

        assert_eq!(kinds(&list), expected, "{cluster}");
    }
}

#[test]
fn manager_behind_its_own_firewall_has_one_problem() {
    let mut observation =
        observe("node a manager | node b manager | node cut manager", Some(HostReport::default()));

    report_drop(&mut observation, "cut", Traffic::ManagerPort);

    assert_eq!(kinds(&settle(&mut Tracker::default(), observation)), "firewall-drop");
}

#[test]
fn list_without_a_quorum_has_only_the_present_count_of_managers() {
    let cluster = "node a manager | node b manager | node cut manager down";
    let last = settle(&mut Tracker::default(), observe(cluster, Some(HostReport::default())));
    let mut managers = last.managers.clone();
    managers[1].is_reachable = false;

    let list = manager::without_quorum(&notation::parse(cluster), last, managers, NOW);

    let facts = list.problems.iter().flat_map(|problem| &problem.evidence);
    let counts: Vec<_> = facts.filter(|fact| fact.contains("of 3")).collect();
    assert_eq!(kinds(&list), "quorum-lost node-down");
    assert_eq!(counts, ["reachable managers: 1 of 3; a quorum needs 2"]);
}
