//! Runs jobs in parallel, each with its output in a log file.
//!
//! Some tests only compute, and others mostly wait for timeouts. A fixed number of jobs would either waste the
//! processors or overload them, so further jobs start only while the processors have idle time.

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::cpu_usage::CpuUsage;
use super::summary::{Outcome, Stage, count_tests, cpu_time};
use crate::{program, sudo};

/// The idle share of the processors from which a further job starts, and the time over which it is measured.
const IDLE_PERCENT_MIN: u64 = 30;
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit, in the syntax of `timeout`. A test program that takes longer is considered hung, and is killed.
const TIME_LIMIT: &str = "20m";
/// The limit with `FULL_SIZE`. Fifty backups of a database take about 15 minutes while other tests share two cores.
const FULL_SIZE_TIME_LIMIT: &str = "45m";
/// A script that runs its arguments, and prints their CPU time in the form that [`cpu_time`] reads.
const REPORT_CPU_TIME: &str = r#"TIMEFORMAT=$'user CPU time: %U s\nsystem CPU time: %S s'; time "$@""#;
/// The number of output lines that are printed for a failed job. The log file has all of them.
const EXCERPT_LINES: usize = 150;

/// A program to run.
pub struct Job {
    pub name: String,
    pub command: Command,
    pub needs_root: bool,
    /// The limit of the private memory of each of its processes (`RLIMIT_DATA`).
    pub memory_limit_bytes: Option<u64>,
}

impl Job {
    pub fn new(name: impl Into<String>, command: Command) -> Self {
        Self { name: name.into(), command, needs_root: false, memory_limit_bytes: None }
    }
}

/// Runs jobs in their order, with the number of parallel jobs in a range, and returns their results.
pub fn run(jobs: Vec<Job>, parallel: &RangeInclusive<usize>, logs: &Path) -> Result<Vec<Stage>> {
    fs::create_dir_all(logs).with_context(|| format!("make {}", logs.display()))?;
    let (sender, results) = mpsc::channel();
    let mut stages = Vec::new();
    thread::scope(|scope| {
        for (started, job) in jobs.into_iter().enumerate() {
            let mut idle_percent = 0;
            while !can_start(started - stages.len(), parallel, idle_percent) {
                let before = CpuUsage::read();
                match results.recv_timeout(IDLE_INTERVAL) {
                    Ok(stage) => stages.push(stage),
                    Err(_timeout) => idle_percent = CpuUsage::read().idle_percent_since(before),
                }
            }
            scope.spawn(|| {
                let stage = run_one(job, logs);
                // `println!` would panic on a closed pipe, and the result would never arrive.
                let _ = writeln!(io::stdout(), "{stage}");
                sender.send(stage).expect("the receiver outlives the jobs");
            });
        }
    });
    stages.extend(results.try_iter());
    Ok(stages)
}

fn can_start(running: usize, parallel: &RangeInclusive<usize>, idle_percent: u64) -> bool {
    running < *parallel.start() || (running < *parallel.end() && idle_percent >= IDLE_PERCENT_MIN)
}

fn run_one(job: Job, logs: &Path) -> Stage {
    let started = Instant::now();
    let log = logs.join(format!("{}.log", job.name.replace(['/', ':'], "-")));
    let result = execute(&job, &log);
    let duration = started.elapsed();
    // The output may contain invalid UTF-8.
    let output = String::from_utf8_lossy(&fs::read(&log).unwrap_or_default()).into_owned();
    let outcome = match result {
        Ok(status) if status.success() => Outcome::Passed,
        Ok(status) => Outcome::Failed(format!("{}\n{}", reason(status, duration), excerpt(&output, &log))),
        Err(error) => Outcome::Failed(format!("it could not be started: {error}")),
    };
    Stage { name: job.name, duration, cpu_time: cpu_time(&output), tests: count_tests(&output), outcome }
}

