//! Address records that follow the nodes, with Knot as the name server and dnsmasq as the caching resolver of visitors.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::operate::node_drain::reboot;
use crate::support::{
    BackgroundProcess, CommandOutput, Knot, Lab, Service, eventually, eventually_prints, fetch,
    format_duration,
};

const NAME: &str = "www.shop.test";
/// Short, so that drains end soon. It still exceeds the margin that they add to it.
const TTL_SECONDS: u32 = 10;
const PORT: u16 = 8080;
const RESOLVER_PORT: u16 = 5353;
const VISIT_INTERVAL: Duration = Duration::from_millis(100);

#[test]
fn visitors_lose_no_request_while_servers_are_rebooted_and_replaced() {
    // `w1` has the name servers, and later replaces a server.
    let lab = Lab::start_for_faults("dns-records", 3, 1);
    let knot = Knot::start(&lab, "w1", &format!("www {TTL_SECONDS} A {}", lab.address("m1")), "A");
    let _resolver = start_resolver(&lab, "w1");
    let run = |host: &str, args: &str| eventually(args, || lab.drover(host, args).into_result());
    lab.drover("w1", "swarm leave").success();
    run("m1", "node rm --force w1");
    create_secret(&lab, "dns", &knot.provider(Knot::KEY));
    Service::create(&lab, "m1", "web", &format!("--replicas 2 --publish {PORT}:8080 drover/whoami"))
        .wait_until_running(2);
    let servers = ["m1", "m2", "m3"];
    for host in servers {
        set_public_address(&lab, host, &lab.address(host).to_string()).success();
        eventually("the server answers", || fetch(lab.address(host), PORT));
    }
    run("m1", &format!("route dns add --secret dns {NAME}"));
    wait_for_records(&lab, &knot, &servers);
    let visitor = Visitor::start(lab.address("w1"));

    for host in servers {
        lab.drover(host, "node drain self").prints(&["to expire in the caches of resolvers"]);
        reboot(&lab, host);
        run(host, "node update --availability active self");
        wait_for_records(&lab, &knot, &servers);
    }
    let token = lab.drover("m1", "swarm join-token --quiet manager").success();
    lab.drover("w1", &format!("swarm join --token {token} {}:2377", lab.address("m1"))).success();
    eventually("the new server is a node", || {
        set_public_address(&lab, "w1", &lab.address("w1").to_string()).into_result()
    });
    lab.drover("m1", "node retire --yes m3").success();
    lab.run_lab("kill", &["m3"]).success();
    wait_for_records(&lab, &knot, &["m1", "m2", "w1"]);

    let (requests, failures) = visitor.stop();
    println!("{requests} requests by name, {} failed", failures.len());
    assert!(requests > 0 && failures.is_empty(), "{failures:?}");
    record_is_removed_after_a_power_cut(&lab, &knot);
}

/// Cuts the power of the leader if it can, whose successor has to be elected first.
fn record_is_removed_after_a_power_cut(lab: &Lab, knot: &Knot<'_>) {
    let leader = eventually("there is a leader", || lab.leader("m1")).0;
    let (lost, other) = if leader == "m1" { ("m1", "m2") } else { ("m2", "m1") };

    lab.run_lab("kill", &[lost]).success();

    let time = wait_for_records(lab, knot, &[other, "w1"]);
    println!("power cut of {lost}, with the leader {leader}: record removed after {}", format_duration(time));
}

