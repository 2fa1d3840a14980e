//! Overlay networks: services on the same network find each other by name, and are isolated from other networks.

use std::collections::BTreeSet;

use crate::support::{Client, CommandOutput, Lab, Service, eventually, format_duration};

/// An HTTP server that responds with the hostname of its container, and a server that sends 1 GiB of zeros.
const SERVER: &str = "busybox sh -c 'mkdir /www; hostname >/www/index.html; truncate -s 1G /big; \
    nc -ll -p 81 -e cat /big & exec httpd -f -p 80 -h /www'";
/// The MD5 sum of that file.
const SUM_OF_1_GIB_OF_ZEROS: &str = "cd573cfaace07e7949bc0c46028904ff";
const SPREAD: &str = "--replicas-max-per-node 1";

#[test]
fn services_communicate_only_on_their_networks() {
    let lab = Lab::start("overlays", 1, 2);
    let [drover, docker] = Client::both(&lab, "m1");
    for host in lab.hosts() {
        Client { host, ..drover }.load("busybox");
    }
    networks_are_made(drover, docker);
    let web = Service::create_with_quick_stop(
        &lab,
        "m1",
        "web",
        &format!("--replicas 3 {SPREAD} --network name=front,alias=shop {SERVER}"),
    );
    let front_probe = create_probe(&lab, "near", "--network front");
    let back_probe = create_probe(&lab, "far", "--network back");
    web.wait_until_running(3);

    let address = names_answer(front_probe);
    every_replica_serves(front_probe, &address);
    gibibyte_arrives_whole(web, front_probe);
    scaling_changes_names(web, front_probe, &address);
    dns_query_waits_for_the_next_daemon(front_probe, &address);
    other_networks_are_isolated(web, front_probe, back_probe);
    networks_in_use_stay(docker);
    for service in [web, front_probe.0, back_probe.0] {
        service.remove();
    }
    for name in ["front", "back"] {
        eventually(&format!("{name} is free"), || docker.run(&format!("network rm {name}")).into_result());
    }
    lab.wait_until_clean();
}

/// Returns a shell command that prints the hostname of the server at an address.
fn fetch_script(address: &str) -> String {
    format!(
        "(printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 2 {address} 80 | grep '^[0-9a-f]*$' || echo failed)"
    )
}

/// A service with a single container, from which networks are tested.
#[derive(Clone, Copy)]
struct ProbeService<'a>(Service<'a>, &'a Lab, &'a str);

fn create_probe<'a>(lab: &'a Lab, name: &'a str, flags: &str) -> ProbeService<'a> {
    ProbeService(
        Service::create_with_quick_stop(lab, "m1", name, &format!("{flags} busybox sleep 100000")),
        lab,
        name,
    )
}

impl ProbeService<'_> {
    /// Runs a shell command in its container.
    fn sh(self, line: &str) -> CommandOutput {
        let (tasks, _) = self.0.wait_until_running(1);
        let host = &tasks.first().unwrap().node;
        let ProbeService(_, lab, name) = self;
        let id =
            lab.drover(host, &format!("ps -q --filter label=com.docker.swarm.service.name={name}")).success();
        lab.run(host, &["drover", "exec", &id, "sh", "-c", line])
    }

    /// Resolves a name.
    fn addresses(self, name: &str) -> Result<BTreeSet<String>, String> {
        // The first address is that of the DNS server.
        let output = self.sh(&format!("nslookup {name} 2>&1 | grep -A99 ^Name"));
        let found = output.stdout.lines().filter_map(|line| line.strip_prefix("Address")?.split(' ').nth(1));
        let found: BTreeSet<String> = found.map(str::to_owned).collect();
        if found.is_empty() { Err(format!("{output:?}")) } else { Ok(found) }
    }
}

fn networks_are_made(drover: Client<'_>, docker: Client<'_>) {
    docker.run("network create --driver overlay --subnet 10.77.0.0/24 --attachable front").success();
    drover.run("network create --driver overlay --internal back").success();
    for client in [drover, docker] {
        let networks =
            client.run("network ls --filter driver=overlay --format '{{.Name}} {{.Scope}}'").success();
        assert_eq!(networks, "back swarm\nfront swarm\ningress swarm", "{}", client.program);
    }
    docker.run("network create --driver overlay front").fails_with(&["front already exists"]);
    docker.run("network create --driver overlay --subnet 10.77.0.0/16 wide").fails_with(&["overlap"]);
    docker.wait_for_output(
        "network inspect front --format '{{(index .IPAM.Config 0).Subnet}}'",
        "10.77.0.0/24",
    );
    docker.run("network rm nothing").fails_with(&["nothing"]);
}

