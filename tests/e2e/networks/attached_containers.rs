//! Standalone containers that are attached to networks of the cluster, from any host and with both clients, and the
//! removal of their attachments.

use crate::support::{Client, CommandOutput, Lab, Service, eventually};

/// An HTTP server that responds with the hostname of its container.
const SERVER: &str = "busybox sh -c 'mkdir /www; hostname >/www/index.html; exec httpd -f -p 80 -h /www'";

#[test]
fn containers_join_networks_of_the_cluster() {
    let lab = Lab::start_for_faults("attached", 1, 1);
    let [m1_drover, m1_docker] = Client::both(&lab, "m1");
    let [w1_drover, w1_docker] = Client::both(&lab, "w1");
    for client in [m1_drover, w1_drover] {
        client.load("busybox");
    }
    m1_docker.run("network create --driver overlay --subnet 10.78.0.0/24 --attachable open").success();
    m1_drover.run("network create --driver overlay --subnet 10.79.0.0/30 --attachable tiny").success();
    m1_drover.run("network create --driver overlay shut").success();
    let replica_flags = "--replicas 2 --replicas-max-per-node 1";
    let web = Service::create_with_quick_stop(
        &lab,
        "m1",
        "web",
        &format!("{replica_flags} --network open {SERVER}"),
    );

    w1_docker
        .run(&format!("run -d --name guest --network open --network-alias visitor -p 8091:80 {SERVER}"))
        .success();
    m1_drover
        .run(&format!("run -d --name home --restart always --network open --ip 10.78.0.77 {SERVER}"))
        .success();
    web.wait_until_running(2);
    all_reach_each_other(&lab, w1_docker);
    containers_are_listed_on_all_hosts(m1_docker, w1_docker);
    invalid_attachments_are_refused(m1_drover, w1_docker);
    running_containers_join_and_leave(w1_drover, w1_docker, m1_drover);
    attachments_survive_daemons_and_end_with_containers(&lab, m1_docker, w1_drover);
    containers_are_attached_again_after_a_rejoin(&lab, m1_drover, w1_drover);
    for (client, name) in [(w1_docker, "guest"), (m1_drover, "home")] {
        client.run(&format!("rm -f {name}")).success();
    }
    web.remove();
    for name in ["open", "tiny", "shut"] {
        eventually("the network is free", || m1_docker.run(&format!("network rm {name}")).into_result());
    }
    lab.wait_until_clean();
}

#[test]
fn network_names_take_precedence_over_id_prefixes() {
    let lab = Lab::start("netprefix", 1, 1);
    let [on_m1, on_w1] = ["m1", "w1"].map(|host| Client::both(&lab, host)[0]);
    let id = on_w1.run("network create private").success();
    let [attachable, not_attachable, removed, prefix] = [5, 13, 7, 8].map(|length| &id[..length]);
    let overlay = on_m1.run(&format!("network create --driver overlay --attachable {attachable}")).success();
    on_m1.run(&format!("network create --driver overlay {not_attachable}")).success();
    on_w1.run(&format!("network create {removed}")).success();
    on_w1.run(&format!("create --name stopped --network {removed} drover/whoami")).success();
    on_w1.run(&format!("network rm {removed}")).success();

    on_w1.run("start stopped").fails_with(&["not found"]);
    on_w1
        .run(&format!("create --network {not_attachable} drover/whoami"))
        .fails_with(&["not manually attachable"]);
    on_w1.run(&format!("create --name box --network {prefix} drover/whoami")).success();
    for name in [attachable, not_attachable] {
        on_w1.run(&format!("network rm {name}")).fails_with(&["not found"]);
        on_w1.run(&format!("network disconnect {name} box")).fails_with(&["is not connected"]);
    }
    on_w1.run(&format!("network disconnect {prefix} box")).success();
    on_w1.run(&format!("network connect {not_attachable} box")).fails_with(&["not manually attachable"]);
    on_w1.run(&format!("network connect {attachable} box")).success();
    let networks = "inspect --format '{{range $name, $_ := .NetworkSettings.Networks}}{{$name}}{{end}}' box";
    assert_eq!(on_w1.run(networks).success(), attachable);
    on_w1.run(&format!("network disconnect {} box", &overlay[..12])).success();
    predefined_networks_have_id_prefixes(on_w1);
    shared_prefix_is_ambiguous(on_m1, on_w1);

    lab.run_lab("kill", &["--daemon", "m1"]).success();
    on_w1.run(&format!("network rm {prefix}")).fails_with(&["use a full ID"]);
    on_w1.run(&format!("network rm {}", &id[..12])).success();
}

