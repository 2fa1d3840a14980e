//! Tests of user-defined and cluster networks, and of DNS on them.

use engine::ErrorKind;
use engine_json::NetworkCreate;
use engine_json::container::{EndpointSettings, NetworkConnect, NetworkDisconnect};
use serde_json::{Value, json};

use crate::host::TestHost;

const SLEEP: &str = "exec busybox sleep 1000";

fn network(host: &TestHost, name: &str, fields: Value) -> String {
    let mut body = json!({ "Name": name });
    body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let create: NetworkCreate = engine_json::decode(body.to_string().as_bytes()).unwrap();
    let local_networks = host.dependencies().local_networks;
    host.block_on(local_networks.create(create)).unwrap().inspect.id.clone()
}

fn on_network(name: &str, settings: Value) -> Value {
    json!({ "HostConfig": { "NetworkMode": name }, "NetworkingConfig": { "EndpointsConfig": { name: settings } } })
}

fn connect(host: &TestHost, network: &str, container: &str, alias: &str) -> Result<(), engine::Error> {
    let aliases = if alias.is_empty() { Vec::new() } else { vec![alias.to_owned()] };
    let endpoint_config = Some(EndpointSettings { aliases, ..EndpointSettings::default() });
    let body = NetworkConnect { container: container.to_owned(), endpoint_config };
    host.block_on(host.engine().connect(network, body))
}

fn disconnect(host: &TestHost, network: &str, container: &str) -> Result<(), engine::Error> {
    let body = NetworkDisconnect { container: container.to_owned(), force: false };
    host.block_on(host.engine().disconnect(network, body))
}

/// Executes a shell command in a container and returns its output.
fn sh(host: &TestHost, container: &str, line: &str) -> String {
    let body = json!({ "AttachStdout": true, "AttachStderr": true, "Cmd": ["sh", "-c", line] });
    let body = engine_json::decode(body.to_string().as_bytes()).unwrap();
    let exec = host.engine().exec_create(container, body).unwrap();
    let start = engine_json::container::ExecStart::default();
    let session = host.block_on(host.engine().exec_start(&exec.id, start)).unwrap().unwrap();
    host.attach_client(session).read_to_end()
}

/// Returns the address to which a name resolves in a container, or an empty string.
fn resolve(host: &TestHost, container: &str, name: &str) -> String {
    let output = sh(host, container, &format!("busybox nslookup {name} 127.0.0.11 2>&1 | grep -A9 ^Name"));
    output.split_whitespace().filter(|word| word.parse::<std::net::Ipv4Addr>().is_ok()).collect()
}

fn address(host: &TestHost, container: &str, network: &str) -> String {
    host.inspect(container).network_settings.networks[network].ip_address.clone()
}

pub fn containers_find_each_other_on_their_networks(host: &TestHost) {
    network(host, "front", json!({}));
    network(host, "back", json!({}));
    let web = host.run("web", SLEEP, on_network("front", json!({ "Aliases": ["www"] })));
    host.run("client", SLEEP, on_network("front", json!({})));
    host.run("other", SLEEP, on_network("back", json!({})));

    let web_address = address(host, "web", "front");
    for name in ["web", "www", &web[..12], "web.front", "WEB"] {
        assert_eq!(resolve(host, "client", name), web_address, "{name}");
        assert_eq!(resolve(host, "other", name), "", "{name}");
    }
    let resolver = sh(host, "client", "cat /etc/resolv.conf");
    assert!(resolver.contains("nameserver 127.0.0.11") && resolver.contains("ndots:0"), "{resolver}");
    let settings = host.inspect("web").network_settings.networks["front"].clone();
    assert_eq!(settings.aliases, ["www"]);
    assert_eq!(settings.dns_names, ["web", "www", &web[..12]]);
    assert!(settings.endpoint_id.len() == 64 && !settings.gateway.is_empty() && settings.ip_prefix_len == 16);
    host.block_on(host.engine().rename("web", "server")).unwrap();
    assert_eq!(
        (resolve(host, "client", "server"), resolve(host, "client", "web")),
        (web_address, String::new())
    );
    host.stop("server");
    assert_eq!(resolve(host, "client", "server"), "");
    let stopped = host.inspect("server").network_settings.networks["front"].clone();
    assert_eq!((stopped.ip_address.as_str(), stopped.endpoint_id.as_str()), ("", ""));
}

