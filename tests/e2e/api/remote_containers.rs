//! Commands on a manager for the containers of tasks on other nodes.

use std::fs;

use crate::support::{BackgroundProcess, Client, Lab, Service, eventually, eventually_prints};

#[test]
fn managers_reach_the_containers_of_all_tasks() {
    let lab = Lab::start_for_faults("remote", 3, 2);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    let script = "echo started; mkdir /data; exec sleep 1000";
    let flags = format!("--constraint node.role==worker busybox sh -c '{script}'");
    let service = Service::create_with_quick_stop(&lab, "m1", "shop_web", &flags);
    service.wait_until_running(1);
    let dir = tempfile::tempdir().unwrap();
    let large = dir.path().join("large");
    lab.sh("m1", &format!("head -c 20000000 /dev/urandom > {}", large.display())).success();

    for host in ["m1", "m2", "m3"] {
        for program in ["docker", "drover"] {
            let client = Client { lab: &lab, host, program };
            commands_work(client);
            let copied = dir.path().join("copied");
            client.run(&format!("cp {} shop_web.1:/data/large", large.display())).success();
            client.run(&format!("cp shop_web.1:/data/large {}", copied.display())).success();
            assert!(fs::read(&large).unwrap() == fs::read(&copied).unwrap(), "{program} cp on {host}");
            let pipe = format!("{program} exec -i shop_web.1 cat < {0} | cmp - {0}", large.display());
            lab.sh(host, &pipe).success();
        }
    }
    lab.docker("w1", "exec shop_web.1 true").fails_with(&["No such container: shop_web.1"]);
    lab.docker("m1", "exec shop_web.2 true").fails_with(&["No such container: shop_web.2"]);
    standalone_containers_belong_to_their_node(&lab);
    cluster_socket_covers_all_nodes(&lab);
    read_only_socket_hides_secrets(&lab);
    ports_are_forwarded(&lab);
    another_node_takes_over(&lab, &service);
    service.remove();
}

fn commands_work(client: Client<'_>) {
    client.run("exec shop_web.1 sh -c 'echo out; echo err >&2; exit 7'").fails_with(&["err"]);
    assert_eq!(client.run("exec shop_web.1 hostname").success().len(), 12);
    let id = client.run("inspect --format {{.Id}} shop_web.1").success();
    assert_eq!(client.run(&format!("exec {} echo by id", &id[..12])).success(), "by id");
    assert_eq!(eventually_prints(&["started"], || client.run("logs shop_web.1")), "started");
    client.run("top shop_web.1").prints(&["sleep 1000"]);
    client.run("stats --no-stream --format {{.PIDs}} shop_web.1").prints(&["1"]);
    let terminal =
        format!("script -qec '{} exec -it shop_web.1 sh -c \"stty size; tty\"' /dev/null", client.program);
    client.lab.sh(client.host, &terminal).prints(&["/dev/pts/"]);
}

/// Scripts remove and create containers by name on the manager, and must not reach those of other nodes.
fn standalone_containers_belong_to_their_node(lab: &Lab) {
    lab.docker("w1", "run --detach --name box busybox sleep 1000").success();

    lab.docker("m1", "stop box").fails_with(&["No such container: box"]);
    lab.docker("m1", "rm --force box").success();

    lab.docker("w1", "rm --force box").prints(&["box"]);
}

fn cluster_socket_covers_all_nodes(lab: &Lab) {
    // Nodes that do not answer within a second are left out, as on a busy machine.
    let prints = |args: &str, expected: &[&str]| {
        let command = format!("DOCKER_HOST=${{DOCKER_HOST%.sock}}-cluster.sock docker {args}");
        eventually(&format!("{args} prints {expected:?}"), || {
            let output = lab.sh("m1", &command);
            let text = format!("{}{}", output.stdout, output.stderr);
            if expected.iter().all(|expected| text.contains(expected)) { Ok(()) } else { Err(text) }
        });
    };
    lab.docker("w1", "run --detach --name box --volume data:/data busybox sleep 1000").success();

    prints("ps --format '{{.Names}} {{.Label \"drover.node\"}}'", &["box w1", "shop_web.1."]);
    prints("volume ls --quiet", &["data"]);
    prints("exec box echo inside", &["inside"]);
    lab.docker("w2", "run --detach --name box busybox sleep 1000").success();
    prints("stop box", &["container box exists on several nodes: w1 (", "use an id"]);
    let task = lab.docker("m1", "inspect --format {{.Id}} shop_web.1").success();
    let prefix = &task[..6];
    let named = lab.docker("w2", &format!("create --name {prefix} busybox true")).success();
    prints(&format!("inspect --format {{{{.Id}}}} {prefix}"), &[&named]);
    lab.docker("w2", &format!("rm {named}")).success();

    for host in ["w1", "w2"] {
        lab.docker(host, "rm --force --volumes box").success();
    }
    lab.docker("w1", "volume rm data").success();
    lab.drover("m1", "audit").prints(&["root", "container exec", "shop_web.1", "service create"]);
}

fn read_only_socket_hides_secrets(lab: &Lab) {
    let docker =
        |args: &str| lab.sh("m1", &format!("DOCKER_HOST=${{DOCKER_HOST%.sock}}-read.sock docker {args}"));
    let create = "service create --detach --name vault --env PASSWORD=hidden --replicas 0 busybox";
    lab.docker("m1", create).success();

    docker("service ls").prints(&["vault"]);
    let service = docker("service inspect vault").prints(&["PASSWORD=***"]);
    assert!(!service.contains("hidden"), "{service}");
    docker("service rm vault").fails_with(&["not allowed: this socket is for reading only"]);

    lab.docker("m1", "service rm vault").success();
}

fn ports_are_forwarded(lab: &Lab) {
    let flags = "--constraint node.role==worker drover/whoami";
    let service = Service::create(lab, "m1", "whoami", flags);
    service.wait_until_running(1);
    let command = ["drover", "port-forward", "whoami", "18080:8080"];
    let _forwarding = BackgroundProcess::start(lab.command_on("m1", &command));

    let (page, _) = eventually("the page is reachable", || {
        lab.sh("m1", "curl -sSf http://127.0.0.1:18080/").into_result()
    });

    assert!(page.contains("whoami"), "{page}");
    service.remove();
}

fn another_node_takes_over(lab: &Lab, service: &Service<'_>) {
    let node = service.tasks().unwrap()[0].node.clone();
    lab.run_lab("kill", &[&node]).success();

    let unreachable = lab.docker("m1", "exec shop_web.1 true").fails_with(&[]);
    assert!(unreachable.contains(&format!("the container is on node {node}")), "{unreachable}");
    eventually("the new container is used", || lab.docker("m1", "exec shop_web.1 true").into_result());
}
