//! The Engine API under load, compared with dockerd: writes beside other disk I/O, many event streams, a long list.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::container::runs::median;
use crate::memory::{peak_rss, process_memory, reset_peak_rss};
use crate::scaling::{measure_creates, percentiles};
use crate::side::Side;
use crate::{CommonArguments, Environment, drover, swarm};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// How many services without replicas to create in each round
    #[arg(long, default_value_t = 200)]
    creates: usize,
    /// Number of concurrent event streams; the limit of open files must be higher
    #[arg(long, default_value_t = 5000)]
    streams: usize,
    /// Number of tasks in the list, which fit no node
    #[arg(long, default_value_t = 100_000)]
    tasks: usize,
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    #[command(flatten)]
    pub setting: CommonArguments,
}

/// The concurrent disk I/O overwrites a file of this many blocks, and syncs each.
const IO_BLOCKS: u64 = 64;
const IO_BLOCK_BYTES: usize = 4 << 20;
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A line of the table.
struct Measurement {
    label: String,
    unit: &'static str,
    value: f64,
}

impl Measurement {
    fn time(label: String, time: Duration) -> Self {
        Self { label, unit: "ms", value: time.as_secs_f64() * 1e3 }
    }

    fn memory(label: String, bytes: u64) -> Self {
        Self { label, unit: "MiB", value: bytes as f64 / f64::from(1 << 20) }
    }
}

pub fn run(arguments: &Arguments, environment: &Environment<'_>) -> Result<()> {
    let Environment { work_dir, drover, is_drover_only } = environment;
    let image = work_dir.image(drover)?;
    let measure = |side| measure(side, &image, arguments, &work_dir.path().join("io"));
    let of_swarm = match is_drover_only {
        true => Vec::new(),
        false => measure(swarm::start(work_dir)?).context("measure Docker Swarm")?,
    };
    let of_drover = measure(drover::start(work_dir, drover)?).context("measure Drover")?;

    println!("\n{:<52} {:>14} {:>14} {:>8}", "", "Docker Swarm", "Drover", "ratio");
    for (row, Measurement { label, unit, value }) in of_drover.iter().enumerate() {
        let other = of_swarm.get(row).map(|other| other.value);
        let ratio =
            other.filter(|_| *value > 0.0).map_or_else(String::new, |other| format!("{:.1}×", other / value));
        let other = other.map_or_else(|| "(not run)".to_owned(), |other| format!("{other:.2} {unit}"));
        println!("{label:<52} {other:>14} {:>14} {ratio:>8}", format!("{value:.2} {unit}"));
    }
    println!("\nratio: how many times faster or smaller Drover is; medians of {} rounds.", arguments.rounds);
    Ok(())
}

/// Measures one side, and stops it.
fn measure(
    mut side: Side,
    archive: &[u8],
    arguments: &Arguments,
    io_file: &Path,
) -> Result<Vec<Measurement>> {
    eprintln!("measuring {} …", side.config.title);
    side.init_cluster()?;
    side.api.load(archive).context("load the image")?;
    let image = side.api.image_id()?;
    let mut rows = Vec::new();
    rows.extend(creates(&mut side, &image, arguments, "service create")?);
    rows.extend(with_disk_io(io_file, || {
        creates(&mut side, &image, arguments, "service create beside disk I/O")
    })?);
    rows.extend(event_streams(&mut side, &image, arguments)?);
    rows.extend(task_list(&mut side, &image, arguments.tasks)?);
    Ok(rows)
}

fn creates(side: &mut Side, image: &str, arguments: &Arguments, label: &str) -> Result<[Measurement; 2]> {
    let (mut p50s, mut p99s) = (Vec::new(), Vec::new());
    for _ in 0..arguments.rounds {
        let (p50, p99) = percentiles(&measure_creates(&mut side.api, image, arguments.creates.max(1))?);
        p50s.push(p50);
        p99s.push(p99);
    }
    Ok([
        Measurement::time(format!("{label}, p50"), median(p50s)?),
        Measurement::time(format!("{label}, p99"), median(p99s)?),
    ])
}

