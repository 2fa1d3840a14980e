//! The process outlives its clients. Its executable is this test program, started again.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use dataplane::{Config, DaemonSockets, Dataplane, FdStore, SocketFile};
use ingress::{Backend, Policy, Table};
use nix::fcntl::{Flock, FlockArg};

const DEADLINE: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    let mut arguments = std::env::args_os().skip(1).peekable();
    if arguments.peek().is_some_and(|arg| arg == dataplane::SUBCOMMAND) {
        return dataplane::main(arguments.skip(1), |_| Err(std::io::ErrorKind::Unsupported.into()));
    }
    let args: Vec<String> = std::env::args().skip(1).collect();
    let tests: &[harness::Test<Host>] = &[
        ("another_handle_finds_the_process_and_its_connections", another_handle),
        ("another_build_takes_over_without_a_refused_client", another_build),
        ("another_network_begins_afresh", another_network),
        ("any_handle_reads_the_traffic_counters", counters),
        ("held_client_is_reported_while_tables_are_applied", held_client),
        ("a_killed_process_is_started_again", killed),
        ("it_is_tried_until_it_starts", tried),
        ("an_ended_process_lets_go_of_its_ports", ended),
        ("the_next_daemon_gets_its_own_ports_back", ports_of_the_daemon),
        ("sockets_are_kept_for_the_next_daemon_whatever_its_build", kept),
        ("a_process_holds_sockets_without_any_port", held),
        ("sockets_are_held_once_a_process_can_be_started", hold_retried),
        ("socket_files_are_hidden_whenever_a_daemon_has_ended", hidden),
    ];
    harness::run(tests, &args, |test| {
        let host = Host::new();
        test(&host);
    })
}

/// A directory for the socket, an echo server, and a port to publish it at.
struct Host {
    dir: tempfile::TempDir,
    server: SocketAddr,
    port: u16,
}

impl Host {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for client in listener.incoming() {
                std::thread::spawn(move || {
                    let mut client = client.unwrap();
                    let mut reader = client.try_clone().unwrap();
                    let _client_gone = std::io::copy(&mut reader, &mut client);
                });
            }
        });
        Self { dir: tempfile::tempdir().unwrap(), server, port: free_port() }
    }

    fn handle(&self, build: &str) -> Dataplane {
        self.handle_of(build, std::env::current_exe().unwrap())
    }

    fn handle_of(&self, build: &str, program: PathBuf) -> Dataplane {
        Dataplane::new(Config {
            program,
            build: build.to_owned(),
            socket: self.dir.path().join("dataplane.sock"),
            threads: 2,
            log_level: "info".into(),
            trace_ratio: 0.0,
            access_log: "/nowhere/access.log".into(),
        })
    }

    fn table(&self) -> Table {
        let backend = Backend::new(self.server, "echo");
        Table { ports: [(self.port, [backend].into_iter().collect())].into(), ..Table::default() }
    }

    fn publish(&self, handle: &Dataplane, network: &str) {
        let namespace = File::open("/proc/self/ns/net").unwrap();
        assert_eq!(handle.apply(network, namespace, self.table()).unwrap(), []);
    }

    fn connect(&self) -> std::io::Result<TcpStream> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        Ok(stream)
    }

    /// Returns the processes that use this host's socket.
    fn processes(&self) -> Vec<i32> {
        let socket = self.dir.path().join("dataplane.sock");
        let is_ours = |pid: &i32| {
            let args = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let args: Vec<&[u8]> = args.split(|byte| *byte == 0).collect();
            args.contains(&dataplane::SUBCOMMAND.as_bytes())
                && args.contains(&socket.as_os_str().as_encoded_bytes())
        };
        let entries = std::fs::read_dir("/proc").unwrap().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_ours).collect()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.handle("none").stop();
        for pid in self.processes() {
            let _ended =
                nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::Signal::SIGKILL);
        }
    }
}

