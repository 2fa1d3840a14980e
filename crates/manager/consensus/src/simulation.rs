//! A deterministic simulation of a Raft group in one thread: the real replica, log, snapshots and key store on a simulated
//! clock, network and file system. The same seed gives the same run.
//!
//! The seed also chooses the kinds of faults (`faults.rs`). A run is short and dense, so that many fit into a test. After
//! the faults end, the group must recover. `invariants.rs` has what is checked at every step.

mod faults;
mod group;
mod history;
mod host;
mod invariants;
#[cfg(test)]
mod tests;
mod violation;

use std::ops::AddAssign;
use std::panic::catch_unwind;

use faults::FaultMix;
use group::Group;
pub use violation::Violation;

/// Counts of what happened in a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Statistics {
    /// The terms that had a leader.
    pub leaders: usize,
    /// The rounds of replicas, and those of them with more than one command.
    pub rounds: usize,
    pub batched_rounds: usize,
    pub acknowledged: usize,
    /// The proposals whose entries another leader replaced.
    pub replaced: usize,
    pub reads: usize,
    pub crashes: usize,
    pub power_losses: usize,
    /// The times at which a manager stopped, or could not start, because of an I/O error or a full disk.
    pub disk_errors: usize,
    pub snapshots_sent: usize,
    pub membership_changes: usize,
    pub unlock_key_changes: usize,
}

impl AddAssign for Statistics {
    fn add_assign(&mut self, other: Self) {
        self.leaders += other.leaders;
        self.rounds += other.rounds;
        self.batched_rounds += other.batched_rounds;
        self.acknowledged += other.acknowledged;
        self.replaced += other.replaced;
        self.reads += other.reads;
        self.crashes += other.crashes;
        self.power_losses += other.power_losses;
        self.disk_errors += other.disk_errors;
        self.snapshots_sent += other.snapshots_sent;
        self.membership_changes += other.membership_changes;
        self.unlock_key_changes += other.unlock_key_changes;
    }
}

/// Runs the simulation with a seed.
pub fn run(seed: u64) -> Result<Statistics, Violation> {
    catch_unwind(|| Group::new(seed, FaultMix::choose).run()).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        Err(Violation::Panic(text.unwrap_or("without a message").to_owned()))
    })
}
