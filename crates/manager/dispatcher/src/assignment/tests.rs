mod planned_gap;
mod properties;
mod registry_logins;
mod withdrawal;

use std::net::{IpAddr, Ipv4Addr};

use model::{
    Attachment, AttachmentId, Availability, NetworkId, NodeState, SecretId, ServiceId, Task, TaskAddress,
    TaskId, TaskState, Timestamp,
};
use store::{Change, Object, View};
use testkit::notation::{self, id_bits};
use wire::assignment::{Assignment, AssignmentItem, AssignmentItems, ItemKey};

use super::*;

const NODES: [&str; 3] = ["a", "b", "c"];
const NETWORKS: [&str; 3] = ["ingress", "back", "front"];

fn node_id(name: &str) -> NodeId {
    NodeId::from_bits(id_bits(name))
}

fn network_id(name: &str) -> NetworkId {
    NetworkId::from_bits(id_bits(name))
}

fn service_id(name: &str) -> ServiceId {
    ServiceId::from_bits(id_bits(name))
}

#[derive(Clone, Copy)]
struct AssignmentInput<'a> {
    view: &'a View,
    managers: &'a ManagerAddresses,
}

fn publisher_at(input: AssignmentInput<'_>) -> Publisher {
    let mut publisher = Publisher::default();
    publisher.advance(input.view.clone(), input.managers.clone());
    publisher
}

fn decode(update: &Update) -> Assignment {
    let message: wire::pb::Assignment = wire::framing::decode(&update.parts.concat()).unwrap();
    Assignment { sequence: 1, ..message.try_into().unwrap() }
}

fn subscribe(publisher: &mut Publisher, node: NodeId) -> AssignmentItems {
    let mut items = AssignmentItems::new();
    decode(&publisher.subscribe(node)).apply(&mut items);
    items
}

fn complete(input: AssignmentInput<'_>, node: NodeId) -> AssignmentItems {
    subscribe(&mut publisher_at(input), node)
}

/// Returns what a node is sent, ordered by key, without items that are removed and added again unchanged.
fn difference(before: AssignmentInput<'_>, after: AssignmentInput<'_>, node: NodeId) -> Option<Assignment> {
    let mut publisher = publisher_at(before);
    let known = subscribe(&mut publisher, node);
    let update = publisher.advance(after.view.clone(), after.managers.clone()).remove(&node);
    let mut sent = decode(&update.filter(|update| !update.parts.is_empty())?);
    let put: BTreeMap<_, _> = sent.put.drain(..).map(|item| (item.key(), item)).collect();
    let is_restored =
        |item: &AssignmentItem| sent.removed.contains(&item.key()) && known.get(&item.key()) == Some(item);
    sent.put = put.values().filter(|item| !is_restored(item)).cloned().collect();
    sent.removed.retain(|key| !put.contains_key(key));
    Some(sent)
}

fn describe(items: &AssignmentItems) -> Vec<String> {
    let name = notation::name_from_id_bits;
    let describe_item = |item: &AssignmentItem| match item {
        AssignmentItem::Task(task) => format!("task {}", task.slot),
        AssignmentItem::TaskTemplate(spec) => format!("spec {} v{}", spec.service_name, spec.id.version.0),
        AssignmentItem::Network(network) => {
            let attachments = network.attachments.iter();
            let attached_text: String = attachments
                .map(|attachment| format!(" {}→{}", attachment.address, name(attachment.node.bits())))
                .collect();
            format!("net {}{attached_text}", name(network.id.bits()))
        }
        AssignmentItem::Endpoint(endpoint) => {
            let serving = if endpoint.serving { " serving" } else { "" };
            let (network, node) = (name(endpoint.network.bits()), name(endpoint.node.bits()));
            format!("{network} {}→{node}{serving}", endpoint.address)
        }
        AssignmentItem::Node(node) => {
            let manager = node.manager_address.as_ref().map(|at| format!(" at {at}")).unwrap_or_default();
            format!("node {}{manager}", name(node.id.bits()))
        }
        AssignmentItem::Port(port) => {
            format!("port {}:{} {}", port.published, port.target, name(port.service.bits()))
        }
        AssignmentItem::Image(image) => format!("image {}", image.name),
        AssignmentItem::Policy(policy) => format!("policy {}", name(policy.service.bits())),
        AssignmentItem::Routes(routes) => {
            format!("routes {} {:?}", routes.service_name, routes.secrets.keys())
        }
        AssignmentItem::Certificate(certificate) => format!("certificate {}", certificate.host),
        AssignmentItem::Secret(secret) => format!("{} {}", secret.kind, secret.spec.name),
        AssignmentItem::Service(service) => {
            let leads =
                service.virtual_ip.map_or_else(|| "its tasks".to_owned(), |address| address.to_string());
            format!("{} {}→{leads}", name(service.network.bits()), service.name)
        }
    };
    items.values().map(describe_item).collect()
}

