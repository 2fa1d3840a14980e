//! Random commands during releases. `RELEASE_SEEDS=200..5000` selects other seeds.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use model::ReleaseId;
use model::ReleaseState::Succeeded;
use test_manager::interleaving::{Client, Command, Oracle, Script};

use crate::planned_cluster::PlannedCluster;
use crate::releases::states;

/// Each waits for the disk at every commit.
const THREADS: usize = 4;
/// Tasks fail after 3 s.
const MONITOR_SECONDS: u64 = 4;
const OUTCOME_SECONDS_MAX: u64 = 600;

struct Run<'a> {
    cluster: PlannedCluster,
    client: Client,
    oracle: Oracle,
    seconds: u64,
    log: &'a mut Vec<String>,
}

impl Run<'_> {
    async fn send(&mut self, command: &Command) {
        self.log.push(format!("{:3} s: {} {:?}", self.seconds, command.number, command.operation));
        self.oracle.begin(command);
        let result = self.client.send(&self.cluster.manager.control, command).await;
        self.log.extend(result.as_ref().err().map(|error| format!("       refused: {error}")));
        self.oracle.observe(&self.cluster.manager.view());
        self.oracle.end(&result);
        self.cluster.tick();
    }

    async fn wait(&mut self, seconds: u64) {
        self.cluster.run_observed(seconds, |view| self.oracle.observe(view)).await;
        self.seconds += seconds;
    }

    async fn await_outcomes(&mut self) {
        while let Err(reason) = self.oracle.check_all_ended() {
            assert!(self.seconds < OUTCOME_SECONDS_MAX, "{reason}");
            self.wait(1).await;
        }
    }
}

async fn run_seed(seed: u64, log: &mut Vec<String>) {
    let cluster = PlannedCluster::with(&[]).await;
    let mut run =
        Run { cluster, client: Client::new(MONITOR_SECONDS), oracle: Oracle::default(), seconds: 0, log };
    let mut script = Script::new(seed, 1);
    run.send(&script.good_release()).await;
    run.await_outcomes().await;
    assert_eq!(states(&run.cluster, [ReleaseId::from_bits(1)]), [Succeeded]);
    for command in script.round(2 + seed as usize % 4) {
        run.send(&command).await;
        run.wait(script.pause()).await;
    }
    run.await_outcomes().await;
    run.wait(MONITOR_SECONDS + 1).await;
}

/// Returns the violation and the commands of a seed that fails.
fn failure(seed: u64) -> Option<String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts");
    let mut log = Vec::new();
    let panic = catch_unwind(AssertUnwindSafe(|| runtime.block_on(run_seed(seed, &mut log)))).err()?;
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    Some(format!("RELEASE_SEEDS={seed}..{}: {}\n{}", seed + 1, text.unwrap_or_default(), log.join("\n")))
}

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("RELEASE_SEEDS") else { return 0..60 };
    let range = text.split_once("..").and_then(|(first, end)| first.parse().ok().zip(end.parse().ok()));
    let (first, end) = range.expect("RELEASE_SEEDS is FIRST..END");
    first..end
}

#[test]
fn commands_during_releases_keep_the_invariants() {
    let threads: [_; THREADS] = std::array::from_fn(|at| {
        std::thread::spawn(move || Vec::from_iter(seeds().skip(at).step_by(THREADS).filter_map(failure)))
    });

    let failures: Vec<String> = threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect();

    assert!(failures.is_empty(), "{} seeds fail:\n\n{}", failures.len(), failures.join("\n\n"));
}
