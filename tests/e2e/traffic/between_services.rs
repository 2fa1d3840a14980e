//! Virtual IPs behind the proxy: requests are balanced, clients are held from zero, and networks stay isolated.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::support::{
    BackgroundProcess, Lab, PYTHON, Service, eventually, eventually_prints, eventually_within,
};

/// Shorter than the request in flight, whose end would also release the namespace of its client.
const RELEASE_SECONDS_MAX: u64 = 20;
const PORT: u16 = 8080;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Connects, writes its own address to the socket on its standard output, and relays between the two.
const RELAY: &str = r"
import select, socket, sys
test = socket.socket(fileno=1)
service = socket.create_connection(sys.argv[1:3], int(sys.argv[3]))
test.sendall(service.getsockname()[0].encode() + b'\n')
while data := (source := select.select([test, service], [], [])[0][0]).recv(65536):
    (service if source is test else test).sendall(data)
";

/// A running container, in whose network namespace the test opens connections.
struct Container {
    namespace: PathBuf,
}

/// A keep-alive connection.
struct Connection {
    stream: BufReader<UnixStream>,
    own_address: Ipv4Addr,
    _relay: BackgroundProcess,
}

impl Container {
    fn run(lab: &Lab, host: &str, name: &str, network: &str) -> Self {
        lab.drover(host, &format!("run --detach --name {name} --network {network} drover/whoami")).success();
        Self::find(lab, host, name)
    }

    fn find(lab: &Lab, host: &str, name: &str) -> Self {
        let ids = lab.drover(host, &format!("ps --quiet --filter name={name}")).success();
        let id = ids.lines().next().unwrap();
        let pid = lab.drover(host, &format!("inspect --format {{{{.State.Pid}}}} {id}")).success();
        Self { namespace: format!("/proc/{}/ns/net", pid.trim()).into() }
    }

    fn try_connect(&self, address: Ipv4Addr, timeout: Duration) -> io::Result<Connection> {
        let (stream, of_relay) = UnixStream::pair()?;
        stream.set_read_timeout(Some(2 * TIMEOUT))?;
        let relay = BackgroundProcess::start_redirected(
            Command::new("nsenter")
                .arg(format!("--net={}", self.namespace.display()))
                .args([PYTHON, "-Sc", RELAY])
                .args([address.to_string(), PORT.to_string(), timeout.as_secs().to_string()])
                .stdout(OwnedFd::from(of_relay)),
        );
        let (mut stream, mut line) = (BufReader::new(stream), String::new());
        stream.read_line(&mut line)?;
        let own_address = line.trim().parse().map_err(|_| io::ErrorKind::NotConnected)?;
        Ok(Connection { stream, own_address, _relay: relay })
    }

    fn connect(&self, address: Ipv4Addr) -> Connection {
        self.try_connect(address, TIMEOUT).unwrap()
    }

    /// Returns a connection once it goes through the proxy.
    fn connect_balanced(&self, address: Ipv4Addr) -> Connection {
        let connect = || {
            let mut connection = self.try_connect(address, TIMEOUT).map_err(|error| error.to_string())?;
            let answer = connection.get()?;
            if answer.contains_key("header forwarded") { Ok(connection) } else { Err(format!("{answer:?}")) }
        };
        eventually("the proxy balances the port", connect).0
    }
}

impl Connection {
    /// Returns the fields of an answer. Its replica must have seen the address of the container.
    fn get(&mut self) -> Result<BTreeMap<String, String>, String> {
        let text = self.exchange().map_err(|error| error.to_string())?;
        let fields = text.lines().filter_map(|line| line.split_once(": "));
        let fields: BTreeMap<_, _> =
            fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let own_address = self.own_address;
        assert!(fields["client"].starts_with(&format!("{own_address}:")), "{own_address}: {text}");
        Ok(fields)
    }

    fn exchange(&mut self) -> io::Result<String> {
        self.stream.get_mut().write_all(b"GET /?wait=5 HTTP/1.1\r\nHost: api\r\n\r\n")?;
        let mut head = String::new();
        while self.stream.read_line(&mut head)? > 2 {}
        if !head.starts_with("HTTP/1.1 200") {
            return Err(io::Error::other(format!("answered {head:?}")));
        }
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        io::read_to_string((&mut self.stream).take(length.parse().unwrap()))
    }