#[track_caller]
fn check(cluster: &str, node: &str, expected: &[&str]) {
    let view = notation::parse(cluster);

    let items = complete(AssignmentInput { view: &view, managers: &ManagerAddresses::new() }, node_id(node));

    assert_eq!(describe(&items), expected, "{cluster}");
}

#[test]
fn node_with_an_attachment_receives_the_network_and_endpoints_of_live_nodes() {
    let cluster = "node a | node b down | node c | net back subnet=10.0.1.0/24 vni=4097 guest=10.0.1.5→a \
                   guest=10.0.1.6→b";
    let nodes = ["node a", "node b", "node c"];

    check(cluster, "a", &[&["net back 10.0.1.5→a"], &nodes[..]].concat());
    check(cluster, "b", &[&["net back 10.0.1.5→a 10.0.1.6→b"], &nodes[..]].concat());
    check(cluster, "c", &nodes);
}

#[test]
fn routes_and_certificates_reach_a_node_without_tasks() {
    let (before, managers) = (notation::parse("node a | web"), ManagerAddresses::new());
    let mut web = (**before.service(service_id("web")).unwrap()).clone();
    web.spec.labels.insert("drover.route".into(), "https://a.test".into());
    web.spec.endpoint.route_format = Some(model::LabelFormat::Drover);
    let objects = [web.into(), model::Certificate::new("a.test").into()];
    let mut after = before.clone();
    after.apply(after.index() + 1, Timestamp(0), objects.map(Change::Put)).unwrap();
    let [before, after] = [&before, &after].map(|view| AssignmentInput { view, managers: &managers });

    let sent = difference(before, after, node_id("a")).unwrap().put;

    assert_eq!(describe(&complete(before, node_id("a"))), ["node a"]);
    let sent = sent.into_iter().map(|item| (item.key(), item)).collect();
    assert_eq!(describe(&sent), ["routes web []", "certificate a.test"]);
}

#[test]
fn restricted_port_is_assigned_with_its_address() {
    let (view, managers) = (&notation::parse("node a | db has=81:80@127.0.0.1"), &ManagerAddresses::new());

    let items = complete(AssignmentInput { view, managers }, node_id("a"));

    let is_restricted = |item: &AssignmentItem| matches!(item, AssignmentItem::Port(port) if port.host_ips == [Ipv4Addr::LOCALHOST]);
    assert!(items.values().any(is_restricted), "{items:?}");
}

