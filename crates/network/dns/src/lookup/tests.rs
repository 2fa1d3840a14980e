use std::collections::BTreeSet;

use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use super::*;
use crate::{ContainerRecord, Port, Service};

fn address(text: &str) -> Ipv4Addr {
    text.parse().unwrap()
}

/// Parses `back: web,www=10.0.1.2>10.0.1.5+10.0.1.6 | api>10.0.1.7 | @web.1.x,host 10.0.1.5`. Each service has
/// the ports 80/tcp, named `HTTP`, and 53/udp. `shop_db` belongs to the stack `shop`.
fn zone(text: &str) -> Arc<Zone> {
    let (network, rest) = text.split_once(':').unwrap();
    let (mut services, mut members) = (Vec::new(), Vec::new());
    let names = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
    for part in rest.split('|').map(str::trim).filter(|part| !part.is_empty()) {
        if let Some(member) = part.strip_prefix('@') {
            let (all, ip) = member.split_once(' ').unwrap();
            members.push(ContainerRecord { names: names(all), address: address(ip) });
            continue;
        }
        let (head, tasks) = part.split_once('>').unwrap();
        let (all, virtual_ip) =
            head.split_once('=').map_or((head, None), |(all, ip)| (all, Some(address(ip))));
        let tasks = tasks.split('+').filter(|task| !task.is_empty()).map(address).collect();
        let port = |name: &str, protocol, number| Port { name: name.into(), protocol, number };
        let ports = vec![port("HTTP", "tcp", 80), port("", "udp", 53)];
        let stack = all.split_once('_').map(|(stack, _)| stack.to_owned());
        services.push(Service { names: names(all), stack, virtual_ip, tasks, ports });
    }
    Arc::new(Zone::new(network, &services, &members))
}

fn answer_text(zones: &[Arc<Zone>], question: &str) -> String {
    let (stack, question) =
        question.split_once(": ").map_or((None, question), |(stack, rest)| (Some(stack), rest));
    let (name, kind) = question.split_once(' ').unwrap_or((question, "A"));
    let kind = match kind {
        "A" => QueryKind::Address,
        "AAAA" => QueryKind::Ipv6Address,
        "PTR" => QueryKind::Pointer,
        "SRV" => QueryKind::Service,
        _ => QueryKind::Other,
    };
    match look_up(zones, stack, name, kind, 7) {
        LookupResult::Addresses(mut addresses) => {
            addresses.sort();
            addresses.iter().map(Ipv4Addr::to_string).collect::<Vec<_>>().join(" ")
        }
        LookupResult::Ipv6Addresses(addresses) => addresses.iter().map(ToString::to_string).collect(),
        LookupResult::Services(mut records) => {
            records.sort();
            let text = |record: &SrvRecord| format!("{}:{}", record.target, record.port);
            records.iter().map(text).collect::<Vec<_>>().join(" ")
        }
        LookupResult::Name(name) => name,
        LookupResult::NoData => "nothing".into(),
        LookupResult::NotFound => "unknown".into(),
    }
}

#[test]
fn names_of_the_own_stack_come_first() {
    let mut zones = [
        zone(
            "proxy: blog_db,db,sql,idle,off,host,wiki=10.0.1.2>10.0.1.3 | @db 10.0.1.4 \
             | blog_web,web=10.0.1.5>10.0.1.6 | shop_web,web=10.0.1.7>10.0.1.8",
        ),
        zone(
            "back: shop_db,db=10.0.2.2>10.0.2.3 | @host 10.0.2.3 | shop_rr,sql>10.0.2.4 \
             | shop_idle,idle=10.0.2.5> | shop_off,off>",
        ),
    ];

    for (question, expected) in [
        ("shop: DB", "10.0.2.2"),
        ("shop: tasks.db", "10.0.2.3"),
        ("shop: sql", "10.0.2.4"),
        ("shop: host", "10.0.2.3"),
        ("shop: _http._tcp.db SRV", "shop_db.back:80"),
        ("shop: web", "10.0.1.7"),
        ("shop: tasks.web.proxy", "10.0.1.8"),
        ("blog: web", "10.0.1.5"),
        ("shop: idle", "10.0.2.5"),
        ("shop: tasks.idle", "nothing"),
        ("shop: off", "nothing"),
        ("shop: wiki", "10.0.1.2"),
        ("shop: blog_db", "10.0.1.2"),
        ("shop: sql.proxy", "10.0.1.2"),
        ("third: web", "10.0.1.5 10.0.1.7"),
        ("web", "10.0.1.5 10.0.1.7"),
    ] {
        for _ in 0..2 {
            assert_eq!(answer_text(&zones, question), expected, "{question}");
            zones.reverse();
        }
    }
}

