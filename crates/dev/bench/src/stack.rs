//! The duration of `stack deploy`, compared with `docker stack deploy` of the same files.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::container::runs::{ClientProgram, median};
use crate::scaling::poll_interval;
use crate::side::Side;
use crate::work_dir::{IMAGE, WorkDir};
use crate::{CommonArguments, Environment, drover, swarm};
use xtask::program;

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of services of the large stack, which have no replicas
    #[arg(long, default_value_t = 200)]
    services: usize,
    /// Number of services of the small stack, whose replicas are waited for
    #[arg(long, default_value_t = 20)]
    running: usize,
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    pub setting: CommonArguments,
}

/// Replicas of each service of the small stack.
const REPLICAS: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(180);
/// The number of lines in the table.
const ROWS: usize = 3;

pub fn run(arguments: &Arguments, environment: &Environment<'_>) -> Result<()> {
    let image = environment.work_dir.image(environment.drover)?;
    let swarm_times = match environment.is_drover_only {
        true => None,
        false => {
            let side = swarm::start(&environment.work_dir)?;
            let client = ClientProgram::docker(&side.config.socket);
            let times = measure(side, &client, &image, arguments, &environment.work_dir);
            Some(times.context("deploy with Docker Swarm")?)
        }
    };
    let side = drover::start(&environment.work_dir, environment.drover)?;
    let client = ClientProgram::new(environment.drover, &side.config.socket);
    let drover_times =
        measure(side, &client, &image, arguments, &environment.work_dir).context("deploy with Drover")?;
    print(arguments, swarm_times, drover_times);
    Ok(())
}

/// Measures one side, and stops it: the large stack, the same stack again without changes, and the small one until
/// its replicas run.
fn measure(
    mut side: Side,
    client: &ClientProgram,
    image: &[u8],
    arguments: &Arguments,
    work_dir: &WorkDir,
) -> Result<[Duration; ROWS]> {
    eprintln!("measuring {} …", side.config.title);
    side.init_cluster()?;
    side.api.load(image).context("load the image")?;
    let large_stack = write_compose_file(work_dir, "large", arguments.services, 0)?;
    let small_stack = write_compose_file(work_dir, "small", arguments.running, REPLICAS)?;
    let mut times: [Vec<Duration>; ROWS] = Default::default();
    for _ in 0..arguments.rounds.max(1) {
        times[0].push(deploy(client, &large_stack, "large")?);
        times[1].push(deploy(client, &large_stack, "large")?);
        remove(&mut side, client, "large")?;
        let started = Instant::now();
        deploy(client, &small_stack, "small")?;
        wait_for_running_tasks(&mut side, "small", arguments.running * REPLICAS)?;
        times[2].push(started.elapsed());
        remove(&mut side, client, "small")?;
    }
    let [first, again, running] = times;
    Ok([median(first)?, median(again)?, median(running)?])
}

/// Writes a compose file with `services` services.
fn write_compose_file(work_dir: &WorkDir, name: &str, services: usize, replicas: usize) -> Result<PathBuf> {
    let mut text = "version: \"3.8\"\nservices:\n".to_owned();
    for number in 0..services {
        writeln!(
            text,
            "  service{number}:\n    image: {IMAGE}\n    environment: {{NUMBER: \"{number}\"}}\n    \
             deploy: {{replicas: {replicas}}}"
        )?;
    }
    let path = work_dir.path().join(format!("{name}.yaml"));
    fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    Ok(path)
}

/// Deploys a stack, and returns the duration of the command.
fn deploy(client: &ClientProgram, file: &Path, stack: &str) -> Result<Duration> {
    let mut deploy = client.command(&["stack", "deploy", "--detach", "--resolve-image", "never", "-c"]);
    deploy.arg(file).arg(stack);
    let started = Instant::now();
    program::output(&mut with_timeout(&deploy))?;
    Ok(started.elapsed())
}

/// Adds a timeout to a command: a busy dockerd was seen to block a client for minutes.
fn with_timeout(command: &Command) -> Command {
    let mut limited = Command::new("timeout");
    limited.arg(TIMEOUT.as_secs().to_string()).arg(command.get_program()).args(command.get_args());
    limited.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    limited
}

/// Removes a stack, and waits until none of its tasks runs, so that it does not disturb the next measurement.
fn remove(side: &mut Side, client: &ClientProgram, stack: &str) -> Result<()> {
    program::output(&mut with_timeout(&client.command(&["stack", "rm", "--detach", stack])))?;
    wait_for_running_tasks(side, stack, 0)?;
    thread::sleep(Duration::from_secs(3));
    Ok(())
}

fn wait_for_running_tasks(side: &mut Side, stack: &str, expected: usize) -> Result<()> {
    let started = Instant::now();
    loop {
        let running = side.api.count_running_tasks_of_stack(stack)?;
        if running == expected {
            return Ok(());
        }
        if started.elapsed() > TIMEOUT {
            bail!("{running} of {expected} tasks of {stack} run after {} s", TIMEOUT.as_secs());
        }
        thread::sleep(poll_interval(started.elapsed()));
    }
}

fn print(arguments: &Arguments, swarm_times: Option<[Duration; ROWS]>, drover_times: [Duration; ROWS]) {
    let Arguments { services, running, rounds, .. } = arguments;
    let labels = [
        format!("{services} services without replicas"),
        "the same again, without changes".to_owned(),
        format!("{running} services, until {} replicas run", running * REPLICAS),
    ];
    println!("\n{:<46} {:>14} {:>14} {:>8}", "stack deploy", "Docker Swarm", "Drover", "ratio");
    for (row, label) in labels.iter().enumerate() {
        let drover_time = drover_times[row].as_secs_f64();
        let swarm_time = swarm_times.map(|swarm_time| swarm_time[row].as_secs_f64());
        let (swarm_text, ratio) = match swarm_time {
            Some(swarm_time) => (format!("{swarm_time:.2} s"), format!("{:.1}×", swarm_time / drover_time)),
            None => ("(not run)".to_owned(), String::new()),
        };
        println!("{label:<46} {swarm_text:>14} {:>14} {ratio:>8}", format!("{drover_time:.2} s"));
    }
    println!("\nratio: how many times faster Drover is; medians of {rounds} rounds.");
}
