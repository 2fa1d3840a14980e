//! An application of real programs in a tenfold load: scaled by hand to twice what fits, while its database is updated.
//!
//! `web` reserves memory and `api` CPUs, so that the number that fits does not depend on which is scheduled first. `db`
//! reserves both, so that each waiting replica could take its place.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::lab::{self, Lab, NETWORK, TIMEOUT};
use super::timeline::{self, Sample, Slot, Stop};
use super::{print_figure, print_with_target};
use crate::engine_client::EngineClient;
use xtask::demo::wait_for;
use xtask::http::{Body, Connection};
use xtask::image;
use xtask::open_loop::{Load, Phase};

const PHASES: [Phase; 3] = [
    Phase { requests_per_second: 3, seconds: 30 },
    Phase { requests_per_second: 30, seconds: 90 },
    Phase { requests_per_second: 3, seconds: 30 },
];
const SCALE_BACK_SECOND: usize = 130;
/// More than the backlog, as with independent users.
const CONNECTIONS: usize = 600;
const PATH: &str = "/front";
const REPLICAS_BEFORE: usize = 3;
/// Three on each node, without the place of `db`.
const REPLICAS_FITTING: usize = 8;
const WORKERS: usize = 2;
/// The requests that a replica serves per second.
const WEB_CAPACITY: usize = 5;
const API_CAPACITY: usize = 20;
/// The timeout with which `api` connects to `db`.
const RECONNECT_SECONDS: usize = 2;
/// Allows for the intervals of the health check and of the observation.
const RESTART_TOLERANCE_SECONDS: usize = 3;
const WINDOW_SECONDS: usize = 10;
const TARGET_PERCENT: f64 = 90.0;

pub fn measure(lab: &Lab) -> Result<()> {
    load_images(lab)?;
    deploy(lab)?;
    println!("\nnginx, gunicorn, an API and PostgreSQL in a tenfold load, scaled by hand to twice what fits");
    let seconds = record(lab)?;
    print_timeline(&seconds);
    let results = [check_stops, check_database, check_goodput, check_replicas].map(|check| check(&seconds));
    ensure!(!results.contains(&false), "scaling by hand has missed a target");
    lab.remove("front web api db")
}

fn load_images(lab: &Lab) -> Result<()> {
    for (name, hosts) in [("gunicorn", &["m1", "w1", "w2"][..]), ("postgres", &["w1"]), ("nginx", &["w2"])] {
        let archive = image::build(name, false)?;
        let line =
            format!("drover load -i '{}' && drover tag {name} localhost:5000/{name}", archive.display());
        hosts.iter().try_for_each(|host| lab.hosts.sh(host, &line).map(drop))?;
    }
    Ok(())
}

fn deploy(lab: &Lab) -> Result<()> {
    let node: Value = lab.api()?.get("/nodes/m1")?;
    let total = |name: &str| node["Description"]["Resources"][name].as_u64().context("m1 has no resources");
    let (bytes, nano_cpus) = (total("MemoryBytes")?, total("NanoCPUs")?);
    let memory = |percent: u64| format!("--reserve-memory {}", bytes / 100 * percent);
    let cpus = |percent: u64| format!("--reserve-cpu {:.2}", (nano_cpus / 100 * percent) as f64 / 1e9);
    let gunicorn = |capacity: usize| {
        let time = request_time(capacity).as_secs_f64();
        format!("-e REQUEST_SECONDS={time} localhost:5000/gunicorn --workers {WORKERS}")
    };
    let create = |name: &str, replicas: usize, arguments: &[&str]| {
        let flags =
            format!("--detach --no-resolve-image --name {name} --replicas {replicas} --network {NETWORK}");
        lab.hosts.sh("m1", &format!("drover service create {flags} {}", arguments.join(" ")))?;
        lab.hosts.cluster.wait_for_replicas("m1", name, replicas, |_| true).map(drop)
    };
    let postgres = "--constraint node.hostname==w1 --mount src=db,dst=/var/lib/postgresql/data \
        --health-cmd 'pg_isready -h 127.0.0.1 -U postgres' --health-interval 1s --health-retries 60 \
        -e POSTGRES_PASSWORD=bench localhost:5000/postgres";
    let health = "--health-cmd 'busybox wget -q -O /dev/null http://127.0.0.1:8000/health' \
        --health-interval 2s --health-timeout 2s --health-start-period 30s --health-start-interval 1s";
    let nginx =
        "--constraint node.hostname==w2 --config src=nginx,target=/etc/nginx/nginx.conf localhost:5000/nginx";
    lab.hosts.sh("m1", &format!("echo '{}' | drover config create nginx -", include_str!("nginx.conf")))?;
    create("db", 1, &[&memory(30), &cpus(30), postgres])?;
    create("api", REPLICAS_BEFORE, &[&cpus(30), "-e PGPASSWORD=bench", &gunicorn(API_CAPACITY), "shop:api"])?;
    create("web", REPLICAS_BEFORE, &[&memory(30), health, &gunicorn(WEB_CAPACITY), "shop:web"])?;
    create("front", 1, &[&memory(5), &cpus(5), &lab::route_flags("front"), nginx])?;
    for address in lab.route_addresses() {
        wait_for("the first response", TIMEOUT, || {
            let response = Connection::connect_tcp(address, TIMEOUT)?.request("GET", PATH, &Body::Empty)?;
            Ok((response.status == 200).then_some(()))
        })?;
    }
    Ok(())
}

