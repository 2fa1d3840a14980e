//! Explanations of services in small clusters, as a table of cases.

use testkit::notation::{NOW, parse};

/// Checks the explanation of the service `web`.
#[track_caller]
fn says(cluster: &str, expected: &[&str]) {
    let view = parse(cluster);
    let service = view.service_by_name("web").expect("the cluster has a web");

    let findings = diagnosis::explain(&view, service, NOW);

    let mut lines = vec![format!("{} of {}", findings.running, findings.wanted)];
    for finding in &findings.findings {
        let task_names = if finding.tasks.is_empty() { "all".to_owned() } else { finding.tasks.join("+") };
        lines.push(format!("{task_names} {}: {}", finding.state, finding.reason));
        lines.extend(finding.nodes.iter().map(|node| format!("- {} {}", node.name, node.reason)));
    }
    assert_eq!(lines, expected);
}

#[test]
fn healthy_service_has_nothing_to_explain() {
    says("node a | web x2 : 1→a running, 2→a running", &["2 of 2"]);
    says("node a | node b | web global : 0→a running, 0→b running", &["2 of 2"]);
    says("node a | web x0", &["0 of 0"]);
}

#[test]
fn tasks_pending_for_the_same_reason_are_grouped() {
    says(
        "node a drain | node b cpu=2 | web x3 cpu=4 : 1 pending err=no_suitable_node, 2 pending err=no_suitable_node, \
         3 new err=network_back_has_no_free_address",
        &[
            "0 of 3",
            "web.1+web.2 pending: no suitable node",
            "- a is drained",
            "- b has 2 of 2 CPUs free (4 asked for)",
            "web.3 new: network back has no free address",
        ],
    );
}

#[test]
fn preassigned_task_is_explained_only_for_its_node() {
    says(
        "node a cpu=1 | node b cpu=1 | web global cpu=2 : 0→a pending",
        &["0 of 1", "web.a pending: it waits for a node", "- a has 1 of 1 CPUs free (2 asked for)"],
    );
}

#[test]
fn startup_phase_of_each_task_is_reported() {
    says(
        "node a | node b unknown | web x4 : 1→a assigned, 2→a preparing, 3→a starting, 4→b preparing",
        &[
            "0 of 4",
            "web.1 assigned: a has not accepted it yet",
            "web.2 preparing: a pulls its image and creates its container",
            "web.3 starting: it was started on a, and its health check has not succeeded yet",
            "web.4 preparing: b is not ready",
        ],
    );
}

#[test]
fn repeatedly_failing_task_reports_its_failure_count_and_next_attempt() {
    says(
        "node a | web delay=30s : 1→a failed to-shutdown 20s made=60s err=exit_code_1, \
         1→a rejected to-shutdown 10s made=40s err=no_such_image cause=image-unavailable restarts=63, 1→a ready to-ready made=10s 9s",
        &["0 of 1", "web.1 rejected: 64 times, last on a: no such image", "web.1 ready: it starts in 21 s"],
    );
}

#[test]
fn task_rejected_during_its_restart_delay_reports_the_next_attempt() {
    says(
        "node a | web delay=30s : 1→a rejected to-shutdown 20s made=40s err=no_such_image cause=image-unavailable, \
         1→a rejected to-ready 9s made=10s err=no_such_image cause=image-unavailable",
        &["0 of 1", "web.1 rejected: 2 times, last on a: no such image; the next try is in 21 s"],
    );
}

#[test]
fn recent_failures_are_still_reported_after_recovery() {
    let cluster = |age: &str| {
        format!("node a | web : 1→a failed to-shutdown {age} err=exit_code_1, 1→a running made=5s 5s")
    };
    says(&cluster("300s"), &["1 of 1", "web.1 failed: once, last on a: exit code 1"]);
    says(&cluster("301s"), &["1 of 1"]);
}

#[test]
fn task_that_is_not_replaced_is_reported() {
    says(
        "node a | web restart=none : 1→a complete to-shutdown 10s",
        &["0 of 1", "web.1 complete: it ended, and by the service's restart policy it is not replaced"],
    );
}

#[test]
fn paused_update_is_reported_first() {
    says("node a | web v2 status=paused : 1→a running v1", &["1 of 1", "all update paused: "]);
}

#[test]
fn job_tasks_are_numbered_from_0_on_any_node() {
    says(
        "node a | node b | web job=1/2 : 0→a failed, 0→b starting",
        &[
            "0 of 2",
            "web.0 failed: once, last on a: ",
            "web.0 starting: it was started on b, and its health check has not succeeded yet",
        ],
    );
}

#[test]
fn service_reports_its_pending_dependencies() {
    let after = "after=db:service_healthy,cache,sums:service_completed_successfully";
    says(
        &format!(
            "node a | db : 1→a starting | cache : 1→a ready | sums job=1/1 | web {after} : 1→a ready to-ready"
        ),
        &["0 of 1", "web.1 ready: it waits for db to be healthy and cache to start and sums to complete"],
    );
}

#[test]
fn nodes_that_cannot_listen_on_a_published_port_are_named() {
    says(
        "node a | node b port-in-use=8080 | node c port-in-use=9090 | node d port-in-use=8080 down \
         | web x1 has=8080:80 : 1→a running",
        &[
            "1 of 1",
            "all port unavailable: clients of these nodes do not reach the service",
            "- b cannot listen on port 8080/tcp: Address in use",
        ],
    );
}