/// Adds starting tasks of the first service to a zone, each with its names and the last byte of its address.
fn with_starting(text: &str, tasks: &[(&str, u8)]) -> [Arc<Zone>; 1] {
    let mut zone = Arc::unwrap_or_clone(zone(text));
    for (names, last) in tasks {
        let names = names.split(',').map(str::to_owned).collect();
        zone.add_starting(ContainerRecord { names, address: Ipv4Addr::new(10, 0, 1, *last) }, 0);
    }
    [Arc::new(zone)]
}

#[test]
fn starting_task_resolves_its_service_to_itself_unless_its_program_can_reach_others() {
    // The tasks 5 and 6 start. The results are for the program and for the health check.
    for (service, client, name, expected) in [
        ("=10.0.1.2>", 5, "API.", [true, true]),
        ("=10.0.1.2>", 5, "s_api.back", [true, true]),
        ("=10.0.1.2>", 5, "tasks.api.back", [true, true]),
        ("=10.0.1.2>", 5, "db", [false, false]),
        ("=10.0.1.2>", 9, "api", [false, false]),
        ("=10.0.1.2>10.0.1.5+10.0.1.6", 5, "api", [true, true]),
        ("=10.0.1.2>10.0.1.5+10.0.1.6", 5, "tasks.api", [false, true]),
        ("=10.0.1.2>10.0.1.7", 5, "api", [false, true]),
        ("=10.0.1.2>10.0.1.7", 7, "api", [false, false]),
        (">", 5, "api", [true, true]),
        (">10.0.1.7", 5, "api", [false, true]),
        ("> | s_old,api>10.0.1.7", 5, "api", [false, true]),
        ("> | other_api,api>10.0.1.7", 5, "api", [true, true]),
    ] {
        let zones = with_starting(&format!("back: s_api,api{service} | db>"), &[("a", 5), ("b", 6)]);
        let own = Ipv4Addr::new(10, 0, 1, client);

        let found = [Sender::Program, Sender::HealthCheck]
            .map(|sender| own_address(&zones, Some("s"), &[own], name, sender));

        assert_eq!(found, expected.map(|is_own| is_own.then_some(own)), "{service} {client} {name}");
    }
}

#[test]
fn others_find_a_starting_task_only_by_names_that_nothing_else_has() {
    let text = "back: s_api,api> | @taken 10.0.1.7 | other_db,db>10.0.1.8";
    let mut zones = with_starting(text, &[("Peer-1,api,taken,db,", 5)]);

    for (question, expected) in [
        ("peer-1", "10.0.1.5"),
        ("other: peer-1.back", "10.0.1.5"),
        ("5.1.0.10.in-addr.arpa PTR", "Peer-1.back"),
        ("api", "nothing"),
        ("s: tasks.api", "nothing"),
        ("taken", "10.0.1.7"),
        ("db", "10.0.1.8"),
        ("s: db", "10.0.1.5"),
        ("", "unknown"),
    ] {
        assert_eq!(answer_text(&zones, question), expected, "{question}");
    }
    assert!(zones[0].has_task(address("10.0.1.5")), "its answers have the short TTL");
    Arc::make_mut(&mut zones[0]).remove(address("10.0.1.5"));
    assert_eq!(zones, [zone(text)]);
}

#[test]
fn ipv6_addresses_are_resolved_in_both_directions() {
    let member = |name: &str, last| ContainerRecord {
        names: vec![name.into()],
        address: Ipv4Addr::new(10, 0, 1, last),
    };
    let mut dual_stack = Zone::new("six", &[], &[member("web", 2), member("old", 3)]);
    dual_stack.add_ipv6_address(Ipv4Addr::new(10, 0, 1, 2), "fd00::a".parse().unwrap());
    let zones = [Zone::new("four", &[], &[member("web", 9)]), dual_stack].map(Arc::new);
    let reverse = |last: &str| format!("{last}.{}d.f.ip6.arpa. PTR", "0.".repeat(29));

    for (question, expected) in [
        ("web AAAA", "fd00::a"),
        ("old AAAA", "nothing"),
        ("other AAAA", "unknown"),
        (&reverse("A"), "web.six"),
        (&reverse("b"), "unknown"),
        (&reverse("a.0"), "unknown"),
    ] {
        assert_eq!(answer_text(&zones, question), expected, "{question}");
    }
}

