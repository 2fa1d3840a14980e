//! `node drain`, and reboots of drained hosts behind HAProxy.

use std::cell::Cell;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::{
    BackgroundProcess, CommandOutput, Lab, Load, Service, box_archive, eventually, fetch, fetch_path,
};

/// Ten checks of HAProxy, which needs one.
pub const BALANCER_DELAY: &str = "2s";
const HEALTH_PATH: &str = "/.well-known/drover/health";
const HEALTH_PORT: u16 = 8099;
/// The ports of HAProxy for the route of `single`, and for the published port of `web`.
const FRONTENDS: [u16; 2] = [18080, 18081];

#[test]
fn ten_rounds_of_drains_and_reboots_fail_no_request_and_repeat_no_job() {
    let lab = Lab::start_for_faults("drains", 3, 0);
    let workload = Workload::start(&lab);

    for host in lab.hosts().repeat(10) {
        workload.with_job_on(host, || {
            lab.drover(host, &format!("node drain --balancer-delay {BALANCER_DELAY} self")).success();
        });
        reboot(&lab, host);
        eventually("the node is activated", || {
            lab.drover(host, "node update --availability active self").into_result()
        });
    }

    workload.finish();
}

#[test]
fn drain_says_what_it_waits_for_and_succeeds_only_on_an_empty_node() {
    let lab = Lab::start("drain", 1, 1);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let run = |args: &str| lab.drover("m1", args);
    run("node update --availability pause m1").success();
    let flags = "--no-resolve-image --stop-grace-period 1s --env NODE={{.Node.Hostname}}";
    let program = "test/box:1 sh -c 'test $NODE = w1 && sleep 1000; exit 3'";
    let health = "--health-cmd 'test $NODE = w1' --health-interval 500ms";
    let app = Service::create(&lab, "m1", "app", &format!("{flags} {health} --publish 8080:80 {program}"));
    let job = Service::create(&lab, "m1", "sums", &format!("{flags} --mode replicated-job {program}"));
    lab.drover("w1", "run --detach --name tool drover/whoami").success();
    app.wait_until_running(1);
    job.wait_until("it runs", |tasks| tasks.iter().any(|task| task.state.starts_with("Running")));
    run("swarm update --health-port 8080").fails_with(&["service app uses port 8080/tcp"]);
    run("swarm update --health-port 2377").fails_with(&["a daemon uses port 2377/tcp"]);

    let warnings = run("node drain --dry-run --immediate w1").stderr + &run("node drain --dry-run m1").stderr;
    for expected in
        ["app would have no running replica", "job sums would be stopped", "container tool", "no quorum"]
    {
        assert!(warnings.contains(expected), "{expected}: {warnings}");
    }
    run("node update --availability active m1").success();
    assert_eq!(interrupt_drain_at(&lab, "app.1: a replacement on m1 has failed"), Some(130));
    eventually("the timeout names the job", || {
        let error = run("node drain --timeout 1s w1").fails_with(&["timed out"]);
        if error.contains("sums: the job is running") { Ok(()) } else { Err(error) }
    });
    assert_eq!(lab.drover("w1", "ps --quiet").success().lines().count(), 3);

    run("node drain --immediate w1").prints(&["Node w1 can be rebooted"]);

    assert_eq!(lab.drover("w1", "ps --format {{.Names}}").success(), "tool");
}