/// Returns another free port at each call. It is below the ephemeral ports, which any socket may get at any time.
fn free_port() -> u16 {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    loop {
        let index = std::process::id() as usize * 613 + CALLS.fetch_add(1, Ordering::Relaxed);
        let port = 16_000 + (index % 4_000) as u16;
        if TcpListener::bind(("0.0.0.0", port)).is_ok() {
            return port;
        }
    }
}

fn echoes(stream: &mut TcpStream) -> bool {
    let mut received = [0; 5];
    stream.write_all(b"hello").is_ok() && stream.read_exact(&mut received).is_ok() && &received == b"hello"
}

fn eventually(description: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < end, "{description} did not become true");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn held_client(host: &Host) {
    let handle = host.handle("a");
    assert!(handle.load().unwrap().is_empty(), "no process is to run");
    host.publish(&handle, "net");
    let apply = |replicas| {
        let mut table = host.table();
        let port = table.ports.get_mut(&host.port).unwrap();
        port.tcp_service_id = "id".into();
        port.tcp.as_mut().unwrap().backends.truncate(replicas);
        table
            .policies
            .insert("id".into(), Policy { holds_from_zero: true, is_measured: true, ..Policy::default() });
        handle.apply("net", File::open("/proc/self/ns/net").unwrap(), table).unwrap();
    };
    let watcher = handle.clone();
    let held = std::thread::spawn(move || watcher.wait_for_held(&BTreeSet::new(), DEADLINE));

    apply(0);
    let mut client = host.connect().unwrap();

    assert_eq!(held.join().unwrap().unwrap(), ["id".to_owned()].into());
    assert_eq!((handle.load().unwrap()["id"].waiting, handle.service_counters().unwrap()[0].waiting), (1, 1));
    assert!(host.handle("b").load().is_err());
    apply(1);
    assert!(echoes(&mut client));
}

fn counters(host: &Host) {
    assert!(host.handle("a").counters().unwrap().is_empty(), "no process runs");
    host.publish(&host.handle("a"), "net");
    let mut client = host.connect().unwrap();
    assert!(echoes(&mut client));
    eventually("the sent bytes are counted", || host.handle("b").counters().unwrap()[0].bytes_out >= 5);

    let [counters] = host.handle("b").counters().unwrap().try_into().unwrap();

    assert_eq!((counters.port, counters.active, counters.total), (host.port, 1, 1));
    assert_eq!((counters.bytes_in, counters.bytes_out, counters.http), (5, 5, None));
    assert!(host.handle("b").take_spans().unwrap().is_empty());
}

fn another_handle(host: &Host) {
    let first = host.handle("a");
    host.publish(&first, "net");
    let (mut client, process) = (host.connect().unwrap(), host.processes());
    assert!(echoes(&mut client));

    drop(first);
    assert!(echoes(&mut client) && echoes(&mut host.connect().unwrap()), "it goes on with nobody there");
    let second = host.handle("a");
    host.publish(&second, "net");

    assert!(echoes(&mut client) && echoes(&mut host.connect().unwrap()));
    assert_eq!((host.processes(), process.len()), (process, 1));
}

fn another_build(host: &Host) {
    let first = host.handle("a");
    host.publish(&first, "net");
    let mut client = host.connect().unwrap();
    assert!(echoes(&mut client));
    let (stop, previous) = (Arc::new(AtomicBool::new(false)), host.processes());
    let request_count = Arc::new(AtomicUsize::new(0));
    let (stopped, counted, port) = (stop.clone(), request_count.clone(), host.port);
    let client_thread = std::thread::spawn(move || {
        while !stopped.load(Ordering::Relaxed) {
            let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            stream.set_read_timeout(Some(DEADLINE)).unwrap();
            assert!(echoes(&mut stream));
            counted.fetch_add(1, Ordering::Relaxed);
        }
    });

    drop(first);
    let second = host.handle("b");
    host.publish(&second, "net");
    eventually("both are there", || host.processes().len() == 2);
    assert!(echoes(&mut client), "what was open goes on with the former");
    drop(client);
    eventually("the former has nothing left to do", || host.processes().len() == 1);

    assert_ne!(host.processes(), previous);
    let before = request_count.load(Ordering::Relaxed);
    eventually("clients are served", || request_count.load(Ordering::Relaxed) > before + 10);
    stop.store(true, Ordering::Relaxed);
    client_thread.join().unwrap();
}