#[test]
fn name_resolution_matches_docker() {
    let back = "back: web,www=10.0.1.2>10.0.1.5+10.0.1.6 | api>10.0.1.7+10.0.1.8 | idle=10.0.1.3> | none>
        | @web.1.x,abc,Host-One 10.0.1.5 | @web.2.y 10.0.1.6 | @api.1.z 10.0.1.7";
    let front =
        "Front: web=10.0.2.2>10.0.2.5 | idle=10.0.2.3>10.0.2.9 | @shop,cart 10.0.2.5 | @shop2,cart 10.0.2.6";
    let zones = [zone(back), zone(front)];

    for (question, expected) in [
        ("web", "10.0.1.2"),
        ("www", "10.0.1.2"),
        ("WEB.", "10.0.1.2"),
        ("api", "10.0.1.7 10.0.1.8"),
        ("tasks.web", "10.0.1.5 10.0.1.6"),
        ("tasks.www", "10.0.1.5 10.0.1.6"),
        ("Tasks.API", "10.0.1.7 10.0.1.8"),
        ("web.1.x", "10.0.1.5"),
        ("abc", "10.0.1.5"),
        ("host-one", "10.0.1.5"),
        ("web.front", "10.0.2.2"),
        ("web.back", "10.0.1.2"),
        ("tasks.web.front", "10.0.2.5"),
        ("web.1.x.back", "10.0.1.5"),
        ("web.1.x.front", "unknown"),
        ("cart", "10.0.2.5 10.0.2.6"),
        ("none", "nothing"),
        ("tasks.none", "nothing"),
        ("idle", "10.0.2.3"),
        ("web AAAA", "nothing"),
        ("web PTR", "nothing"),
        ("none AAAA", "nothing"),
        ("example.com", "unknown"),
        ("example.com AAAA", "unknown"),
        ("", "unknown"),
        (".", "unknown"),
        ("back", "unknown"),
        (".back", "unknown"),
        ("5.1.0.10.in-addr.arpa PTR", "web.1.x.back"),
        ("5.1.0.10.IN-ADDR.ARPA. PTR", "web.1.x.back"),
        ("2.1.0.10.in-addr.arpa PTR", "web.back"),
        ("5.2.0.10.in-addr.arpa PTR", "shop.front"),
        ("9.9.9.9.in-addr.arpa PTR", "unknown"),
        ("05.1.0.10.in-addr.arpa PTR", "unknown"),
        ("0.5.1.0.10.in-addr.arpa PTR", "unknown"),
        ("256.1.0.10.in-addr.arpa PTR", "unknown"),
        ("5.1.0.10.in-addr.arpa", "unknown"),
    ] {
        assert_eq!(answer_text(&zones, question), expected, "{question}");
    }
}

#[test]
fn service_without_tasks_keeps_its_name() {
    let zones = [zone("back: db=10.0.1.2> | cache> | blue,shop=10.0.1.3> | green,shop=10.0.1.4>10.0.1.9")];

    for (question, expected) in [
        ("db", "10.0.1.2"),
        ("db.back", "10.0.1.2"),
        ("db AAAA", "nothing"),
        ("2.1.0.10.in-addr.arpa PTR", "db.back"),
        ("tasks.db", "nothing"),
        ("cache", "nothing"),
        ("blue", "10.0.1.3"),
        ("shop", "10.0.1.4"),
    ] {
        assert_eq!(answer_text(&zones, question), expected, "{question}");
    }
}

