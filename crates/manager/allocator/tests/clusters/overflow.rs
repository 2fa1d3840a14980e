//! The addresses of the ingress network beyond its subnet.

use std::collections::BTreeSet;

use testkit::TestCluster;

const TINY: &str = "ingress subnet=10.0.0.0/30 vni=4096";

fn planned(text: &str) -> String {
    TestCluster::parse(text).run_stage(allocator::plan).join(" | ")
}

#[test]
fn default_ingress_network_holds_5000_routed_services() {
    let services: String =
        (0..5000).map(|n| format!("| s{n} drover.route=http://s{n}.test : 1 new")).collect();
    let mut cluster = TestCluster::parse(&format!("node a | ingress {services}"));
    cluster.edit(|draft| {
        let view = draft.view().clone();
        for (service, template) in view.services().zip(view.templates()) {
            let (mut service, mut template) = ((**service).clone(), (**template).clone());
            service.spec.endpoint.route_format = Some(model::LabelFormat::Drover);
            template.endpoint = service.spec.endpoint.clone();
            draft.put(service);
            draft.put(template);
        }
    });

    cluster.apply(&cluster.plan(allocator::plan));

    let of_tasks = cluster.view.tasks().map(|task| task.addresses[0].address);
    let of_services = cluster.view.services().map(|service| service.endpoint.virtual_ips[0].address);
    assert_eq!(of_tasks.chain(of_services).collect::<BTreeSet<_>>().len(), 10_000);
    assert!(cluster.view.services_awaiting_endpoints().is_empty());
}

#[test]
fn overflow_wraps_around_and_skips_held_addresses() {
    let tasks = "1→a running ip=ingress:198.19.0.1, 2 new";

    let plan = planned(&format!("node a | {TINY} last=198.19.255.253 | web x2 publish=80:80 : {tasks}"));

    assert!(plan.contains("198.19.255.254") && plan.contains("198.19.0.2"), "{plan}");
}

#[test]
fn task_beyond_the_overflow_subnet_waits() {
    let held: String = (1..65_535).map(|n| format!(" ip=ingress:198.19.{}.{}", n / 256, n % 256)).collect();

    let plan = planned(&format!("node a | {TINY} | web x2 publish=80:80 : 1→a running{held}, 2 new"));

    assert!(plan.contains("the 65535 addresses of its subnet and its overflow subnet are used up"), "{plan}");
}
