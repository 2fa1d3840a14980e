//! Fault injection, and the operations of an operator that disturb a group.

use std::io::ErrorKind;

use file_system::{Failure, Operation, Trigger};
use identity::UnlockKey;
use rand::Rng;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use super::group::{Event, Group};
use super::host::Command;
use super::invariants::CheckResult;
use crate::config::Start;

const HOSTS_MAX: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// A process is killed between two rounds.
    Crash,
    /// A process is killed instead of a file operation.
    CrashInOperation,
    /// All hosts crash at once. With this kind in the mix, most crashes also drop the page cache.
    PowerLoss,
    IoError,
    FullDisk,
    Pause,
    /// Messages are lost, delayed and duplicated, during the whole phase.
    UnreliableNetwork,
    Partition,
    /// A host cannot send, or cannot receive.
    OneWayPartition,
    MembershipChange,
    UnlockKeyChange,
}

/// Each kind of fault, with the percentage of runs that have it.
const FAULTS: &[(Fault, u32)] = &[
    (Fault::Crash, 50),
    (Fault::CrashInOperation, 75),
    (Fault::PowerLoss, 75),
    (Fault::IoError, 60),
    (Fault::FullDisk, 30),
    (Fault::Pause, 55),
    (Fault::UnreliableNetwork, 50),
    (Fault::Partition, 50),
    (Fault::OneWayPartition, 40),
    (Fault::MembershipChange, 35),
    (Fault::UnlockKeyChange, 30),
];

/// The kinds of faults in one run. Leaving some out lets the others reach states that they rarely would (swarm testing).
#[derive(Debug, Default)]
pub(super) struct FaultMix(Vec<Fault>);

impl FaultMix {
    pub fn choose(random: &mut SmallRng) -> Self {
        Self(
            FAULTS
                .iter()
                .filter(|(_, percent)| random.random_ratio(*percent, 100))
                .map(|(fault, _)| *fault)
                .collect(),
        )
    }

    pub fn has(&self, fault: Fault) -> bool {
        self.0.contains(&fault)
    }
}

fn both_directions(inside: u64, outside: u64) -> Vec<(u64, u64)> {
    vec![(inside, outside), (outside, inside)]
}

impl Group {
    pub(super) fn inject_fault(&mut self) -> CheckResult {
        let Some(fault) = self.faults.0.choose(&mut self.random).copied() else { return Ok(()) };
        self.schedule(20..450, Event::Fault);
        if self.chance(25) {
            self.partitions.clear();
        }
        let leader = self.leader().map(|(id, _)| id).filter(|_| self.chance(40));
        let id = leader.unwrap_or_else(|| self.any_host());
        match fault {
            Fault::Crash => self.crash(id),
            Fault::CrashInOperation => self.plan_crash(id),
            Fault::PowerLoss if self.chance(25) => self.crash_all(),
            Fault::PowerLoss => self.crash(id),
            Fault::IoError => self.plan_failure(id),
            Fault::FullDisk => {
                self.host(id).set_full(true);
                self.schedule(100..1_200, Event::FreeSpace(id));
            }
            Fault::Pause => self.pause(id),
            Fault::UnreliableNetwork => {}
            Fault::Partition => self.partition(id, both_directions),
            Fault::OneWayPartition if self.chance(50) => {
                self.partition(id, |inside, outside| vec![(inside, outside)])
            }
            Fault::OneWayPartition => self.partition(id, |inside, outside| vec![(outside, inside)]),
            Fault::MembershipChange => self.change_membership(id),
            Fault::UnlockKeyChange => return self.change_unlock_key(id),
        }
        Ok(())
    }

