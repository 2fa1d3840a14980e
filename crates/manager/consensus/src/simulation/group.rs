//! The event loop of the simulation: clock, network and clients.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use raft::eraftpb::{Message, MessageType};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::Statistics;
use super::faults::{Fault, FaultMix};
use super::history::{History, encode_write};
use super::host::{Command, DiskFullAction, Failure, Host, NO_TOKEN, Output, peer};
use super::invariants::{CheckResult, Invariants};
use super::violation::Violation;
use crate::DiskError;
use crate::config::{Config, Start};
use crate::log::Position;
use crate::member::Membership;
use crate::replica::{CapturedState, LostProposal, Replica, ReplicaError, Token};
use crate::snapshot::SnapshotMeta;

const TICK_MS: u64 = 100;
/// The duration of the phase in which faults are injected.
const FAULTS_MS: u64 = 3_500;
/// The time after that within which the group must recover.
const RECOVERY_MS: u64 = 20_000;

pub(super) enum Event {
    Tick(u64),
    /// A round of the process with this number of starts.
    Round {
        id: u64,
        starts: u64,
    },
    Deliver(Box<Message>),
    SnapshotSent {
        id: u64,
        starts: u64,
        to: u64,
        is_delivered: bool,
    },
    WriteSnapshot {
        id: u64,
        starts: u64,
        capture: Box<CapturedState>,
    },
    Start(u64),
    FreeSpace(u64),
    Client,
    Fault,
    Heal,
}

pub(super) struct Group {
    pub now: u64,
    pub hosts: BTreeMap<u64, Host>,
    /// The directions in which messages are lost, as sender and receiver.
    pub partitions: BTreeSet<(u64, u64)>,
    pub random: SmallRng,
    /// The kinds of faults; none after healing.
    pub faults: FaultMix,
    pub statistics: Statistics,
    /// By time and sequence number.
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    config: Config,
    invariants: Invariants,
    last_token: Token,
    /// The last token before healing.
    healed_after: Option<Token>,
    /// The index of the first write that was proposed after healing and acknowledged.
    recovery_index: Option<u64>,
}