fn request_time(capacity: usize) -> Duration {
    Duration::from_secs(WORKERS as u64) / capacity as u32
}

/// Sends the load, while it runs the commands and observes the replicas.
fn record(lab: &Lab) -> Result<Vec<Sample>> {
    let load = Load {
        addresses: lab.route_addresses(),
        path: PATH.into(),
        connections: CONNECTIONS,
        phases: PHASES.into(),
    };
    // The timeline begins when the first response can arrive, so that a prompt one is in the second of its request.
    let request_time = request_time(WEB_CAPACITY);
    let (mut api, start) = (lab.api()?, Instant::now() + load.lead_time() + request_time);
    let (seconds, commands, recording) = thread::scope(|scope| {
        let (commands, recording) = (scope.spawn(|| operate(lab, start)), scope.spawn(|| load.run()));
        (observe(&mut api, start), commands.join(), recording.join())
    });
    commands.expect("commands do not panic")?;
    let (mut seconds, recording) = (seconds?, recording.expect("clients do not panic"));
    let last = seconds.len() - 1;
    let index = |time: Duration| last.min(time.as_secs() as usize);
    for sample in &recording.samples {
        seconds[index(sample.due)].load += 1;
        let end = &mut seconds[index((sample.due + sample.latency).saturating_sub(request_time))];
        match sample.error {
            None => end.successes += 1,
            Some(_) => end.failures += 1,
        }
    }
    Ok(seconds)
}

fn operate(lab: &Lab, start: Instant) -> Result<()> {
    let update = |release: u32| format!("service update --detach --env-add RELEASE={release} db");
    let scale = |replicas: usize| format!("service scale --detach web={replicas} api={replicas}");
    // The first update measures how long the restart takes in a quiet cluster.
    for (second, line) in [
        (5, update(1)),
        (45, scale(2 * REPLICAS_FITTING)),
        (85, update(2)),
        (SCALE_BACK_SECOND, scale(REPLICAS_BEFORE)),
    ] {
        sleep_until(start, second);
        println!("  {second:>3} s: {line}");
        lab.run(&line)?;
    }
    Ok(())
}

fn observe(api: &mut EngineClient, start: Instant) -> Result<Vec<Sample>> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let services: Vec<Value> = api.get("/services")?;
    let names: BTreeMap<_, _> =
        services.iter().map(|service| (text(&service["ID"]), text(&service["Spec"]["Name"]))).collect();
    let is_running =
        |task: &&Value| task["DesiredState"] == "running" && task["Status"]["State"] == "running";
    let replica = |task: &Value| {
        let service = names.get(task["ServiceID"].as_str()?)?.clone();
        Some((text(&task["ID"]), Slot { service, number: task["Slot"].as_u64()? }))
    };
    let mut seconds = Vec::new();
    for second in 1..=PHASES.iter().map(|phase| phase.seconds as usize).sum() {
        sleep_until(start, second);
        let tasks: Vec<Value> = api.get("/tasks")?;
        let replicas = tasks.iter().filter(is_running).filter_map(replica).collect();
        seconds.push(Sample { replicas, ..Sample::default() });
    }
    Ok(seconds)
}