    /// Kills the process of a host, or cuts its power.
    pub(super) fn crash(&mut self, id: u64) {
        if self.faults.has(Fault::PowerLoss) && self.chance(70) {
            self.statistics.power_losses += 1;
            self.host(id).disk.power_loss();
        } else {
            self.statistics.crashes += 1;
            self.host(id).disk.crash_process();
        }
        self.host(id).process = None;
        self.schedule(10..400, Event::Start(id));
        // Recovery may be interrupted as well.
        if self.faults.has(Fault::CrashInOperation) && self.chance(30) {
            let count = self.random.random_range(0..20);
            self.host(id).disk.crash_after(count);
        }
    }

    fn crash_all(&mut self) {
        (1..=self.hosts.len() as u64).for_each(|id| self.crash(id));
    }

    /// Stops the process and its clock for a while. A suspended virtual machine also loses its messages.
    fn pause(&mut self, id: u64) {
        self.host(id).paused_until = self.now + self.random.random_range(300..1_600);
        if self.chance(50) {
            self.partition(id, both_directions);
        }
    }

    fn plan_crash(&mut self, id: u64) {
        let trigger = self.choose_trigger();
        self.host(id).disk.crash_at(trigger);
    }

    fn plan_failure(&mut self, id: u64) {
        let kind = if self.chance(20) { ErrorKind::StorageFull } else { ErrorKind::Other };
        let (trigger, failure) = (self.choose_trigger(), Failure { kind, is_after_effect: self.chance(25) });
        self.host(id).disk.fail_at(trigger, failure);
    }

    /// Chooses one of the next operations. Often it is one of a rare kind, which appends to the log would outnumber.
    fn choose_trigger(&mut self) -> Trigger {
        let skip = self.random.random_range(0..3);
        match self.random.random_range(0..10) {
            0 | 1 => Trigger { skip, ..Trigger::on(Operation::Sync) },
            2 => Trigger { skip, ..Trigger::on(Operation::SyncDirectory) },
            3 => Trigger { skip, ..Trigger::on(Operation::Rename) },
            4 => Trigger { skip, ..Trigger::on(Operation::Remove) },
            5 | 6 => Trigger { skip: self.random.random_range(0..6), ..Trigger::on_path("snapshot") },
            _ => Trigger::after(self.random.random_range(0..16)),
        }
    }

    /// Separates a host, and perhaps a second one, from the others.
    fn partition(&mut self, id: u64, directions: impl Fn(u64, u64) -> Vec<(u64, u64)>) {
        let side = [id, if self.chance(30) { self.any_host() } else { id }];
        for outside in self.hosts.keys().filter(|other| !side.contains(other)) {
            self.partitions.extend(side.iter().flat_map(|inside| directions(*inside, *outside)));
        }
    }

    fn change_membership(&mut self, id: u64) {
        if self.hosts.len() < HOSTS_MAX && self.chance(50) {
            self.add_host(Start::Join { via: Vec::new() });
        } else if let Some((leader, replica)) = self.leader()
            && replica.membership().peers.len() > 2
        {
            self.enqueue(leader, Command::Remove(id));
        }
    }

    /// Sets, rotates or removes the unlock key a few times, perhaps with a fault in between.
    fn change_unlock_key(&mut self, id: u64) -> CheckResult {
        let count = self.random.random_range(0..150);
        if self.faults.has(Fault::CrashInOperation) && self.chance(60) {
            self.host(id).disk.crash_after(count);
        } else if self.faults.has(Fault::IoError) && self.chance(60) {
            self.host(id).disk.fail_one_of_next(count);
        }
        for _ in 0..2 {
            self.statistics.unlock_key_changes += 1;
            let key = self.chance(60).then(UnlockKey::generate);
            self.attempt(id, |host| host.set_unlock_key(key))?;
        }
        Ok(())
    }

    /// Ends all faults. A last power loss reveals what was acknowledged without being durable.
    pub(super) fn heal(&mut self) {
        if self.faults.has(Fault::PowerLoss) && self.chance(50) {
            self.crash_all();
        }
        self.faults = FaultMix::default();
        self.partitions.clear();
        for host in self.hosts.values_mut() {
            host.disk.cancel_faults();
            host.set_full(false);
            host.paused_until = 0;
        }
    }
}