pub fn networks_are_connected_and_disconnected(host: &TestHost) {
    network(host, "front", json!({}));
    network(host, "back", json!({}));
    host.run("web", SLEEP, on_network("front", json!({})));
    host.run("client", SLEEP, json!({ "HostConfig": { "NetworkMode": "bridge" } }));
    host.create("later", SLEEP, json!({ "HostConfig": { "NetworkMode": "bridge" } }));
    for container in ["client", "later"] {
        connect(host, "back", container, "guest").unwrap();
    }

    connect(host, "back", "web", "shop").unwrap();
    let web_address = address(host, "web", "back");
    assert_eq!(resolve(host, "client", "shop"), web_address);
    assert_eq!(resolve(host, "web", "guest"), address(host, "client", "back"));
    let resolver = sh(host, "client", "cat /etc/resolv.conf");
    assert!(resolver.contains("nameserver 127.0.0.11"), "{resolver}");
    let error = connect(host, "back", "web", "").unwrap_err();
    assert_eq!(
        (error.kind(), error.message()),
        (ErrorKind::Forbidden, "endpoint with name web already exists in network back")
    );
    connect(host, "back", "later", "renamed").unwrap();
    host.start("later");
    assert_eq!(host.inspect("later").network_settings.networks["back"].aliases, ["renamed"]);
    assert_eq!(resolve(host, "later", "shop"), web_address);
    let networks = host.inspect("later").network_settings.networks;
    assert_eq!(networks.keys().collect::<Vec<_>>(), ["back", "bridge"]);
    host.restart_daemon();
    assert_eq!(
        (resolve(host, "later", "shop"), address(host, "web", "back")),
        (web_address.clone(), web_address)
    );

    disconnect(host, "back", "web").unwrap();
    assert_eq!(resolve(host, "later", "shop"), "");
    assert_eq!(host.inspect("web").network_settings.networks.keys().collect::<Vec<_>>(), ["front"]);
    let error = disconnect(host, "back", "web").unwrap_err();
    assert!(
        error.kind() == ErrorKind::Forbidden && error.message().contains("is not connected to network back")
    );
    let links = sh(host, "web", "ls /sys/class/net");
    assert_eq!(links.split_whitespace().collect::<Vec<_>>(), ["eth0", "lo"]);
    for (network, expected) in [("host", "connected to host network"), ("none", "private (none) mode")] {
        assert!(connect(host, network, "web", "").unwrap_err().message().contains(expected));
    }
    assert_eq!(connect(host, "nowhere", "web", "").unwrap_err().kind(), ErrorKind::NotFound);
}

pub fn containers_are_only_on_the_named_networks(host: &TestHost) {
    network(host, "inner", json!({ "Internal": true }));
    network(host, "back", json!({}));
    let config_with = |endpoints: Value| {
        json!({
            "HostConfig": { "NetworkMode": "default" },
            "NetworkingConfig": { "EndpointsConfig": endpoints },
            "MacAddress": "02:42:00:00:00:07",
        })
    };
    host.run("one", SLEEP, config_with(json!({ "inner": {} })));
    host.run("two", SLEEP, config_with(json!({ "inner": {}, "back": {} })));

    for (name, networks, links) in
        [("one", &["inner"][..], &["eth0", "lo"][..]), ("two", &["back", "inner"], &["eth0", "eth1", "lo"])]
    {
        let endpoints = host.inspect(name).network_settings.networks;
        assert_eq!(endpoints.keys().collect::<Vec<_>>(), networks, "{name}");
        assert_eq!(endpoints[networks[0]].mac_address, "02:42:00:00:00:07", "{name}");
        let interfaces = sh(host, name, "ls /sys/class/net");
        assert_eq!(interfaces.split_whitespace().collect::<Vec<_>>(), links, "{name}");
    }
    assert_eq!(sh(host, "one", "busybox ip route").matches("default").count(), 0, "nothing leads out");
}

