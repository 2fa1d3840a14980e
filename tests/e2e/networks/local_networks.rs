//! Local networks: name resolution, connecting and disconnecting containers, and isolation from other networks.

use crate::support::{Client, Lab, eventually};

const SERVER: &str = "busybox sh -c 'mkdir /www; hostname >/www/index.html; exec httpd -f -p 80 -h /www'";

#[test]
fn containers_communicate_on_local_networks() {
    let lab = Lab::start("locals", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    for client in [drover, docker] {
        networks_are_made(client);
        containers_find_each_other(client);
        networks_are_connected_and_disconnected(client);
        addresses_are_chosen(client);
        ports_are_published(client);
        networks_are_removed(client);
    }
    daemon_is_killed(&lab, docker);
    lab.wait_until_clean();
}

#[test]
fn services_use_a_bridge_with_the_configuration_of_their_node() {
    let lab = Lab::start("node-net", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    // Installers mistake the default bridge for a private network.
    let bridge = docker.run("network inspect bridge --format '{{(index .IPAM.Config 0).Gateway}}'").success();
    docker.run("swarm leave --force").success();
    docker.run(&format!("swarm init --advertise-addr {bridge}")).success();
    assert_ne!(docker.run("info --format '{{.Swarm.NodeAddr}}'").success(), bridge);

    docker.run("network create -d bridge --scope swarm --attachable --config-from settings lan").success();
    docker.run("run --rm --network lan busybox true").fails_with(&["configuration network"]);
    docker.run("network create --config-only --subnet 10.98.0.0/24 settings").success();
    let flags = "-d --no-resolve-image --name web --network lan --stop-grace-period 1s";
    docker.run(&format!("service create {flags} {SERVER}")).success();
    docker.run("run -d --name near --network lan busybox sleep 1000").success();
    let fetch = || docker.run("exec near timeout 3 wget -q -O - http://web/").into_result().map(drop);
    eventually("the task answers", fetch);
    assert!(docker.address("near", "lan").starts_with("10.98.0."));
    let task = docker.run("ps -q --filter label=com.docker.swarm.service.name=web").success();
    let template = "{{json .NetworkSettings.Networks.lan.Aliases}}";
    let aliases = docker.run(&format!("container inspect --format '{template}' {task}")).success();
    assert!(!aliases.contains("web"), "{aliases}");

    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the task answers again", fetch);
    docker.run("network rm settings").fails_with(&["is in use"]);
    for command in ["rm -f near", "service rm web", "network rm lan", "network rm settings"] {
        eventually(command, || docker.run(command).into_result().map(drop));
    }
}

#[test]
fn stop_first_update_needs_no_spare_address() {
    let lab = Lab::start("one-addr", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    let range = "--subnet 10.98.0.0/24 --gateway 10.98.0.1 --ip-range 10.98.0.53/32";
    docker.run(&format!("network create --config-only {range} -o parent=eth0 settings")).success();
    docker.run("network create -d macvlan --scope swarm --config-from settings lan").success();
    let flags = "-d --no-resolve-image --name web --network lan --stop-grace-period 1s";
    docker.run(&format!("service create {flags} {SERVER}")).success();
    let wait_for_states = |expected: &[&str]| {
        eventually("the newest task runs, and none was rejected", || {
            let output = docker.run("service ps web --format '{{.CurrentState}}'").success();
            let states: Vec<&str> = output.lines().filter_map(|line| line.split(' ').next()).collect();
            if states == expected { Ok(()) } else { Err(output.clone()) }
        });
    };
    wait_for_states(&["Running"]);

    docker.run("service update -d --no-resolve-image --force web").success();

    wait_for_states(&["Running", "Shutdown"]);
}

impl Client<'_> {
    /// Requests the page of a name or address from inside a container. Returns an empty string on failure.
    fn fetch(&self, container: &str, target: &str) -> String {
        self.run(&format!("exec {container} timeout 3 wget -q -O - http://{target}/")).stdout
    }

    #[track_caller]
    fn wait_until_reachable(&self, container: &str, target: &str) {
        let poll = || match self.fetch(container, target) {
            page if page.is_empty() => Err(page),
            _ => Ok(()),
        };
        eventually(&format!("{container} reaches {target}"), poll);
    }

    fn address(&self, container: &str, network: &str) -> String {
        let template = format!("{{{{(index .NetworkSettings.Networks \"{network}\").IPAddress}}}}");
        self.run(&format!("inspect {container} --format '{template}'")).success()
    }
}

fn networks_are_made(client: Client<'_>) {
    let id = client.run("network create --label tier=a front").success();
    assert_eq!(id.len(), 64, "{id}");
    client
        .run(
            "network create -d bridge --subnet 10.99.0.0/24 --gateway 10.99.0.254 --ip-range 10.99.0.128/25 \
             --opt com.docker.network.bridge.name=mine0 --opt com.docker.network.driver.mtu=1300 back",
        )
        .success();
    client.run("network create --internal inner").success();
    client.run("network ls --format '{{.Name}} {{.Driver}} {{.Scope}}'").prints(&[
        "back bridge local",
        "front bridge local",
        "inner bridge local",
        "ingress overlay swarm",
    ]);
    client
        .run("network inspect back --format '{{json .IPAM.Config}}'")
        .prints(&["10.99.0.0/24", "10.99.0.254"]);
    client.run("network create front").fails_with(&["network with name front already exists"]);
    client.run("network create --subnet 10.99.0.0/16 wide").fails_with(&["Pool overlaps with other one"]);
    client.run("network create --subnet 10.99.1.7/24 odd").fails_with(&["it should be 10.99.1.0/24"]);
    client.run("network create -d weave odd").fails_with(&["could not find plugin weave"]);
    client.run("run --rm --network nowhere busybox true").fails_with(&["network nowhere not found"]);
}

fn containers_find_each_other(client: Client<'_>) {
    client.run(&format!("run -d --name web --network front --network-alias www {SERVER}")).success();
    client.run("run -d --name near --network name=front,alias=guest busybox sleep 1000").success();
    client.run("run -d --name far --network back busybox sleep 1000").success();
    client.run("run -d --name usual busybox sleep 1000").success();
    client.run("run -d --name shut --network inner busybox sleep 1000").success();
    let short = client.run("inspect web --format '{{slice .Id 0 12}}'").success();
    for name in ["web", "www", "web.front", &short] {
        client.wait_until_reachable("near", name);
        for isolated in ["far", "usual", "shut"] {
            assert_eq!(client.fetch(isolated, name), "", "{isolated} finds {name}");
        }
    }
    let address = client.address("web", "front");
    for isolated in ["far", "usual", "shut"] {
        assert_eq!(client.fetch(isolated, &address), "", "{isolated} reaches {address}");
    }
    client.run("exec near cat /etc/resolv.conf").prints(&["nameserver 127.0.0.11", "ndots:0"]);
    assert!(!client.run("exec usual cat /etc/resolv.conf").success().contains("127.0.0.11"));
    client.run("exec far cat /sys/class/net/eth0/mtu").prints(&["1300"]);
    for (container, route_count) in [("near", "1"), ("shut", "0")] {
        let output = client.run(&format!("exec {container} sh -c 'ip route | grep -c ^default'")).stdout;
        assert_eq!(output, route_count, "{container}");
    }
    client.run("inspect web --format '{{json .NetworkSettings.Networks.front}}'").prints(&[
        "\"Aliases\":[\"www\"]",
        "\"DNSNames\":[\"web\",\"www\",",
        &address,
    ]);
    client
        .run("network inspect front --format '{{range .Containers}}{{.Name}} {{.IPv4Address}},{{end}}'")
        .prints(&["web", "near", &address]);
}

fn networks_are_connected_and_disconnected(client: Client<'_>) {
    client.run("network connect --alias shop back web").success();
    client.wait_until_reachable("far", "shop");
    client.wait_until_reachable("far", "web");
    client
        .run("network connect back web")
        .fails_with(&["endpoint with name web already exists in network back"]);
    // The container was only on the default network, which has no embedded DNS server. It resolves names now.
    client.run("network connect back usual").success();
    client.wait_until_reachable("usual", "shop");
    client.run("network disconnect back web").success();
    assert_eq!(client.fetch("far", "shop"), "");
    client.run("network disconnect back web").fails_with(&["is not connected to network back"]);
    client.run("network disconnect -f front near").success();
    assert_eq!(client.fetch("near", "web"), "");
    // A stopped container joins the network when it starts.
    client.run("stop -t 0 near").success();
    client.run("network connect --alias again front near").success();
    client.run("start near").success();
    client.wait_until_reachable("near", "web");
    client.run("inspect near --format '{{json .NetworkSettings.Networks.front.Aliases}}'").prints(&["again"]);
}

fn addresses_are_chosen(client: Client<'_>) {
    client.run("run -d --name fixed --network back --ip 10.99.0.77 busybox sleep 1000").success();
    client.run("exec fixed ip -4 addr show eth0").prints(&["10.99.0.77/24"]);
    client.run("exec fixed ip route").prints(&["default via 10.99.0.254"]);
    client
        .run("run --name late --network back --ip 10.99.0.77 busybox true")
        .fails_with(&["Address already in use"]);
    client
        .run("run --network back --ip 10.98.0.7 busybox true")
        .fails_with(&["no configured subnet contains"]);
    client.run("run --network front --ip 10.98.0.7 busybox true").fails_with(&["user configured subnets"]);
    client.run("rm -f late fixed").success();
    client
        .run("run -d --name two --network name=front,alias=both --network back busybox sleep 1000")
        .success();
    client
        .run("inspect two --format '{{json .NetworkSettings.Networks}}'")
        .prints(&["\"back\"", "\"front\""]);
    client.run("exec two ls /sys/class/net").prints(&["eth0", "eth1"]);
    client.run("rm -f two").success();
}

fn ports_are_published(client: Client<'_>) {
    let address = client.lab.address(client.host);
    client
        .run(&format!(
            "run -d --name shown --network front -p 127.0.0.1:8055:80 -p {address}:8056:80 {SERVER}"
        ))
        .success();
    let page = client.run("inspect shown --format '{{.Config.Hostname}}'").success();
    client.wait_for_response(8055, &page);
    client.run("port shown").prints(&["80/tcp -> 127.0.0.1:8055", &format!("80/tcp -> {address}:8056")]);
    let fetch = |target: &str| client.lab.sh(client.host, &format!("curl -s -m 2 http://{target}/")).stdout;
    assert_eq!(client.lab.sh(client.host, &format!("curl -sS -m 60 http://{address}:8056/")).success(), page);
    assert_eq!((fetch(&format!("{address}:8055")), fetch("127.0.0.1:8056")), (String::new(), String::new()));
    client.run("rm -f shown").success();
    assert_eq!(fetch("127.0.0.1:8055"), "");
}

fn networks_are_removed(client: Client<'_>) {
    client.run("network rm front").fails_with(&["network front has active endpoints", "name:\"web\""]);
    client.run("network prune -f").success();
    client.run("network inspect front back inner").success();
    client.run("rm -f web near far usual shut").success();
    client.run("network rm inner").prints(&["inner"]);
    client.run("network prune -f --filter label=tier=a").prints(&["front"]);
    client.run("network prune -f").prints(&["back"]);
    let remaining = client.run("network ls --filter driver=bridge --format '{{.Name}}'").success();
    assert_eq!(remaining, "bridge");
    let links = client.lab.sh(client.host, "ip -br link").success();
    assert!(!links.contains("mine0") && !links.contains("br-"), "{links}");
}

/// Networks and names survive a restart of the daemon, and containers on them are not interrupted.
fn daemon_is_killed(lab: &Lab, client: Client<'_>) {
    client.run("network create stays").success();
    client.run(&format!("run -d --name web --network stays -p 8057:80 {SERVER}")).success();
    client.run("run -d --name near --network stays busybox sleep 1000").success();
    client.wait_until_reachable("near", "web");
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the daemon answers", || client.run("ps").into_result().map(drop));

    client.wait_until_reachable("near", "web");
    client.wait_for_response(8057, "");
    client.run("run --rm --network stays busybox timeout 60 wget -q -O - http://web/").success();
    client.run("network rm stays").fails_with(&["has active endpoints"]);
    client.run("rm -f web near").success();
    client.run("network rm stays").success();
}

#[test]
fn containers_communicate_over_ipv6() {
    let lab = Lab::start("ipv6", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    docker.run("network create --ipv6 --internal --subnet fd00:7::/64 inner").success();
    drover.run("network create --ipv6 front").success();
    drover
        .run("network inspect front --format '{{.EnableIPv6}} {{json .IPAM.Config}}'")
        .prints(&["true", "::/64"]);

    docker.run(&format!("run -d --name web --network front -p [::1]:8058:80 {SERVER}")).success();
    drover.run("network connect --ip6 fd00:7::77 inner web").success();
    drover.run("run -d --name near --network inner busybox sleep 1000").success();

    let template = "{{.NetworkSettings.Networks.front.GlobalIPv6Address}}";
    let address = docker.run(&format!("inspect web --format '{template}'")).success();
    assert!(address.starts_with("fd") && address.ends_with("::2"), "{address}");
    docker.run("exec web cat /etc/hosts").prints(&[&address]);
    docker.run("network inspect inner").prints(&["fd00:7::77/64"]);
    docker.run("port web").prints(&["80/tcp -> [::1]:8058"]);
    docker
        .run("run --rm --network inner --ip6 fd00:7::77 busybox true")
        .fails_with(&["Address already in use"]);
    let without_ipv6 =
        "run --rm --network front --sysctl net.ipv6.conf.all.disable_ipv6=1 busybox cat /etc/hosts";
    assert!(!docker.run(without_ipv6).success().contains(address.trim_end_matches('2')));
    let assert_reachable = || {
        docker.wait_until_reachable("near", "[fd00:7::77]");
        docker.run("exec near nslookup -type=aaaa web. 127.0.0.11").prints(&["fd00:7::77"]);
        docker.run("exec near nslookup fd00:7::77 127.0.0.11").prints(&["web.inner"]);
        lab.sh("m1", "curl -gfsS -m 10 --noproxy '*' 'http://[::1]:8058/'").success();
    };
    assert_reachable();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the daemon answers", || docker.run("ps").into_result().map(drop));
    assert_reachable();
    docker.run("rm -f web near").success();
    docker.run("network rm front inner").success();
}