#[test]
fn policy_follows_the_labels() {
    let view = |label: &str| {
        let mut view = notation::parse("node a | web");
        let mut web = (**view.service(service_id("web")).unwrap()).clone();
        web.spec.labels.insert(label.into(), "0..1".into());
        view.apply(view.index() + 1, Timestamp(0), [Change::Put(web.into())]).unwrap();
        view
    };
    let views = [view("other"), view("drover.autoscale")];
    let (managers, node) = (ManagerAddresses::new(), node_id("a"));
    let [plain, scaled] = views.each_ref().map(|view| AssignmentInput { view, managers: &managers });
    let policy = AssignmentItem::Policy(wire::assignment::AssignedPolicy {
        service: service_id("web"),
        traffic: model::TrafficPolicy::default(),
        is_autoscaled: true,
        scales_from_zero: true,
        has_several_replicas: false,
        has_planned_gap: false,
    });

    assert_eq!(describe(&complete(scaled, node)), ["node a", "policy web"]);
    assert_eq!(describe(&complete(plain, node)), ["node a"]);
    assert_eq!(difference(plain, scaled, node).unwrap().put, std::slice::from_ref(&policy));
    assert_eq!(difference(scaled, plain, node).unwrap().removed, [policy.key()]);
}

#[test]
fn only_running_tasks_desired_to_run_on_live_nodes_are_serving() {
    let cases = [
        ("running", "", " serving"),
        ("running to-shutdown", "", ""),
        ("running to-remove", "", ""),
        ("running", "down", ""),
        ("running", "disconnected", " serving"),
    ];

    for (task, node, serving) in cases {
        check(
            &format!(
                "node a {node} | node b | ingress subnet=10.0.0.0/24 vni=4096 | web : 1→a {task} ip=ingress:10.0.0.2"
            ),
            "b",
            &["net ingress", &format!("ingress 10.0.0.2→a{serving}"), "node a", "node b"],
        );
    }
}

#[test]
fn starting_task_has_an_endpoint_on_overlays_but_not_on_the_ingress_network() {
    for task in ["assigned", "ready to-ready", "starting"] {
        let cluster = format!(
            "node a | node b | ingress subnet=10.0.0.0/24 vni=4096 | net back subnet=10.0.1.0/24 vni=4097 guest=10.0.1.5→b
            web : 1→a {task} ip=ingress:10.0.0.2 ip=back:10.0.1.2"
        );

        check(&cluster, "b", &["net back 10.0.1.5→b", "net ingress", "back 10.0.1.2→a", "node a", "node b"]);
    }
}

#[test]
fn tasks_that_ended_or_have_no_node_have_no_endpoint() {
    for task in ["1→a complete", "1→a failed", "1→a orphaned", "1 pending"] {
        check(
            &format!("node a | ingress subnet=10.0.0.0/24 vni=4096 | web : {task} ip=ingress:10.0.0.2"),
            "b",
            &["net ingress", "node a"],
        );
    }
}

#[test]
fn node_receives_only_the_networks_and_specs_of_its_own_tasks() {
    let cluster =
        "node a | node b | net back subnet=10.0.1.0/24 vni=4097 | net front subnet=10.0.2.0/24 vni=4098
        web v2 : 1→a running v1 ip=back:10.0.1.2, 2→b running ip=back:10.0.1.3
        api : 1→b running ip=front:10.0.2.2";

    check(
        cluster,
        "a",
        &[
            "task 1",
            "spec web v1",
            "net back",
            "back 10.0.1.2→a serving",
            "back 10.0.1.3→b serving",
            "node a",
            "node b",
        ],
    );
}

#[test]
fn every_node_receives_the_allocated_published_ports() {
    check(
        "node a | web has=80:8080 publish=80:9090 | api has=443:8443/udp",
        "a",
        &["node a", "port 80:8080 web", "port 443:8443 api"],
    );
}

#[test]
fn node_receives_service_names_for_its_attached_networks() {
    let networks = "net back subnet=10.0.1.0/24 vni=4097 | net front subnet=10.0.2.0/24 vni=4098
        ingress subnet=10.0.0.0/24 vni=4096";
    let own_cluster = "api dnsrr on=back : 1→a running ip=back:10.0.1.2";

    check(
        &format!(
            "node a | {networks} | {own_cluster}
            web on=back on-name=front publish=80:80 vip=ingress:10.0.0.5 vip=back:10.0.1.5 vip=front:10.0.2.5
            new on-name=back | far on=front dnsrr | gone old on=back dnsrr"
        ),
        "a",
        &[
            "task 1",
            "spec api v1",
            "net back",
            "net ingress",
            "back 10.0.1.2→a serving",
            "node a",
            "back api→its tasks",
            "back web→10.0.1.5",
        ],
    );
}

