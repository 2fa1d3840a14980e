//! Tests of labs on the real kernel. Each test creates its own labs and removes them.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use lab::{DaemonCommand, Direction, Error, HostState, KillTarget, Lab, LabSpec, Progress};

const PORT: u16 = 7000;
const TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit of a response that is not expected.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
const HELPER_VARIABLE: &str = "LAB_TEST_HELPER";

/// A lab in its own directory, which is removed when the test ends, even after a panic.
struct TestLab {
    name: String,
    dir: PathBuf,
    lab: Lab,
}

impl TestLab {
    fn create(managers: u8, workers: u8) -> Self {
        Self::with_private_dirs(managers, workers, Vec::new())
    }

    fn with_private_dirs(managers: u8, workers: u8, private_dirs: Vec<PathBuf>) -> Self {
        assert!(
            nix::unistd::geteuid().is_root(),
            "this test makes namespaces and needs root: run it as root"
        );
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("t{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let dir = std::env::temp_dir().join(format!("lab-{name}"));
        let spec = LabSpec {
            name: name.clone(),
            managers,
            workers,
            directory: dir.clone(),
            relay: None,
            private_dirs,
        };
        let lab = Lab::create(&spec, &mut |_| {}).unwrap_or_else(|error| panic!("create a lab: {error:?}"));
        Self { name, dir, lab }
    }

    fn down(&self) {
        lab::down(&self.name, &self.dir, &mut |_| {}).unwrap_or_else(|error| panic!("{error:?}"));
    }

    fn address(&self, host: &str) -> Ipv4Addr {
        self.lab.host(host).unwrap().address
    }

    fn state(&self, host: &str) -> HostState {
        let status = self.lab.status().unwrap();
        status.into_iter().find(|status| status.host.name == host).unwrap().state
    }

    /// Starts a daemon that responds on [`PORT`] with the name of its host.
    fn start_server(&self, host: &str) -> i32 {
        let pid = self.lab.spawn(host, &helper("listen")).unwrap();
        eventually("the daemon to listen", || (self.response_to(host, host) == *host).then_some(()));
        pid
    }

    /// Returns the response of the daemon of `host` to a client on `client`, or an empty string if it is unreachable.
    fn response_to(&self, client: &str, host: &str) -> String {
        self.run_client("ask", client, host)
    }

    fn run_client(&self, verb: &str, client: &str, host: &str) -> String {
        let argv = helper_argv(&format!("{verb} {}:{PORT}", self.address(host)));
        let output = self.lab.output(client, &argv).unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        text.lines().find_map(|line| line.strip_prefix("answer ")).unwrap_or_default().to_owned()
    }

    fn run(&self, host: &str, script: &str) -> String {
        let output = self.lab.output(host, &["sh", "-c", script]).unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}

impl Drop for TestLab {
    fn drop(&mut self) {
        if let Err(error) = lab::down(&self.name, &self.dir, &mut |_| {}) {
            eprintln!("left over from a test: {error:?}");
        }
    }
}

/// The test program is also the daemon and the client of its tests: if the environment variable is set, this test
/// acts as the process that it names.
#[test]
fn helper_process() {
    let Ok(argument) = std::env::var(HELPER_VARIABLE) else { return };
    let (verb, rest) = argument.split_once(' ').unwrap_or((&argument, ""));
    match verb {
        "listen" => serve_hostname(),
        "ask" | "probe" => {
            let timeout = if verb == "ask" { TIMEOUT } else { PROBE_TIMEOUT };
            println!("\nanswer {}", read_response(rest.parse().unwrap(), timeout).unwrap_or_default());
        }
        "receive" => receive_datagrams(Path::new(rest)),
        "send" => drop(UdpSocket::bind("0.0.0.0:0").unwrap().send_to(b"word", rest).unwrap()),
        other => panic!("unknown part {other}"),
    }
}

fn helper_argv(argument: &str) -> Vec<String> {
    let program = std::env::current_exe().unwrap().to_str().unwrap().to_owned();
    let env = format!("{HELPER_VARIABLE}={argument}");
    ["env", &env, &program, "--exact", "helper_process", "--nocapture", "--test-threads=1"]
        .map(str::to_owned)
        .to_vec()
}

fn helper(argument: &str) -> DaemonCommand {
    DaemonCommand {
        program: std::env::current_exe().unwrap(),
        args: ["--exact", "helper_process", "--nocapture", "--test-threads=1"].map(str::to_owned).to_vec(),
        env: vec![(HELPER_VARIABLE.to_owned(), argument.to_owned())],
    }
}

fn sleeper() -> DaemonCommand {
    DaemonCommand { program: "sleep".into(), args: vec!["1000".to_owned()], env: Vec::new() }
}

fn serve_hostname() {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).unwrap();
    let name = nix::unistd::gethostname().unwrap().into_string().unwrap();
    for stream in listener.incoming() {
        // A disconnected client does not stop the server.
        let _ = stream.and_then(|mut stream| stream.write_all(name.as_bytes()));
    }
}

fn read_response(address: SocketAddr, timeout: Duration) -> std::io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_millis(500))?;
    stream.set_read_timeout(Some(timeout))?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

