//! The results of all stages, as a table.

use std::fmt;
use std::time::Duration;

/// The number of stages that the report repeats. Each stage is printed when it ends.
const COSTLIEST_STAGES: usize = 10;

/// A stage of the run: a test program or an end-to-end test.
#[derive(Debug)]
pub struct Stage {
    pub name: String,
    pub duration: Duration,
    /// The CPU time of its processes plus that of its labs. Commands that a test runs on a host count in both.
    pub cpu_time: Duration,
    pub tests: Counts,
    pub outcome: Outcome,
}

#[derive(Debug)]
pub enum Outcome {
    Passed,
    /// The reason, and the last lines of the output.
    Failed(String),
}

/// The number of tests that a stage ran.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    pub passed: usize,
    pub failed: usize,
}

impl Stage {
    pub fn is_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Failed(_))
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.is_failed() { "FAILED" } else { "ok" };
        let (elapsed, cpu) = (self.duration.as_secs_f64(), self.cpu_time.as_secs_f64());
        write!(formatter, "{verdict:<6} {elapsed:>6.1} s {cpu:>6.1} s CPU  {}", self.name)?;
        match self.tests.passed + self.tests.failed {
            0 => Ok(()),
            1 => write!(formatter, " (1 test)"),
            count => write!(formatter, " ({count} tests)"),
        }
    }
}

/// Sums up the results that test programs print, such as `test result: ok. 12 passed; 0 failed; …`.
pub fn count_tests(output: &str) -> Counts {
    let results = output.lines().filter_map(|line| line.trim().strip_prefix("test result: "));
    results.fold(Counts::default(), |sum, result| {
        let count = |label: &str| {
            let before = result.split(label).next().filter(|before| before.len() < result.len());
            before.and_then(|before| before.rsplit(' ').next()?.parse().ok()).unwrap_or(0)
        };
        Counts { passed: sum.passed + count(" passed"), failed: sum.failed + count(" failed") }
    })
}

/// Sums up the CPU times in the output of a job, such as `lab CPU time: 12.3 s`.
pub fn cpu_time(output: &str) -> Duration {
    let parse = |line: &str| {
        let (_source, time) = line.split_once(" CPU time: ")?;
        // bash uses the decimal separator of the locale.
        let seconds = time.strip_suffix(" s")?.replace(',', ".").parse().ok()?;
        Duration::try_from_secs_f64(seconds).ok()
    };
    output.lines().filter_map(parse).sum()
}

/// Formats the stages with the most CPU time, the failures, and the number of tests.
pub fn report(stages: &mut [Stage], total: Duration) -> String {
    stages.sort_by_key(|stage| std::cmp::Reverse(stage.cpu_time));
    let mut text = String::from("\n=== Most CPU time\n");
    for stage in stages.iter().take(COSTLIEST_STAGES) {
        text += &format!("{stage}\n");
    }
    for stage in stages.iter() {
        if let Outcome::Failed(reason) = &stage.outcome {
            text += &format!("\n=== {} failed: {reason}\n", stage.name);
        }
    }
    let sum = |count: fn(&Counts) -> usize| stages.iter().map(|stage| count(&stage.tests)).sum::<usize>();
    let seconds = total.as_secs();
    let failed: Vec<&str> =
        stages.iter().filter(|stage| stage.is_failed()).map(|stage| stage.name.as_str()).collect();
    text += &format!("\n{} min {:02} s in total", seconds / 60, seconds % 60);
    if !failed.is_empty() {
        text += &format!("; failed: {}", failed.join(", "));
    }
    text + &format!(
        "\n{} passed, {} failed\n",
        sum(|tests| tests.passed),
        sum(|tests| tests.failed).max(failed.len())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_counted_as_their_programs_report_them() {
        let output = "test a ... ok\ntest result: ok. 12 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out\n\
                      test result: FAILED. 3 passed; 2 failed\nno result";

        assert_eq!(count_tests(output), Counts { passed: 15, failed: 2 });
        assert_eq!(count_tests("test result: odd"), Counts::default());
    }

    #[test]
    fn cpu_times_of_processes_and_labs_are_added() {
        let output =
            "test a ... lab CPU time: 12.5 s\nok\nuser CPU time: 1,250 s\nsystem CPU time: 0.250 s\n";

        assert_eq!(cpu_time(output), Duration::from_secs(14));
    }

    #[test]
    fn costliest_stage_comes_first_and_failures_are_named() {
        let stage = |name: &str, seconds, passed, outcome| Stage {
            name: name.to_owned(),
            duration: Duration::from_secs(seconds),
            cpu_time: Duration::from_secs(2 * seconds),
            tests: Counts { passed, failed: 0 },
            outcome,
        };
        let mut stages = [
            stage("wire", 1, 0, Outcome::Passed),
            stage("dns", 70, 1, Outcome::Passed),
            stage("engine", 3, 0, Outcome::Failed("exit status: 101".into())),
        ];

        let text = report(&mut stages, Duration::from_secs(74));

        assert_eq!(
            text,
            "\n=== Most CPU time\n\
             ok       70.0 s  140.0 s CPU  dns (1 test)\n\
             FAILED    3.0 s    6.0 s CPU  engine\n\
             ok        1.0 s    2.0 s CPU  wire\n\
             \n=== engine failed: exit status: 101\n\
             \n1 min 14 s in total; failed: engine\n\
             1 passed, 1 failed\n"
        );
    }
}
