//! Virtual IPs that services ask for.

use model::{Service, ServiceSpec};
use testkit::{TestCluster, notation};

const NETWORK: &str = "node a number=1 | net x subnet=10.0.1.0/24 vni=4097";

/// Expands `fixed=N`, `vip=N` and `ip=N` to addresses on the network `x`.
fn cluster(text: &str) -> String {
    let text = text.replace("fixed=", "on=x drover.virtual_ips=x=10.0.1.").replace("ip=", "ip=x:10.0.1.");
    format!("{NETWORK} | {text}")
}

/// Returns the last bytes of the addresses of each service and of its live tasks.
fn addresses(cluster: &TestCluster) -> String {
    let describe = |service: &Service| {
        let tasks = cluster.view.tasks_of_service(service.id).filter(|task| task.is_live());
        let of_tasks = tasks.flat_map(|task| &task.addresses).map(|held| held.address);
        let all = service.endpoint.virtual_ips.iter().map(|vip| vip.address).chain(of_tasks);
        all.fold(service.spec.name.clone(), |text, address| format!("{text} {}", address.octets()[3]))
    };
    let mut services: Vec<String> = cluster.view.services().map(|service| describe(service)).collect();
    services.sort();
    services.join(" | ")
}

#[test]
fn requested_address_becomes_the_virtual_ip_and_goes_to_nothing_else() {
    for (text, expected) in [
        ("dns fixed=254 : 1 new", "dns 254 3"),
        ("dns fixed=3 vip=9 | web on=x : 1 new", "dns 3 | web 2 4"),
        // Holders by chance get another address.
        ("dns fixed=3 vip=9 | web on=x vip=3", "dns 3 | web 2"),
        ("dns fixed=3 vip=4 | web fixed=4 vip=3", "dns 3 | web 4"),
        ("dns fixed=3 vip=9 | web on=x vip=5 : 1→a running ip=3", "dns 9 | web 5 3"),
        ("dns fixed=3 vip=9 | web on=x vip=5 : 1→a shutdown to-shutdown ip=3", "dns 3 | web 5"),
        // A successor waits for the removal of its predecessor.
        ("new fixed=3 vip=9 | old fixed=3 vip=3", "new 9 | old 3"),
    ] {
        let mut cluster = TestCluster::parse(&cluster(text));

        cluster.apply(&cluster.plan(allocator::plan));

        assert_eq!(addresses(&cluster), expected, "{text}");
    }
}

#[test]
fn address_is_refused_unless_it_is_free_or_within_the_stack() {
    for (text, expected) in [
        ("dns fixed=254", ""),
        ("dns fixed=1", "is reserved"),
        ("dns fixed=255", "is reserved"),
        ("dns on=x drover.virtual_ips=x=10.0.2.2", "is in no subnet"),
        ("dns fixed=3 | web on=x vip=3", "belongs to service web"),
        ("dns stack=s fixed=3 | web stack=t fixed=3", "belongs to service web"),
        ("dns stack=s fixed=3 | web stack=t on=x : 1→a running ip=3", "--force web"),
        ("dns stack=s fixed=3 | web stack=s on=x : 1→a running ip=3", ""),
        ("dns stack=s fixed=3 | web stack=s on=x vip=3", ""),
    ] {
        let view = notation::parse(&cluster(text));
        let service = view.service_by_name("dns").unwrap();
        let spec = ServiceSpec { labels: Default::default(), ..service.spec.clone() };
        let previous = Service { spec, ..Service::clone(service) };

        let result = allocator::check_fixed_addresses(&view, &service.spec, Some(&previous));

        let message = result.err().map(|error| error.to_string()).unwrap_or_default();
        assert!(message.contains(expected) && message.is_empty() == expected.is_empty(), "{text}: {message}");
    }
}
