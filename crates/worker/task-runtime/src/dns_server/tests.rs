use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent::OverlayChange;
use dns::{LookupResult, QueryKind, look_up};
use futures_util::FutureExt;
use model::{AttachmentId, NetworkId, NodeId, ServiceId, TaskId};
use network::{Attachment, OverlayAddress, mac_of};
use nix::mount::{MntFlags, umount2};
use nix::sched::{CloneFlags, setns, unshare};

use super::*;
use crate::Networks;

const WEB: ServiceId = ServiceId::from_bits(1);
const BACK: NetworkId = NetworkId::from_bits(3);
const A: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const B: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 6);
const C: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 7);
const VIRTUAL: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);

fn member(task: u128, address: Ipv4Addr) -> ServiceEndpoint {
    let hostname = format!("host-{task}");
    ServiceEndpoint {
        spec_version: model::SpecVersion(1),
        is_running: true,
        is_ready: true,
        task: TaskId::from_bits(task),
        service: WEB,
        address,
        name: format!("app_web.{task}.x"),
        hostname,
    }
}

fn service(virtual_ip: Option<Ipv4Addr>) -> NamedService {
    NamedService {
        id: WEB,
        name: "app_web".into(),
        aliases: vec!["web".into()],
        stack: None,
        virtual_ip,
        ports: Vec::new(),
    }
}

#[test]
fn services_and_containers_are_found_by_all_their_names() {
    let attachment = model::Attachment {
        id: AttachmentId::from_bits(1),
        node: NodeId::from_bits(1),
        container: "c0ffee".into(),
        address: B,
        names: vec!["client".into(), "guest".into()],
    };
    let zones = [Arc::new(zone("back", &[service(Some(VIRTUAL))], &[member(2, A)], &[attachment]))];

    let task = TaskId::from_bits(2);
    for name in ["tasks.web", "app_web.2.x", &short_id(task), "host-2", "tasks.app_web.back"] {
        assert_eq!(
            look_up(&zones, None, name, QueryKind::Address, 0),
            LookupResult::Addresses(vec![A]),
            "{name}"
        );
    }
    for name in ["client", "guest.back"] {
        assert_eq!(
            look_up(&zones, None, name, QueryKind::Address, 0),
            LookupResult::Addresses(vec![B]),
            "{name}"
        );
    }
    for name in ["web", "app_web"] {
        assert_eq!(
            look_up(&zones, None, name, QueryKind::Address, 0),
            LookupResult::Addresses(vec![VIRTUAL]),
            "{name}"
        );
    }
}

#[test]
fn services_of_a_zone_are_listed_with_their_running_tasks() {
    let starting = ServiceEndpoint { is_running: false, is_ready: false, ..member(4, C) };
    let mut zone = zone("back", &[service(Some(VIRTUAL))], &[member(2, A), member(3, B), starting], &[]);
    zone.remove(B);

    let services = services_json(&zone);

    let task =
        NetworkTask { name: "app_web.2.x".into(), endpoint_ip: A.to_string(), ..NetworkTask::default() };
    let web = NetworkService { vip: VIRTUAL.to_string(), tasks: vec![task], ..NetworkService::default() };
    assert_eq!(services, BTreeMap::from([("app_web".to_owned(), web)]));
}

#[test]
fn invalid_nameservers_are_ignored() {
    let servers = ["192.0.2.1".to_owned(), "x".to_owned(), "2001:db8::1".to_owned()];

    assert_eq!(parse_resolver(&servers).servers.len(), 2);
}

#[test]
fn other_names_are_forwarded_to_configured_servers_or_those_of_the_host() {
    let other = IpAddr::from([192, 0, 2, 1]);
    let resolver = IpAddr::from(RESOLVER);
    for (servers, has_way_out, expected) in [
        (&[][..], true, Upstream::Host),
        (&[], false, Upstream::Disabled),
        (&[other], false, Upstream::Servers(vec![(other, 53).into()])),
        (&[resolver, other], true, Upstream::Servers(vec![(other, 53).into()])),
        (&[resolver], true, Upstream::Host),
        (&[resolver], false, Upstream::Disabled),
    ] {
        assert_eq!(upstream(servers, &[], has_way_out), expected, "{servers:?}");
    }
}

/// A host with one address, in a network namespace. Its mounts are removed on drop.
struct Host {
    dir: tempfile::TempDir,
    namespace: File,
}