/// Runs a measurement while a thread writes to the same disk, as a database would.
fn with_disk_io<T>(path: &Path, measure: impl FnOnce() -> Result<T>) -> Result<T> {
    let file = File::create(path).with_context(|| format!("create {}", path.display()))?;
    let is_done = AtomicBool::new(false);
    let write = || {
        let block = vec![1; IO_BLOCK_BYTES];
        (0..IO_BLOCKS).cycle().take_while(|_| !is_done.load(Ordering::Relaxed)).try_for_each(|number| {
            file.write_all_at(&block, number * IO_BLOCK_BYTES as u64)?;
            file.sync_all()
        })
    };
    let (measured, written) = thread::scope(|scope| {
        let writer = scope.spawn(write);
        let measured = measure();
        is_done.store(true, Ordering::Relaxed);
        (measured, writer.join())
    });
    written.ok().context("the writer has panicked")?.context("write beside the daemon")?;
    fs::remove_file(path).with_context(|| format!("remove {}", path.display()))?;
    measured
}

/// Measures the memory of open streams, and the time until all have the event of a new service.
fn event_streams(side: &mut Side, image: &str, arguments: &Arguments) -> Result<[Measurement; 2]> {
    let before = process_memory(side.pid()).rss;
    let open = |_| {
        let mut stream = UnixStream::connect(&side.config.socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
        let mut stream = BufReader::new(stream);
        read_until(&mut stream, "200 OK")?;
        anyhow::Ok(stream)
    };
    let streams: Result<Vec<_>> = (0..arguments.streams).map(open).collect();
    let mut streams = streams.context("open the event streams; see ulimit -n")?;
    // dockerd subscribes after it has sent the headers.
    thread::sleep(POLL_INTERVAL);
    let mut times = Vec::new();
    for round in 0..arguments.rounds {
        let started = Instant::now();
        let id = side.api.create(&format!("watched{round}"), image, 0)?;
        streams.iter_mut().try_for_each(|stream| read_until(stream, &id))?;
        times.push(started.elapsed());
    }
    let memory = process_memory(side.pid()).rss.saturating_sub(before);
    Ok([
        Measurement::time(
            format!("{} event streams, until all have an event", arguments.streams),
            median(times)?,
        ),
        Measurement::memory(format!("{} event streams, added memory", arguments.streams), memory),
    ])
}

fn read_until(stream: &mut BufReader<UnixStream>, text: &str) -> Result<()> {
    let mut line = String::new();
    while !line.contains(text) {
        line.clear();
        ensure!(stream.read_line(&mut line)? > 0, "an event stream has ended before {text}");
    }
    Ok(())
}

/// Measures the first `GET /tasks`: later ones would reuse its memory.
fn task_list(side: &mut Side, image: &str, count: usize) -> Result<[Measurement; 2]> {
    side.api.create_unschedulable("many", image, count)?;
    wait_until_idle(side)?;
    reset_peak_rss(side.pid())?;
    let (before, started) = (peak_rss(side.pid())?, Instant::now());
    let list = side.api.all_tasks()?;
    let (time, memory) = (started.elapsed(), peak_rss(side.pid())?.saturating_sub(before));
    let listed: Vec<serde::de::IgnoredAny> =
        serde_json::from_slice(&list).context("read the list of tasks")?;
    ensure!(listed.len() == count, "the list has {} of {count} tasks", listed.len());
    Ok([
        Measurement::time(format!("list of {count} tasks"), time),
        Measurement::memory(format!("list of {count} tasks, added peak memory"), memory),
    ])
}

/// Waits until a side uses less than a tenth of a core.
fn wait_until_idle(side: &Side) -> Result<()> {
    let started = Instant::now();
    loop {
        let before = side.config.cgroup.cpu_time()?;
        thread::sleep(3 * POLL_INTERVAL);
        if side.config.cgroup.cpu_time()?.saturating_sub(before) < 3 * POLL_INTERVAL / 10 {
            return Ok(());
        }
        ensure!(started.elapsed() < TIMEOUT, "the daemon is still busy after {} s", TIMEOUT.as_secs());
    }
}