    fn wait_for_replicas(&mut self, count: usize) {
        let mut tasks = BTreeSet::new();
        eventually("one connection reaches all replicas", || {
            tasks.extend((0..10).map(|_| self.get().unwrap()["task"].clone()));
            if tasks.len() >= count { Ok(()) } else { Err(format!("{tasks:?}")) }
        });
    }
}

fn virtual_ip(lab: &Lab, service: &str) -> Ipv4Addr {
    let format = "{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}";
    let inspect = || {
        let text = lab.run("m1", &["drover", "service", "inspect", "--format", format, service]).success();
        text.split('/').next().unwrap().parse().map_err(|_| text.clone())
    };
    eventually("it has a virtual IP", inspect).0
}

/// Repeats a request during `steps`.
fn with_requests(mut request: impl FnMut() + Send, steps: impl FnOnce()) {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                request();
            }
        });
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(steps));
        is_done.store(true, Ordering::Relaxed);
        outcome.unwrap();
    });
}

/// Waits until a host has a single dataplane, which is not the former one, and returns its process id.
pub fn dataplane(lab: &Lab, host: &str, former: Option<i32>) -> i32 {
    let namespace = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
    let of_host = namespace(lab.daemon_pid(host).unwrap());
    let is_dataplane = |pid: &i32| {
        let command = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        command.contains("dataplane.sock") && namespace(*pid) == of_host
    };
    let find = || {
        let entries = fs::read_dir("/proc").unwrap().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        match pids.filter(is_dataplane).collect::<Vec<_>>()[..] {
            [pid] if Some(pid) != former => Ok(pid),
            ref pids => Err(format!("{pids:?}")),
        }
    };
    eventually("one dataplane runs", find).0
}

fn has_open(pid: i32, target: &fs::Metadata) -> bool {
    let mut files = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
    files.any(|file| {
        fs::metadata(file.path())
            .is_ok_and(|found| (found.dev(), found.ino()) == (target.dev(), target.ino()))
    })
}

#[test]
fn pooled_connection_follows_scaling_and_updates() {
    let lab = Lab::start("vip-scale", 1, 1);
    lab.drover("m1", "network create --driver overlay --attachable --internal back").success();
    lab.drover("m1", "network create --driver overlay --attachable --internal other").success();
    let api = Service::create(&lab, "m1", "api", "--network back --replicas 2 drover/whoami");
    api.wait_until_running(2);
    let (address, client) = (virtual_ip(&lab, "api"), Container::run(&lab, "w1", "client", "back"));

    lab.drover("m1", "service update --detach --balance-requests 8080 api").success();
    let mut pooled = client.connect_balanced(address);
    lab.drover("m1", "service scale --detach api=4").success();
    pooled.wait_for_replicas(4);
    Container::find(&lab, "w1", "api").connect(address).wait_for_replicas(4);
    with_requests(
        || drop(pooled.get().unwrap()),
        || {
            lab.drover("m1", "service scale api=1").success();
            lab.drover("m1", "service update --force --update-order start-first --update-monitor 100ms api")
                .success();
        },
    );

    let outsider = Container::run(&lab, "w1", "outsider", "other");
    assert!(outsider.try_connect(address, Duration::from_secs(1)).is_err());
    lab.drover("w1", "network connect back outsider").success();
    let mut joined = outsider.connect(address);
    assert!(joined.get().unwrap().contains_key("header forwarded"));
    lab.drover("w1", "network disconnect back outsider").success();
    joined.stream.get_ref().set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    assert!(joined.get().is_err() && outsider.try_connect(address, Duration::from_secs(1)).is_err());

    lab.drover("m1", "service update --detach --label-rm drover.balance_requests api").success();
    assert_eq!(pooled.stream.read(&mut [0]).unwrap(), 0, "the client is made to reconnect");
    assert!(!client.connect(address).get().unwrap().contains_key("header forwarded"));
}