/// Returns the virtual IP of the service.
fn names_answer(probe: ProbeService<'_>) -> String {
    let inspect = "service inspect web --format '{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}'";
    let vip = probe.1.drover("m1", inspect).success();
    let vip = vip.split('/').next().unwrap().to_owned();
    eventually("the names are known", || {
        let (web, shop) = (probe.addresses("web")?, probe.addresses("shop")?);
        let tasks = probe.addresses("tasks.web")?;
        let is_complete = web == BTreeSet::from([vip.clone()]) && shop == web && tasks.len() == 3;
        if is_complete { Ok(()) } else { Err(format!("{web:?} {shop:?} {tasks:?}, not {vip}")) }
    });
    assert!(probe.addresses("nothing.invalid").is_err());
    vip
}

fn every_replica_serves(probe: ProbeService<'_>, address: &str) {
    // The first replicas of a service without known ports get traffic before they listen.
    for replica in probe.addresses("tasks.web").unwrap() {
        eventually(&format!("{replica} listens"), || {
            let output = probe.sh(&fetch_script(&replica)).into_result()?;
            if output.contains("failed") { Err(output) } else { Ok(()) }
        });
    }
    let output = probe
        .sh(&format!("for n in $(seq 60); do {}; done | sort | uniq -c", fetch_script(address)))
        .success();
    assert!(output.lines().count() == 3 && !output.contains("failed"), "{output}");
}

/// The transfer is from a replica on another host.
fn gibibyte_arrives_whole(web: Service<'_>, probe: ProbeService<'_>) {
    let (tasks, _) = web.wait_until_running(3);
    let (probe_tasks, _) = probe.0.wait_until_running(1);
    let remote_task = tasks.iter().find(|task| task.node != probe_tasks.first().unwrap().node).unwrap();
    let started = std::time::Instant::now();
    probe
        .sh(&format!("nc {}.{} 81 </dev/null | md5sum", remote_task.name, remote_task.id))
        .prints(&[SUM_OF_1_GIB_OF_ZEROS]);
    println!("1 GiB from {} took {}", remote_task.node, format_duration(started.elapsed()));
}

fn scaling_changes_names(web: Service<'_>, probe: ProbeService<'_>, address: &str) {
    for count in [1, 3] {
        probe.1.drover("m1", &format!("service scale --detach web={count}")).success();
        web.wait_until_running(count);
        eventually("names follow the tasks", || {
            let tasks = probe.addresses("tasks.web")?;
            if tasks.len() == count { Ok(()) } else { Err(format!("{tasks:?}")) }
        });
        let output = probe.sh(&format!("for n in $(seq 20); do {}; done", fetch_script(address))).success();
        assert!(!output.contains("failed"), "{output}");
    }
}

/// Sends a DNS query while the daemon is down.
fn dns_query_waits_for_the_next_daemon(probe: ProbeService<'_>, address: &str) {
    let (tasks, _) = probe.0.wait_until_running(1);
    let (host, lab) = (tasks.first().unwrap().node.as_str(), probe.1);
    let id = lab.drover(host, "ps -q --filter label=com.docker.swarm.service.name=near").success();
    let pid = lab.drover(host, &format!("inspect --format '{{{{.State.Pid}}}}' {id}")).success();
    lab.run_lab("kill", &["--daemon", host]).success();
    let output = std::thread::scope(|scope| {
        let query =
            scope.spawn(|| lab.sh(host, &format!("nsenter -t {pid} -n busybox nslookup web 127.0.0.11")));
        // Long enough for the query to fail, if it did not wait.
        std::thread::sleep(std::time::Duration::from_millis(300));
        lab.run_lab("start", &[host]).success();
        query.join().unwrap()
    });
    assert!(output.stdout.contains(address), "{output:?} has no {address}");
    eventually("the daemon is back", || probe.addresses("web").map(drop));
}

fn other_networks_are_isolated(
    web: Service<'_>,
    front_probe: ProbeService<'_>,
    back_probe: ProbeService<'_>,
) {
    let (tasks, _) = web.wait_until_running(3);
    let (addresses, _) = eventually("the service and its tasks have addresses", || {
        let mut found = front_probe.addresses("web")?;
        found.extend(front_probe.addresses("tasks.web")?);
        if found.len() == 4 { Ok(found) } else { Err(format!("{found:?} of {tasks:?}")) }
    });
    assert!(back_probe.addresses("web").is_err() && back_probe.addresses("tasks.web").is_err());
    for address in addresses {
        assert_eq!(back_probe.sh(&fetch_script(&address)).stdout, "failed", "{address}");
    }
    // Containers on an internal network have no default route.
    assert_eq!(back_probe.sh("ip route | grep -c ^default").stdout, "0");
    assert_eq!(front_probe.sh("ip route | grep -c ^default").stdout, "1");
}

fn networks_in_use_stay(docker: Client<'_>) {
    docker.run("network rm front").fails_with(&["in use by service"]);
    docker.run("network prune -f").success();
    docker.run("network inspect front back ingress").success();
    docker.run("service create --network nothing busybox").fails_with(&["nothing"]);
}
