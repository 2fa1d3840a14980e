//! The import from Docker Swarm: the outage of a stack with PostgreSQL, and the plan of a large swarm.

use std::fmt::Write as _;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::container::runs::median;
use crate::lab_hosts::LabHosts;
use crate::{binary, report, swarm};
use xtask::demo::require_root;
use xtask::{image, workspace};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of services in the plan, which have no replicas
    #[arg(long, default_value_t = 1000)]
    services: usize,
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

const TARGET: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);
const SERVICES_PER_STACK: usize = 10;

/// The stack avoids IPVS, which the kernel may lack.
const SHOP: &str = "
  db:
    image: postgres
    environment: {POSTGRES_PASSWORD: unused}
    ports: [{target: 5432, published: 5432, mode: host}]
    volumes: ['data:/var/lib/postgresql/data']
    deploy: {endpoint_mode: dnsrr}
  web: {image: busybox, command: httpd -f -h /tmp, stop_signal: SIGKILL, deploy: {endpoint_mode: dnsrr}}
volumes: {data: {}}
";
const STOP_IN_SWARM: &str = "docker service scale -d shop_db=0 shop_web=0 && \
    timeout 120 sh -c 'while docker ps -q | grep -q .; do sleep 0.02; done'";

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let drover = binary::path()?;
    report::warn_about_load();
    let host = Host::start(drover)?;
    let measure = |round: &dyn Fn() -> Result<Duration>| {
        median((0..arguments.rounds.max(1)).map(|_| round()).collect::<Result<_>>()?)
    };
    host.deploy("shop", SHOP)?;
    host.sh("drover swarm import prepare")?;
    let stop = measure(&|| host.stop_in_swarm())?;
    let start = measure(&|| host.start_database())?;
    let outage = measure(&|| host.switch())?;
    print_row("Swarm stops the stack", stop, None);
    print_row("PostgreSQL starts", start, None);
    print_row("outage during `switch`", outage, Some(stop + start + TARGET));
    host.create_services(arguments.services)?;
    print_row(
        &format!("`plan` for {} services", arguments.services),
        measure(&|| host.plan())?,
        Some(TARGET),
    );
    Ok(())
}

fn print_row(label: &str, time: Duration, target: Option<Duration>) {
    let verdict = target.map(|target| {
        format!("   < {:.2} s: {}", target.as_secs_f64(), if time < target { "met" } else { "missed" })
    });
    println!("{label:<32} {:>6.2} s{}", time.as_secs_f64(), verdict.unwrap_or_default());
}

/// A host that is a manager of both clusters.
struct Host {
    lab: LabHosts,
    database: SocketAddr,
}

impl Host {
    fn start(drover: PathBuf) -> Result<Self> {
        let lab = LabHosts::up(drover, "bench-import", &["--managers", "1", "--workers", "0", "--no-init"])?;
        let address = lab.address("m1")?;
        let host = Self { lab, database: SocketAddr::new(address.parse()?, 5432) };
        let dockerd = workspace::root().join("tests/e2e/swarm/swarm_import/dockerd.sh");
        let path = swarm::search_path()?;
        host.sh(&format!(
            "PATH='{path}' '{}' && docker swarm init --advertise-addr {address}",
            dockerd.display()
        ))?;
        for name in ["busybox", "postgres"] {
            host.sh(&format!("docker load -i '{}'", image::build(name, false)?.display()))?;
        }
        host.sh(&format!("drover swarm init --advertise-addr {address}:2378 --listen-addr 0.0.0.0:2378 --data-path-port 7789"))?;
        Ok(host)
    }

    /// Runs a line of shell in which `docker` uses the dockerd of this host.
    fn sh(&self, line: &str) -> Result<String> {
        self.lab.sh("m1", &format!("export DOCKER_HOST=unix:///run/docker.sock; {line}"))
    }

    fn deploy(&self, stack: &str, services: &str) -> Result<()> {
        let file = self.lab.directory().join("compose.yaml");
        fs::write(&file, format!("version: '3.8'\nservices:\n{services}")).context("write a compose file")?;
        self.sh(&format!("docker stack deploy --resolve-image never -c {} {stack}", file.display())).map(drop)
    }

    fn create_services(&self, count: usize) -> Result<()> {
        for first in (0..count).step_by(SERVICES_PER_STACK) {
            let mut services = String::new();
            // All stacks have the same aliases, as real ones have `web` and `db`.
            for number in 0..SERVICES_PER_STACK.min(count - first) {
                writeln!(
                    services,
                    "  s{number}: {{image: busybox, environment: [N={number}], deploy: {{replicas: 0}}}}"
                )?;
            }
            self.deploy(&format!("stack{first}"), &services)?;
        }
        Ok(())
    }

    fn plan(&self) -> Result<Duration> {
        let started = Instant::now();
        self.sh("drover swarm import plan")?;
        Ok(started.elapsed())
    }

    /// Returns the time from the first failed connection until the stack has no containers.
    fn stop_in_swarm(&self) -> Result<Duration> {
        wait_until(|| is_ready(self.database))?;
        let time = thread::scope(|scope| {
            let probe = scope.spawn(|| wait_until(|| !is_ready(self.database)));
            self.sh(STOP_IN_SWARM)?;
            anyhow::Ok(probe.join().ok().context("probe the database")??.elapsed())
        })?;
        self.sh("docker service scale shop_db=1 shop_web=1")?;
        Ok(time)
    }

    /// Returns the time from the start of a container until PostgreSQL accepts connections, with existing data.
    fn start_database(&self) -> Result<Duration> {
        let address = SocketAddr::new(self.database.ip(), 5433);
        self.sh("drover run -d --pull never --name alone -e POSTGRES_PASSWORD=unused -p 5433:5432 postgres")?;
        wait_until(|| is_ready(address))?;
        self.sh("drover restart alone")?;
        let started = Instant::now();
        let time = wait_until(|| is_ready(address))? - started;
        self.sh("drover rm -fv alone")?;
        Ok(time)
    }

    /// Returns the time for which the database accepts no connections, and then reverts the switch.
    fn switch(&self) -> Result<Duration> {
        wait_until(|| is_ready(self.database))?;
        let outage = thread::scope(|scope| {
            let probe = scope.spawn(|| {
                let stopped = wait_until(|| !is_ready(self.database))?;
                anyhow::Ok(wait_until(|| is_ready(self.database))? - stopped)
            });
            self.sh("drover swarm import switch shop")?;
            probe.join().ok().context("probe the database")?
        })?;
        self.sh("drover swarm import revert shop")?;
        Ok(outage)
    }
}

/// Returns the time since which a condition holds. It must hold several times, so that a slow answer is no outage.
fn wait_until(condition: impl Fn() -> bool) -> Result<Instant> {
    let started = Instant::now();
    loop {
        let since = Instant::now();
        if (0..3).all(|_| condition()) {
            return Ok(since);
        }
        ensure!(started.elapsed() < TIMEOUT, "the database has not started or stopped after {TIMEOUT:?}");
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns `true` if PostgreSQL answers a startup message, except with `cannot_connect_now`, as in `pg_isready`.
fn is_ready(address: SocketAddr) -> bool {
    let mut answer = [0; 256];
    let length = TcpStream::connect_timeout(&address, PROBE_TIMEOUT).and_then(|mut stream| {
        stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
        stream.write_all(b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0")?;
        stream.read(&mut answer)
    });
    length.is_ok_and(|length| length > 0) && !String::from_utf8_lossy(&answer).contains("57P03")
}