/// Drains `w1`, presses Ctrl-C once a text is printed, and returns the exit code.
fn interrupt_drain_at(lab: &Lab, text: &str) -> Option<i32> {
    let mut client = lab.client(&lab.socket("m1"));
    let mut drain =
        client.args(["node", "drain", "--timeout", "2m", "w1"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(drain.stdout.take().unwrap()).lines();
    if lines.any(|line| line.unwrap().contains(text)) {
        signal("INT", drain.id());
    }
    drain.wait().unwrap().code()
}

fn signal(name: &str, pid: impl std::fmt::Display) {
    CommandOutput::run(Command::new("sh").args(["-c", &format!("kill -{name} {pid}")])).success();
}

/// Shuts down a host that has no containers, and starts it again.
pub fn reboot(lab: &Lab, host: &str) {
    assert_eq!(lab.drover(host, "ps --format {{.Names}}").success(), "");
    signal("TERM", lab.daemon_pid(host).unwrap());
    eventually("the daemon exits", || lab.daemon_pid(host).map_or(Ok(()), |pid| Err(pid.to_string())));
    lab.run_lab("kill", &[host]).success();
    // A real reboot outlasts the heartbeat timeout. Otherwise a later `Ready` may be that of the previous session.
    let manager = if host == "m1" { "m2" } else { "m1" };
    eventually("the node is no longer ready", || {
        let state = lab
            .drover(manager, &format!("node inspect --format {{{{.Status.State}}}} {host}"))
            .into_result()?;
        if state.trim() == "ready" { Err(state) } else { Ok(()) }
    });
    lab.run_lab("start", &[host]).success();
}

/// Stateless services with one restart attempt, under load through HAProxy.
pub struct Workload<'a> {
    lab: &'a Lab,
    dir: TempDir,
    job_count: Cell<usize>,
    loads: [Load; 3],
    _haproxy: BackgroundProcess,
}

impl<'a> Workload<'a> {
    pub fn start(lab: &'a Lab) -> Self {
        let dir = tempfile::tempdir().unwrap();
        lab.load_on_all_hosts(&box_archive(dir.path()));
        lab.drover("m1", &format!("swarm update --acme-directory none --health-port {HEALTH_PORT}"))
            .success();
        let policy = "--restart-condition on-failure --restart-max-attempts 1 --restart-delay 100ms";
        for (name, flags, count) in [
            ("single", "--route http://lab --label drover.route.port=8080", 1),
            ("web", "--replicas 3 --publish 8080:8080", 3),
            ("logs", "--mode global", 3),
        ] {
            Service::create(lab, "m1", name, &format!("{policy} {flags} drover/whoami"))
                .wait_until_running(count);
        }
        for address in lab.addresses(&lab.hosts()) {
            eventually("the node serves", || fetch(address, 80).and(fetch(address, 8080)));
        }
        // Labs have different subnets, so that no other test uses this address.
        let [_, second, third, _] = lab.address("m1").octets();
        let address = Ipv4Addr::new(127, second, third, 2);
        let config = dir.path().join("haproxy.cfg");
        fs::write(&config, haproxy_config(lab, address)).unwrap();
        let mut command = Command::new("haproxy");
        command.args(["-db", "-f"]).arg(config);
        let haproxy = BackgroundProcess::start(command);
        let [route, port] = FRONTENDS;
        eventually("HAProxy serves", || fetch(address, route).and(fetch(address, port)));
        let loads = [
            Load::start(&[address], route),
            Load::start_reconnecting(&[address], route),
            Load::start(&[address], port),
        ];
        Self { lab, dir, job_count: Cell::new(0), loads, _haproxy: haproxy }
    }

    /// Starts a job on a host, and drains the host. The job ends only after the replicas have left.
    pub fn with_job_on(&self, host: &str, drain: impl FnOnce()) {
        let lab = self.lab;
        for address in lab.addresses(&lab.hosts()) {
            eventually("the node is healthy", || fetch_path(address, 80, HEALTH_PATH));
        }
        let name = format!("job{}", self.job_count.replace(self.job_count.get() + 1));
        let log = self.dir.path().join(&name);
        let args = format!(
            "--no-resolve-image --mode replicated-job --constraint node.hostname=={host} \
             --mount type=bind,source={},target=/out test/box:1 \
             sh -c 'echo start >> /out/{name}; until test -e /out/{name}.end; do sleep 0.2; done; echo end >> /out/{name}'",
            self.dir.path().display()
        );
        Service::create(lab, host, &name, &args)
            .wait_until("it runs", |tasks| tasks.iter().any(|task| task.state.starts_with("Running")));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_until_replicas_have_left(lab, host);
                fs::write(log.with_extension("end"), "").unwrap();
            });
            drain();
        });
    }

    /// Checks that no request has failed, that each job has run once, and that the restart attempt is left.
    pub fn finish(self) {
        for load in self.loads {
            println!("{}", load.stop().assert_no_failures());
        }
        for name in (0..self.job_count.get()).map(|number| format!("job{number}")) {
            assert_eq!(fs::read_to_string(self.dir.path().join(&name)).unwrap(), "start\nend\n", "{name}");
            assert_eq!(Service::named(self.lab, "m1", &name).tasks().unwrap().len(), 1, "{name}");
        }
        for (name, count) in [("single", 1), ("web", 3), ("logs", 3)] {
            let service = Service::named(self.lab, "m1", name);
            let (killed, _) = service.wait_until_running(count);
            for task in &killed {
                self.lab
                    .sh(&task.node, &format!("drover kill $(drover ps --quiet --filter name={})", task.id))
                    .success();
            }
            service.wait_until("its tasks are restarted", |tasks| {
                let running = tasks.iter().filter(|task| task.is_running());
                running.filter(|task| killed.iter().all(|old| old.id != task.id)).count() == count
            });
        }
    }
}

fn wait_until_replicas_have_left(lab: &Lab, host: &str) {
    for port in [80, HEALTH_PORT] {
        eventually("the health check fails", || match fetch_path(lab.address(host), port, HEALTH_PATH) {
            Err(error) if error.contains(" 503 ") => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
    eventually("only the job and the global service are left", || {
        let names = lab.drover(host, "ps --format {{.Names}}").into_result()?;
        if names.lines().all(|name| name.starts_with("job") || name.starts_with("logs")) {
            Ok(())
        } else {
            Err(names)
        }
    });
    fetch(lab.address(host), 80).expect("a drained node serves");
}

/// Returns a configuration without retries, which would hide failures.
fn haproxy_config(lab: &Lab, address: Ipv4Addr) -> String {
    let mut config = format!(
        "global
           maxconn 200
         defaults
           mode tcp
           balance roundrobin
           retries 0
           timeout connect 5s
           timeout check 5s
           timeout client 30s
           timeout server 30s
           option httpchk GET {HEALTH_PATH}
           default-server inter 200ms fall 1 rise 1\n"
    );
    for (frontend, (port, check_port)) in FRONTENDS.into_iter().zip([(80, 80), (8080, HEALTH_PORT)]) {
        config += &format!("listen port{port}\n bind {address}:{frontend}\n");
        for host in lab.hosts() {
            config += &format!(" server {host} {}:{port} check port {check_port}\n", lab.address(host));
        }
    }
    config
}