#[test]
fn global_service_without_an_eligible_node_names_the_reason_of_each() {
    let finding = "all no eligible node: no node is available and fulfils its constraints; tasks start as soon as one does";
    for mode in ["global", "global-job"] {
        says(
            &format!("node a | node b drain | web {mode} where=rack==large"),
            &[
                "0 of 0",
                finding,
                "- a cannot fulfil rack==large: there is no attribute rack",
                "- b is drained",
            ],
        );
    }
    says("node a pause | web global v2 : 0→a running v1", &["1 of 1", finding, "- a is paused"]);
    says("node a pause | web global : 0→a running", &["1 of 1"]);
    says("node a unknown | web global", &["0 of 0"]);
}

#[test]
fn global_service_is_not_expected_on_nodes_that_it_has_left() {
    says(
        "node a | node b drain | node c down | web global : 0→a running, 0→b shutdown to-shutdown, \
         0→c running to-shutdown",
        &["1 of 1"],
    );
}

#[test]
fn copies_that_do_not_exist_by_design_are_reported() {
    let nodes = "node a volume=data:x | node b empty=data:y";
    for (rest, expected) in [
        ("bound data a:x=db.1", Some("a (used by db.1), b (unused, empty)")),
        ("bound data a:x=db.1 b:y=backup.1", Some("a (used by db.1), b (used by backup.1)")),
        ("db x0 volume=data", Some("a (unused), b (unused, empty)")),
        ("bound data a:x=db.1 b:y=db.2", None),
        ("bound data a:x=db.1 | logs global volume=data", None),
        ("cache per-node volume=data", None),
        ("web", None),
    ] {
        let view = testkit::notation::parse(&format!("{nodes} | {rest}"));

        let warnings: Vec<String> =
            diagnosis::duplicate_volumes(&view).iter().map(|found| found.warning()).collect();

        let copies = warnings.iter().map(|warning| warning.split(". `").next().unwrap());
        let expected = expected.map(|copies| format!("WARNING: volume data has separate copies on {copies}"));
        assert_eq!(copies.collect::<Vec<_>>(), Vec::from_iter(expected), "{rest}");
    }
}

#[test]
fn maximum_that_the_cluster_cannot_place_is_explained() {
    let warning = |words: &str| {
        let view = parse(&format!(
            "cluster | node a cpu=2 | node b cpu=1 | net back subnet=10.0.5.0/29 vni=4097 | web drover.autoscale=1..9 {words}"
        ));
        diagnosis::unreachable_maximum_warning(&view, view.service_by_name("web").expect("it exists"), NOW)
    };

    assert_eq!(warning(": 1→a running"), None);
    for (words, count, cause) in [
        ("cpu=1 : 1→a running", 3, "insufficient resources"),
        ("host=80:80", 2, "port already in use"),
        ("max=2", 4, "max replicas per node"),
        ("on=back", 4, "address"),
    ] {
        let text = warning(words).unwrap_or_default();
        assert!(
            text.contains(&format!("can place {count} of at most 9")) && text.contains(cause),
            "{words}: {text}"
        );
    }
}

fn capacity_warnings(service: &str) -> String {
    let view = parse(&format!(
        "cluster | node a cpu=2 | node b cpu=1 | net back subnet=10.0.5.0/29 vni=4097 | {service}"
    ));
    let service = view.service_by_name("web").expect("it exists");
    diagnosis::capacity_warnings(&view, service, NOW).join("\n")
}

#[test]
fn scaling_names_the_replicas_that_fit_the_shortage_and_the_remedy() {
    for (service, parts) in [
        (
            "web x9 cpu=1 : 1→a running",
            ["3 of 9 replicas fit", "CPUs free (1 asked for)", "lower --reserve-cpu"],
        ),
        ("web x9 host=80:80", ["2 of 9 replicas fit", "port 80/tcp is taken", "without mode=host"]),
        ("web x9 max=2", ["4 of 9 replicas fit", "one of 2 such nodes", "raise --replicas-max-per-node"]),
        ("web x9 on=back", ["4 of 9 replicas fit", "back has no free address", "larger --subnet"]),
    ] {
        let text = capacity_warnings(service);

        assert!(parts.iter().all(|part| text.contains(part)), "{service}: {text}");
    }
    for service in ["web x3 cpu=1", "web x0 cpu=9", "web x1 cpu=2 : 1→a running, 2 pending err=full"] {
        assert_eq!(capacity_warnings(service), "", "{service}");
    }
}

#[test]
fn scaling_says_which_copies_of_a_volume_the_replicas_get() {
    for (words, expected) in [
        ("x3 volume=data", Some("run on node a, which has volume data")),
        ("x3 volume-ro=data", Some("run on node a, which has volume data")),
        ("x2 volume=data max=1", Some("other files on each node in volume data")),
        ("x1 volume=data", None),
        ("x3", None),
    ] {
        let view =
            parse(&format!("cluster | node a volume=data:x | node b | bound data a:x=web.1 | web {words}"));

        let note = diagnosis::scaling_note(&view, view.service_by_name("web").unwrap(), NOW);

        assert_eq!(note.is_some(), expected.is_some(), "{words}: {note:?}");
        assert!(note.unwrap_or_default().contains(expected.unwrap_or_default()), "{words}");
    }
}

#[test]
fn million_replicas_are_checked_only_up_to_a_limit() {
    assert!(capacity_warnings("web x1000000 cpu=1").contains(" 3 of 1000000 replicas fit; the rest wait"));
    assert!(
        capacity_warnings("web x1000000")
            .contains(" 10000 of 1000000 replicas fit; the rest were not checked")
    );
}

#[test]
fn deferred_task_is_explained_by_the_nodes() {
    let node = "- a has 1 of 1 CPUs free (2 asked for)";
    says(
        "node a cpu=1 | web x2 cpu=2 : 1 pending err=full, 2 new err=full",
        &["0 of 2", "web.1 pending: full", node, "web.2 new: full", node],
    );
}
