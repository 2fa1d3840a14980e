//! Overlapping releases of a stack with failing migrations and replicas, while clients and leaders are killed.

mod deployment;
mod invariants;
mod later_writes;
mod programs;
mod serving_replicas;

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use control::RollbackTarget;
use model::{ReleaseFailureAction, ReleaseId, ReleaseKind, ReleaseState};
use rand::Rng;
use rand::seq::IndexedRandom;
use store::View;
use test_manager::interleaving::{MIGRATION, STACK, Script, WEB, WORKER, version_of};

use self::programs::Programs;
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::Crash;
use crate::{clock, history, workload};

const LIMIT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy)]
enum Event {
    SecondRelease,
    KilledClient,
    KilledLeader,
    Scaling,
    Cancellation,
}

const EVENTS: [Event; 5] =
    [Event::SecondRelease, Event::KilledClient, Event::KilledLeader, Event::Scaling, Event::Cancellation];

struct Scenario<'a> {
    cluster: &'a mut Cluster,
    programs: Programs,
    failure_action: ReleaseFailureAction,
    /// The number of the latest release, which is also its id and a variable of its containers.
    latest: u128,
    /// The replicas of [`WEB`].
    replicas: u64,
}

/// Runs rounds of releases, a rollback, and rounds with other commands. Returns the duration of that rollback.
pub fn run(cluster: &mut Cluster, seed: u64, round_count: u32) -> Duration {
    let failure_action =
        if seed.is_multiple_of(2) { ReleaseFailureAction::Rollback } else { ReleaseFailureAction::Pause };
    let mut scenario =
        Scenario { cluster, programs: Programs::default(), failure_action, latest: 0, replicas: 2 };
    scenario.deploy_good_release();
    for _ in 0..round_count * 2 / 5 {
        scenario.run_round();
    }
    let target = scenario.deploy_good_release();
    scenario.deploy_good_release();
    scenario.scale();
    let started_at = clock::now();
    scenario.roll_back();
    scenario.await_version(&(target..=target));
    history::with(|history| invariants::check(history.views.values()));
    let duration = clock::now() - started_at;
    later_writes::run(scenario.cluster, Script::new(seed, scenario.latest + 1), round_count * 2 / 5);
    serving_replicas::run(scenario.cluster, seed);
    duration
}

