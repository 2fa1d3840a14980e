//! Traffic spikes on three nodes: autoscaling after a step of the load, scaling from zero, a failing replica compared
//! with HAProxy, and manual scaling of an application beyond the capacity of the cluster.

mod failing_replica;
mod from_zero;
mod lab;
mod load_step;
mod manual_scaling;
mod timeline;

use anyhow::Result;

use crate::{binary, report};
use lab::Lab;
use xtask::demo::require_root;
use xtask::open_loop::{self, Sample};

/// Flags of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Run only these parts
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
}

/// A part of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// A step of the load through a route
    Route,
    /// A step of the load between services, with pooled connections
    Vip,
    /// The first request to a service without replicas
    Zero,
    /// One of four replicas answers 503
    Failing,
    /// nginx, gunicorn and PostgreSQL, scaled by hand to twice what fits
    Manual,
}

type Measure = fn(&Lab) -> Result<()>;

const PARTS: &[(Part, Measure)] = &[
    (Part::Route, load_step::measure_route),
    (Part::Vip, load_step::measure_virtual_ip),
    (Part::Zero, from_zero::measure),
    (Part::Failing, failing_replica::measure),
    (Part::Manual, manual_scaling::measure),
];

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let drover = binary::path()?;
    report::warn_about_load();
    let lab = Lab::up(drover)?;
    let is_selected = |part: &Part| arguments.only.is_empty() || arguments.only.contains(part);
    PARTS.iter().filter(|(part, _)| is_selected(part)).try_for_each(|(_, measure)| measure(&lab))
}

fn print_figure(title: &str, value: &str) {
    println!("  {title:<40} {value:>22}");
}

fn print_with_target(title: &str, value: &str, target: &str, is_met: bool) {
    println!("  {title:<40} {value:>22}   target {target:<10} {}", if is_met { "met" } else { "missed" });
}

/// Prints the failures of a part in which no request should fail.
fn print_failures(samples: &[Sample]) {
    let errors: Vec<&str> = open_loop::errors(samples).collect();
    let value = format!("{} of {}", errors.len(), samples.len());
    print_with_target("failed requests", &value, "0", errors.is_empty());
    if let Some(error) = errors.first() {
        print_figure("… the first", error);
    }
}