fn another_network(host: &Host) {
    let handle = host.handle("a");
    host.publish(&handle, "one");
    let previous = host.processes();

    host.publish(&handle, "other");

    assert!(echoes(&mut host.connect().unwrap()));
    eventually("the former has ended", || host.processes().len() == 1);
    assert_ne!(host.processes(), previous);
}

fn killed(host: &Host) {
    let handle = host.handle("a");
    host.publish(&handle, "net");
    let [process] = host.processes()[..] else { panic!("there is one") };

    nix::sys::signal::kill(nix::unistd::Pid::from_raw(process), nix::sys::signal::Signal::SIGKILL).unwrap();

    eventually("the port answers again", || host.connect().is_ok_and(|mut client| echoes(&mut client)));
    assert_ne!(host.processes(), [process]);
    host.publish(&handle, "net");
}

fn tried(host: &Host) {
    let program = host.dir.path().join("program");
    let link_program = || std::os::unix::fs::symlink(std::env::current_exe().unwrap(), &program).unwrap();
    link_program();
    let handle = host.handle_of("a", program.clone());
    host.publish(&handle, "net");
    let [process] = host.processes()[..] else { panic!("there is one") };

    std::fs::remove_file(&program).unwrap();
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(process), nix::sys::signal::Signal::SIGKILL).unwrap();
    let namespace = || File::open("/proc/self/ns/net").unwrap();
    eventually("it cannot be started", || handle.apply("net", namespace(), host.table()).is_err());
    link_program();

    eventually("the port answers again", || host.connect().is_ok_and(|mut client| echoes(&mut client)));
}

fn ended(host: &Host) {
    let handle = host.handle("a");
    host.publish(&handle, "net");
    assert!(TcpListener::bind(("0.0.0.0", host.port)).is_err());

    handle.stop();

    drop(TcpListener::bind(("0.0.0.0", host.port)).unwrap());
    eventually("it is gone", || host.processes().is_empty());
    host.publish(&handle, "net");
    assert!(echoes(&mut host.connect().unwrap()), "it can be wanted again");
}

fn hold_retried(host: &Host) {
    let program = host.dir.path().join("program");
    let handle = host.handle_of("a", program.clone());
    let listener = UnixListener::bind(host.dir.path().join("api.sock")).unwrap();

    assert!(handle.store_exclusively([("api".to_owned(), vec![listener.into()])].into()).is_err());
    std::os::unix::fs::symlink(std::env::current_exe().unwrap(), &program).unwrap();

    eventually("they are held", || handle.stored().is_ok_and(|stored| stored.contains_key("api")));
}

fn held(host: &Host) {
    let path = host.dir.path().join("api.sock");
    let listener = UnixListener::bind(&path).unwrap();
    let sockets = || BTreeMap::from([("api".to_owned(), vec![listener.try_clone().unwrap().into()])]);
    let first = host.handle("a");
    first.store_exclusively([("former".to_owned(), Vec::new())].into()).unwrap();
    first.store_exclusively(sockets()).unwrap();
    let [process] = host.processes()[..] else { panic!("there is one") };
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(process), nix::sys::signal::Signal::SIGKILL).unwrap();
    eventually("another holds them", || first.stored().is_ok_and(|stored| stored.contains_key("api")));
    drop((first, listener));
    let mut client = UnixStream::connect(&path).expect("it is waited for the next daemon");
    client.write_all(b"wait").unwrap();

    let second = host.handle("b");
    let mut stored = second.stored().unwrap();
    let listener: UnixListener = stored.remove("api").unwrap().pop().unwrap().into();
    second
        .store_exclusively([("api".to_owned(), vec![listener.try_clone().unwrap().into()])].into())
        .unwrap();

    let mut buffer = [0; 4];
    listener.accept().unwrap().0.read_exact(&mut buffer).unwrap();
    assert_eq!((&buffer, stored.len()), (b"wait", 0));
    eventually("the former process has nothing left to do", || host.processes().len() == 1);
}