impl Host {
    fn new() -> Self {
        assert!(nix::unistd::geteuid().is_root(), "this test makes network namespaces: run it as root");
        let make = || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            let command = "ip link set lo up; ip addr add 192.0.2.1/32 dev lo";
            assert!(std::process::Command::new("sh").args(["-ec", command]).status().unwrap().success());
            File::open("/proc/thread-self/ns/net").unwrap()
        };
        let namespace = std::thread::spawn(make).join().unwrap();
        Self { dir: tempfile::tempdir().unwrap(), namespace }
    }

    fn run(&self) -> PathBuf {
        self.dir.path().join("run")
    }

    /// Opens all components, as a daemon does.
    fn open(&self) -> (Networks, DnsServer) {
        let (namespace, run) = (self.namespace.try_clone().unwrap(), self.run());
        let open = move || {
            setns(namespace, CloneFlags::CLONE_NEWNET).unwrap();
            let underlay = Some(Ipv4Addr::new(192, 0, 2, 1).into());
            Network::open(network::Config::new(run, underlay)).unwrap()
        };
        let network = std::thread::spawn(open).join().unwrap();
        let dataplane = dataplane::Dataplane::new(dataplane::Config {
            program: "/nowhere".into(),
            build: "none".into(),
            socket: self.run().join("dataplane.sock"),
            threads: 1,
            log_level: "info".into(),
            trace_ratio: 0.0,
            access_log: "/nowhere/access.log".into(),
        });
        let dns_server = DnsServer::new(
            network.clone(),
            |_| std::sync::Arc::new(Vec::new),
            dataplane.clone(),
            DnsDefaults::default(),
        );
        (Networks::new(network, dns_server.clone(), dataplane), dns_server)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        for kind in ["netns", "overlays"] {
            for entry in std::fs::read_dir(self.run().join(kind)).into_iter().flatten().flatten() {
                let _ = umount2(&entry.path(), MntFlags::MNT_DETACH);
            }
        }
    }
}