fn predefined_networks_have_id_prefixes(client: Client<'_>) {
    let [bridge, host] = ["bridge", "host"]
        .map(|name| client.run(&format!("network ls --quiet --filter name={name}")).success());
    client.run(&format!("run --detach --name bridged --network {bridge} drover/whoami")).success();
    client
        .run("network inspect --format '{{range .Containers}}{{.Name}}{{end}}' bridge")
        .prints(&["bridged"]);
    client.run("rm --force bridged").success();
    client.run(&format!("create --network {host} drover/whoami")).fails_with(&["network host: use its name"]);
    // Their IDs have a common beginning.
    client.run(&format!("create --network {} drover/whoami", &bridge[..8])).fails_with(&["is ambiguous"]);
}

fn shared_prefix_is_ambiguous(on_m1: Client<'_>, on_w1: Client<'_>) {
    let local = on_w1.run("network ls --quiet --filter scope=local").success();
    let mut overlays = (0..999).map(|number| {
        on_m1.run(&format!("network create --driver overlay --attachable other-{number}")).success()
    });
    let overlay = overlays.find(|overlay| local.lines().any(|id| id[..1] == overlay[..1])).unwrap();

    for command in ["create --network PREFIX drover/whoami", "network rm PREFIX"] {
        on_w1.run(&command.replace("PREFIX", &overlay[..1])).fails_with(&["is ambiguous"]);
    }
}

/// Runs a shell command in a container.
fn exec_shell(client: Client<'_>, container: &str, line: &str) -> CommandOutput {
    client.lab.run(client.host, &[client.program, "exec", container, "sh", "-c", line])
}

/// Waits until a container receives a response from another one by its name, and returns the response.
fn wait_until_reachable(client: Client<'_>, container: &str, name: &str) -> String {
    let line = format!("printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 2 {name} 80 | grep '^[0-9a-f]*$'");
    eventually(&format!("{container} reaches {name}"), || exec_shell(client, container, &line).into_result())
        .0
}

fn all_reach_each_other(lab: &Lab, on_w1: Client<'_>) {
    let on_m1 = Client { host: "m1", ..on_w1 };
    let hostname = on_w1.run("inspect --format '{{.Config.Hostname}}' guest").success();
    for name in ["guest", "visitor"] {
        assert_eq!(wait_until_reachable(on_m1, "home", name), hostname);
    }
    for name in ["home", "web", "tasks.web"] {
        wait_until_reachable(on_w1, "guest", name);
    }
    exec_shell(on_w1, "guest", "nslookup home").prints(&["10.78.0.77"]);
    let task = lab.drover("m1", "ps -q --filter label=com.docker.swarm.service.name=web").success();
    assert_eq!(wait_until_reachable(on_m1, &task, "visitor"), hostname);
    on_w1.wait_for_response(8091, &hostname);
}

fn containers_are_listed_on_all_hosts(on_m1: Client<'_>, on_w1: Client<'_>) {
    let names = "{{range .Containers}}{{.Name}} {{end}}";
    on_w1.run("network ls --format '{{.Name}} {{.Driver}} {{.Scope}}'").prints(&["open overlay swarm"]);
    on_w1.run(&format!("network inspect --format '{names}' open")).prints(&["guest", "web."]);
    on_m1.run(&format!("network inspect --format '{names}' open")).prints(&["home", "web."]);
    on_m1.run("network inspect --verbose open").prints(&["\"guest\"", "10.78.0.77"]);
    on_m1.run("network rm open").fails_with(&["in use by"]);
}

fn invalid_attachments_are_refused(on_m1: Client<'_>, on_w1: Client<'_>) {
    let not_attachable = "Could not attach to network shut: rpc error: code = PermissionDenied desc = network shut not manually attachable";
    on_m1.run("run --rm --network tiny -d --name last busybox sleep 1000").success();
    for client in [on_m1, on_w1] {
        for (flags, error) in [
            ("--network shut", not_attachable),
            ("--network nothing", "network nothing not found"),
            ("--network open --ip 10.78.0.77", "Address already in use"),
            ("--network open --ip 10.1.1.1", "no configured subnet contains IP address 10.1.1.1"),
            ("--network tiny", "no free address"),
        ] {
            client.run(&format!("run --rm --name refused {flags} busybox true")).fails_with(&[error]);
        }
        assert_eq!(client.run("ps -aq --filter name=refused").success(), "", "{}", client.program);
    }
    on_m1.run("rm -f last").success();
    on_m1.run("run --rm --network tiny busybox true").success();
}