#[test]
fn only_records_of_nodes_change_and_failures_are_reported() {
    let lab = Lab::start("dns-names", 1, 1);
    let zone = "* A 192.0.2.8\nwww 3600 A 192.0.2.1\nwww 3600 A 192.0.2.9\nalias CNAME www";
    let knot = Knot::start(&lab, "m1", zone, "A, AAAA");
    create_secret(&lab, "dns", &knot.provider(Knot::KEY));
    create_secret(&lab, "wrong", &knot.provider("YWJj"));
    let run = |args: &str| lab.drover("m1", args);
    let wait_for = |owner: &str, expected: &[&str]| {
        eventually(&format!("{owner} has {expected:?}"), || {
            let found = records(&knot, owner)?;
            if found.iter().eq(expected) { Ok(()) } else { Err(format!("{found:?}")) }
        })
    };

    run("route dns add --secret dns www.shop.test")
        .fails_with(&["fewer than three managers", "node w1 has no public address"]);
    set_public_address(&lab, "m1", "m1.shop.test").fails_with(&["IP addresses"]);
    set_public_address(&lab, "m1", "192.0.2.1,2001:db8::1").success();
    set_public_address(&lab, "w1", "192.0.2.2").success();
    run("route dns add --secret dns alias.shop.test other.test")
        .fails_with(&["it is a CNAME for www.shop.test", "knows no zone for other.test"]);
    run("route dns rm alias.shop.test other.test").success();
    let added = run("route dns add --secret dns WWW.shop.test. new.shop.test *.eu.shop.test");
    assert!(added.is_success() && added.stderr.matches("also has a record").count() == 1, "{added:?}");

    let of_nodes = ["60 A 192.0.2.1", "60 A 192.0.2.2", "60 AAAA 2001:db8::1"];
    wait_for("new", &of_nodes);
    wait_for("*.eu", &of_nodes);
    set_public_address(&lab, "w1", "192.0.2.3").success();
    wait_for("www", &["60 A 192.0.2.1", "60 A 192.0.2.3", "60 A 192.0.2.9", "60 AAAA 2001:db8::1"]);
    wait_for("*", &["60 A 192.0.2.8"]);
    eventually_prints(&["visitors also go to 192.0.2.9"], || {
        lab.sh("m1", "drover why --format {{.Cause}} || true")
    });
    let forecast = run("node drain --dry-run m1").stderr;
    assert!(forecast.contains("the AAAA record of www.shop.test stays"), "{forecast}");
    set_public_address(&lab, "w1", "192.0.2.3,2001:db8::3").success();
    set_public_address(&lab, "m1", "192.0.2.1").success();
    run("node retire --yes w1")
        .fails_with(&["the AAAA record of www.shop.test stays", "Nothing was changed"]);
    set_public_address(&lab, "m1", "192.0.2.1,2001:db8::1").success();
    set_public_address(&lab, "w1", "192.0.2.3").success();
    wait_for("www", &["60 A 192.0.2.1", "60 A 192.0.2.3", "60 A 192.0.2.9", "60 AAAA 2001:db8::1"]);

    run("route dns add --secret wrong www.shop.test").fails_with(&["has refused the update"]);
    run("node drain w1").fails_with(&["the A record of www.shop.test cannot be removed", "has refused"]);
    eventually_prints(&["has refused"], || lab.sh("m1", "drover why --format {{.Cause}} || true"));
    run("route dns ls").prints(&["failing: ", "192.0.2.9"]);
    run("route dns rm www.shop.test new.shop.test *.eu.shop.test").success();
    run("node drain w1").success();
    wait_for("www", &["60 A 192.0.2.1", "60 A 192.0.2.3", "60 A 192.0.2.9", "60 AAAA 2001:db8::1"]);
}

fn create_secret(lab: &Lab, name: &str, settings: &str) {
    lab.sh("m1", &format!("printf '%s\\n' {settings} | drover secret create {name} -")).success();
}

fn set_public_address(lab: &Lab, node: &str, addresses: &str) -> CommandOutput {
    lab.drover("m1", &format!("node update --label-add drover.public_addresses={addresses} {node}"))
}

/// Returns the records of a name as `TTL TYPE ADDRESS`.
fn records(knot: &Knot<'_>, owner: &str) -> Result<BTreeSet<String>, String> {
    Ok(knot
        .read(owner)?
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace().skip(2)).join(" "))
        .collect())
}

fn wait_for_records(lab: &Lab, knot: &Knot<'_>, hosts: &[&str]) -> Duration {
    let expected =
        BTreeSet::from_iter(hosts.iter().map(|host| format!("{TTL_SECONDS} A {}", lab.address(host))));
    let check = || {
        let found = records(knot, "www")?;
        if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
    };
    eventually(&format!("the name has the records of {hosts:?}"), check).1
}

/// Starts a resolver that asks only the name server of its own host.
fn start_resolver(lab: &Lab, host: &str) -> BackgroundProcess {
    let address = lab.address(host);
    let line = format!(
        "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --listen-address={address} \
         --port={RESOLVER_PORT} --server=/shop.test/{address}"
    );
    let resolver = BackgroundProcess::start(lab.command_on(host, &Vec::from_iter(line.split(' '))));
    eventually("the resolver answers", || resolve(address));
    resolver
}

fn resolve(resolver: Ipv4Addr) -> Result<Vec<Ipv4Addr>, String> {
    let mut lookup = Command::new("busybox");
    lookup.args(["nslookup", "-type=A", NAME, &format!("{resolver}:{RESOLVER_PORT}")]);
    let text = CommandOutput::run(&mut lookup).into_result()?;
    let addresses =
        Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("Address: ")?.parse().ok()));
    if addresses.is_empty() { Err(text) } else { Ok(addresses) }
}

/// A client that knows only the name. It asks each address of an answer, so that none can hide the failure of another.
struct Visitor {
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<Vec<Result<(), String>>>>,
}

impl Visitor {
    fn start(resolver: Ipv4Addr) -> Self {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let shared = Arc::clone(&is_stopped);
        let thread = thread::spawn(move || {
            let mut results = Vec::new();
            while !shared.load(Ordering::Relaxed) {
                match resolve(resolver) {
                    Ok(addresses) => {
                        results.extend(addresses.into_iter().map(|it| fetch(it, PORT).map(drop)))
                    }
                    Err(error) => results.push(Err(error)),
                }
                thread::sleep(VISIT_INTERVAL);
            }
            results
        });
        Self { is_stopped, thread: Some(thread) }
    }

    /// Returns the number of requests, and the errors of those that have failed.
    fn stop(mut self) -> (usize, Vec<String>) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let results = self.thread.take().unwrap().join().unwrap();
        (results.len(), results.into_iter().filter_map(Result::err).collect())
    }
}

impl Drop for Visitor {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }
}