pub fn container_with_networking_disabled_has_only_loopback(host: &TestHost) {
    network(host, "front", json!({}));
    let endpoints = json!({ "front": {} });
    for (name, mode, endpoints) in
        [("bridged", "default", json!({})), ("shared", "host", json!({})), ("named", "front", endpoints)]
    {
        let config = json!({
            "NetworkDisabled": true,
            "HostConfig": { "NetworkMode": mode },
            "NetworkingConfig": { "EndpointsConfig": endpoints },
        });
        host.run(name, SLEEP, config);

        assert_eq!(sh(host, name, "ls /sys/class/net").trim(), "lo", "{name}");
        assert!(host.inspect(name).network_settings.networks.is_empty(), "{name}");
        let error = connect(host, "front", name, "").unwrap_err();
        assert!(error.message().contains("has its network disabled"), "{error}");
    }
}

pub fn containers_get_the_requested_addresses(host: &TestHost) {
    let ipam = json!({ "IPAM": { "Config": [{ "Subnet": "10.123.7.0/24" }] } });
    let id = network(host, "front", ipam);
    network(host, "plain", json!({}));
    let with_address = |address: &str| json!({ "IPAMConfig": { "IPv4Address": address } });
    host.run("web", SLEEP, on_network("front", with_address("10.123.7.77")));
    host.create("second", SLEEP, on_network("front", with_address("10.123.7.77")));

    assert_eq!(address(host, "web", "front"), "10.123.7.77");
    let error = host.block_on(host.engine().start("second")).unwrap_err();
    assert_eq!((error.kind(), error.message()), (ErrorKind::Forbidden, "Address already in use"));
    for (network, requested, expected) in [
        ("front", "10.9.9.9", "no configured subnet contains IP address 10.9.9.9"),
        ("plain", "10.123.7.8", "only when connecting to networks with user configured subnets"),
        ("nowhere", "10.123.7.8", "network nowhere not found"),
    ] {
        let mut body = on_network(network, with_address(requested));
        body["Image"] = json!("busybox");
        let body = engine_json::decode(body.to_string().as_bytes()).unwrap();
        let error = host.block_on(host.engine().create(Some("third"), body)).unwrap_err();
        assert!(error.message().contains(expected), "{error}");
    }
    let local_networks = host.dependencies().local_networks;
    let error = host.block_on(local_networks.remove(&id)).unwrap_err();
    assert!(matches!(error, local_network::Error::InUse { .. }), "{error}");
    host.stop("web");
    host.start("second");
    host.remove("second");
    host.block_on(local_networks.remove(&id)).unwrap();
    let error = host.block_on(host.engine().start("web")).unwrap_err();
    assert_eq!(error.message(), "network front not found");
}

pub fn ports_are_published_on_the_host_binding_address_of_the_network(host: &TestHost) {
    let options = json!({ "Options": { "com.docker.network.bridge.host_binding_ipv4": "127.0.0.1" } });
    network(host, "near", options);
    network(host, "inner", json!({ "Internal": true }));
    let ports = json!({ "80/tcp": [{ "HostPort": "18090" }], "81/tcp": [{ "HostIp": "0.0.0.0", "HostPort": "18091" }] });
    let on = |name: &str| json!({ "HostConfig": { "NetworkMode": name, "PortBindings": ports.clone() } });
    let published_ports = |name: &str| {
        let ports = host.inspect(name).network_settings.ports;
        let bindings = ports.into_values().flatten().flatten();
        bindings.map(|binding| format!("{}:{}", binding.host_ip, binding.host_port)).collect::<Vec<_>>()
    };
    host.run("web", SLEEP, on("near"));
    host.run("shut", SLEEP, on("inner"));

    assert_eq!(published_ports("web"), ["127.0.0.1:18090", "0.0.0.0:18091"]);
    assert!(published_ports("shut").is_empty(), "nothing leads into a network without a way out");
    host.stop("web");
    connect(host, "near", "shut", "").unwrap();
    assert_eq!(published_ports("shut"), ["127.0.0.1:18090", "0.0.0.0:18091"]);
    disconnect(host, "near", "shut").unwrap();
    assert!(published_ports("shut").is_empty());
    host.start("web");
}

