//! The clients of PostgreSQL, in a container on the manager.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};

use super::{Lab, POLL_INTERVAL, SETTLE_TIME, TIMEOUT};
use xtask::demo::wait_for;

const PGBENCH: &str = "pgbench --no-vacuum --client 4 --rate 100 --time 86400";
/// Without these, a connection to a host that has lost its power stays open for minutes.
const CONNECTION_OPTIONS: &str = "tcp_user_timeout=3000 keepalives_idle=1 keepalives_interval=1";
/// Inserts and prints the time, 50 times per second. `psql` prints a row after its commit.
const INSERTIONS: &str =
    r"INSERT INTO probe VALUES (extract(epoch FROM clock_timestamp()) * 1e6) RETURNING micros \watch 0.02";

/// Rows of the table `probe`. Each is the time of its insertion since the epoch, by the clock that all hosts share.
pub(super) type Rows = BTreeSet<Duration>;

/// The latencies of transactions in ascending order; at least one.
pub(super) struct Latencies(Vec<Duration>);

impl Latencies {
    /// Parses a log of pgbench, whose third column is the time since the scheduled start, in microseconds.
    fn parse(log: &str) -> Result<Self> {
        let latency = |line: &str| {
            let micros = line.split(' ').nth(2).and_then(|micros| micros.parse().ok());
            micros.map(Duration::from_micros).with_context(|| format!("pgbench logged `{line}`"))
        };
        let mut latencies = log.lines().map(latency).collect::<Result<Vec<_>>>()?;
        ensure!(!latencies.is_empty(), "pgbench logged no transaction");
        latencies.sort();
        Ok(Self(latencies))
    }

    pub(super) fn percentile_seconds(&self, percent: usize) -> f64 {
        self.0[(self.0.len() * percent).div_ceil(100) - 1].as_secs_f64()
    }
}

/// The container of the clients.
pub(super) struct Client<'a> {
    lab: &'a Lab,
}

impl<'a> Client<'a> {
    /// Starts the container, and waits until the database answers.
    pub(super) fn start(lab: &'a Lab) -> Result<Self> {
        lab.drover(
            "run --detach --pull never --name client --network bench --env PGHOST=app --env PGUSER=postgres \
             --env PGPASSWORD=bench --env PGCONNECT_TIMEOUT=2 postgres sleep infinity",
        )?;
        let client = Self { lab };
        wait_for("the first answer of the database", TIMEOUT, || client.query("SELECT 1").map(Some))?;
        Ok(client)
    }

    pub(super) fn sh(&self, script: &str) -> Result<String> {
        self.lab.hosts.run_on("m1", &["exec", "client", "sh", "-c", script])
    }

    fn spawn(&self, script: &str) -> Result<()> {
        self.lab.hosts.run_on("m1", &["exec", "--detach", "client", "sh", "-c", script]).map(drop)
    }

    pub(super) fn query(&self, statement: &str) -> Result<String> {
        self.lab.hosts.run_on("m1", &["exec", "client", "psql", "-Atc", statement])
    }

    /// Runs pgbench from shortly before an action until its end.
    pub(super) fn latencies_during(&self, action: impl FnOnce() -> Result<()>) -> Result<Latencies> {
        self.sh("rm -f /tmp/log.* /tmp/status")?;
        self.spawn(&format!(
            "cd /tmp; {PGBENCH} --log --log-prefix log >output 2>&1 & echo $! >pid; wait $!; echo $? >status"
        ))?;
        thread::sleep(SETTLE_TIME);
        action()?;
        // pgbench takes SIGALRM for the end of its time, and completes its log.
        Latencies::parse(
            &self.sh("cd /tmp; kill -ALRM $(cat pid); until [ -s status ]; do sleep 0.1; done; \
             cat output >&2; [ $(cat status) = 0 ] && cat log.*")?,
        )
    }

    /// Starts pgbench and the writer of `probe`. Both reconnect, and end with the lab.
    pub(super) fn start_writing(&self) -> Result<()> {
        self.query("CREATE TABLE probe (micros bigint)")?;
        let repeat = |command: String| self.spawn(&format!("while :; do {command}; sleep 0.1; done"));
        repeat(format!("{PGBENCH} '{CONNECTION_OPTIONS}' >/dev/null 2>&1"))?;
        repeat(format!(
            "printf '%s\\n' '{INSERTIONS}' | psql -qAt '{CONNECTION_OPTIONS}' >>/tmp/rows 2>/dev/null"
        ))?;
        self.wait_for_row_after(now()?).map(drop)
    }

    pub(super) fn acknowledged_rows(&self) -> Result<Rows> {
        Ok(parse_rows(&self.sh("cat /tmp/rows")?))
    }

    /// Returns the acknowledged rows that the database lacks.
    pub(super) fn lost_rows(&self) -> Result<Rows> {
        let acknowledged = self.acknowledged_rows()?;
        let stored = parse_rows(&self.query("SELECT micros FROM probe")?);
        Ok(&acknowledged - &stored)
    }

    /// Returns the first acknowledged row that was inserted after a time.
    pub(super) fn wait_for_row_after(&self, time: Duration) -> Result<Duration> {
        let waited = wait_for("an acknowledged row", TIMEOUT, || {
            thread::sleep(POLL_INTERVAL);
            Ok(self.acknowledged_rows()?.range(time..).next().copied())
        });
        Ok(waited?.0)
    }
}

/// Returns the time since the epoch.
pub(super) fn now() -> Result<Duration> {
    SystemTime::now().duration_since(UNIX_EPOCH).context("read the clock")
}

/// Parses the output of `psql`, without a line that is still being written.
fn parse_rows(text: &str) -> Rows {
    let numbers = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')?.parse().ok());
    numbers.map(Duration::from_micros).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_by_nearest_rank() {
        let lines: Vec<_> = (1..=200).rev().map(|n| format!("0 {n} {n}000000 0 1700000000 5 7")).collect();

        let latencies = Latencies::parse(&lines.join("\n")).unwrap();

        assert_eq!([99, 100].map(|percent| latencies.percentile_seconds(percent)), [198.0, 200.0]);
        assert!(Latencies::parse("").is_err());
    }

    #[test]
    fn incomplete_line_is_no_row() {
        assert_eq!(parse_rows("10\n\n20\n3"), Rows::from([10, 20].map(Duration::from_micros)));
    }
}
