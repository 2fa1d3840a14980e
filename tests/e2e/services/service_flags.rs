//! Flags of services, set with either client, and their effect in containers; privileges and health checks.

use crate::support::{Client, Lab, Service, Task, box_archive, eventually};

/// Prints the properties of a container that the flags determine.
const PRINT_PROPERTIES: &str = "echo user=$(busybox id -u):$(busybox id -G); echo host=$(busybox hostname); echo dir=$PWD; \
    echo env=$COLOUR; echo files=$(ulimit -n); echo backlog=$(cat /proc/sys/net/core/somaxconn); \
    busybox grep CapBnd /proc/self/status; echo oom=$(cat /proc/self/oom_score_adj); echo first=$(cat /proc/1/comm); \
    echo x > /x || echo read-only; echo x > /v/x && echo volume; echo x > /b/x || echo bound; echo image=$(cat /i/name); busybox df -k /t; \
    cat /etc/hosts /etc/resolv.conf; busybox tty; sleep 1000";

#[test]
fn service_flags_take_effect_in_containers() {
    let lab = Lab::start("told", 1, 0);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    for client in Client::both(&lab, "m1") {
        flags(client);
    }
    privileges(&lab);
    health(&lab);
    lab.wait_until_clean();
}

fn flags(client: Client<'_>) {
    let name = format!("of-{}", client.program);
    let flags = "--user 1000:1000 --group 20 --hostname told --workdir /tmp --env COLOUR=red --ulimit nofile=99:100 \
                 --sysctl net.core.somaxconn=77 --cap-add net_admin --cap-drop CHOWN --oom-score-adj 55 --init \
                 --read-only --mount type=volume,source=told,target=/v,volume-nocopy \
                 --mount type=bind,source=/etc,target=/b,readonly --mount type=tmpfs,target=/t,tmpfs-size=1m \
                 --mount type=image,source=test/box:1,target=/i,image-subpath=tmp \
                 --host there:9.9.9.9 --dns 8.8.4.4 --dns-search in.here --dns-option ndots:3 --tty \
                 --log-driver json-file --log-opt max-size=1m --limit-pids 50 --stop-signal USR1";
    client
        .run(&format!("service create --detach --name {name} {flags} test/box:1 sh -c '{PRINT_PROPERTIES}'"))
        .success();
    let expected_lines = [
        "user=1000:1000 20",
        "host=told",
        "dir=/tmp",
        "env=red",
        "files=99",
        "backlog=77",
        "CapBnd:\t00000000a80435fa",
        "oom=55",
        "first=docker-init",
        "read-only",
        "volume",
        "bound",
        "image=test/box:1",
        "tmpfs                     1024",
        "9.9.9.9\tthere",
        "\thost.docker.internal",
        "nameserver 8.8.4.4",
        "search in.here",
        "options ndots:3",
        "/dev/pts/0",
    ];
    let output = client.wait_for_output(&format!("service logs --raw {name}"), "/dev/pts/0");
    for expected in expected_lines {
        assert!(output.contains(expected), "{}: {expected:?} in {output}", client.program);
    }
    client.run(&format!("service rm {name}")).prints(&[&name]);
}

/// Swarm has no flags for these privileges. They are stored in container labels, which can also be set with docker.
fn privileges(lab: &Lab) {
    let expected_lines =
        "busybox grep CapBnd /proc/self/status; busybox stat -c %t:%T /dev/void; echo $AGAIN; sleep 1000";
    let create = |program: &str, name: &str, flags: &str| {
        let command = format!(
            "service create --detach --name {name} --stop-grace-period 100ms {flags} test/box:1 sh -c '{expected_lines}'"
        );
        lab.run_program("m1", program, &command).success();
    };
    create("drover", "mighty", "--privileged --device /dev/null:/dev/void:r");
    let labels =
        "--container-label drover.privileged=true --container-label drover.devices=/dev/null:/dev/void:r";
    create("docker", "mighty2", labels);
    let [_, docker] = Client::both(lab, "m1");
    let all_capabilities = lab.sh("m1", "grep CapBnd /proc/self/status").success();
    for name in ["mighty", "mighty2"] {
        let output = docker.wait_for_output(&format!("service logs --raw {name}"), "1:3");
        assert!(output.contains(&all_capabilities), "{name}: {all_capabilities} in {output}");
    }

    docker.run("service update --detach --env-add AGAIN=again mighty").success();
    let output = docker.wait_for_output("service logs --raw mighty", "again");
    assert_eq!(output.matches("1:3").count(), 2, "another client's update keeps them: {output}");
    let refused = "service create --detach --container-label drover.privileged=maybe test/box:1";
    docker.run(refused).fails_with(&["drover.privileged", "use true or false"]);
    docker.run("service rm mighty mighty2").success();
}