pub fn containers_join_networks_of_the_cluster(host: &TestHost) {
    let ports = json!({ "80/tcp": [{ "HostPort": "18092" }] });
    let mut body = on_network("shared", json!({ "Aliases": ["www"] }));
    body["HostConfig"]["PortBindings"] = ports;
    let web = host.run("web", "exec busybox nc -ll -p 80 -e echo here", body);
    host.run("client", SLEEP, json!({ "HostConfig": { "NetworkMode": "bridge" } }));
    let request = |client: &str, address: &str| {
        sh(host, client, &format!("busybox nc -w 1 {address} 80 </dev/null 2>/dev/null"))
    };

    let attached = host.cluster().state().attached.clone();
    let (web_address, attachment) = attached.iter().next().unwrap();
    let web_address = web_address.to_string();
    assert_eq!(
        (&attachment.container, attachment.names.as_slice()),
        (&web, &["web".into(), "www".into(), web[..12].into()][..])
    );
    let endpoint = host.inspect("web").network_settings.networks["shared"].clone();
    assert_eq!(
        (&endpoint.ip_address, endpoint.ip_prefix_len, endpoint.gateway.as_str()),
        (&web_address, 24, "")
    );
    let routes = sh(host, "web", "busybox ip route");
    assert!(routes.contains("default via") && routes.contains("10.99.0.0/24"), "{routes}");
    assert_eq!(sh(host, "web", "busybox ip -o -4 addr | busybox wc -l").trim(), "3");
    let output = std::process::Command::new("busybox").args(["nc", "-w", "1", "127.0.0.1", "18092"]).output();
    assert_eq!(String::from_utf8(output.unwrap().stdout).unwrap().trim(), "here");

    assert_eq!(request("client", &web_address).trim(), "", "another network does not lead there");
    connect(host, "shared", "client", "").unwrap();
    assert_eq!(request("client", &web_address).trim(), "here");
    assert_eq!(host.cluster().state().attached.len(), 2);
    disconnect(host, "shared", "client").unwrap();
    assert_eq!(request("client", &web_address).trim(), "");
    host.block_on(host.engine().rename("web", "server")).unwrap();
    assert_eq!(host.cluster().state().attached.values().next().unwrap().names[0], "server");
    let error = connect(host, "shut", "client", "").unwrap_err();
    assert_eq!(error.message(), "Could not attach to network shut: network shut not manually attachable");
    for name in ["server", "client"] {
        host.remove(name);
    }
    assert!(host.cluster().state().attached.is_empty(), "its places are given back");
    host.block_on(async { host.cluster().apply_overlay(false).await });
}

pub fn restart_on_a_cluster_network_waits_for_a_manager(host: &TestHost) {
    let mut body = on_network("shared", json!({}));
    body["HostConfig"]["RestartPolicy"] = json!({ "Name": "always" });
    host.run("web", SLEEP, body);
    let pid = host.inspect("web").state.pid;

    host.cluster().state().is_unreachable = true;
    let id = host.create("late", SLEEP, on_network("shared", json!({})));
    let error = host.block_on(host.engine().start(&id)).unwrap_err();
    assert!(std::process::Command::new("kill").args(["-9", &pid.to_string()]).status().unwrap().success());
    host.wait_until("its restart fails", || !host.inspect("web").state.error.is_empty());
    assert_eq!(host.inspect("web").state.status, "restarting");
    host.cluster().state().is_unreachable = false;

    host.wait_until("it runs again", || host.inspect("web").state.status == "running");
    assert_eq!(
        (error.kind(), error.message()),
        (ErrorKind::Unavailable, "Could not attach to network shared: no manager answers")
    );
    host.remove("web");
    host.block_on(async { host.cluster().apply_overlay(false).await });
}