#[test]
fn endpoints_have_names_except_on_the_ingress_network() {
    let view = notation::parse(
        "node a | net back subnet=10.0.1.0/24 vni=4097 | ingress subnet=10.0.0.0/24 vni=4096
        web : 1→a running ip=back:10.0.1.2 ip=ingress:10.0.0.2 | api : 0→a running ip=back:10.0.1.3",
    );

    let items = complete(AssignmentInput { view: &view, managers: &ManagerAddresses::new() }, node_id("a"));

    let task = |service: &str| view.tasks().find(|task| task.service == service_id(service)).unwrap();
    let names = items.values().filter_map(|item| match item {
        AssignmentItem::Endpoint(endpoint) => Some(endpoint.name.clone()),
        _ => None,
    });
    let mut names: Vec<String> = names.collect();
    names.sort();
    let mut expected = vec![
        String::new(),
        format!("web.1.{}", task("web").id),
        format!("api.{}.{}", node_id("a"), task("api").id),
    ];
    expected.sort();
    assert_eq!(names, expected);
}

#[test]
fn network_mtu_is_sent_only_if_valid() {
    for (option, expected_mtu) in [("1400", Some(1400)), ("100", None), ("x", None), ("70000", None)] {
        let mut view =
            notation::parse("node a | net back subnet=10.0.1.0/24 vni=1 | w : 1→a running ip=back:10.0.1.2");
        let mut network = (**view.network(network_id("back")).unwrap()).clone();
        network.spec.driver_opts.insert(model::NetworkSpec::MTU_OPTION.into(), option.into());
        view.apply_unchecked(&Change::Put(network.into()));

        let items =
            complete(AssignmentInput { view: &view, managers: &ManagerAddresses::new() }, node_id("a"));

        let Some(AssignmentItem::Network(network)) = items.get(&ItemKey::Network(network_id("back"))) else {
            panic!("the network is not assigned");
        };
        assert_eq!((network.mtu, network.name.as_str()), (expected_mtu, "back"), "{option}");
    }
}

#[test]
fn vip_change_sends_only_the_service_item() {
    let cluster = |web: &str| {
        format!(
            "node a | net back subnet=10.0.1.0/24 vni=4097
            web on=back {web} : 1→a running ip=back:10.0.1.2, 2→a running ip=back:10.0.1.3"
        )
    };

    let (assigned, removed) = assignment_changes(&cluster(""), &cluster("vip=back:10.0.1.9"), "a");
    assert_eq!((assigned, removed), (vec!["back web→10.0.1.9".to_owned()], 0));
    assert_eq!(assignment_changes(&cluster("vip=back:10.0.1.9"), &cluster(""), "a"), (vec![], 1));
}

#[test]
fn unallocated_network_is_not_assigned() {
    check("node a | net back | web : 1→a accepted", "a", &["task 1", "spec web v1", "node a"]);
}

/// Returns the changes that a node receives when the cluster changes from one state to the other.
fn assignment_changes(before: &str, after: &str, node: &str) -> (Vec<String>, usize) {
    let (before, after) = (notation::parse(before), notation::parse(after));
    let managers = ManagerAddresses::new();
    let (before, after) = (
        AssignmentInput { view: &before, managers: &managers },
        AssignmentInput { view: &after, managers: &managers },
    );
    let Some(assignment) = difference(before, after, node_id(node)) else { return (Vec::new(), 0) };
    (describe(&assignment.put.into_iter().map(|item| (item.key(), item)).collect()), assignment.removed.len())
}

