//! The problems that follow from clusters and the reports of their nodes.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

#[path = "remedies/audit.rs"]
mod audit;

use std::net::IpAddr;

use model::{
    Certificate, EncryptionPhase, FormatVersion, IssuedCertificate, LabelFormat, NodeId, OrderFailure,
    SecretData, Timestamp,
};
use problem::node_report::Reports;
use problem::node_report::network::{FailedLookup, FirewallDrop, MtuMismatch, NetworkReport, Traffic};
use problem::{Kind, Problem, Severity};
use store::{Change, Object, View};
use testkit::encryption::{change_cluster, cluster_in, report};
use testkit::notation::{NOW, id_bits, parse};

struct Cluster {
    view: View,
    reports: Reports,
}

impl Cluster {
    fn new(services: &str) -> Self {
        let nodes = ["a", "b", "c"].map(|node| format!("node {node} address={}", address(node)));
        let networks = "ingress subnet=10.0.0.0/24 | net back subnet=10.0.5.0/24 | net front";
        Self {
            view: parse(&format!("{} | {networks} | {services}", nodes.join(" | "))),
            reports: Reports::new(),
        }
    }

    fn report(&mut self, node: &str) -> &mut NetworkReport {
        &mut self.reports.entry(NodeId::from_bits(id_bits(node))).or_default().network
    }

    fn put(&mut self, object: impl Into<Object>) {
        self.view.apply(self.view.index() + 1, NOW, [Change::Put(object.into())]).unwrap();
    }

    fn route(&mut self, service: &str, urls: &str) {
        let mut service = (**self.view.service_by_name(service).unwrap()).clone();
        service.spec.endpoint.route_format = Some(LabelFormat::Drover);
        service.spec.labels.insert("drover.route".into(), urls.into());
        service.spec.labels.insert("drover.route.weight".into(), "1".into());
        self.put(service);
    }

    /// Lets node `a` report that all tasks have failed to resolve a name.
    fn fail_lookups(&mut self, name: &str, is_repeated: bool) {
        let containers = self.view.tasks().map(|task| engine_json::container_id(task.id));
        let lookups: Vec<_> =
            containers.map(|container| FailedLookup { container, name: name.into(), is_repeated }).collect();
        self.report("a").failed_lookups.extend(lookups);
    }

    fn problems(&self) -> Vec<Problem> {
        let others = [
            Kind::NodeDown,
            Kind::Risk,
            Kind::Unschedulable,
            Kind::NotRestarted,
            Kind::StartStalled,
            Kind::CrashLoop,
        ];
        let all = diagnosis::problems(&self.view, &self.reports, NOW).into_iter().map(audit::checked);
        all.filter(|problem| !others.iter().any(|kind| problem.is(*kind))).collect()
    }

    /// Returns the only problem, whose cause has this text. Without a text, there must be none.
    #[track_caller]
    fn expect(&self, cause: &str) -> Problem {
        let mut problems = self.problems();
        assert_eq!(problems.len(), usize::from(!cause.is_empty()), "{cause:?}: {problems:#?}");
        let problem = problems.pop().unwrap_or_default();
        assert!(problem.cause.contains(cause), "{cause:?}: {problem:#?}");
        problem
    }
}

fn address(node: &str) -> IpAddr {
    [192, 0, 2, node.as_bytes()[0]].into()
}

#[test]
fn blocked_path_needs_both_ends_and_is_one_problem() {
    let mut cluster = Cluster::new("web on=back : 1→c running ip=back:10.0.5.9");
    cluster.report("a").unreachable_nodes = vec![address("c")];
    cluster.report("b").unreachable_nodes = vec![address("c")];
    cluster.expect("");

    cluster.report("c").unreachable_nodes = vec![address("a"), address("b")];
    let problem = cluster.expect("(4789/udp) do not pass between c and a, b");
    assert!(problem.related.iter().any(|object| object.name == "web"));

    let drop =
        FirewallDrop { traffic: Traffic::DataPath, description: String::new(), command: "accept".into() };
    cluster.report("c").firewall_drops = vec![drop];
    cluster.expect("the firewall of c drops the packets of overlays");
}

#[test]
fn missing_handshake_needs_both_ends_whose_addresses_may_be_equal() {
    let nodes = "node a address=192.0.2.1 | node b address=192.0.2.1 | node c address=fd00::1";
    let mut cluster = Cluster { view: cluster_in(EncryptionPhase::Enforced, nodes), reports: Reports::new() };
    let id = |name| NodeId::from_bits(id_bits(name)).to_string();
    cluster.report("a").nodes_without_handshake = vec![id("a"), id("b"), id("c"), "no id".into()];
    cluster.expect("");

    cluster.report("b").nodes_without_handshake = vec![id("a")];
    let problem = cluster.expect("(4790/udp) do not pass between a and b");
    assert_eq!(problem.evidence, ["a (192.0.2.1) and b (192.0.2.1) have no WireGuard handshake"]);

    report(&mut cluster.view, "b", |status| status.error = "port in use".into());
    assert_eq!(cluster.expect("the tunnel of b has failed: port in use").severity, Severity::Critical);
}