fn receive_datagrams(file: &Path) {
    let socket = UdpSocket::bind(("0.0.0.0", PORT)).unwrap();
    fs::write(file, "listening\n").unwrap();
    let mut buffer = [0; 64];
    loop {
        let (length, _) = socket.recv_from(&mut buffer).unwrap();
        fs::OpenOptions::new().append(true).open(file).unwrap().write_all(&buffer[..length]).unwrap();
    }
}

fn eventually<T>(condition: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {condition}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn is_running(pid: i32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
}

/// Returns everything on the machine that belongs to a lab: mounts, cgroups, links, processes and files.
fn leftovers(name: &str, dir: &Path) -> Vec<String> {
    let dir = dir.to_str().unwrap();
    let mut found = Vec::new();
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    found.extend(mounts.lines().filter(|line| line.contains(dir)).map(str::to_owned));
    let hierarchies =
        mounts.lines().filter(|line| line.contains("cgroup")).map(|line| line.split(' ').nth(1).unwrap());
    for hierarchy in hierarchies {
        let entries = fs::read_dir(hierarchy).into_iter().flatten().flatten();
        let own_entries = entries
            .filter(|entry| entry.file_name().to_str().unwrap().starts_with(&format!("drover-{name}-")));
        found.extend(own_entries.map(|entry| entry.path().display().to_string()));
    }
    for entry in fs::read_dir("/sys/class/net").unwrap().flatten() {
        let alias = fs::read_to_string(entry.path().join("ifalias")).unwrap_or_default();
        if alias.contains(dir) {
            found.push(format!("link {}", entry.path().display()));
        }
    }
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let cgroups = fs::read_to_string(entry.path().join("cgroup")).unwrap_or_default();
        let pid: i32 = entry.file_name().to_str().unwrap().parse().unwrap_or(0);
        if cgroups.contains(&format!("drover-{name}-")) && is_running(pid) {
            found.push(format!("process {pid}"));
        }
    }
    found.extend(Path::new(dir).exists().then(|| dir.to_owned()));
    found
}

fn namespaces(test_lab: &TestLab) -> BTreeSet<u64> {
    use std::os::unix::fs::MetadataExt;
    let entries = fs::read_dir(test_lab.dir.join("ns")).unwrap().flatten();
    entries.map(|pin| fs::metadata(pin.path()).unwrap().ino()).collect()
}

fn processes_in(namespaces: &BTreeSet<u64>) -> BTreeSet<i32> {
    use std::os::unix::fs::MetadataExt;
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str().unwrap().parse::<i32>().ok());
    let lives_there = |pid: &i32| {
        let kinds = ["net", "mnt", "uts"].map(|kind| fs::metadata(format!("/proc/{pid}/ns/{kind}")));
        kinds.into_iter().flatten().any(|namespace| namespaces.contains(&namespace.ino()))
    };
    pids.filter(lives_there).collect()
}

