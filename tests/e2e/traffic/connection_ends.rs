//! Every end of a replica, over every entry point and protocol: no connection hangs, and none looks complete.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::support::{Lab, PYTHON, Service, box_archive, eventually};

const STREAMS: &str = include_str!("connection_ends/streams.py");
/// The client of a download stops reading, so that the replica ends with unsent data.
const PROTOCOLS: [&str; 6] = ["http", "http-download", "websocket", "grpc", "tcp", "tcp-download"];
const HTTP_PROTOCOLS: &[&str] = PROTOCOLS.split_at(4).0;
/// The services, each named after its end, and their nodes. All clients use m1.
const ROWS: [(&str, &str); 6] = [
    ("dead-daemon", "w3"),
    ("lost-node", "w2"),
    ("update", "w1"),
    ("scale-down", "m1"),
    ("unhealthy", "w1"),
    ("crash", "w1"),
];
/// Those of a row: one by HTTP over each entry point, and one by TCP over three of them.
const DOWNLOAD_COUNT: usize = 9;
const END_SECONDS_MAX: u64 = 60;

/// A replica with open connections.
struct Row {
    name: &'static str,
    node: &'static str,
    container: String,
    clients: [Child; 2],
}

#[test]
fn every_connection_ends_with_its_data_or_a_reset() {
    let (lab, directory) = (Lab::start_for_faults("ends", 1, 3), tempfile::tempdir().unwrap());
    lab.load_on_all_hosts(&box_archive(directory.path()));
    lab.drover("m1", "network create --driver overlay --attachable back").success();
    lab.drover("m1", "run --detach --name client --network back test/box:1 sleep 900").success();
    (0..ROWS.len()).for_each(|index| create_service(&lab, index));
    let [dead_daemon, lost_node, update, scale_down, unhealthy, crash] =
        std::array::from_fn(|index| Row::open(&lab, index));
    // A download whose data has all left the replica may end without a reset.
    for row in [&update, &scale_down, &unhealthy, &crash] {
        eventually("the downloads have filled all buffers", || {
            let log = lab.drover(row.node, &format!("logs {}", row.container)).into_result()?;
            if log.matches("blocked").count() >= DOWNLOAD_COUNT { Ok(()) } else { Err(log) }
        });
    }

    lab.run_lab("kill", &["--daemon", dead_daemon.node]).success();
    lab.run_lab("kill", &[lost_node.node]).success();
    lab.drover("m1", "service update --detach --force --update-order stop-first update").success();
    lab.drover("m1", "service scale --detach scale-down=0").success();
    lab.drover(unhealthy.node, &format!("exec {} /bin/sh -c ': >/tmp/unhealthy'", unhealthy.container))
        .success();
    lab.drover(crash.node, &format!("kill {}", crash.container)).success();

    for row in [update, scale_down, unhealthy, crash] {
        let is_detached = format!("test ! -e /run/drover/net/netns/{}", row.container);
        eventually(row.name, || lab.sh(row.node, &is_detached).into_result());
        row.check(END_SECONDS_MAX, |stream, end| {
            end == "reset" || end == "closed" && !stream.ends_with("download")
        });
    }
    lost_node.check(END_SECONDS_MAX, |_, end| end == "reset");
    dead_daemon.check(1, |_, end| end == "open");
}

/// Returns the TCP port and the HTTP port of a row.
fn published_ports(index: usize) -> [usize; 2] {
    [8000 + index, 8100 + index]
}

fn create_service(lab: &Lab, index: usize) {
    let ((name, node), [tcp, http]) = (ROWS[index], published_ports(index));
    let mut flags = format!(
        "drover service create --detach --name {name} --constraint node.hostname=={node} --network back --init \
         --restart-condition none --label drover.drain.timeout=1s --balance-requests 81 --route http://{name}.test \
         --publish {tcp}:80 --publish published={http},target=81,app_protocol=http --label drover.route.port=81"
    );
    // The host's Python starts sooner than an image is loaded.
    for path in ["/usr", "/lib", "/lib64"].into_iter().filter(|path| Path::new(path).exists()) {
        flags += &format!(" --mount type=bind,src={path},dst={path},ro");
    }
    let mut command: Vec<&str> = flags.split(' ').collect();
    if name == "unhealthy" {
        command.extend([
            "--health-cmd",
            "test ! -e /tmp/unhealthy",
            "--health-interval=1s",
            "--health-retries=1",
        ]);
    }
    command.extend(["test/box:1", PYTHON, "-Sc", STREAMS, "serve"]);
    lab.run("m1", &command).success();
}

impl Row {
    fn open(lab: &Lab, index: usize) -> Self {
        let ((name, node), [tcp, http]) = (ROWS[index], published_ports(index));
        Service::named(lab, "m1", name).wait_until_running(1);
        let container = lab.drover(node, &format!("ps --quiet --no-trunc --filter name={name}")).success();
        let [virtual_ip, task] = [name, &format!("tasks.{name}")].map(|name| resolve(lab, name));
        let host = lab.address("m1");
        let outside = [
            (format!("route,{host},80"), HTTP_PROTOCOLS),
            (format!("http-port,{host},{http}"), HTTP_PROTOCOLS),
            (format!("tcp-port,{host},{tcp}"), &PROTOCOLS[..]),
        ];
        let inside = [
            (format!("balanced,{virtual_ip},81"), HTTP_PROTOCOLS),
            (format!("virtual-ip,{virtual_ip},80"), &PROTOCOLS[..]),
            (format!("task,{task},80"), &PROTOCOLS[..]),
        ];
        let pid = lab.drover("m1", "inspect --format {{.State.Pid}} client").success();
        let clients = [connect("self", name, &outside), connect(pid.trim(), name, &inside)];
        Self { name, node, container: container.trim().to_owned(), clients }
    }

    /// Lets the clients read for some seconds, and checks the end of each stream.
    fn check(self, seconds: u64, is_expected: impl Fn(&str, &str) -> bool) {
        for mut client in self.clients {
            writeln!(client.stdin.take().unwrap(), "{seconds}").unwrap();
            let output = client.wait_with_output().unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            let is_correct = text
                .lines()
                .all(|line| line.split_once(' ').is_some_and(|(stream, end)| is_expected(stream, end)));
            assert!(output.status.success() && is_correct, "{}:\n{text}", self.name);
        }
    }
}

fn resolve(lab: &Lab, name: &str) -> String {
    let lookup = || {
        let text =
            lab.drover("m1", &format!("exec client busybox nslookup -type=a {name}.")).into_result()?;
        let address = text.split_once("Name:").and_then(|(_, answer)| answer.split_whitespace().last());
        address.map(str::to_owned).ok_or_else(|| text.clone())
    };
    eventually(name, lookup).0
}

/// Opens streams from the network namespace of a process. The client exits when its input is closed.
fn connect(pid: &str, service: &str, entry_points: &[(String, &[&str])]) -> Child {
    let mut command = Command::new("nsenter");
    command.args([
        &format!("--net=/proc/{pid}/ns/net"),
        PYTHON,
        "-Sc",
        STREAMS,
        "connect",
        &format!("{service}.test"),
    ]);
    for (entry_point, protocols) in entry_points {
        command.args(protocols.iter().map(|protocol| format!("{entry_point},{protocol}")));
    }
    let mut client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(client.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n", "{service}");
    client
}