#[test]
fn node_receives_endpoints_only_while_it_has_a_task_on_the_network() {
    let without_api =
        "node a | node b | net back subnet=10.0.1.0/24 vni=4097 | web : 1→b running ip=back:10.0.1.2";
    let with_api = format!("{without_api} | api : 1→a assigned ip=back:10.0.1.3");
    let ended = format!("{without_api} | api : 1→a complete ip=back:10.0.1.3");

    let (first, _) = assignment_changes(without_api, &with_api, "a");
    assert_eq!(first, ["task 1", "spec api v1", "net back", "back 10.0.1.2→b serving", "back 10.0.1.3→a"]);
    assert_eq!(
        assignment_changes(&with_api, &ended, "a"),
        (vec![], 3),
        "the network and two endpoints are removed"
    );
    assert_eq!(
        assignment_changes(&with_api, &ended, "b"),
        (vec![], 1),
        "one endpoint is removed from the other node"
    );
}

#[test]
fn task_status_report_causes_no_delta_for_its_own_node() {
    let cluster = |state: &str| format!("node a | web : 1→a {state}");

    assert_eq!(assignment_changes(&cluster("accepted"), &cluster("running"), "a"), (vec![], 0));
    assert_eq!(assignment_changes(&cluster("running"), &cluster("running to-shutdown"), "a").0, ["task 1"]);
}

#[test]
fn endpoint_is_encoded_once_and_reaches_only_the_nodes_of_its_network() {
    let mut view = notation::parse(
        "node a | node b | node c | net back subnet=10.0.1.0/24 vni=4097
         web : 1→a starting ip=back:10.0.1.2 | api : 1→b running ip=back:10.0.1.3",
    );
    let mut publisher = publisher_at(AssignmentInput { view: &view, managers: &ManagerAddresses::new() });
    view.node_ids().for_each(|node| _ = publisher.subscribe(node));
    let mut task = (**view.tasks_on_node(node_id("a")).next().unwrap()).clone();
    task.status.state = TaskState::Running;
    view.apply_unchecked(&Change::Put(task.into()));

    let updates = publisher.advance(view, ManagerAddresses::new());

    assert_eq!(Vec::from_iter(updates.keys().copied()), ["a", "b"].map(node_id));
    let parts: Vec<_> = updates.values().flat_map(|update| &update.parts).map(|part| part.as_ptr()).collect();
    assert_eq!(parts, [parts[0]; 2]);
}

#[test]
fn changed_manager_address_is_sent() {
    let view = notation::parse("node a | node b");
    let before: ManagerAddresses = [(node_id("a"), "10.0.0.1:2377".into())].into();
    let after: ManagerAddresses = [(node_id("b"), "10.0.0.2:2377".into())].into();

    let assignment = difference(
        AssignmentInput { view: &view, managers: &before },
        AssignmentInput { view: &view, managers: &after },
        node_id("b"),
    );

    let items = assignment.unwrap().put.into_iter().map(|item| (item.key(), item)).collect();
    assert_eq!(describe(&items), ["node a", "node b at 10.0.0.2:2377"]);
}

fn reference(name: &str) -> model::SecretMount {
    let (kind, id) = (model::SecretKind::Secret, SecretId::from_bits(id_bits(name)));
    let (name, target) = (name.to_owned(), name.to_owned());
    model::SecretMount { kind, id, name, target, uid: 0, gid: 0, mode: 0o444 }
}

fn secret(name: &str) -> model::Secret {
    let model::SecretMount { kind, id, .. } = reference(name);
    let spec = model::SecretSpec { name: name.into(), ..model::SecretSpec::default() };
    model::Secret { id, meta: model::Meta::default(), kind, spec }
}

/// Parses a cluster and gives each service its own secret.
fn with_secrets(cluster: &str) -> View {
    let mut view = notation::parse(cluster);
    let specs: Vec<_> = view.templates().map(|spec| (**spec).clone()).collect();
    for mut spec in specs {
        let name = format!("of-{}", spec.service_name);
        spec.task.container.secrets = vec![reference(&name)];
        view.apply_unchecked(&Change::Put(spec.into()));
        view.apply_unchecked(&Change::Put(secret(&name).into()));
    }
    view
}