fn running_containers_join_and_leave(drover: Client<'_>, docker: Client<'_>, on_m1: Client<'_>) {
    for (client, name) in [(drover, "one"), (docker, "two")] {
        client.run(&format!("run -d --name {name} {SERVER}")).success();
        client.run(&format!("network connect --alias late-{name} open {name}")).success();
        wait_until_reachable(on_m1, "home", &format!("late-{name}"));
        wait_until_reachable(client, name, "web");
        client
            .run(&format!("network connect open {name}"))
            .fails_with(&["already exists in network open", "is already attached to network"]);
        client.run(&format!("network disconnect open {name}")).success();
        eventually("its name no longer resolves", || {
            match exec_shell(on_m1, "home", &format!("nslookup late-{name}")) {
                output if output.is_success() => Err(format!("{output:?}")),
                _ => Ok(()),
            }
        });
        client
            .run(&format!("network disconnect open {name}"))
            .fails_with(&["is not connected to network open"]);
        client.run(&format!("rm -f {name}")).success();
    }
}

fn attachments_survive_daemons_and_end_with_containers(lab: &Lab, on_m1: Client<'_>, on_w1: Client<'_>) {
    let container = on_w1.run(&format!("run -d --name brief --network open {SERVER}")).success();
    let pid = on_w1.run(&format!("inspect --format '{{{{.State.Pid}}}}' {container}")).success();
    wait_until_reachable(on_m1, "home", "brief");
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    wait_until_reachable(on_m1, "home", "guest");
    lab.sh("w1", &format!("kill -9 {pid}")).success();
    lab.run_lab("start", &["w1"]).success();
    eventually("the address of a container that exited while the daemon was down is released", || {
        let networks = on_m1.run("network inspect --verbose open").into_result()?;
        if networks.contains("\"brief\"") { Err(networks) } else { Ok(()) }
    });
    wait_until_reachable(on_w1, "guest", "web");
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    on_w1
        .run("run --rm --network open busybox true")
        .fails_with(&["no manager of the cluster can be reached"]);
    lab.run_lab("start", &["m1"]).success();
    let get_pid = || on_m1.run("inspect --format '{{.State.Pid}}' home").into_result();
    let (pid, _) = eventually("the daemon is back", get_pid);
    lab.sh("m1", &format!("kill -9 {pid}")).success();
    eventually("it is restarted", || {
        let now = get_pid()?;
        if now == pid || now == "0" { Err(now) } else { Ok(()) }
    });
    wait_until_reachable(on_w1, "guest", "home");
    exec_shell(on_w1, "guest", "nslookup home").prints(&["10.78.0.77"]);
    on_w1.run("rm -f brief").success();
}

/// While their node is outside of the cluster, the addresses of `moved` and `fixed` are taken, but not that of `guest`.
fn containers_are_attached_again_after_a_rejoin(lab: &Lab, on_m1: Client<'_>, on_w1: Client<'_>) {
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    let address = |name: &str| on_w1.run(&format!("inspect --format '{format}' {name}")).success();
    let hostname = |client: Client<'_>, name: &str| exec_shell(client, name, "hostname").success();
    on_w1.run(&format!("run -d --name moved --network open {SERVER}")).success();
    on_w1.run(&format!("run -d --name fixed --network open --ip 10.78.0.88 {SERVER}")).success();
    let [guest, moved, fixed] = ["guest", "moved", "fixed"].map(address);
    let instructions = lab.drover("m1", "swarm join-token worker").success();
    let join = instructions.lines().find_map(|line| line.find("swarm join ").map(|at| &line[at..])).unwrap();

    on_w1.run("swarm leave").success();
    assert_eq!(on_w1.run("inspect --format '{{json .NetworkSettings.Networks}}' moved").success(), "{}");
    on_m1.run("node rm -f w1").success();
    for (name, address) in [("first", &moved), ("second", &fixed)] {
        on_m1.run(&format!("create --name {name} --network open --ip {address} {SERVER}")).success();
        eventually("the address is free", || on_m1.run(&format!("start {name}")).into_result());
    }
    on_w1.run(join).success();

    for name in ["guest", "moved"] {
        assert_eq!(wait_until_reachable(on_m1, "home", name), hostname(on_w1, name));
        wait_until_reachable(on_w1, name, "web");
    }
    assert_eq!(address("guest"), guest);
    assert_ne!(address("moved"), moved);
    eventually("the container whose fixed address is taken is disconnected", || {
        let addresses = exec_shell(on_w1, "fixed", "ip address").into_result()?;
        if addresses.contains("10.78.0.") { Err(addresses) } else { Ok(()) }
    });
    for name in ["first", "second"] {
        assert_eq!(wait_until_reachable(on_w1, "guest", name), hostname(on_m1, name));
    }
    on_w1.run("rm -f moved fixed").success();
    on_m1.run("rm -f first second").success();
}