#[test]
fn hosts_have_names_addresses_and_reach_each_other() {
    let test_lab = TestLab::create(2, 1);
    let hosts: Vec<&str> = test_lab.lab.hosts().iter().map(|host| host.name.as_str()).collect();
    assert_eq!(hosts, ["m1", "m2", "w1"]);
    for host in &hosts {
        test_lab.start_server(host);
    }

    for client in &hosts {
        for host in &hosts {
            assert_eq!(test_lab.response_to(client, host), *host);
        }
    }
    let from_the_machine = read_response(SocketAddr::from((test_lab.address("w1"), PORT)), TIMEOUT).unwrap();
    assert_eq!(from_the_machine, "w1");
    assert!(test_lab.lab.status().unwrap().iter().all(|status| status.state == HostState::Running));
}

#[test]
fn commands_run_inside_a_host_with_its_endpoint() {
    let test_lab = TestLab::create(1, 1);
    let host = test_lab.lab.host("w1").unwrap().clone();
    let socket = format!("unix://{}/hosts/w1/drover.sock", test_lab.dir.display());

    assert_eq!(test_lab.run("w1", "hostname"), "w1");
    assert_eq!(test_lab.run("w1", "echo $DROVER_HOST $DOCKER_HOST"), format!("{socket} {socket}"));
    assert_eq!(test_lab.run("w1", "pwd"), std::env::current_dir().unwrap().to_str().unwrap());
    assert_eq!(test_lab.run("w1", "grep -c eth0 /proc/self/net/dev"), "1");
    assert_eq!(
        test_lab.run("w1", "getent hosts m1").split_whitespace().next(),
        Some(&*test_lab.address("m1").to_string())
    );
    assert_eq!(test_lab.run("w1", "ls -A /run"), "");
    assert_eq!(host.endpoint(), socket);
    let env = [("GREETING".into(), "hello".into())];
    let status = test_lab.lab.exec("w1", &["sh", "-c", "test $GREETING = hello && exit 7"], &env).unwrap();
    assert_eq!(status.code(), Some(7));
}

#[test]
fn each_host_has_its_own_run_and_data_directories() {
    let test_lab = TestLab::create(2, 0);
    test_lab.run(
        "m1",
        "mkdir /run/drover && echo one > /run/drover/socket && mount -t tmpfs t /mnt && touch /mnt/x",
    );

    assert_eq!(test_lab.run("m1", "cat /run/drover/socket; ls /mnt"), "one\nx");
    assert_eq!(test_lab.run("m2", "ls -A /run; test ! -e /mnt/x && echo no x"), "no x");
    assert!(!Path::new("/run/drover/socket").exists());
    assert_ne!(test_lab.lab.host("m1").unwrap().data_dir(), test_lab.lab.host("m2").unwrap().data_dir());
}

#[test]
fn private_directory_belongs_to_one_host_and_survives_its_restart() {
    let project = tempfile::tempdir().unwrap();
    let dir = project.path().canonicalize().unwrap();
    fs::write(dir.join("client"), "").unwrap();
    let test_lab = TestLab::with_private_dirs(1, 1, vec![dir.clone()]);
    test_lab.lab.spawn("w1", &sleeper()).unwrap();

    for host in ["m1", "w1"] {
        test_lab.run(host, &format!("touch {}/{host}", dir.display()));
    }
    test_lab.lab.kill("w1", KillTarget::Host).unwrap();
    Lab::open(&test_lab.dir).unwrap().start("w1").unwrap();

    for host in ["m1", "w1"] {
        assert_eq!(test_lab.run(host, &format!("ls -A {}", dir.display())), host);
    }
    test_lab.down();
    let names: Vec<_> = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, ["client"]);
    assert!(!test_lab.dir.exists());
}