#[test]
fn secrets_are_assigned_to_a_node_until_its_tasks_have_ended() {
    let secrets = |cluster: &str, node: &str| {
        let view = with_secrets(cluster);
        let items =
            complete(AssignmentInput { view: &view, managers: &ManagerAddresses::new() }, node_id(node));
        describe(&items).into_iter().filter(|line| line.starts_with("secret")).collect::<Vec<_>>()
    };
    let cluster = "node a | node b | web : 1→a running | db : 1→b assigned | old : 1→a complete";
    assert_eq!(secrets(cluster, "a"), ["secret of-web"]);
    assert_eq!(secrets(cluster, "b"), ["secret of-db"]);

    let (before, after) =
        (with_secrets("node a | web : 1→a running"), with_secrets("node a | web : 1→a failed"));
    let managers = ManagerAddresses::new();
    let input_of = |view| AssignmentInput { view, managers: &managers };
    let assignment = difference(input_of(&before), input_of(&after), node_id("a")).unwrap();
    assert_eq!(assignment.removed, [ItemKey::Secret(reference("of-web").id)]);
}

#[test]
fn credentials_of_dns_providers_reach_no_node() {
    let before = notation::parse("node a | web : 1→a running");
    let mut cluster = (**before.cluster().unwrap()).clone();
    cluster.spec.labels.insert("drover.acme.dns".into(), "*.a.org=dns".into());
    let mut web = (**before.service_by_name("web").unwrap()).clone();
    web.spec.endpoint.route_format = Some(model::LabelFormat::Drover);
    for (label, value) in [("route", "*.a.org"), ("routes.b", "b.org"), ("routes.b.certificate", "pem")] {
        web.spec.labels.insert(format!("drover.{label}"), value.into());
    }
    let (mut after, managers) = (before.clone(), ManagerAddresses::new());
    let certificate = model::Certificate::new("*.a.org");
    let objects =
        [cluster.into(), web.into(), certificate.into(), secret("dns").into(), secret("pem").into()];
    after.apply(after.index() + 1, Timestamp(0), objects.map(Change::Put)).unwrap();
    assert!(after.acme_settings().unwrap().dns_secret("*.a.org").is_some());
    let [before, after] = [&before, &after].map(|view| AssignmentInput { view, managers: &managers });

    let delta = difference(before, after, node_id("a")).unwrap().put;

    for items in [complete(after, node_id("a")), delta.into_iter().map(|item| (item.key(), item)).collect()] {
        let sent = describe(&items).join(", ");
        assert!(
            sent.contains(r#"routes web ["pem"], certificate *.a.org"#) && !sent.contains("dns"),
            "{sent}"
        );
    }
}

#[test]
fn one_off_task_does_not_serve_and_has_no_name() {
    let mut view = notation::parse("node a | net back subnet=10.0.1.0/24 vni=4097 | db job : 1→a running");
    let mut task = Task::clone(view.tasks().next().unwrap());
    let mut template = model::TaskTemplate::clone(view.template(task.template_id()).unwrap());
    let address = TaskAddress { network: network_id("back"), address: "10.0.1.5".parse().unwrap() };
    task.addresses = [address].into();
    template.task.container.hostname = "host".into();
    template.one_off =
        Some(model::OneOff { service: task.service, may_start: true, expires_at: Timestamp(0) });
    view.apply(view.index() + 1, Timestamp(0), [Change::Put(template.into()), Change::Put(task.into())])
        .unwrap();

    let items = complete(AssignmentInput { view: &view, managers: &ManagerAddresses::new() }, node_id("a"));

    let item = items.values().find(|item| matches!(item, AssignmentItem::Endpoint(_)));
    let Some(AssignmentItem::Endpoint(endpoint)) = item else { panic!("the task has no endpoint") };
    assert_eq!((endpoint.serving, &*endpoint.name, &*endpoint.hostname), (false, "", ""));
}