#[test]
fn stopped_switch_to_encryption_is_a_warning() {
    let mut cluster =
        Cluster { view: cluster_in(EncryptionPhase::Probing, "node a | node b"), reports: Reports::new() };
    cluster.expect("");

    report(&mut cluster.view, "a", |status| status.unreachable = vec![NodeId::from_bits(id_bits("b"))]);

    assert_eq!(
        cluster.expect("not encrypted: a cannot reach b on port 4790/udp").severity,
        Severity::Warning
    );
}

#[test]
fn unencrypted_cluster_needs_one_ip_version() {
    Cluster::new("node d address=fd00::1").expect("IPv4 (a, b, c) and nodes with IPv6 (d)");
}

#[test]
fn command_of_a_node_is_suggested_only_for_that_node_and_opens_no_published_port() {
    for (traffic, expected) in
        [(Traffic::ManagerPort, Some("open 1 && open 2")), (Traffic::PublishedPort(80), None)]
    {
        let mut cluster = Cluster::new("web");
        for (node, number) in [("a", 1), ("a", 2), ("b", 3)] {
            let (description, command) = (String::new(), format!("open {number}"));
            cluster.report(node).firewall_drops.push(FirewallDrop { traffic, description, command });
        }

        let remedy = cluster.expect("the firewall of a, b drops").remedy;

        assert_eq!((&*remedy.node, remedy.command.as_deref()), ("a", expected));
        assert!(!remedy.text.contains("open 1"), "{remedy:?}");
    }
}

#[test]
fn route_is_not_blocked_by_a_drop_of_another_port_of_its_service() {
    for (port, is_affected) in [(80, true), (8080, false)] {
        let mut cluster = Cluster::new("web");
        cluster.route("web", "http://shop.test");
        let mut web = (**cluster.view.service_by_name("web").unwrap()).clone();
        web.endpoint.ports =
            parse("web publish=8080:80").service_by_name("web").unwrap().spec.endpoint.ports.clone();
        cluster.put(web);
        let (traffic, description, command) = (Traffic::PublishedPort(port), String::new(), String::new());
        cluster.report("a").firewall_drops.push(FirewallDrop { traffic, description, command });

        let problem = cluster.expect("the firewall of a drops");

        assert_eq!(problem.related.iter().any(|object| object.name == "web"), is_affected, "{port}");
    }
}

#[test]
fn mtu_counts_only_on_paths_that_the_network_uses() {
    for (peer, expected) in [("b", "between a and b: at most 1450 fits"), ("c", "")] {
        let mut cluster = Cluster::new("web on=back : 1→b running ip=back:10.0.5.9");
        let overlays = [(cluster.view.network_by_name("back").unwrap().id.to_string(), 8950)].into();

        let mismatch = MtuMismatch { node: address(peer), path_mtu: 1500, overlay_mtu_max: 1450, overlays };
        cluster.report("a").mtu_mismatches = vec![mismatch];

        cluster.expect(expected);
    }
}

#[test]
fn subnets_overlap_with_larger_and_smaller_networks_of_hosts() {
    for (subnet, overlaps) in [
        ("10.0.4.0/22", true),
        ("10.0.5.0/24", true),
        ("10.0.5.7/32", true),
        ("10.0.6.0/24", false),
        ("10.0.0.0/8", false),
    ] {
        let mut cluster = Cluster::new("web");
        let mut node = (**cluster.view.nodes().next().unwrap()).clone();

        node.description.as_mut().unwrap().host_networks = vec![subnet.parse().unwrap()];
        cluster.put(node);

        cluster.expect(if overlaps { subnet } else { "" });
    }
}

#[test]
fn subnet_of_a_down_host_counts_until_it_is_drained() {
    for (state, expected) in [("down", "overlaps"), ("drain", "overlaps"), ("down drain", "")] {
        let mut cluster = Cluster::new(&format!("node d {state}"));
        let mut node = (**cluster.view.node(NodeId::from_bits(id_bits("d"))).unwrap()).clone();

        node.description.as_mut().unwrap().host_networks = vec!["10.0.5.0/24".parse().unwrap()];
        cluster.put(node);

        cluster.expect(expected);
    }
}