#[test]
fn invalid_input_is_named_in_the_error() {
    let test_lab = TestLab::create(1, 0);
    let argv = ["/no/such/program"];

    let unknown = test_lab.lab.output("w9", &["true"]).unwrap_err().to_string();
    assert!(unknown.contains("no host w9") && unknown.contains("m1"), "{unknown}");
    let missing = test_lab.lab.output("m1", &argv).unwrap_err().to_string();
    assert!(missing.contains("/no/such/program") && missing.contains("m1"), "{missing}");
    let no_command: [&str; 0] = [];
    assert!(test_lab.lab.output("m1", &no_command).is_err());
    assert!(matches!(test_lab.lab.kill("m1", KillTarget::Daemon), Err(Error::DaemonNotRunning(_))));
    assert!(matches!(test_lab.lab.start("m1"), Err(Error::NoCommand(_))));
    assert!(test_lab.lab.partition(&["m1"], &["m1"], Direction::Both).is_err());
    test_lab.lab.spawn("m1", &sleeper()).unwrap();
    assert!(matches!(test_lab.lab.spawn("m1", &sleeper()), Err(Error::DaemonRunning { .. })));
    let spec = LabSpec {
        name: test_lab.name.clone(),
        managers: 1,
        workers: 0,
        directory: test_lab.dir.clone(),
        relay: None,
        private_dirs: Vec::new(),
    };
    assert!(matches!(Lab::create(&spec, &mut |_| {}), Err(Error::Exists { .. })));
    assert_eq!(test_lab.state("m1"), HostState::Running);
}

#[test]
fn killing_a_daemon_leaves_the_hosts_other_processes() {
    let test_lab = TestLab::create(1, 0);
    let daemon = DaemonCommand {
        program: "sh".into(),
        args: vec!["-c".to_owned(), "setsid sleep 1000 & echo $! > $DATA/child; wait".to_owned()],
        env: vec![(
            "DATA".to_owned(),
            test_lab.lab.host("m1").unwrap().data_dir().to_str().unwrap().to_owned(),
        )],
    };
    let pid = test_lab.lab.spawn("m1", &daemon).unwrap();
    let file = test_lab.lab.host("m1").unwrap().data_dir().join("child");
    let child: i32 = eventually("the child", || fs::read_to_string(&file).ok()?.trim().parse().ok());

    test_lab.lab.kill("m1", KillTarget::Daemon).unwrap();

    assert!(!is_running(pid) && is_running(child));
    assert_eq!(test_lab.state("m1"), HostState::NoDaemon);
    let again = test_lab.lab.start("m1").unwrap();
    assert!(again != pid && is_running(again));
    assert_eq!(test_lab.state("m1"), HostState::Running);
}

#[test]
fn killed_host_loses_all_processes_and_can_be_restarted() {
    let test_lab = TestLab::create(1, 1);
    test_lab.start_server("m1");
    let pid = test_lab.start_server("w1");
    let host = test_lab.lab.host("w1").unwrap().clone();
    fs::write(host.data_dir().join("kept"), "x").unwrap();
    // Simulates a container: a cgroup below the host's, in another hierarchy.
    test_lab.run("w1", "setsid sleep 1000 > /dev/null 2>&1 & echo $! > /run/container");
    let container: i32 = test_lab.run("w1", "cat /run/container").parse().unwrap();
    let legacy = Path::new("/sys/fs/cgroup/pids").join(host.cgroup_parent()).join("container");
    if Path::new("/sys/fs/cgroup/pids").exists() {
        fs::create_dir_all(&legacy).unwrap();
        fs::write(legacy.join("cgroup.procs"), container.to_string()).unwrap();
    }

    test_lab.lab.kill("w1", KillTarget::Host).unwrap();

    assert!(!is_running(pid) && !is_running(container) && !legacy.exists());
    assert_eq!(test_lab.state("w1"), HostState::Down);
    assert_eq!(test_lab.response_to("m1", "w1"), "");
    assert!(matches!(test_lab.lab.output("w1", &["true"]), Err(Error::HostDown(_))));
    assert!(matches!(test_lab.lab.spawn("w1", &sleeper()), Err(Error::HostDown(_))));
    test_lab.lab.kill("w1", KillTarget::Host).unwrap();
    test_lab.lab.start("w1").unwrap();
    eventually("w1 to answer again", || (test_lab.response_to("m1", "w1") == "w1").then_some(()));
    assert!(host.data_dir().join("kept").exists());
    assert_eq!(test_lab.run("w1", "ls -A /run"), "");
}

