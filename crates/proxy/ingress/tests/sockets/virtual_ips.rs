//! Redirected connections of containers. Each container is a thread with a network namespace, which also has its backends.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::num::NonZeroU32;
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use ingress::{Backend, Config, ContainerListener, Ingress, Policy, Table, VirtualIp};
use nix::sched::{CloneFlags, unshare};

use crate::http::GET;
use crate::http2::{Sent, ask, echo_request, get, serve};
use crate::overload::limited;
use crate::support::{DEADLINE, echo, eventually, line, wait};

const VIRTUAL_IP: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const HTTP_PORT: u16 = 80;

fn sh(line: &str) -> String {
    let output = Command::new("sh").args(["-ec", line]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn translate(matching: &str, to: SocketAddr) {
    sh(&format!("nft add rule ip test output meta l4proto tcp ip daddr {matching} dnat to {to}"));
}

/// Makes the calling thread a container on a network, and returns the port of its listener.
fn become_container(ingress: &Ingress, id: u64, network: &str) -> u16 {
    unshare(CloneFlags::CLONE_NEWNET).unwrap();
    sh("ip link set lo up; ip address add 10.0.1.1/24 dev lo; nft add table ip test");
    sh("nft 'add chain ip test output { type nat hook output priority -100; }'");
    let listener = Arc::new(TcpListener::bind("127.0.0.1:0").unwrap());
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    translate(&VIRTUAL_IP.to_string(), address);
    let namespace = Arc::new(File::open("/proc/thread-self/ns/net").unwrap());
    ingress
        .put_container(id, ContainerListener { listener, namespace, networks: vec![network.into()] })
        .unwrap();
    address.port()
}

/// Returns a table with the same virtual IP on each network, and the last bytes of its backends.
fn table(networks: &[(&str, &[u8])]) -> Table {
    let entry = |&(network, hosts): &(&str, &[u8])| {
        let backend = |host: &u8| Backend::new(([10, 0, 1, *host], 0).into(), host.to_string());
        let virtual_ip = VirtualIp {
            network: network.into(),
            address: VIRTUAL_IP,
            service_id: network.into(),
            service: network.into(),
            http_ports: [HTTP_PORT].into(),
            has_all_ports: true,
            backends: hosts.iter().map(backend).collect(),
        };
        (network.to_owned(), virtual_ip)
    };
    Table { virtual_ips: networks.iter().map(entry).collect(), ..Table::default() }
}

/// With one worker, all containers use the same pools.
fn start() -> Ingress {
    Ingress::start(Config { threads: 1, ..Config::default() }).unwrap()
}

async fn client() -> (SendRequest<Sent>, tokio::task::JoinHandle<hyper::Result<()>>) {
    let stream = tokio::net::TcpStream::connect((VIRTUAL_IP, HTTP_PORT)).await.unwrap();
    let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    (sender, tokio::spawn(connection))
}

async fn answering_backends(client: &mut SendRequest<Sent>) -> Vec<String> {
    let mut names = BTreeSet::new();
    for _ in 0..40 {
        names.insert(ask(client, get("/")).await.2.split(' ').next().unwrap().to_owned());
    }
    names.into_iter().collect()
}

#[test]
fn containers_share_no_connections_and_get_the_service_of_their_own_network() {
    let ingress = start();
    ingress.apply(table(&[("blue", &[5, 6]), ("red", &[6])]));
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut open_clients = Vec::new();

    for (id, network, names, expected) in [
        (1, "blue", ["a5", "a6"], &["a5", "a6"][..]),
        (2, "blue", ["b5", "b6"], &["b5", "b6"]),
        (3, "red", ["c5", "c6"], &["c6"]),
    ] {
        let container = || {
            become_container(&ingress, id, network);
            translate("10.0.1.5", echo_request(true, names[0]));
            translate("10.0.1.6", echo_request(false, names[1]));
            let runtime = runtime();
            let (mut client, _) = runtime.block_on(client());
            assert_eq!(runtime.block_on(answering_backends(&mut client)), expected);
            (client, runtime)
        };
        open_clients.push(thread::scope(|scope| scope.spawn(container).join().unwrap()));
    }
}

#[test]
fn no_socket_stays_in_a_container_after_its_last_connection_and_its_removal() {
    let ingress = start();
    ingress.apply(table(&[("blue", &[5])]));
    let container = move || {
        let listener = become_container(&ingress, 1, "blue");
        translate("10.0.1.5", echo_request(true, "a"));

        wait(async { assert_eq!(answering_backends(&mut client().await.0).await, ["a"]) });
        eventually("the pool is closed", || sh("ss -Htn state established").is_empty());
        wait(async {
            let (mut client, connection) = client().await;
            ask(&mut client, get("/")).await;
            ingress.apply(Table::default());
            tokio::time::timeout(DEADLINE, connection).await.unwrap().unwrap().unwrap();
        });
        ingress.retain_containers(&BTreeSet::new());

        eventually("the listener is closed", || sh(&format!("ss -Htln sport = {listener}")).is_empty());
    };
    thread::spawn(container).join().unwrap();
}

#[test]
fn connection_waits_for_the_table_and_keeps_its_port_and_the_listener_itself_leads_nowhere() {
    let ingress = start();
    let container = move || {
        let listener = become_container(&ingress, 1, "blue");
        translate("10.0.1.5 tcp dport 5432", echo("database"));
        let mut early = TcpStream::connect((VIRTUAL_IP, 5432)).unwrap();
        early.set_read_timeout(Some(DEADLINE)).unwrap();
        let direct =
            TcpStream::connect((Ipv4Addr::LOCALHOST, listener)).and_then(|mut direct| direct.read(&mut [0]));

        ingress.apply(table(&[("blue", &[5])]));

        assert_eq!(direct.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
        assert_eq!(line(&mut early), "database");
    };
    thread::spawn(container).join().unwrap();
}

#[test]
fn connection_that_is_accepted_after_the_end_of_a_gap_reaches_the_last_backend() {
    let ingress = start();
    let container = move || {
        become_container(&ingress, 1, "blue");
        translate("10.0.1.5 tcp dport 5432", echo("database"));
        ingress.apply(table(&[("blue", &[5])]));
        ingress.apply(Table::default());

        let mut late = TcpStream::connect((VIRTUAL_IP, 5432)).unwrap();

        late.set_read_timeout(Some(DEADLINE)).unwrap();
        assert_eq!(line(&mut late), "database");
    };
    thread::spawn(container).join().unwrap();
}

#[test]
fn load_of_a_container_outlives_its_listener_and_ends_with_its_address() {
    let ingress = start();
    let policies = [("blue".into(), Policy { max_concurrency: NonZeroU32::new(2), ..limited() })].into();
    ingress.apply(Table { policies, ..table(&[("blue", &[5])]) });
    let container = move || {
        become_container(&ingress, 1, "blue");
        translate("10.0.1.5", serve(false, |_| std::future::pending()).0);
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _streams = [HTTP_PORT, HTTP_PORT, 5432].map(|port| {
            let mut stream = TcpStream::connect((VIRTUAL_IP, port)).unwrap();
            stream.write_all(GET.as_bytes()).unwrap();
            stream
        });
        let (mut client, _) = runtime.block_on(client());
        let _response = client.send_request(get("/"));
        let load = || ingress.load()["blue"];
        eventually("all have arrived", || (load().requests, load().connections) == (3, 1));

        ingress.retain_containers(&BTreeSet::new());
        let checked = load().elapsed + Duration::from_millis(700);
        eventually("the address was checked", || load().elapsed > checked);
        assert_eq!((load().requests, load().connections), (3, 1));
        sh("ip address del 10.0.1.1/24 dev lo");

        eventually("no load is left", || (load().requests, load().connections) == (0, 0));
    };
    thread::spawn(container).join().unwrap();
}
