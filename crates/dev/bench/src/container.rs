//! The duration of `run --rm` and of a pull, from the command line.

mod baseline;
mod pull;
pub mod runs;

use anyhow::{Context, Result};

use crate::{CommonArguments, Environment, drover, swarm};
use runs::{ClientProgram, Times};
use xtask::image;

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of containers that are run, sequentially and then concurrently
    #[arg(long, default_value_t = 20)]
    containers: usize,
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    pub setting: CommonArguments,
}

/// The image that is pulled: about 300 MB unpacked, two layers.
const PULLED_IMAGE: &str = "mariadb";

/// One line of the table.
struct Row {
    title: String,
    times: Times,
}

/// Runs the benchmark.
pub fn run(arguments: &Arguments, environment: &Environment<'_>) -> Result<()> {
    let small = image::build("busybox", false)?;
    let large = image::build(PULLED_IMAGE, false)?;
    let mut rows = Vec::new();
    let mut pulls = Vec::new();
    if !environment.is_drover_only {
        let side = swarm::start(&environment.work_dir)?;
        let client = ClientProgram::docker(&side.config.socket);
        client.load(&small)?;
        let times = runs::measure(&client, arguments).context("run containers with Docker")?;
        rows.push(Row { title: "docker run, Docker".into(), times });
        pulls.push(("Docker", pull::measure(&side, &client, &large, arguments.rounds)?));
    }
    let side = drover::start(&environment.work_dir, environment.drover)?;
    let drover_client = ClientProgram::new(environment.drover, &side.config.socket);
    drover_client.load(&small)?;
    let times = runs::measure(&drover_client, arguments).context("run containers with Drover")?;
    rows.push(Row { title: "drover run, Drover".into(), times });
    if !environment.is_drover_only {
        let docker = ClientProgram::docker(&side.config.socket);
        let times = runs::measure(&docker, arguments).context("run containers with Drover and docker")?;
        rows.push(Row { title: "docker run, Drover".into(), times });
    }
    pulls.push(("Drover", pull::measure(&side, &drover_client, &large, arguments.rounds)?));
    drop(side);
    let times = baseline::measure(&environment.work_dir, &small, arguments)?;
    rows.push(Row { title: "baseline: unshare, chroot, true".into(), times });
    let unpack = baseline::measure_unpacking(&environment.work_dir, &large)?;
    print(arguments, &rows, &pulls, unpack.as_secs_f64());
    Ok(())
}

fn print(arguments: &Arguments, rows: &[Row], pulls: &[(&str, std::time::Duration)], unpack: f64) {
    let count = arguments.containers;
    let first = &rows[0].times;
    let ratio = |reference: f64, value: f64| format!("{:.1}×", reference / value);
    println!("\n{:<30} {:>16} {:>8} {:>16} {:>8}", "run --rm busybox true", "", "", "", "");
    println!(
        "{:<30} {:>16} {:>8} {:>16} {:>8}",
        "",
        "sequential",
        "ratio",
        format!("{count} concurrent"),
        "ratio"
    );
    for Row { title, times } in rows {
        let (one, all) = (times.sequential.as_secs_f64(), times.concurrent.as_secs_f64());
        println!(
            "{title:<30} {:>16} {:>8} {:>16} {:>8}",
            format!("{:.1} ms", one * 1e3),
            ratio(first.sequential.as_secs_f64(), one),
            format!("{all:.2} s"),
            ratio(first.concurrent.as_secs_f64(), all),
        );
    }
    println!("\npull of {PULLED_IMAGE} from a registry on loopback");
    let first = pulls[0].1.as_secs_f64();
    for (name, time) in pulls {
        let time = time.as_secs_f64();
        println!("{name:<30} {:>16} {:>8}", format!("{time:.2} s"), ratio(first, time));
    }
    println!(
        "{:<30} {:>16} {:>8}",
        "baseline: tar -x, no network",
        format!("{unpack:.2} s"),
        ratio(first, unpack)
    );
    println!(
        "\nratio: how many times faster than the first line; medians of {} rounds, each {count} runs.",
        arguments.rounds
    );
}