#[test]
fn process_that_left_its_cgroup_dies_with_its_host() {
    let test_lab = TestLab::create(1, 0);
    let root = fs::read_to_string("/proc/self/mounts").unwrap();
    let root = root
        .lines()
        .find(|line| line.split(' ').nth(2) == Some("cgroup2"))
        .unwrap()
        .split(' ')
        .nth(1)
        .unwrap();
    test_lab.run("m1", "setsid sleep 1000 > /dev/null 2>&1 & echo $! > /run/pid");
    let pid: i32 = test_lab.run("m1", "cat /run/pid").parse().unwrap();
    fs::write(Path::new(root).join("cgroup.procs"), pid.to_string()).unwrap();

    test_lab.lab.kill("m1", KillTarget::Host).unwrap();

    eventually("the stray process to end", || (!is_running(pid)).then_some(()));
}

#[test]
fn paused_host_keeps_its_connections_and_answers_nothing() {
    let test_lab = TestLab::create(1, 1);
    let pid = test_lab.start_server("w1");

    test_lab.lab.pause("w1").unwrap();

    assert_eq!(test_lab.state("w1"), HostState::Paused);
    assert_eq!(test_lab.run_client("probe", "m1", "w1"), "");
    assert!(is_running(pid));
    assert!(matches!(test_lab.lab.output("w1", &["true"]), Err(Error::HostPaused(_))));
    test_lab.lab.resume("w1").unwrap();
    assert_eq!(test_lab.response_to("m1", "w1"), "w1");
    assert_eq!(test_lab.state("w1"), HostState::Running);
    test_lab.lab.pause("w1").unwrap();
    test_lab.lab.kill("w1", KillTarget::Host).unwrap();
    assert!(!is_running(pid));
}

#[test]
fn partition_cuts_groups_off_until_healed() {
    let test_lab = TestLab::create(3, 0);
    for host in ["m1", "m2", "m3"] {
        test_lab.start_server(host);
    }

    test_lab.lab.partition(&["m1"], &["m2", "m3"], Direction::Both).unwrap();

    assert_eq!(test_lab.response_to("m1", "m2"), "");
    assert_eq!(test_lab.response_to("m3", "m1"), "");
    assert_eq!(test_lab.response_to("m2", "m3"), "m3");
    assert_eq!(test_lab.lab.status().unwrap()[0].unreachable_hosts, ["m2", "m3"]);
    // A partition survives a restart of the host.
    test_lab.lab.kill("m2", KillTarget::Host).unwrap();
    test_lab.lab.start("m2").unwrap();
    eventually("m2 to answer m3", || (test_lab.response_to("m3", "m2") == "m2").then_some(()));
    assert_eq!(test_lab.response_to("m1", "m2"), "");
    test_lab.lab.heal().unwrap();
    eventually("m1 and m2 to meet", || (test_lab.response_to("m1", "m2") == "m2").then_some(()));
    assert_eq!(test_lab.response_to("m3", "m1"), "m1");
}

#[test]
fn partition_in_one_direction_does_not_affect_the_other() {
    let test_lab = TestLab::create(2, 0);
    let files = ["m1", "m2"].map(|name| test_lab.lab.host(name).unwrap().data_dir().join("received"));
    for (name, file) in ["m1", "m2"].iter().zip(&files) {
        test_lab.lab.spawn(name, &helper(&format!("receive {}", file.display()))).unwrap();
        eventually("the daemon to listen", || fs::read(file).ok().filter(|bytes| !bytes.is_empty()));
    }
    let send = |from: &str, to: &str| {
        let argv = helper_argv(&format!("send {}:{PORT}", test_lab.address(to)));
        assert!(test_lab.lab.output(from, &argv).unwrap().status.success());
    };

    test_lab.lab.partition(&["m1"], &["m2"], Direction::FirstToSecond).unwrap();

    send("m1", "m2");
    send("m2", "m1");
    eventually("m1 to receive", || fs::read_to_string(&files[0]).unwrap().contains("word").then_some(()));
    assert_eq!(fs::read_to_string(&files[1]).unwrap(), "listening\n");
}