fn state(log_index: u64, services: Vec<NamedService>, members: Vec<ServiceEndpoint>) -> agent::NetworkState {
    let overlay = agent::Overlay {
        id: BACK,
        name: "back".into(),
        vni: 4097,
        subnet: "10.0.1.0/24".parse().unwrap(),
        internal: false,
        data_path_port: 4789,
        mtu: Some(1300),
        additional_subnets: Vec::new(),
        is_ingress: false,
        ingress_number: None,
        proxy_subnet: None,
        peers: Vec::new(),
        ingress_peers: Vec::new(),
        services,
        endpoints: members,
        attachments: Vec::new(),
    };
    agent::NetworkState { log_index, overlays: vec![overlay], ..agent::NetworkState::default() }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn attaching_waits_until_a_removed_network_is_applied_again() {
    let host = Host::new();
    let (networks, _dns_server) = host.open();
    networks.apply(state(1, vec![service(None)], vec![])).await.unwrap();
    networks.apply(agent::NetworkState { log_index: 2, ..agent::NetworkState::default() }).await.unwrap();
    let address = OverlayAddress { network_id: BACK.to_string(), address: A, prefix: 24, mac: mac_of(A) };
    let attachment = Attachment { overlays: vec![address], ..Attachment::default() };

    let attaching = networks.attach("c1", &attachment, None, None);
    tokio::pin!(attaching);
    let early = tokio::time::timeout(Duration::from_millis(100), &mut attaching).await;
    networks.apply(state(3, vec![service(None)], vec![])).await.unwrap();

    assert!(early.is_err(), "{early:?}");
    assert!(attaching.await.is_ok());
    networks.detach("c1").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn task_waits_for_the_name_of_its_service_on_an_existing_network() {
    let host = Host::new();
    let (networks, _dns_server) = host.open();
    networks.apply(state(1, vec![], vec![])).await.unwrap();

    let mut waiting = std::pin::pin!(networks.wait_for_service(BACK, WEB));
    let early = waiting.as_mut().now_or_never();
    networks.apply(state(2, vec![service(Some(VIRTUAL))], vec![])).await.unwrap();

    assert_eq!((early, waiting.now_or_never()), (None, Some(())));
}

/// Queries the addresses of `name` inside a container. Returns the last byte of each, or the response code.
fn query(namespace: &Path, name: &str) -> Result<Vec<u8>, u8> {
    let labels = name.split('.').flat_map(|label| [&[label.len() as u8], label.as_bytes()].concat());
    let header = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    let question = [&header[..], &labels.collect::<Vec<_>>(), &[0, 0, 1, 0, 1]].concat();
    let (file, length) = (File::open(namespace).unwrap(), question.len());
    let ask = move || {
        setns(file, CloneFlags::CLONE_NEWNET).unwrap();
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        socket.connect(SocketAddr::from((RESOLVER, 53))).unwrap();
        socket.send(&question).unwrap();
        let mut buffer = [0; 512];
        let length = socket.recv(&mut buffer).unwrap();
        buffer[..length].to_vec()
    };
    let response = std::thread::spawn(ask).join().unwrap();
    match response[3] & 0x0f {
        0 => {
            let mut last: Vec<u8> = response[length..].chunks(16).map(|record| record[15]).collect();
            last.sort_unstable();
            Ok(last)
        }
        code => Err(code),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn containers_are_served_also_after_a_restart_of_the_daemon() {
    const FAILURE: u8 = 2;
    let host = Host::new();
    let (networks, dns_server) = host.open();
    networks.apply(state(1, vec![service(None)], vec![])).await.unwrap();
    let address = OverlayAddress { network_id: BACK.to_string(), address: A, prefix: 24, mac: mac_of(A) };
    let attachment = Attachment { overlays: vec![address], ..Attachment::default() };
    let attached = networks.attach("c1", &attachment, Some(Resolver::default()), None).await.unwrap();

    assert_eq!(query(&attached.namespace, "web"), Ok(vec![]), "nothing serves yet");
    networks.apply(state(2, vec![service(None)], vec![member(2, A)])).await.unwrap();
    assert_eq!(query(&attached.namespace, "web"), Ok(vec![5]));
    assert_eq!(query(&attached.namespace, "example.com"), Err(FAILURE), "it has no way out");
    drop((networks, dns_server));
    let (networks, dns_server) = host.open();
    dns_server.resume().await;
    networks.apply(state(3, vec![service(Some(VIRTUAL))], vec![member(2, A), member(4, B)])).await.unwrap();
    assert_eq!(query(&attached.namespace, "web.back"), Ok(vec![2]));
    assert_eq!(query(&attached.namespace, "app_web.4.x"), Ok(vec![6]));
    let members = agent::EndpointDelta { removed: vec![member(4, B)], added: vec![member(5, C)] };
    let backends = agent::EndpointDelta { removed: vec![B], added: vec![C] };
    let overlay = OverlayChange {
        endpoints: members,
        backends: [(VIRTUAL, backends)].into(),
        ..OverlayChange::default()
    };
    let change =
        NetworkChange { log_index: 4, overlays: [(BACK, overlay)].into(), ..NetworkChange::default() };
    networks.change(change).await.unwrap();
    assert_eq!(query(&attached.namespace, "tasks.web"), Ok(vec![5, 7]));
    assert_eq!(query(&attached.namespace, "app_web.4.x"), Err(FAILURE), "nobody has that name");
    assert_eq!(query(&attached.namespace, "app_web.5.x"), Ok(vec![7]));
    networks.apply(agent::NetworkState { log_index: 5, ..agent::NetworkState::default() }).await.unwrap();
    assert_eq!(query(&attached.namespace, "web"), Err(FAILURE), "it is foreign without its network");
    networks.detach("c1").await;
}

/// Answers every query inside a container with one address, which ends with 9.
fn serve_names(namespace: &Path) {
    let file = File::open(namespace).unwrap();
    let open = move || {
        setns(file, CloneFlags::CLONE_NEWNET).unwrap();
        UdpSocket::bind("0.0.0.0:53").unwrap()
    };
    let socket = std::thread::spawn(open).join().unwrap();
    std::thread::spawn(move || {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer) {
            let mut response = buffer[..length].to_vec();
            (response[2], response[7]) = (0x81, 1);
            response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 192, 0, 2, 9]);
            let _ = socket.send_to(&response, from);
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn configured_servers_are_queried_from_inside_the_container() {
    let host = Host::new();
    let (networks, _dns_server) = host.open();
    networks.apply(state(1, vec![], vec![])).await.unwrap();
    let attachment_with = |address| Attachment {
        overlays: vec![OverlayAddress {
            network_id: BACK.to_string(),
            address,
            prefix: 24,
            mac: mac_of(address),
        }],
        ..Attachment::default()
    };
    let server = networks.attach("server", &attachment_with(B), None, None).await.unwrap();
    serve_names(&server.namespace);

    let resolver = Resolver { servers: vec![B.into()] };
    let client = networks.attach("client", &attachment_with(A), Some(resolver), None).await.unwrap();

    assert_eq!(query(&client.namespace, "example.com"), Ok(vec![9]));
    for container in ["client", "server"] {
        networks.detach(container).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn host_forwards_no_queries_of_confined_tasks() {
    let host = Host::new();
    let (networks, dns_server) = host.open();
    let attachment = Attachment { egress: true, ..Attachment::default() };
    let attached = networks.attach("c1", &attachment, None, None).await.unwrap();

    for (is_confined, expected) in [(true, Upstream::Disabled), (false, Upstream::Host)] {
        networks.set_confined(is_confined);

        assert_eq!(dns_server.client("c1", &attached, &Resolver::default()).upstream, expected);
    }
    networks.detach("c1").await;
}