/// Health checks: a task gets requests when it is healthy, and is replaced when it is not. An update whose tasks do
/// not become healthy is paused.
fn health(lab: &Lab) {
    let flags = "--publish 8080:80 --health-cmd 'test -e /tmp/ok' --health-interval 100ms --health-retries 3 \
                 --health-start-period 30s --health-start-interval 100ms --restart-delay 100ms --update-order start-first \
                 --update-monitor 1s --update-failure-action pause --stop-grace-period 100ms";
    let command = format!("{flags} test/box:1 sh -c 'httpd -f -p 80 -h /tmp & wait'");
    let web = Service::create(lab, "m1", "web", &command);
    let fetch = || lab.sh("m1", "curl -s -m 1 http://127.0.0.1:8080/ok");
    let starting = wait_for_starting_task(web);
    assert!(!fetch().is_success(), "a task that is not healthy yet gets no requests");
    make_healthy(lab, &starting);
    let (first, _) = web.wait_until_running(1);
    eventually("it serves", || fetch().into_result());

    let container = lab.docker("m1", "ps -q --filter name=web.1").success();
    lab.docker("m1", &format!("exec {container} busybox rm /tmp/ok")).success();
    let failed = web.wait_for_error("dockerexec: unhealthy container");
    assert!(first.iter().all(|task| task.id == failed.id), "{failed:?}");
    make_healthy(lab, &wait_for_starting_task(web));
    let (second, _) = web.wait_until_running(1);
    assert!(second.is_disjoint(&first));

    let update = "service update --env-add RELEASE=2 --health-start-period 0s --health-start-interval 0s web";
    lab.drover("m1", update).fails_with(&["service update paused", "failure or early termination of task"]);
    let is_unchanged = |task: &Task| task.is_running() && second.iter().any(|old| old.id == task.id);
    assert!(web.tasks().unwrap().iter().any(is_unchanged), "the former task keeps running");
    eventually("it serves", || fetch().into_result());
    web.remove();
}

fn wait_for_starting_task(service: Service<'_>) -> Task {
    let is_starting = |task: &Task| task.state.starts_with("Starting");
    let (tasks, _) = service.wait_until("a task is starting", |tasks| tasks.iter().any(is_starting));
    tasks.into_iter().find(is_starting).unwrap()
}

/// Creates the file that the health check of a task looks for, once its container runs.
fn make_healthy(lab: &Lab, task: &Task) {
    let exec = format!("drover exec $(drover ps -qf name={}) sh -c 'echo fine > /tmp/ok'", task.id);
    eventually("the container runs", || lab.sh("m1", &exec).into_result());
}

#[test]
fn container_of_a_task_has_endpoint_ids_and_is_restarted_in_place() {
    let lab = Lab::start("taskcont", 1, 0);
    lab.docker("m1", "network create --driver overlay back").success();
    Service::create(&lab, "m1", "web", "--network back --restart-condition none drover/whoami")
        .wait_until_running(1);
    let container = lab.docker("m1", "ps -q").success();
    let inspect =
        |format: &str| lab.docker("m1", &format!("inspect --format '{format}' {container}")).success();
    let started = inspect("{{.State.StartedAt}}");

    lab.docker("m1", &format!("restart {container}")).success();

    let [drover, _] = Client::both(&lab, "m1");
    drover.wait_for_output("service ls", "1/1");
    assert_ne!(inspect("{{.State.StartedAt}}"), started);
    assert_eq!(inspect("{{.State.Running}}"), "true");
    let task = lab.docker("m1", "service ps -q web").success();
    for client in Client::both(&lab, "m1") {
        let format = "{{.Status.ContainerStatus.ContainerID}}";
        client.run(&format!("inspect --format '{format}' {task}")).prints(&[&container]);
        client.run(&format!("container inspect --format '{{{{.ID}}}}' {task}")).prints(&[&container]);
        client.run(&format!("logs {task}")).success();
    }
    let endpoint = inspect("{{.NetworkSettings.Networks.back.EndpointID}}");
    assert_eq!(endpoint.len(), 64);
    let [_, docker] = Client::both(&lab, "m1");
    docker.wait_for_output("network inspect --verbose --format '{{json .Services}}' back", &endpoint);
    lab.docker("m1", "network prune --force").success();
    let events =
        docker.wait_for_output("events --since 1h --until 0s --filter type=network", "network prune");
    assert!(events.contains("network create") && events.contains("name=back"), "{events}");
    let mistyped = lab.drover("m1", "events --until 0s --filter kind=network");
    assert!(mistyped.is_success() && mistyped.stderr.contains("'kind': it is ignored"), "{mistyped:?}");
}