#[test]
fn labs_are_isolated_and_removed_independently() {
    let (one, two) = (TestLab::create(1, 1), TestLab::create(1, 1));
    one.start_server("m1");
    let pid = two.start_server("m1");

    assert_ne!(one.address("m1"), two.address("m1"));
    let across = helper_argv(&format!("ask {}:{PORT}", two.address("m1")));
    let output = one.lab.output("m1", &across).unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).lines().any(|line| line == "answer "), "labs are apart");
    let seen_by_two = fs::read_to_string(format!("/proc/{pid}/mountinfo")).unwrap();
    assert!(!seen_by_two.lines().any(|line| line.contains("nsfs")), "{seen_by_two}");
    one.down();
    assert_eq!(leftovers(&one.name, &one.dir), Vec::<String>::new());
    assert_eq!(two.response_to("w1", "m1"), "m1");
}

#[test]
fn down_leaves_nothing_and_may_be_repeated() {
    let test_lab = TestLab::create(2, 1);
    for host in ["m1", "m2", "w1"] {
        test_lab.start_server(host);
    }
    test_lab.run("m1", "mount -t tmpfs t /mnt; setsid sleep 1000 > /dev/null 2>&1 &");
    test_lab.lab.pause("m2").unwrap();
    test_lab.lab.kill("w1", KillTarget::Host).unwrap();
    test_lab.lab.partition(&["m1"], &["m2"], Direction::Both).unwrap();
    let namespaces = namespaces(&test_lab);
    assert_eq!(namespaces.len(), 7);
    let pids = processes_in(&namespaces);
    assert!(pids.len() >= 3);
    assert!(!leftovers(&test_lab.name, &test_lab.dir).is_empty());

    let mut removed = Vec::new();
    let lab = Lab::open(&test_lab.dir).unwrap();
    lab.down(&mut |step| removed.push(step)).unwrap();

    assert_eq!(removed, ["m1", "m2", "w1"].map(|host| Progress::HostRemoved(host.to_owned())));
    assert_eq!(leftovers(&test_lab.name, &test_lab.dir), Vec::<String>::new());
    assert!(!pids.into_iter().any(is_running));
    test_lab.down();
    assert!(matches!(Lab::open(&test_lab.dir), Err(Error::NotFound(_))));
}

#[test]
fn down_works_after_every_process_was_killed_and_the_state_was_lost() {
    let test_lab = TestLab::create(1, 1);
    let pids = ["m1", "w1"].map(|host| test_lab.start_server(host));
    for pid in pids {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::Signal::SIGKILL).unwrap();
    }
    fs::write(test_lab.dir.join("lab.json"), "{").unwrap();
    assert!(matches!(Lab::open(&test_lab.dir), Err(Error::State { .. })));

    test_lab.down();

    assert_eq!(leftovers(&test_lab.name, &test_lab.dir), Vec::<String>::new());
}

#[test]
fn failed_creation_is_cleaned_up_and_reports_the_reason() {
    let name = format!("f{}", std::process::id());
    let dir = std::env::temp_dir().join(format!("lab-{name}"));
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    let root = mounts.lines().find(|line| line.split(' ').nth(2) == Some("cgroup2")).unwrap();
    // A foreign cgroup has the name of the second host's cgroup.
    let existing_cgroup = Path::new(root.split(' ').nth(1).unwrap()).join(format!("drover-{name}-m2"));
    fs::create_dir(&existing_cgroup).unwrap();

    let spec = LabSpec {
        name: name.clone(),
        managers: 2,
        workers: 0,
        directory: dir.clone(),
        relay: None,
        private_dirs: Vec::new(),
    };
    let error = Lab::create(&spec, &mut |_| {}).unwrap_err().to_string();

    assert!(error.contains(existing_cgroup.to_str().unwrap()), "{error}");
    fs::remove_dir(&existing_cgroup).expect("the other one's cgroup is untouched");
    assert_eq!(leftovers(&name, &dir), Vec::<String>::new());
}

#[test]
fn unrelated_files_in_the_directory_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("precious");
    fs::write(&file, "x").unwrap();

    lab::down("nothing", dir.path(), &mut |_| {}).unwrap();

    assert!(file.exists());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}