/// Runs a command under `timeout`, which ends its whole process group.
///
/// That group is not the terminal's, so that Ctrl-C ends this process alone, and `timeout` by the signal for that case.
fn execute(job: &Job, log: &Path) -> io::Result<ExitStatus> {
    let mut limited = Command::new("setpriv");
    limited.args(["--pdeathsig=TERM", "timeout", "--kill-after=10", time_limit()]);
    limited.args(["bash", "-c", REPORT_CPU_TIME, "bash"]);
    if let Some(bytes) = job.memory_limit_bytes {
        limited.args(["prlimit", &format!("--data={bytes}")]);
    }
    let mut command = program::wrap(limited, &job.command);
    if job.needs_root {
        command = sudo::as_root(command);
    }
    let output = File::create(log)?;
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).status()
}

fn time_limit() -> &'static str {
    if std::env::var_os("FULL_SIZE").is_some() { FULL_SIZE_TIME_LIMIT } else { TIME_LIMIT }
}

fn reason(status: ExitStatus, duration: Duration) -> String {
    /// The exit status of `timeout` for a program that it has killed.
    const TIMED_OUT: i32 = 124;
    match status.code() {
        Some(TIMED_OUT) => format!("it did not end within {}", time_limit()),
        _ => format!("{status} after {:.1} s", duration.as_secs_f64()),
    }
}

/// Returns the last lines of an output, and the path of the log file.
fn excerpt(output: &str, log: &Path) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let last = lines[lines.len().saturating_sub(EXCERPT_LINES)..].join("\n");
    format!("{last}\ncomplete output: {}", log.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(name: &str, script: &str) -> Job {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Job::new(name, command)
    }

    #[test]
    fn jobs_beyond_the_minimum_start_only_on_idle_processors() {
        for (running, idle_percent, expected) in
            [(1, 0, true), (2, 10, false), (2, 50, true), (6, 100, false)]
        {
            assert_eq!(can_start(running, &(2..=6), idle_percent), expected, "{running} {idle_percent}");
        }
    }

    #[test]
    fn failed_job_stops_no_other_and_its_output_is_kept() {
        let logs = std::env::temp_dir().join(format!("xtask-pool-{}", std::process::id()));
        let jobs = vec![
            shell("crate/bad", "echo what went wrong; exit 3"),
            shell("good", "echo 'test result: ok. 7 passed; 0 failed; 1 ignored; 0 measured'"),
            Job::new("missing", Command::new("/no/such/program")),
        ];

        let mut stages = run(jobs, &(2..=2), &logs).unwrap();
        stages.sort_by(|one, other| one.name.cmp(&other.name));

        let failure = |stage: &Stage| match &stage.outcome {
            Outcome::Passed => String::new(),
            Outcome::Failed(message) => message.clone(),
        };
        let [failed, passed, missing] = stages.as_slice() else { panic!("{} stages", stages.len()) };
        assert!(failure(failed).contains("exit status: 3") && failure(failed).contains("what went wrong"));
        assert_eq!((failure(passed).as_str(), passed.tests.passed), ("", 7));
        assert!(failure(missing).contains("/no/such/program"), "{}", failure(missing));
        let log = fs::read_to_string(logs.join("crate-bad.log")).unwrap();
        assert!(log.starts_with("what went wrong\nuser CPU time: "), "{log}");
        fs::remove_dir_all(logs).unwrap();
    }

    #[test]
    fn memory_limit_applies_to_the_children_of_a_job() {
        let log = std::env::temp_dir().join(format!("xtask-memory-{}", std::process::id()));
        let job = Job { memory_limit_bytes: Some(1 << 30), ..shell("limited", "sh -c 'ulimit -d'") };

        let status = execute(&job, &log).unwrap();

        assert!(status.success(), "{status}");
        assert_eq!(fs::read_to_string(&log).unwrap().lines().next(), Some("1048576"));
        fs::remove_file(log).unwrap();
    }
}
