//! Endpoints of standalone containers: links, options, and re-creation from an inspected endpoint.

use serde_json::{Value, json};

use crate::support::{Client, Lab, eventually};

const SLEEP: &str = "busybox sleep 1000";

#[test]
fn endpoints_have_links_and_options() {
    let lab = Lab::start("endpoints", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");

    links_on_the_default_bridge(docker);
    options_take_effect(drover);
    inspected_endpoints_are_accepted(docker);
    links_on_networks(docker);
    ids_and_prune_events_are_shown(drover);
}

fn address(client: Client<'_>, container: &str) -> String {
    let template = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    client.run(&format!("inspect {container} --format '{template}'")).success()
}

fn links_on_the_default_bridge(client: Client<'_>) {
    client.run("create --link db busybox true").fails_with(&["could not get container for db"]);
    client.run(&format!("run -d --name db --hostname box --expose 5432 -e USER=admin {SLEEP}")).success();

    // The daemon updates the generated files although the container cannot.
    client.run(&format!("run -d --name app --read-only --link db:sql {SLEEP}")).success();
    for file in ["hosts", "hostname", "resolv.conf"] {
        client.run(&format!("exec app touch /etc/{file}")).fails_with(&["Read-only file system"]);
    }

    let first = address(client, "db");
    client.run("exec app cat /etc/hosts").prints(&[&format!("{first}\tsql box db")]);
    client.run("exec app env").prints(&[&format!("SQL_PORT=tcp://{first}:5432"), "SQL_ENV_USER=admin"]);
    client.run("inspect app --format '{{json .HostConfig.Links}}'").prints(&[r#"["/db:/app/sql"]"#]);
    client.run("restart -t 0 db").success();
    let hosts = client.run("exec app grep sql /etc/hosts").success();
    assert_eq!(hosts, format!("{}\tsql box db", address(client, "db")));
    client.run("stop -t 0 db app").success();
    client.run("start app").fails_with(&["Cannot link to a non running container: /db AS /app/sql"]);
    client.run("rm --link app").fails_with(&["removing a link is not supported"]);
    client.run("rm db app").success();
}

fn links_on_networks(client: Client<'_>) {
    let look_up = |container: &str| client.run(&format!("exec {container} nslookup -type=a sql. 127.0.0.11"));
    client.run("network create --internal front").success();
    // The target need not exist yet.
    client.run(&format!("run -d --name app --network front --link db:sql {SLEEP}")).success();
    client.run(&format!("run -d --name db --network front {SLEEP}")).success();
    client.run(&format!("run -d --name late --network front {SLEEP}")).success();
    let db = address(client, "db");

    look_up("app").prints(&[&db]);
    assert!(!look_up("late").stdout.contains(&db));
    client.run("network disconnect front late").success();
    client.run("network connect --link db:sql front late").success();
    look_up("late").prints(&[&db]);
    client.lab.run_lab("kill", &["--daemon", "m1"]).success();
    client.lab.run_lab("start", &["m1"]).success();
    eventually("the daemon answers", || client.run("ps").into_result().map(drop));
    look_up("app").prints(&[&db]);
    client.run("rm -f app db late").success();
}

fn options_take_effect(client: Client<'_>) {
    client.run("network create side").success();
    client.run(&format!("run -d --name options --link-local-ip 169.254.0.7 {SLEEP}")).success();

    client
        .run(
            "network connect --gw-priority 1 --driver-opt com.docker.network.endpoint.ifname=side0 --driver-opt \
             com.docker.network.endpoint.sysctls=net.ipv4.conf.IFNAME.arp_ignore=2 side options",
        )
        .success();

    client.run("exec options ip addr show eth0").prints(&["169.254.0.7/16"]);
    assert_eq!(client.run("exec options cat /proc/sys/net/ipv4/conf/side0/arp_ignore").success(), "2");
    client.run("exec options sh -c 'ip route | grep ^default'").prints(&["side0"]);
    client
        .run("create --network name=side,driver-opt=speed=9 busybox true")
        .fails_with(&["driver option speed"]);
    client.run("rm -f options").success();
}

/// Re-creates a container as Watchtower and Portainer do.
fn inspected_endpoints_are_accepted(client: Client<'_>) {
    let endpoints = |container: &str| -> Value {
        let template = "{{json .NetworkSettings.Networks}}";
        serde_json::from_str(&client.run(&format!("inspect {container} --format '{template}'")).success())
            .unwrap()
    };
    client.run("network create --driver overlay --attachable wide").success();
    client.run(&format!("run -d --name old --network wide --network side {SLEEP}")).success();
    let inspected = endpoints("old");
    let verbose = client.run("network inspect --verbose wide").success();
    assert!(verbose.contains(r#""VIP": """#), "{verbose}");
    client.run("rm -f old").success();

    let body = json!({"Image": "busybox", "Cmd": ["sleep", "1000"], "HostConfig": {"NetworkMode": "wide"},
        "NetworkingConfig": {"EndpointsConfig": inspected}});
    let (socket, url) = (client.lab.socket(client.host), "http://localhost/v1.25/containers/create?name=new");
    let curl = format!("curl -sS -H Content-Type:application/json --unix-socket {}", socket.display());
    client.lab.sh(client.host, &format!("{curl} -d '{body}' '{url}'")).prints(&["\"Id\""]);
    client.run("start new").success();

    for (network, endpoint) in endpoints("new").as_object().unwrap() {
        let address: std::net::Ipv4Addr = endpoint["IPAddress"].as_str().unwrap().parse().unwrap();
        let derived = address.octets().map(|byte| format!("{byte:02x}")).join(":");
        assert_eq!(endpoint["MacAddress"], format!("02:42:{derived}"), "{network}");
    }
    client.run("rm -f new").success();
}

fn ids_and_prune_events_are_shown(client: Client<'_>) {
    let id = client.run("network create unused").success();
    assert_eq!(client.run("network inspect unused --format '{{.ID}}'").success(), id);

    client.run("network prune -f").prints(&["unused"]);

    client.run("events --since 10m --until 0s --filter type=network").prints(&["network prune"]);
}
