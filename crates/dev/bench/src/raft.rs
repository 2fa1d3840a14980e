//! Replicated writes and failover, compared with etcd. Each system has a member on each of three hosts of a lab.

mod etcd;
mod failover;
mod grpc;
mod load;
mod managers;
mod system;

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::lab_hosts::LabHosts;
use crate::net::comparison::{Direction, Series, interleaved_order};
use crate::{binary, report};
use failover::{Failure, wait_for_leader};
use load::{Load, Sample};
use system::{HOSTS, System};
use xtask::demo::require_root;

const LAB: &str = "bench-raft";
const LOADS: [Load; 3] = [
    Load { clients: 1, writes: 2_000 },
    Load { clients: 64, writes: 20_000 },
    Load { clients: 1024, writes: 30_000 },
];

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of rounds of writes; medians are printed
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Number of failures of the leader, of each kind; medians are printed
    #[arg(long, default_value_t = 9)]
    failovers: usize,
    /// Measure only with this number of clients: 1, 64 or 1024
    #[arg(long)]
    clients: Option<usize>,
    /// Measure Drover only, without etcd
    #[arg(long)]
    alone: bool,
}

/// A system, with what was measured.
struct Competitor<'a> {
    system: &'a dyn System,
    acknowledged: Vec<String>,
    rows: Vec<Row>,
}

/// A line of the table.
struct Row {
    label: String,
    direction: Direction,
    series: Series,
}

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let is_selected = |load: &Load| arguments.clients.is_none_or(|clients| clients == load.clients);
    let loads: Vec<Load> = LOADS.into_iter().filter(is_selected).collect();
    ensure!(!loads.is_empty(), "--clients must be 1, 64 or 1024");
    let drover = binary::path()?;
    report::warn_about_load();
    let hosts = LabHosts::up(drover, LAB, &["--managers", "3", "--workers", "0"])?;
    let managers = managers::Managers(&hosts);
    let etcd = (!arguments.alone).then(|| etcd::Etcd::start(&hosts)).transpose()?;
    let mut competitors = vec![Competitor::new(&managers)];
    competitors.extend(etcd.iter().map(|etcd| Competitor::new(etcd)));

    // Failovers come first, while a killed member has little to load at its start.
    for failure in [Failure::Kill, Failure::Stop] {
        interleave(&mut competitors, arguments.failovers, |it| it.measure_failover(failure))?;
    }
    for load in loads {
        interleave(&mut competitors, arguments.rounds, |it| it.measure_writes(load))?;
    }
    competitors.iter().try_for_each(Competitor::verify)?;
    print(&competitors[0].rows, competitors.get(1).map_or(&[], |etcd| &etcd.rows));
    Ok(())
}

fn interleave<'a>(
    competitors: &mut [Competitor<'a>],
    rounds: usize,
    measure: impl Fn(&mut Competitor<'a>) -> Result<()>,
) -> Result<()> {
    for round in 0..rounds {
        for index in interleaved_order(competitors.len(), round) {
            let competitor = &mut competitors[index];
            measure(competitor).with_context(|| format!("measure {}", competitor.system.name()))?;
        }
    }
    Ok(())
}

impl<'a> Competitor<'a> {
    fn new(system: &'a dyn System) -> Self {
        Self { system, acknowledged: Vec::new(), rows: Vec::new() }
    }

    fn measure_failover(&mut self, failure: Failure) -> Result<()> {
        let prefix = format!("failover-{}", self.acknowledged.len());
        let (time, key) = failover::measure(self.system, failure, &prefix)?;
        eprintln!("{}, SIG{}: {time:.2?}", self.system.name(), failure.signal());
        self.acknowledged.push(key);
        self.add_time(format!("SIG{} of the leader to the next write", failure.signal()), time);
        Ok(())
    }

    fn measure_writes(&mut self, Load { clients, writes }: Load) -> Result<()> {
        let numbers = self.acknowledged.len()..self.acknowledged.len() + writes;
        let keys: Vec<String> = numbers.map(|number| format!("key-{number:08}")).collect();
        let Sample { writes_per_second, p50, p99, members_cpu, clients_cpu } =
            load::measure(self.system, wait_for_leader(self.system)?, clients, &keys)?;
        let label = if clients == 1 { "1 client".to_owned() } else { format!("{clients} clients") };
        eprintln!("{}, {label}: {writes_per_second:.0} writes/s, p99 {p99:.2?}", self.system.name());
        self.acknowledged.extend(keys);
        self.add(format!("{label}, writes per second"), Direction::HigherIsBetter, writes_per_second);
        self.add_time(format!("{label}, p50"), p50);
        self.add_time(format!("{label}, p99"), p99);
        self.add_time(format!("{label}, CPU time of members per write"), members_cpu);
        self.add_time(format!("{label}, CPU time of clients per write"), clients_cpu);
        Ok(())
    }

    fn add_time(&mut self, label: String, time: Duration) {
        self.add(format!("{label}, ms"), Direction::LowerIsBetter, time.as_secs_f64() * 1e3);
    }

    fn add(&mut self, label: String, direction: Direction, value: f64) {
        let index = self.rows.iter().position(|row| row.label == label).unwrap_or_else(|| {
            self.rows.push(Row { label, direction, series: Series::default() });
            self.rows.len() - 1
        });
        self.rows[index].series.add(value);
    }

    /// Checks that a follower has every acknowledged write.
    fn verify(&self) -> Result<()> {
        let (name, count) = (self.system.name(), self.acknowledged.len());
        let stored = self.system.keys((wait_for_leader(self.system)? + 1) % HOSTS.len())?;
        let missing = self.acknowledged.iter().filter(|key| !stored.contains(*key)).count();
        ensure!(missing == 0, "{name} has lost {missing} of {count} acknowledged writes");
        eprintln!("{name}: a follower has all {count} acknowledged writes");
        Ok(())
    }
}

fn print(drover: &[Row], etcd: &[Row]) {
    let number = |value: f64| format!("{value:.*}", if value < 100.0 { 3 } else { 0 });
    println!("\n{:<52} {:>10} {:>10} {:>8}", "", "etcd", "Drover", "ratio");
    for (index, Row { label, direction, series }) in drover.iter().enumerate() {
        let (own, other) = (series.median(), etcd.get(index).map(|row| row.series.median()));
        let ratio = other.map_or_else(String::new, |other| match direction {
            Direction::HigherIsBetter => format!("{:.2}×", own / other),
            Direction::LowerIsBetter => format!("{:.2}×", other / own),
        });
        let other = other.map_or_else(|| "(not run)".to_owned(), number);
        println!("{label:<52} {other:>10} {:>10} {ratio:>8}", number(own));
    }
    println!("\nratio: how many times faster Drover is; medians of the rounds.");
}
