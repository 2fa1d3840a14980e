//! All commands for containers, images and volumes, with both clients.

use std::fs;

use crate::support::{Client, Lab, eventually};

#[test]
fn commands_behave_as_in_docker() {
    let lab = Lab::start("verbs", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    ctrl_d_that_is_typed_ahead_loses_no_output(&lab);
    for client in [drover, docker] {
        lifecycle(client);
        inspection(client);
        exec_and_attach(client);
        files(client);
        limits(client);
        networks(client);
        health(client);
        restarts(client);
        images(client);
        prune(client);
    }
    lab.wait_until_clean();
}

/// `script` types Ctrl-D at the end of its input, and `strace` delays the client's switch to raw mode.
fn ctrl_d_that_is_typed_ahead_loses_no_output(lab: &Lab) {
    let client = "strace -f -o /dev/null -e inject=ioctl:delay_enter=50000 drover";
    let line = format!("{client} run --rm -it busybox sh -c \"sleep 2; echo late\"");

    lab.sh("m1", &format!("script -qec '{line}' /dev/null </dev/null")).prints(&["late"]);
}

fn lifecycle(client: Client<'_>) {
    let id = client.run("create --name one busybox sleep 1000").success();
    assert_eq!(id.len(), 64, "{id}");
    client.run("ps -a --format '{{.Names}} {{.Status}}'").prints(&["one Created"]);
    client
        .run("create --name one busybox")
        .fails_with(&["Conflict. The container name \"/one\" is already in use"]);
    client.run("start one").prints(&["one"]);
    client.run("pause one").prints(&["one"]);
    client.run("ps --format '{{.Status}}'").prints(&["(Paused)"]);
    client.run("exec one true").fails_with(&["is paused"]);
    client.run("unpause one").prints(&["one"]);
    client.run("rename one two").success();
    client.run("stop -t 0 two").prints(&["two"]);
    client.run("ps -a --format '{{.Status}}'").prints(&["Exited (137)"]);
    client.run("restart -t 0 two").prints(&["two"]);
    client.run("kill -s USR1 two").prints(&["two"]);
    client.run("rm two").fails_with(&["container is running"]);
    client.run("kill two").success();
    assert_eq!(client.run("wait two").success(), "137");
    client.run("kill two").fails_with(&["is not running"]);
    client.run("rm two").prints(&["two"]);
    client.run("start two").fails_with(&["No such container: two"]);
    client.run("run nothing:1").fails_with(&["nothing"]);
    client.run("run --name 'bad name' busybox").fails_with(&["Invalid container name"]);
}

fn inspection(client: Client<'_>) {
    client.run("run -d --name seen -l team=a -p 127.0.0.1:8010:80 busybox sh -c 'echo out; echo err >&2; httpd -f -p 80'").success();
    let (output, _) = eventually("both streams are logged", || {
        let output = client.run("logs -t seen");
        if output.stdout.contains("out") && !output.stderr.is_empty() {
            Ok(output)
        } else {
            Err(format!("{output:?}"))
        }
    });
    assert!(output.stdout.starts_with("20") && output.stderr.contains("err"), "{output:?}");
    client.run("logs --tail 1 seen").success();
    client.run("top seen").prints(&["PID", "httpd"]);
    client.run("port seen").prints(&["80/tcp -> 127.0.0.1:8010"]);
    client.run("ps --filter label=team=a --format '{{.Ports}}'").prints(&["127.0.0.1:8010->80/tcp"]);
    client.wait_for_response(8010, "404");
    client
        .run("stats --no-stream --format '{{.Name}} {{.MemUsage}} {{.PIDs}}' seen")
        .prints(&["seen", "iB / "]);
    client.run("inspect seen").prints(&["\"Running\": true", "\"IPAddress\": \"", "\"team\": \"a\""]);
    client
        .run("inspect --format '{{.Config.Image}} {{json .State.Status}}' seen")
        .prints(&["busybox \"running\""]);
    client
        .run("events --since 1m --until 0s --filter container=seen --format '{{.Action}}'")
        .prints(&["create", "start"]);
    client.run("rm -f seen").success();
}

fn exec_and_attach(client: Client<'_>) {
    client.run("run -d --name in -e A=1 busybox sleep 1000").success();
    assert_eq!(client.run("exec -e B=2 -w /tmp in sh -c 'echo $A$B; pwd'").success(), "12\n/tmp");
    assert_eq!(client.run("exec -u nobody in id -u").success(), "65534");
    assert_eq!(client.run("exec in sh -c 'exit 5'").code, Some(5));
    // Errors after the client has attached are part of the command's output.
    let output = client.run("exec in nosuchprogram");
    assert!(output.code == Some(127) && output.stdout.contains("executable file not found"), "{output:?}");
    let program = client.program;
    let shell = |line: &str| client.lab.sh(client.host, line);
    assert_eq!(shell(&format!("echo hello | {program} exec -i in cat")).success(), "hello");
    assert_eq!(shell(&format!("echo hello | {program} run --rm -i busybox cat")).success(), "hello");
    assert_eq!(shell(&format!("seq 100000 | {program} run --rm -i busybox tail -n 1")).success(), "100000");
    shell(&format!("script -qec '{program} run --rm -t busybox tty' /dev/null")).prints(&["/dev/pts/0"]);
    shell(&format!(
        "script -qec 'stty rows 33 cols 77; {program} run --rm -it busybox stty size' /dev/null </dev/null"
    ))
    .prints(&["33 77"]);
    client.run("rm -f in").success();
}

fn files(client: Client<'_>) {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    fs::create_dir_all(dir.path().join("tree/deep")).unwrap();
    fs::write(dir.path().join("tree/deep/file"), "content").unwrap();
    client
        .run("create --name box busybox sh -c 'cat /copied/deep/file; rm /etc/group; echo more >/new'")
        .success();
    client.run(&format!("cp {} box:/copied", at("tree"))).success();
    client.run(&format!("cp {} box:/nowhere/at/all", at("tree"))).fails_with(&["nowhere"]);
    assert_eq!(client.run("start -a box").success(), "content");
    client.run("diff box").prints(&["A /copied", "D /etc/group", "A /new"]);
    client.run(&format!("cp box:/copied/. {}", at("back"))).success();
    assert_eq!(fs::read_to_string(dir.path().join("back/deep/file")).unwrap(), "content");
    client.run(&format!("export -o {} box", at("box.tar"))).success();
    client
        .lab
        .sh(client.host, &format!("tar -tf {}", at("box.tar")))
        .prints(&["copied/deep/file", "bin/busybox"]);
    client
        .run(&format!("import -c 'CMD [\"cat\",\"/new\"]' {} box:imported", at("box.tar")))
        .prints(&["sha256:"]);
    assert_eq!(client.run("run --rm box:imported").success(), "more");
    client.run("rmi box:imported").success();
    // Symbolic links are resolved within the container's root, also if they point outside of it.
    client.run("run --name trap busybox ln -s ../../../../../../../../ /out").success();
    client.run(&format!("cp {} trap:/out/tmp/drover-escaped", at("tree/deep/file"))).success();
    assert!(!std::path::Path::new("/tmp/drover-escaped").exists());
    client.run("rm box trap").success();
}

fn limits(client: Client<'_>) {
    client.run("run --name small -m 16m busybox tail /dev/zero").fails_with(&[]);
    client.run("inspect --format '{{.State.OOMKilled}} {{.State.ExitCode}}' small").prints(&["true 137"]);
    client.run("rm small").success();
    client.run("run -d --name set -m 64m --cpus 0.5 --pids-limit 50 busybox sleep 1000").success();
    client.run("update --memory 128m --memory-swap 256m --cpus 1 set").success();
    client
        .run("inspect --format '{{.HostConfig.Memory}} {{.HostConfig.NanoCpus}}' set")
        .prints(&["134217728 1000000000"]);
    client.run("rm -f set").success();
    let output = client.run("run --rm --read-only --tmpfs /scratch --ulimit nofile=77:77 --shm-size 1m busybox sh -c 'ulimit -n; touch /scratch/x; touch /y'");
    assert!(output.stdout.contains("77") && output.stderr.contains("Read-only file system"), "{output:?}");
    client.run("run --rm --cap-drop ALL busybox chown nobody /tmp").fails_with(&["Operation not permitted"]);
    client
        .run("run --rm --sysctl net.core.somaxconn=99 busybox cat /proc/sys/net/core/somaxconn")
        .prints(&["99"]);
    client.run("run --rm --device /dev/fuse busybox ls /dev/fuse").success();
    client.run("run --rm busybox ls /dev/fuse").fails_with(&[]);
    client.run("run --rm -m 1m busybox true").fails_with(&["Minimum memory limit allowed is 6MB"]);
}

fn networks(client: Client<'_>) {
    assert_eq!(client.run("run --rm --network none busybox ls /sys/class/net").success(), "lo");
    let links = "cut -d: -f1 /proc/net/dev";
    // The interface of an earlier container may disappear in between.
    eventually("the container has the interfaces of the host", || {
        let inside = client.run(&format!("run --rm --network host busybox {links}")).success();
        let outside = client.lab.sh(client.host, links).success();
        if inside == outside { Ok(()) } else { Err(format!("{inside}\n{outside}")) }
    });
    client.run("run -d --name peer busybox httpd -f -p 80").success();
    client.wait_for_output("exec peer wget -qO- http://127.0.0.1/bin/nothing", "404");
    client
        .run("run --rm --network container:peer busybox wget -qO- http://127.0.0.1/bin/nothing")
        .fails_with(&["404"]);
    client.run("run --rm --add-host shop:10.1.2.3 busybox grep shop /etc/hosts").prints(&["10.1.2.3"]);
    client.run("run --rm --dns 10.9.9.9 busybox cat /etc/resolv.conf").prints(&["nameserver 10.9.9.9"]);
    client.run("run --rm --network nothing busybox true").fails_with(&["network nothing not found"]);
    client.run("rm -f peer").success();
}

fn health(client: Client<'_>) {
    client
        .run("run -d --name sick --health-cmd 'test -e /ok' --health-interval 200ms --health-retries 2 busybox sleep 1000")
        .success();
    client.wait_for_output("inspect --format '{{.State.Health.Status}}' sick", "unhealthy");
    client.run("exec sick touch /ok").success();
    client.wait_for_output("ps --format '{{.Status}}'", "(healthy)");
    client.run("rm -f sick").success();
}

fn restarts(client: Client<'_>) {
    client.run("run -d --name often --restart on-failure:2 busybox sh -c 'exit 4'").success();
    client.wait_for_output(
        "inspect --format '{{.RestartCount}} {{.State.Status}} {{.State.ExitCode}}' often",
        "2 exited 4",
    );
    client.run("run -d --name ever --restart always busybox true").success();
    eventually("it is restarted repeatedly", || {
        let count = client.run("inspect --format '{{.RestartCount}}' ever").into_result()?;
        if count.parse::<u32>().is_ok_and(|count| count >= 2) { Ok(()) } else { Err(count) }
    });
    client.run("stop ever").success();
    client.run("rm often ever").success();
    client.run("run --rm --restart always busybox true").fails_with(&["--rm", "--restart"]);
}

fn images(client: Client<'_>) {
    let dir = tempfile::tempdir().unwrap();
    let tar = dir.path().join("saved.tar").display().to_string();
    client.run("tag busybox other:1").success();
    client.run(&format!("save -o {tar} busybox other:1")).success();
    client.run("rmi other:1").prints(&["Untagged: other:1"]);
    client.run(&format!("load -i {tar}")).prints(&["Loaded image: other:1"]);
    client.run("run -d --name user other:1 sleep 1000").success();
    client.run("rmi other:1").success();
    client.run("rmi busybox").fails_with(&["using"]);
    client.run("rm -f user").success();
    client.run("image ls busybox").prints(&["busybox", "latest"]);
    client.run("history busybox").prints(&["cargo xtask image"]);
}

fn prune(client: Client<'_>) {
    client.run("run --name gone -v kept:/a -v /anonymous busybox true").success();
    client.run("system df").prints(&["Images", "Containers", "Local Volumes"]);
    client.run("container prune -f").prints(&["Deleted Containers"]);
    client.run("volume prune -f").prints(&["Deleted Volumes"]);
    client.run("volume ls -q").prints(&["kept"]);
    client.run("system prune -f --volumes").success();
    client.run("volume rm kept").success();
    client.run("image prune -f").success();
}