#[test]
fn srv_records_name_the_virtual_ip_or_the_tasks() {
    let zones = [zone(
        "back: web,example.com=10.0.1.2>10.0.1.5 | api>10.0.1.7+10.0.1.8 | idle=10.0.1.3> | none>
        | @web.1.x 10.0.1.5 | @api.1.y 10.0.1.7 | @api.2.z 10.0.1.8",
    )];

    for (name, expected) in [
        ("web", "web.back:53 web.back:80"),
        ("_http._tcp.web", "web.back:80"),
        ("_HTTP._TCP.web.back.", "web.back:80"),
        ("_http._tcp.tasks.web", "web.1.x.back:80"),
        ("_http._tcp.api", "api.1.y.back:80 api.2.z.back:80"),
        ("_9100._tcp.api", "api.1.y.back:9100 api.2.z.back:9100"),
        ("_http._tcp.idle", "idle.back:80"),
        ("_http._tcp.none", "nothing"),
        ("api.1.y", "nothing"),
        ("_http._udp.web", "unknown"),
        ("_._udp.web", "unknown"),
        ("_ldap._tcp.example.com", "unknown"),
        ("_http._tcp.other", "unknown"),
    ] {
        assert_eq!(answer_text(&zones, &format!("{name} SRV")), expected, "{name}");
    }
    assert_eq!(answer_text(&zones, "api.2.z.back"), "10.0.1.8", "a target resolves");
}

#[test]
fn only_the_networks_of_the_client_are_searched() {
    let (back, front) =
        (zone("back: web=10.0.1.2>10.0.1.5"), zone("front: web=10.0.2.2>10.0.2.5 | shop>10.0.2.6"));

    assert_eq!(answer_text(&[back.clone(), front.clone()], "web"), "10.0.1.2");
    assert_eq!(answer_text(&[front.clone(), back.clone()], "web"), "10.0.2.2");
    assert_eq!(answer_text(std::slice::from_ref(&back), "shop"), "unknown");
    assert_eq!(answer_text(std::slice::from_ref(&back), "web.front"), "unknown");
    assert_eq!(answer_text(&[back], "5.2.0.10.in-addr.arpa PTR"), "unknown");
    assert_eq!(answer_text(&[], "web"), "unknown");
}

#[test]
fn every_address_order_occurs() {
    let zones = [zone("back: api>10.0.1.1+10.0.1.2+10.0.1.3")];

    let orders: BTreeSet<_> = (0..200)
        .map(|seed| match look_up(&zones, None, "api", QueryKind::Address, seed) {
            LookupResult::Addresses(addresses) => addresses,
            other => panic!("{other:?}"),
        })
        .collect();

    assert_eq!(orders.len(), 6);
}

proptest! {
    #[test]
    fn service_resolves_only_to_serving_endpoints(
        tasks in btree_set(any::<u32>().prop_map(Ipv4Addr::from_bits), 0..20),
        virtual_ip in any::<Option<u32>>(), seed in any::<u64>(), name in "[a-zA-Z0-9]([a-zA-Z0-9_.-]{0,20}[a-zA-Z0-9])?",
    ) {
        let virtual_ip = virtual_ip.map(Ipv4Addr::from_bits);
        let service =
            Service { names: vec![name.clone()], stack: None, virtual_ip, tasks: tasks.iter().copied().collect(), ports: Vec::new() };
        let zones = [Arc::new(Zone::new("net", &[service], &[]))];
        let ask = |name: &str| look_up(&zones, None, name, QueryKind::Address, seed);

        let all = ask(&format!("tasks.{name}"));
        if tasks.is_empty() {
            prop_assert_eq!(&all, &LookupResult::NoData);
            let expected = virtual_ip.map_or(LookupResult::NoData, |address| LookupResult::Addresses(vec![address]));
            prop_assert_eq!(ask(&name), expected);
        } else {
            let LookupResult::Addresses(all) = all else { panic!("{all:?}") };
            prop_assert_eq!(all.len(), tasks.len());
            prop_assert_eq!(&all.iter().copied().collect::<BTreeSet<_>>(), &tasks);
            let expected = virtual_ip.map_or(all, |address| vec![address]);
            prop_assert_eq!(ask(&name), LookupResult::Addresses(expected));
        }
        prop_assert_eq!(ask(&name.to_uppercase()), ask(&format!("{name}.")));
        prop_assert_eq!(ask(&format!("{name}.net")), ask(&name));
    }

    #[test]
    fn lookup_of_an_arbitrary_name_does_not_panic(
        name in "\\PC{0,40}", members in vec("\\PC{0,10}", 0..4), seed in any::<u64>(),
    ) {
        let member = ContainerRecord { names: members, address: Ipv4Addr::LOCALHOST };
        let zones = [Arc::new(Zone::new("", &[], &[member]))];
        for kind in [QueryKind::Address, QueryKind::Pointer, QueryKind::Service, QueryKind::Other] {
            let _any = look_up(&zones, None, &name, kind, seed);
        }
    }
}