impl Scenario<'_> {
    fn run_round(&mut self) {
        self.deploy_any_release(LIMIT);
        for _ in 0..3 {
            let delay = self.cluster.millis(0..2500);
            self.run_for(delay);
            self.run_event();
        }
        self.await_outcomes();
        let view = latest_view();
        let deployments = || view.releases_of_stack(STACK).filter(|it| it.kind == ReleaseKind::Deploy);
        for number in self.programs.failing.keys() {
            let state = view.release(ReleaseId::from_bits(*number)).map(|release| release.state);
            assert_ne!(state, Some(ReleaseState::Succeeded), "the broken release {number} has succeeded");
        }
        let last_in = |state: ReleaseState| {
            let has_state = |number: &u128| {
                view.release(ReleaseId::from_bits(*number)).is_some_and(|it| it.state == state)
            };
            (1..=self.latest).rfind(has_state)
        };
        let good = last_in(ReleaseState::Succeeded).expect("the first has succeeded");
        // A later rollback keeps the services that a release had updated before its cancellation.
        let served = good..=last_in(ReleaseState::Cancelled).unwrap_or(good).max(good);
        let last_state = deployments().next_back().map(|release| release.state);
        if last_state == Some(ReleaseState::Succeeded)
            || last_state == Some(ReleaseState::Failed)
                && self.failure_action == ReleaseFailureAction::Rollback
        {
            self.await_version(&served);
        }
        // A further attempt would succeed now.
        self.programs.failing.clear();
        self.run_for(Duration::from_secs(4));
    }

    fn run_event(&mut self) {
        let event = *EVENTS.choose(&mut self.cluster.rng).expect("there are events");
        tracing::info!(?event, "simulation: releases");
        match event {
            Event::SecondRelease => self.deploy_any_release(LIMIT),
            Event::KilledClient => {
                let lifetime = self.cluster.millis(0..60);
                self.deploy_any_release(lifetime);
            }
            Event::KilledLeader => {
                if let Some((leader, _)) = self.cluster.leader() {
                    self.cluster.crash(leader, Crash::Process, Duration::from_secs(1));
                }
                self.run_for(Duration::from_secs(3));
            }
            Event::Scaling => self.scale(),
            Event::Cancellation => {
                let id = ReleaseId::from_bits(self.latest);
                self.cluster.on_manager(|control| async move {
                    workload::log("cancel a release", control.cancel_release(STACK, id).await);
                });
            }
        }
    }

    fn deploy_good_release(&mut self) -> u128 {
        self.deploy(LIMIT);
        self.await_outcomes();
        let release = latest_view().release(ReleaseId::from_bits(self.latest)).cloned();
        assert!(release.as_ref().is_some_and(|it| it.state == ReleaseState::Succeeded), "{release:?}");
        self.await_version(&(self.latest..=self.latest));
        self.latest
    }

    fn deploy_any_release(&mut self, client_lifetime: Duration) {
        self.deploy(client_lifetime);
        if let Some(service) = [MIGRATION, WEB, WORKER].get(self.cluster.rng.random_range(0..6)) {
            self.programs.failing.insert(self.latest, service);
        }
    }

    fn deploy(&mut self, client_lifetime: Duration) {
        self.latest += 1;
        let (number, failure_action) = (self.latest, self.failure_action);
        self.cluster.on_manager(|control| async move {
            let deployment = deployment::deploy(&control, number, failure_action);
            if let Ok(result) = tokio::time::timeout(client_lifetime, deployment).await {
                workload::log("deploy a stack", result);
            }
        });
    }

    /// Scales [`WEB`], which must apply to its running version at once.
    fn scale(&mut self) {
        self.replicas = self.replicas % 3 + 1;
        let (replicas, scaled) = (self.replicas, Arc::new(OnceLock::new()));
        let signal = Arc::clone(&scaled);
        self.cluster.on_manager(|control| async move {
            while signal.get().is_none() {
                tokio::time::sleep(Duration::from_millis(50)).await;
                let Some(service) = control.view().service_by_name(WEB).cloned() else { continue };
                let mut spec = service.requested_spec().clone();
                workload::scale(&mut spec, replicas);
                if control.update_service(service.id, service.meta.version, spec).await.is_ok() {
                    signal
                        .get_or_init(|| control.view().service(service.id).and_then(|it| it.spec.replicas()));
                }
            }
        });
        self.run_until(|_| scaled.get().map(drop).ok_or_else(|| "the scaling is refused".to_owned()));
        assert_eq!(scaled.get(), Some(&Some(replicas)), "the scaling waits for a release");
    }

    fn roll_back(&mut self) {
        self.cluster.on_manager(|control| async move {
            let target = RollbackTarget::Stack { name: STACK.into(), number: None };
            control.roll_back(&target, None).await.expect("a stack can be rolled back");
        });
        self.await_outcomes();
    }

    fn await_outcomes(&mut self) {
        // Requests are still on their way.
        self.run_for(Duration::from_secs(2));
        self.run_until(|_| match latest_view().releases().find(|release| !release.state.has_ended()) {
            Some(release) => Err(format!("no outcome: {release:?}")),
            None => Ok(()),
        });
    }

    /// Waits until all replicas of each service have the same one of these releases.
    fn await_version(&mut self, numbers: &RangeInclusive<u128>) {
        let counts = [(WEB, self.replicas as usize), (WORKER, 1)];
        self.run_until(|cluster| {
            for (service, count) in counts {
                let running: Vec<_> =
                    programs::running(cluster, service).iter().map(|it| it.release).collect();
                require!(
                    running
                        .first()
                        .is_some_and(|first| numbers.contains(first) && running == vec![*first; count]),
                    "{service} runs {running:?}, not {count} of {numbers:?}"
                );
            }
            Ok(())
        });
    }

    fn run_for(&mut self, duration: Duration) {
        let end = clock::now() + duration;
        self.run_until(|_| {
            require!(clock::now() >= end, "the time has not passed");
            Ok(())
        });
    }

    fn run_until(&mut self, check: impl Fn(&Cluster) -> Result<(), String>) {
        self.cluster.run_until(LIMIT, |cluster| {
            self.programs.step(cluster);
            check(cluster)
        });
    }
}

fn latest_view() -> View {
    history::with(|history| history.latest_view())
}