impl Group {
    pub fn new(seed: u64, choose_faults: impl FnOnce(&mut SmallRng) -> FaultMix) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        // All is small, so that a short run has many elections, segments and snapshots.
        let config = Config {
            election_ticks: 3,
            election_ticks_max: 7,
            snapshot_every: random.random_range(4..30),
            keep_for_slow_followers: random.random_range(0..6),
            segment_bytes: 1024 << random.random_range(0..3),
            ..Config::default()
        };
        let mut group = Self {
            now: 0,
            hosts: BTreeMap::new(),
            partitions: BTreeSet::new(),
            faults: choose_faults(&mut random),
            random,
            statistics: Statistics::default(),
            events: BTreeMap::new(),
            sequence: 0,
            config,
            invariants: Invariants::default(),
            last_token: NO_TOKEN,
            healed_after: None,
            recovery_index: None,
        };
        group.add_first_hosts();
        group.schedule(10..50, Event::Client);
        group.schedule(0..500, Event::Fault);
        group.schedule(FAULTS_MS..FAULTS_MS + 1, Event::Heal);
        group
    }

    /// Adds three hosts: a group of one that grows, or members of a group that exists already.
    fn add_first_hosts(&mut self) {
        self.add_host(Start::Bootstrap);
        (0..2).for_each(|_| self.add_host(Start::Join { via: Vec::new() }));
        if self.chance(60) {
            let mut membership = Membership::default();
            membership.conf_state.voters = self.hosts.keys().copied().collect();
            membership.peers = self.hosts.keys().map(|id| (*id, peer(*id))).collect();
            let first = SnapshotMeta { position: Position { index: 1, term: 1 }, membership };
            self.hosts.values().for_each(|host| host.install_log(&first));
        }
    }

    pub fn add_host(&mut self, first_start: Start) {
        let id = self.hosts.len() as u64 + 1;
        self.hosts.insert(id, Host::new(id, self.random.random(), &self.config, first_start));
        self.schedule(0..50, Event::Start(id));
        self.schedule(0..TICK_MS, Event::Tick(id));
    }

    pub fn schedule(&mut self, delay_ms: Range<u64>, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + self.random.random_range(delay_ms), self.sequence), event);
    }

    pub fn chance(&mut self, percent: u32) -> bool {
        self.random.random_ratio(percent, 100)
    }

    pub fn host(&mut self, id: u64) -> &mut Host {
        self.hosts.get_mut(&id).expect("hosts are never removed")
    }

    pub fn any_host(&mut self) -> u64 {
        self.random.random_range(1..=self.hosts.len() as u64)
    }

    fn replicas(&self) -> impl Iterator<Item = (u64, &Replica<History>)> {
        self.hosts.iter().filter_map(|(id, host)| Some((*id, &host.process.as_ref()?.replica)))
    }

    /// Returns the leader of the highest term.
    pub fn leader(&self) -> Option<(u64, &Replica<History>)> {
        self.replicas()
            .filter(|(_, replica)| replica.is_ready_leader())
            .max_by_key(|(_, replica)| replica.term())
    }

    pub fn run(mut self) -> CheckResult<Statistics> {
        while !self.has_recovered() {
            let ((now, _), event) = self.events.pop_first().expect("there is always a next tick");
            self.now = now;
            if now > FAULTS_MS + RECOVERY_MS {
                let state = |(id, replica): (u64, &Replica<History>)| {
                    format!(
                        "node {id} is {:?} at {} with {:?}",
                        replica.state(),
                        replica.applied(),
                        replica.membership().conf_state
                    )
                };
                let states: Vec<String> = self.replicas().map(state).collect();
                return Err(Violation::NotRecovered { limit_ms: RECOVERY_MS, states: states.join("; ") });
            }
            self.handle(event)
                .map_err(|violation| Violation::At { time_ms: now, violation: Box::new(violation) })?;
        }
        self.hosts.values().try_for_each(Host::check_files)?;
        self.statistics.leaders = self.invariants.leader_count();
        Ok(self.statistics)
    }

    /// Returns `true` if each host that was not removed is a voter, and has applied a write from after the faults.
    fn has_recovered(&self) -> bool {
        let Some(index) = self.recovery_index else { return false };
        let Some((_, leader)) = self.leader() else { return false };
        let membership = leader.membership();
        self.hosts.iter().filter(|(id, _)| !membership.removed.contains(id)).all(|(id, host)| {
            membership.is_voter(*id)
                && host.process.as_ref().is_some_and(|process| process.replica.applied() >= index)
        })
    }

    fn handle(&mut self, event: Event) -> CheckResult {
        match event {
            Event::Tick(id) => {
                self.schedule(TICK_MS..TICK_MS + 1, Event::Tick(id));
                if self.hosts[&id].paused_until <= self.now {
                    self.enqueue(id, Command::Tick);
                }
            }
            Event::Round { id, starts } if self.hosts[&id].starts == starts => return self.round(id),
            Event::Deliver(message) if !self.partitions.contains(&(message.from, message.to)) => {
                self.enqueue(message.to, Command::Step(message));
            }
            Event::SnapshotSent { id, starts, to, is_delivered } if self.hosts[&id].starts == starts => {
                self.enqueue(id, Command::SnapshotSent { to, is_delivered });
            }
            Event::WriteSnapshot { id, starts, capture } if self.hosts[&id].starts == starts => {
                return self.write_snapshot(id, *capture);
            }
            Event::Round { .. }
            | Event::Deliver(_)
            | Event::SnapshotSent { .. }
            | Event::WriteSnapshot { .. } => {}
            Event::Start(id) => return self.start(id),
            Event::FreeSpace(id) => self.host(id).set_full(false),
            Event::Client => self.client(),
            Event::Fault => return self.inject_fault(),
            Event::Heal => {
                self.healed_after = Some(self.last_token);
                self.heal();
            }
        }
        Ok(())
    }

    /// Queues a command. It shares its round with those that arrive while the process is busy or paused.
    pub fn enqueue(&mut self, id: u64, command: Command) {
        let Host { process: Some(process), starts, paused_until, .. } = self.host(id) else { return };
        process.queue.push(command);
        if process.queue.len() == 1 {
            let (starts, paused_until) = (*starts, *paused_until);
            let pause = paused_until.saturating_sub(self.now);
            self.schedule(pause..pause + 12, Event::Round { id, starts });
        }
    }

    /// Performs an operation of a host, and returns its result if the process has survived it. Only an injected fault may
    /// cause an error.
    pub fn attempt<T>(
        &mut self,
        id: u64,
        operation: impl FnOnce(&mut Host) -> Result<T, Failure>,
    ) -> CheckResult<Option<T>> {
        let host = self.host(id);
        let was_failure_pending = host.disk.is_failure_pending();
        let result = operation(host);
        let has_crashed = host.disk.has_crashed();
        let has_fault = host.is_full || was_failure_pending && !host.disk.is_failure_pending();
        match result {
            Err(Failure::Violation(violation)) => return Err(violation.of_node(id)),
            Ok(_) | Err(Failure::Disk(_)) if has_crashed => self.crash(id),
            Ok(value) => return Ok(Some(value)),
            Err(Failure::Disk(_)) if has_fault => {
                self.statistics.disk_errors += 1;
                self.host(id).stop();
                self.schedule(10..300, Event::Start(id));
            }
            Err(Failure::Disk(error)) => return Err(Violation::FailureWithoutFault { id, error }),
        }
        Ok(None)
    }

    fn start(&mut self, id: u64) -> CheckResult {
        let seed = self.random.random();
        if self.hosts[&id].process.is_none() && self.attempt(id, |host| host.start(seed))?.is_some() {
            self.round(id)?;
        }
        Ok(())
    }

    fn round(&mut self, id: u64) -> CheckResult {
        let Some(process) = &self.hosts[&id].process else { return Ok(()) };
        let mut view = process.view.clone();
        self.statistics.rounds += 1;
        self.statistics.batched_rounds += usize::from(process.queue.len() > 1);
        let while_full =
            if self.chance(70) { DiskFullAction::SpaceIsFreed } else { DiskFullAction::ProcessIsStopped };
        let mut outputs = Vec::new();
        self.attempt(id, |host| host.round(while_full, &mut outputs))?;
        let of_node = |violation: Violation| violation.of_node(id);
        for output in outputs {
            match output {
                Output::Send(message) => self.send(id, message)?,
                Output::Publish(published) => {
                    self.invariants.check_applied(&published).map_err(of_node)?;
                    view = published;
                }
                Output::Complete(token, result) => {
                    self.complete(token, result.map(|applied| applied.index)).map_err(of_node)?;
                }
                Output::CompleteReads(tokens) => {
                    self.statistics.reads += tokens.len();
                    tokens
                        .into_iter()
                        .try_for_each(|token| self.invariants.check_read(token, &view))
                        .map_err(of_node)?;
                }
                Output::WriteSnapshot(capture) => {
                    let starts = self.hosts[&id].starts;
                    self.schedule(1..150, Event::WriteSnapshot { id, starts, capture: Box::new(capture) });
                }
            }
        }
        let Some(process) = &mut self.host(id).process else { return Ok(()) };
        process.view = view;
        let led_term = process.replica.is_leader().then_some(process.replica.term());
        led_term.map_or(Ok(()), |term| self.invariants.check_leader(id, term)).map_err(of_node)
    }

    fn complete(&mut self, token: Token, result: Result<u64, LostProposal>) -> CheckResult {
        match result {
            Ok(_) if token == NO_TOKEN => self.statistics.membership_changes += 1,
            Ok(index) => {
                self.statistics.acknowledged += 1;
                if self.healed_after.is_some_and(|last| token > last) {
                    self.recovery_index.get_or_insert(index);
                }
                return self.invariants.check_acknowledged(token, index);
            }
            Err(LostProposal::Replaced) if token != NO_TOKEN => {
                self.statistics.replaced += 1;
                return self.invariants.check_replaced(token);
            }
            Err(LostProposal::Replaced | LostProposal::Unknown) => {}
        }
        Ok(())
    }

    fn send(&mut self, id: u64, mut message: Box<Message>) -> CheckResult {
        self.host(id).acknowledged_state.check_sent(&message).map_err(|violation| violation.of_node(id))?;
        let is_unreliable = self.faults.has(Fault::UnreliableNetwork);
        let mut is_lost = is_unreliable && self.chance(5) || self.partitions.contains(&(id, message.to));
        if message.msg_type == MessageType::MsgSnapshot {
            self.statistics.snapshots_sent += 1;
            is_lost |= !self.attach_snapshot(id, &mut message)?;
            let starts = self.hosts[&id].starts;
            self.schedule(15..50, Event::SnapshotSent { id, starts, to: message.to, is_delivered: !is_lost });
        }
        if is_lost {
            return Ok(());
        }
        if is_unreliable && self.chance(3) {
            self.schedule(1..400, Event::Deliver(message.clone()));
        }
        let delay = if is_unreliable && self.chance(5) { 50..800 } else { 1..15 };
        self.schedule(delay, Event::Deliver(message));
        Ok(())
    }

    /// Puts the newest snapshot into a message, as the transport does. Returns `false` if it cannot be read.
    fn attach_snapshot(&mut self, id: u64, message: &mut Message) -> CheckResult<bool> {
        let read = self.attempt(id, |host| {
            match host.process.as_ref().map(|process| process.store.snapshot_store().newest_snapshot()) {
                Some(Ok(snapshot)) => Ok(snapshot),
                None | Some(Err(DiskError::Io { .. } | DiskError::Full { .. })) => Ok(None),
                Some(Err(error)) => Err(ReplicaError::from(error).into()),
            }
        })?;
        let Some((meta, state)) = read.flatten() else { return Ok(false) };
        let mut snapshot = meta.to_raft();
        snapshot.data = meta.encode_with_state(&state).into();
        message.set_snapshot(snapshot);
        Ok(true)
    }

    fn write_snapshot(&mut self, id: u64, CapturedState { meta, encode }: CapturedState) -> CheckResult {
        let state = encode();
        let is_written = self.attempt(id, |host| {
            let store = host.process.as_ref().map(|process| process.store.snapshot_store());
            Ok(store.is_some_and(|store| store.write_snapshot(&meta, &state).is_ok()))
        })?;
        let written = Command::SnapshotWritten { meta, size_bytes: state.len() };
        self.enqueue(id, if is_written == Some(true) { written } else { Command::SnapshotFailed });
        Ok(())
    }

    /// Writes to each node that takes itself for the leader, reads from any node, and adds a host that is not a member.
    fn client(&mut self) {
        self.schedule(5..200, Event::Client);
        let leaders: Vec<u64> =
            self.replicas().filter(|(_, replica)| replica.is_leader()).map(|(id, _)| id).collect();
        for id in leaders.iter().copied() {
            for _ in 0..self.random.random_range(1..=2) {
                self.last_token += 1;
                let entry = encode_write(self.last_token, self.random.random_range(0..600));
                self.enqueue(id, Command::Propose(self.last_token, entry));
            }
        }
        if self.chance(60) {
            self.last_token += 1;
            self.invariants.start_read(self.last_token);
            let leader = leaders.choose(&mut self.random).copied().filter(|_| self.chance(50));
            let id = leader.unwrap_or_else(|| self.any_host());
            self.enqueue(id, Command::Read(self.last_token));
        }
        let Some((leader, replica)) = self.leader() else { return };
        let Membership { peers, removed, .. } = replica.membership();
        if let Some(id) = self.hosts.keys().find(|id| !peers.contains_key(id) && !removed.contains(id)) {
            self.enqueue(leader, Command::Add(*id));
        }
    }
}