fn sleep_until(start: Instant, second: usize) {
    thread::sleep((start + Duration::from_secs(second as u64)).saturating_duration_since(Instant::now()));
}

fn print_timeline(seconds: &[Sample]) {
    let row = |title: &str, figure: &dyn Fn(&[Sample]) -> usize| {
        let cells: Vec<String> = seconds.chunks(5).map(|chunk| format!("{:>3}", figure(chunk))).collect();
        println!("  {title:<10} {}", cells.join(" "));
    };
    println!("  requests, and the fewest running replicas, in each 5 s:");
    row("due", &|chunk| chunk.iter().map(|second| second.load).sum());
    row("successful", &|chunk| chunk.iter().map(|second| second.successes).sum());
    row("failed", &|chunk| chunk.iter().map(|second| second.failures).sum());
    for service in ["web", "api", "db"] {
        row(service, &|chunk| chunk.iter().map(|second| second.running(service)).min().unwrap_or_default());
    }
}

fn check(title: &str, value: &str, target: &str, is_met: bool) -> bool {
    print_with_target(title, value, target, is_met);
    is_met
}

fn check_stops(seconds: &[Sample]) -> bool {
    let is_unrequested = |stop: &Stop<'_>| match stop.slot.service.as_str() {
        "db" => false,
        "web" | "api" => {
            stop.second + 1 < SCALE_BACK_SECOND
                || seconds[stop.second].running(&stop.slot.service) < REPLICAS_BEFORE
        }
        _ => true,
    };
    let stops = timeline::stops(seconds).into_iter().filter(is_unrequested);
    let (replaced, stopped): (Vec<_>, Vec<_>) =
        stops.partition(|stop| stop.has_successor && stop.slot.service == "web");
    print_figure("replicas replaced by a running successor", &replaced.len().to_string());
    check("other replicas stopped", &stopped.len().to_string(), "0", stopped.is_empty())
}

fn check_database(seconds: &[Sample]) -> bool {
    let outages = timeline::outages(seconds, "db");
    let [quiet, loaded] = outages[..] else {
        return check("outages of PostgreSQL, in seconds", &format!("{outages:?}"), "two", false);
    };
    let limit = quiet + RESTART_TOLERANCE_SECONDS;
    print_figure("PostgreSQL down, before the spike", &format!("{quiet} s"));
    check("… in the spike", &format!("{loaded} s"), &format!("{limit} s"), loaded <= limit)
}

fn check_goodput(seconds: &[Sample]) -> bool {
    // The database was up at the start of a second if it was at the end of the previous one.
    let periods = seconds.windows(RECONNECT_SECONDS + 2);
    let with_database = periods.filter(|period| timeline::runs_throughout(period, "db"));
    let counted: Vec<&Sample> = with_database.filter_map(<[Sample]>::last).collect();
    let capacity =
        |second: &Sample| (second.running("web") * WEB_CAPACITY).min(second.running("api") * API_CAPACITY);
    let percent = timeline::lowest_goodput(&counted, WINDOW_SECONDS, capacity);
    let failures: usize = counted.iter().map(|second| second.failures).sum();
    print_figure("failed requests outside of its restarts", &failures.to_string());
    let title = format!("successful of possible, worst {WINDOW_SECONDS} s");
    check(&title, &format!("{percent:.1} %"), &format!("> {TARGET_PERCENT} %"), percent > TARGET_PERCENT)
}

fn check_replicas(seconds: &[Sample]) -> bool {
    let target = format!("{REPLICAS_FITTING}, {REPLICAS_BEFORE}");
    let results = ["web", "api"].map(|service| {
        let most = seconds.iter().map(|second| second.running(service)).max().unwrap_or_default();
        let value = format!("{most}, {}", seconds.last().map_or(0, |second| second.running(service)));
        check(&format!("replicas of {service}: most, at the end"), &value, &target, value == target)
    });
    !results.contains(&false)
}