fn hidden(host: &Host) {
    let [path, mounted, lock_file] = ["api.sock", "mounted", "lock"].map(|name| host.dir.path().join(name));
    let lock = || Flock::lock(File::create(&lock_file).unwrap(), FlockArg::LockExclusive).unwrap();
    let assert_hidden_after = |lock: Flock<File>| {
        let mut waiting = UnixStream::connect(&path).unwrap();
        waiting.set_read_timeout(Some(DEADLINE)).unwrap();
        drop(lock);
        assert_eq!(waiting.read(&mut [0]).unwrap(), 0, "the client is disconnected");
        assert!(!path.exists());
    };
    let (first_lock, first) = (lock(), host.handle("a"));
    let listener = UnixListener::bind(&path).unwrap();
    std::fs::hard_link(&path, &mounted).unwrap();
    let file = SocketFile::at(&path).unwrap();
    first.hide_without_daemon(DaemonSockets { lock_file: lock_file.clone(), files: vec![file.clone()] });
    first.store_exclusively([(file.name.clone(), vec![listener.into()])].into()).unwrap();
    drop(first);
    assert_hidden_after(first_lock);

    let second_lock = lock();
    let _container = UnixStream::connect(&mounted).unwrap();
    let socket = host.handle("a").stored().unwrap().remove(&file.name).unwrap().pop().unwrap();
    UnixListener::from(socket).accept().expect("the container has waited");
    std::fs::rename(SocketFile::hidden_path(&path), &path).unwrap();
    assert_hidden_after(second_lock);
}

fn kept(host: &Host) {
    let first = host.handle("a");
    let fd_store = FdStore::new(first.clone());
    let udp_socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = udp_socket.local_addr().unwrap();
    fd_store.store("early", vec![udp_socket.try_clone().unwrap().into()]);
    host.publish(&first, "net");
    fd_store.store("one", vec![udp_socket.into()]);
    fd_store.store("gone", vec![UdpSocket::bind("127.0.0.1:0").unwrap().into()]);
    fd_store.remove("gone");
    fd_store.remove("early");
    fd_store.store("two", Vec::new());
    eventually("all is told", || fd_store.stored().unwrap().contains_key("two"));
    drop((first, fd_store));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"wait", address).unwrap();

    let second = host.handle("b");
    host.publish(&second, "net");
    let mut stored = FdStore::new(second).stored().unwrap();

    let socket: UdpSocket = stored.remove("one").unwrap().pop().unwrap().into();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    let mut question = [0; 4];
    socket.recv(&mut question).unwrap();
    assert_eq!((&question, stored.into_keys().collect::<Vec<_>>()), (b"wait", vec!["two".to_owned()]));
}

fn ports_of_the_daemon(host: &Host) {
    let daemon = TcpListener::bind("127.0.0.1:0").unwrap();
    let waiting_port = daemon.local_addr().unwrap().port();
    let mut table = host.table();
    table.ports.insert(waiting_port, table.ports[&host.port].clone());
    let namespace = File::open("/proc/self/ns/net").unwrap();
    let earlier = host.handle("1");
    assert_eq!(earlier.apply("ingress", namespace, table).unwrap().len(), 1);
    let next = host.handle("2");

    next.close_tcp_ports(&[waiting_port].into()).unwrap();
    assert_eq!(earlier.apply_deltas(Vec::new()).unwrap(), [], "no port is retried");
    host.connect().unwrap();
    next.close_tcp_ports(&[host.port].into()).unwrap();

    assert_eq!(next.counters().unwrap(), []);
}