#[test]
fn failed_lookups_say_where_the_name_exists() {
    for (other, name, cause, step) in [
        ("db on=back", "db", "db has it on the network back", "web with --network-add back"),
        ("db on=back alias=sql", "tasks.sql", "name sql: db has it", "web with --network-add back"),
        ("db", "db", "db is on no overlay", "db with --network-add front"),
        ("blog_db stack=blog on=back alias=db", "db", "it belongs to blog_db", ""),
        ("redis on=front", "reids", "redis is similar", ""),
        ("redis on=front", "mail", "no service has it", ""),
        ("db", "tasks.example.com", "name tasks.example.com: no DNS server", ""),
        ("db on=front", "db", "", ""),
        ("db", "wpad", "", ""),
        ("db", "0123456789ab", "", ""),
    ] {
        let mut cluster = Cluster::new(&format!("web x2 on=front : 1→a running, 2→a running | {other}"));

        cluster.fail_lookups(name, true);

        let remedy = cluster.expect(cause).remedy;
        assert_eq!(remedy.text.strip_prefix("if they may connect, update ").unwrap_or_default(), step);
    }
}

#[test]
fn lookups_count_if_a_replica_on_the_reporting_node_repeats_them() {
    for (tasks, is_repeated, expected) in [
        ("1→a running, 2→a running", false, ""),
        ("1→a failed to-shutdown, 1→a running", false, "cannot resolve"),
        ("1→b running", true, ""),
    ] {
        let mut cluster = Cluster::new(&format!("web x2 : {tasks}"));

        cluster.fail_lookups("db", is_repeated);

        cluster.expect(expected);
    }
}

#[test]
fn service_has_at_most_four_unresolved_names() {
    let mut cluster = Cluster::new("web : 1→a running");

    (0..100).for_each(|number| cluster.fail_lookups(&format!("name{number}"), true));

    assert_eq!(cluster.problems().len(), 4);
}

#[test]
fn route_lacks_a_backend_only_if_all_its_services_are_stopped() {
    for (services, expected) in [
        ("web x0", "has no backend"),
        ("web x1", ""),
        ("web x0 drover.autoscale=0..2", ""),
        ("web x0 | next x1", ""),
    ] {
        let mut cluster = Cluster::new(services);

        for service in services.split(" | ") {
            cluster.route(service.split(' ').next().unwrap(), "http://a.test https://b.test");
        }

        cluster.expect(expected);
    }
}

#[test]
fn certificate_of_a_host_has_one_problem() {
    let day = |days: i64| Timestamp(NOW.0 + days * 86_400_000_000_000);
    for (validity, has_failed, cause, severity) in [
        (None, false, "", Severity::Warning),
        (Some((-70, 20)), false, "", Severity::Warning),
        (Some((-3, 3)), false, "", Severity::Warning),
        (Some((-80, 10)), false, "expires soon", Severity::Warning),
        (Some((-91, -1)), false, "has expired", Severity::Critical),
        (Some((-80, 10)), true, "failed: refused", Severity::Warning),
        (None, true, "failed: refused", Severity::Critical),
    ] {
        let mut cluster = Cluster::new("web : 1→a running");
        cluster.route("web", "https://a.org https://a.org/api");
        let issued = validity.map(|(start, end)| IssuedCertificate {
            pem: SecretData::default(),
            directory: String::new(),
            not_before: day(start),
            not_after: day(end),
            received_at: day(start),
        });
        let failure =
            OrderFailure { message: "refused".into(), count: 1, retry_at: NOW, rate_limited_by: None };

        cluster.put(Certificate {
            issued,
            failure: has_failed.then_some(failure),
            ..Certificate::new("a.org")
        });

        assert_eq!(cluster.expect(cause).severity, severity, "{validity:?}");
    }
}

#[test]
fn each_fault_of_a_route_has_its_kind() {
    let password = "drover.route.basic_auth=ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
    for (services, kind) in [
        ("web drover.route=http://a.test | next drover.route=http://a.test", "route-conflict"),
        ("web drover.route=https://a.test drover.route.certificate=missing", "certificate-invalid"),
        (
            &format!(
                "web drover.route=http://a.test drover.route.weight=1 {password} | \
                 next drover.route=http://a.test drover.route.weight=1"
            ),
            "route-unsafe",
        ),
    ] {
        let mut cluster = Cluster::new(services);

        for service in cluster.view.clone().services() {
            let mut service = (**service).clone();
            service.spec.endpoint.route_format = Some(LabelFormat::Drover);
            cluster.put(service);
        }

        assert_eq!(cluster.problems().iter().map(|it| &it.kind).collect::<Vec<_>>(), [kind]);
    }
}

