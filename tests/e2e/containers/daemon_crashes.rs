//! Crashes of the daemon while it creates or removes containers, many concurrent containers, and a full disk: no
//! resources leak.

use std::time::{Duration, Instant};

use crate::support::{BackgroundProcess, Client, Lab, eventually, image_archive};

/// Delays before the daemon is killed. Creating a container takes some tens of milliseconds, which they cover and
/// exceed.
const KILL_DELAYS_MS: [u64; 16] = [0, 3, 6, 9, 12, 15, 18, 21, 24, 28, 32, 37, 42, 50, 60, 80];
const CONCURRENT_CONTAINERS: usize = 20;
const ROUNDS: usize = 10;

#[test]
fn daemon_that_dies_at_any_moment_leaves_nothing_behind() {
    let lab = Lab::start("faults", 1, 0);
    let [client, _] = Client::both(&lab, "m1");
    client.load("busybox");
    for (number, delay) in KILL_DELAYS_MS.into_iter().map(Duration::from_millis).enumerate() {
        let name = format!("box{number}");
        let port = 8100 + number;
        let creating =
            ["drover", "run", "-d", "--name", &name, "-v", "/anonymous", "-p", &format!("{port}:80")];
        // A request that still waits in the socket's backlog is served by the next daemon.
        let creating = BackgroundProcess::start(
            lab.command_on("m1", &[&creating[..], &["busybox", "sleep", "1000"]].concat()),
        );
        restart_daemon_after(client, delay);
        creating.wait();
        // An existing container is complete: it can be inspected, and started if it does not run.
        let found = client.run(&format!("ps -aq --filter name=^{name}$")).success();
        if !found.is_empty() {
            client.run(&format!("inspect {name}")).prints(&["\"Status\": \""]);
            client.run(&format!("start {name}")).success();
            assert_eq!(client.run(&format!("exec {name} echo here")).success(), "here", "{delay:?}");
        }
        // No part of a missing container exists: its name and port are free.
        if found.is_empty() {
            client
                .run(&format!("run -d --name {name} -v /anonymous -p {port}:80 busybox sleep 1000"))
                .success();
        }
        let removing = BackgroundProcess::start(lab.command_on("m1", &["drover", "rm", "-fv", &name]));
        restart_daemon_after(client, delay);
        removing.wait();
        let remaining = client.run(&format!("ps -aq --filter name=^{name}$")).success();
        if !remaining.is_empty() {
            client.run(&format!("rm -fv {name}")).success();
        }
    }
    lab.wait_until_clean();
    client.run("volume prune -f").success();
    assert_eq!(client.run("volume ls -q").success(), "");
}

#[test]
fn two_hundred_containers_leave_nothing_behind() {
    let lab = Lab::start("many", 1, 0);
    let [client, docker] = Client::both(&lab, "m1");
    client.load("busybox");
    for round in 0..ROUNDS {
        // Half by each client; all containers are created, run and removed concurrently.
        let programs = [client, docker].map(|client| client.program);
        let line = format!(
            "for n in $(seq {}); do for c in {}; do \
               $c run --rm -v /anonymous -p 80 --name $c-{round}-$n busybox true || echo failed $c $n & \
             done; done; wait",
            CONCURRENT_CONTAINERS / 2,
            programs.join(" ")
        );
        let output = lab.sh("m1", &line);
        assert!(output.is_success() && !output.stdout.contains("failed"), "{output:?}");
    }
    lab.wait_until_clean();
    assert_eq!(client.run("ps -aq").success(), "");
    assert_eq!(client.run("volume ls -q").success(), "");
}

#[test]
fn full_disk_refuses_runs_and_leaves_nothing_of_them() {
    let lab = Lab::start_with("fullrun", 1, 0, &["--no-init"]);
    let (small_disk, socket) = (lab.host_dir("m1").join("small"), lab.host_dir("m1").join("small.sock"));
    std::fs::create_dir_all(&small_disk).unwrap();
    let (at, socket) = (small_disk.display(), socket.display());
    let serve = format!(
        "mount -t tmpfs -o size=256m tmpfs {at} && exec drover daemon --hostname small --data-root {at} \
         --exec-root /run/small --cgroup-parent drover-{}-m1 --listen unix://{socket}",
        lab.name()
    );
    let daemon = BackgroundProcess::start(lab.command_on("m1", &["sh", "-c", &serve]));
    let [client, docker] = Client::both(&lab, "m1");
    let run = |client: Client<'_>, args: &str| {
        lab.sh(
            "m1",
            &format!("DROVER_HOST=unix://{socket} DOCKER_HOST=unix://{socket} {} {args}", client.program),
        )
    };
    eventually("the second daemon answers", || run(client, "version").into_result());
    run(client, &format!("load -i {}", image_archive("busybox").display())).success();
    run(
        client,
        "run -d --name early busybox sh -c 'until cat /go; do sleep 0.1; done; cp /bin/busybox /copy'",
    )
    .success();

    // `dd` fails, because it writes until the disk is full.
    let fill = || lab.sh("m1", &format!("dd if=/dev/zero of={at}/filler bs=4k oflag=append conv=notrunc"));
    for client in [client, docker] {
        fill();
        let output = run(client, "run -d --name late -v /anonymous busybox sleep 1000");
        assert!(!output.is_success() && output.stderr.contains("No space left on device"), "{output:?}");
        assert_eq!(run(client, "ps -a --format '{{.Names}}'").success(), "early");
        run(client, &format!("load -i {}", image_archive("nginx").display()))
            .fails_with(&["No space left on device"]);
    }
    lab.sh("m1", &format!("rm {at}/filler")).success();
    run(client, "run -d --name late -v /anonymous busybox sleep 1000").success();
    run(docker, "exec early touch /go").success();
    assert_eq!(run(client, "wait early").success(), "0", "it kept running while the disk was full");
    run(client, "rm -fv early late").success();
    assert_eq!(run(client, "volume ls -q").success(), "");
    drop(daemon);
}

/// Kills the daemon after a delay, and starts it again.
fn restart_daemon_after(client: Client<'_>, delay: Duration) {
    let started = Instant::now();
    while started.elapsed() < delay {
        std::thread::yield_now();
    }
    client.lab.run_lab("kill", &["--daemon", client.host]).success();
    client.lab.run_lab("start", &[client.host]).success();
    eventually("the daemon answers again", || client.run("ps -q").into_result());
}