#[test]
fn requests_survive_the_daemon_and_the_dataplane_and_no_namespace_is_kept() {
    let lab = Lab::start("vip-restart", 1, 0);
    lab.drover("m1", "network create --driver overlay --attachable back").success();
    Service::create(&lab, "m1", "api", "--network back --balance-requests 8080 drover/whoami");
    let (address, client) = (virtual_ip(&lab, "api"), Container::run(&lab, "m1", "client", "back"));
    let mut pooled = client.connect_balanced(address);
    let request = || assert!(client.connect(address).get().unwrap().contains_key("header forwarded"));
    let first = dataplane(&lab, "m1", None);

    with_requests(request, || {
        lab.run_lab("kill", &["--daemon", "m1"]).success();
        pooled.get().unwrap();
        lab.run_lab("start", &["m1"]).success();
        eventually("it scales", || lab.drover("m1", "service scale --detach api=2").into_result());
        pooled.wait_for_replicas(2);

        // Another file counts as another build.
        lab.run_lab("kill", &["--daemon", "m1"]).success();
        let binary = lab.host_dir("m1").join("bin/drover");
        fs::copy(&binary, binary.with_extension("copy")).unwrap();
        fs::rename(binary.with_extension("copy"), binary).unwrap();
        lab.run_lab("start", &["m1"]).success();
        dataplane(&lab, "m1", Some(first));
    });
    let second = dataplane(&lab, "m1", Some(first));
    lab.sh("m1", &format!("kill -KILL {second}")).success();
    eventually("it has ended", || fs::metadata(format!("/proc/{second}")).err().ok_or_else(String::new));
    request();

    let holders = [dataplane(&lab, "m1", Some(second)), lab.daemon_pid("m1").unwrap()];
    let namespace = fs::metadata(&client.namespace).unwrap();
    assert!(has_open(holders[0], &namespace));
    let mut in_flight = client.connect_balanced(address);
    in_flight.stream.get_mut().write_all(b"GET /?wait=30000 HTTP/1.1\r\nHost: api\r\n\r\n").unwrap();
    lab.drover("m1", "rm --force client").success();
    eventually_within(RELEASE_SECONDS_MAX, "the namespace is released", || {
        holders.iter().find(|pid| has_open(**pid, &namespace)).map_or(Ok(()), |pid| Err(pid.to_string()))
    });
}

#[test]
fn requests_and_connections_are_held_from_zero_without_an_ingress_network() {
    let lab = Lab::start("vip-zero", 1, 0);
    lab.sh("m1", "echo y | drover network rm ingress").success();
    lab.drover("m1", "network create --driver overlay --attachable back").success();
    let client = Container::run(&lab, "m1", "client", "back");

    for (name, flags) in [("http", "--balance-requests 8080"), ("tcp", "")] {
        let args = format!("--network back --autoscale 0..1 {flags} drover/whoami --start-delay 1200ms");
        let service = Service::create(&lab, "m1", name, &args);
        service.wait_until_running(1);
        lab.drover("m1", &format!("service scale --detach {name}=0")).success();
        service.wait_until("no task is left", <[_]>::is_empty);

        let answer = client.connect(virtual_ip(&lab, name)).get().unwrap();

        assert_eq!((&*answer["service"], answer.contains_key("header forwarded")), (name, name == "http"));
    }
    for (flags, remedy) in [("--network back --endpoint-mode dnsrr", "vip"), ("--network host", "overlay")] {
        lab.drover("m1", &format!("service create --detach --balance-requests 80 {flags} drover/whoami"))
            .fails_with(&["needs a virtual IP", remedy]);
    }
}

#[test]
fn connection_from_before_the_lower_bound_of_zero_counts_as_traffic() {
    let lab = Lab::start("earlier-connection", 1, 0);
    let drover = |args: &str| lab.drover("m1", args);
    drover("network create --driver overlay --attachable back").success();
    let api = Service::create(&lab, "m1", "api", "--network back drover/whoami");
    api.wait_until_running(1);
    let (client, address) = (Container::run(&lab, "m1", "client", "back"), virtual_ip(&lab, "api"));
    let connect = || client.try_connect(address, TIMEOUT).map_err(|error| error.to_string());
    let (mut connection, _) = eventually("api accepts", connect);
    let wait_for_why = |expected: &str| {
        eventually_prints(&[expected], || drover("service why api"));
    };

    with_requests(
        || drop(connection.get().unwrap()),
        || {
            drover("service update --detach --autoscale 0..1 --balance-requests 8080 api").success();
            wait_for_why("it has traffic");
        },
    );

    wait_for_why("no traffic is measured");
}