#[test]
fn wildcards_revocations_and_the_contact_address_have_problems() {
    let failure =
        Some(OrderFailure { message: "refused".into(), count: 1, retry_at: NOW, rate_limited_by: None });
    let issued = IssuedCertificate {
        directory: "https://staging.test".into(),
        not_after: Timestamp(i64::MAX),
        ..Default::default()
    };
    let reason = model::RevocationReason::Unspecified;
    let revocations = vec![model::Revocation { issued: issued.clone(), reason, failure: failure.clone() }];
    let new = || Certificate::new("*.a.org");
    for (urls, certificate, email, cause) in [
        ("http://a.org", Certificate { failure: failure.clone(), ..new() }, "", "order of its certificate"),
        ("b.a.org c.a.org", Certificate { failure, ..new() }, "", "order of its certificate"),
        ("b.a.org", Certificate { issued: Some(issued), ..new() }, "", "staging server"),
        ("http://a.org", Certificate { revocations, ..new() }, "", "revocation"),
        ("http://a.org", new(), "a@b", "contact address: forbidden"),
    ] {
        let mut cluster = Cluster::new("web : 1→a running");
        let mut settings = (**cluster.view.cluster().unwrap()).clone();
        for (name, value) in [("directory", "https://ca.test"), ("dns", "*.a.org=dns"), ("email", email)] {
            settings.spec.labels.insert(format!("drover.acme.{name}"), value.into());
        }
        settings.acme_account = Some(model::AcmeAccount {
            directory: "https://ca.test".into(),
            email: "a@b".into(),
            contact_error: Some("forbidden".into()),
            ..Default::default()
        });

        cluster.put(settings);
        cluster.route("web", urls);
        cluster.put(certificate);

        cluster.expect(cause);
    }
}

#[test]
fn renewal_is_not_advised_during_a_rate_limit() {
    for (rate_limited_by, advice) in [(None, "repeat it at once"), (Some(String::new()), "wait: ")] {
        let mut cluster = Cluster::new("web : 1→a running");
        cluster.route("web", "https://a.org");
        let failure =
            Some(OrderFailure { message: "refused".into(), count: 1, retry_at: NOW, rate_limited_by });

        cluster.put(Certificate { failure, ..Certificate::new("a.org") });

        assert!(cluster.expect("refused").remedy.text.contains(advice));
    }
}

#[test]
fn detector_follows_changes_of_the_view() {
    let (healthy, mut routed) = (Cluster::new("web x0"), Cluster::new("web x0"));
    routed.route("web", "http://a.test");
    let mixed = Cluster::new("node d address=fd00::1");
    let mut detector = diagnosis::Engine::default();

    for cluster in [&healthy, &routed, &routed, &healthy, &mixed, &mixed, &healthy] {
        let found = detector.problems(&diagnosis::Input::new(&cluster.view, &cluster.reports, NOW));

        assert_eq!(found, diagnosis::problems(&cluster.view, &cluster.reports, NOW));
    }
}

#[test]
fn network_settings_without_a_value_are_advised_after_the_upgrade() {
    let (encryption, subnet) = (label::DATA_PATH_ENCRYPTION.name, label::PROXY_SUBNET.name);
    for (format, removed, cause) in [
        (
            FormatVersion::V7,
            &[encryption, subnet][..],
            "not encrypted, and replicas see the proxy in 198.18.0.0/16",
        ),
        (FormatVersion::V7, &[encryption], "not encrypted"),
        (FormatVersion::V7, &[subnet], "not private"),
        (FormatVersion::V7, &[], ""),
        (FormatVersion::V6, &[encryption, subnet], ""),
    ] {
        let mut view = parse("node a");
        change_cluster(&mut view, |cluster| {
            cluster.format = format;
            cluster.spec.labels.edit(|labels| labels.retain(|name, _| !removed.contains(&name.as_str())));
        });

        let found = Cluster { view, reports: Reports::new() }.problems();

        assert_eq!(found.len(), usize::from(!cause.is_empty()), "{found:?}");
        for problem in found {
            assert!(problem.is_advisory() && problem.cause.contains(cause), "{problem:?}");
            assert!(problem.remedy.text.contains("swarm update --production"), "{problem:?}");
        }
    }
}

#[test]
fn node_that_joins_with_a_network_in_the_proxy_subnet_is_named() {
    for (network, is_reported) in [("10.254.3.0/24", true), ("10.253.3.0/24", false), ("10.128.0.0/9", false)]
    {
        let mut cluster = Cluster { view: parse("node a | node b"), reports: Reports::new() };
        change_cluster(&mut cluster.view, |it| {
            it.spec.labels.insert(label::PROXY_SUBNET.name.into(), "10.254.0.0/16".into());
        });
        let mut node = testkit::encryption::node(&cluster.view, "b");
        node.description.as_mut().unwrap().host_networks = vec![network.parse().unwrap()];
        cluster.put(node);

        let found = cluster.problems();

        assert_eq!(found.iter().any(|it| it.is(Kind::SubnetOverlap)), is_reported, "{network}: {found:?}");
    }
}
