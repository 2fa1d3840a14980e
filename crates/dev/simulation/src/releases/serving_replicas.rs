//! The replicas that serve during good and bad releases of a scaled service, while leaders are killed.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use control::{Control, ErrorKind, ReleaseRequest, RollbackTarget};
use model::{ReleaseFailureAction, ReleaseId, ReleaseState, ReleaseStep};

use super::programs::running;
use super::{LIMIT, latest_view};
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::Crash;
use crate::{clock, workload};

const STACK: &str = "site";
const SERVICE: &str = "page";
const FIRST_REPLICAS: usize = 3;
/// The number in all later files.
const DECLARED_REPLICAS: usize = 2;
/// It exceeds the numbers of the releases of the other stack.
const FIRST_NUMBER: u128 = 1 << 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    Good,
    Crashes,
    FitsNoNode,
}

struct Scenario<'a> {
    cluster: &'a mut Cluster,
    order: &'static str,
    /// The number of the latest release.
    latest: u128,
    crashing: BTreeSet<u128>,
    /// The number of replicas that have to serve at every moment, until the latest release has succeeded.
    serving_min: usize,
}

pub fn run(cluster: &mut Cluster, seed: u64) {
    let order = if seed.is_multiple_of(2) { "stop-first" } else { "start-first" };
    let mut scenario =
        Scenario { cluster, order, latest: FIRST_NUMBER, crashing: BTreeSet::new(), serving_min: 0 };
    scenario.deploy(Version::Good, ReleaseFailureAction::Pause, FIRST_REPLICAS);
    scenario.await_outcome(ReleaseState::Succeeded);
    let good = scenario.latest;

    // A number that only a file has set is lowered at once.
    scenario.release(Version::Crashes, ReleaseFailureAction::Rollback, DECLARED_REPLICAS);
    scenario.await_outcome(ReleaseState::Failed);
    scenario.await_replicas(good, FIRST_REPLICAS);

    let mut replicas = FIRST_REPLICAS + 1;
    scenario.scale(replicas);
    scenario.await_replicas(good, replicas);
    for version in [Version::Crashes, Version::FitsNoNode] {
        scenario.release(version, ReleaseFailureAction::Pause, replicas);
        if version == Version::Crashes {
            scenario.await_outcome(ReleaseState::Failed);
        }
        replicas += 1;
        scenario.add_replica(replicas);
        scenario.roll_back();
        scenario.await_replicas(good, replicas);
    }

    scenario.release(Version::Good, ReleaseFailureAction::Rollback, replicas);
    scenario.await_outcome(ReleaseState::Succeeded);
    scenario.await_replicas(scenario.latest, DECLARED_REPLICAS);
}

impl Scenario<'_> {
    /// Deploys a version while a number of replicas serve, and kills the leader.
    fn release(&mut self, version: Version, failure_action: ReleaseFailureAction, replicas: usize) {
        // Only a successor that has a place may cost a replica, and one that fails costs no second one.
        self.serving_min = if version == Version::FitsNoNode { replicas } else { replicas - 1 };
        self.deploy(version, failure_action, DECLARED_REPLICAS);
        let delay = self.cluster.millis(0..2500);
        self.run_for(delay);
        if let Some((leader, _)) = self.cluster.leader() {
            self.cluster.crash(leader, Crash::Process, Duration::from_secs(1));
        }
        self.run_for(Duration::from_secs(3));
    }

    fn deploy(&mut self, version: Version, failure_action: ReleaseFailureAction, replicas: usize) {
        self.latest += 1;
        if version == Version::Crashes {
            self.crashing.insert(self.latest);
        }
        let order = self.order;
        tracing::info!(?version, ?failure_action, order, "simulation: releases");
        let constraint = if version == Version::FitsNoNode { "where=node.labels.disk==sdd" } else { "" };
        let notation = format!("{SERVICE} x{replicas} order={order} monitor=2s stack={STACK} {constraint}");
        let mut spec = testkit::notation::service(&notation).spec;
        spec.task.container.env = vec![format!("RELEASE={}", self.latest)];
        let mut request =
            ReleaseRequest::new(ReleaseId::from_bits(self.latest), STACK, vec![ReleaseStep::put(spec)]);
        request.failure_action = Some(failure_action);
        self.send(|control| {
            let request = request.clone();
            async move { control.create_release(request).await.map(drop) }
        });
    }

    /// Scales a service whose update has failed or waits. That must add a good replica, and a repetition must stop none.
    fn add_replica(&mut self, replicas: usize) {
        self.scale(replicas);
        let (expected, bad) = (self.serving_min + 1, self.latest);
        self.run_until(|versions| {
            let good_count = versions.iter().filter(|version| **version != bad).count();
            require!(good_count >= expected, "scaling has added no good replica: {versions:?}");
            Ok(())
        });
        self.serving_min = expected;
        self.scale(replicas);
        self.run_for(Duration::from_secs(3));
    }

    fn scale(&mut self, replicas: usize) {
        self.send(|control| async move {
            let view = control.linearizable_view().await?;
            let service = view.service_by_name(SERVICE).expect("it is deployed");
            let mut spec = service.requested_spec().clone();
            workload::scale(&mut spec, replicas as u64);
            control.update_service(service.id, service.meta.version, spec).await
        });
    }

    fn roll_back(&mut self) {
        self.send(|control| async move {
            control
                .roll_back(&RollbackTarget::Stack { name: STACK.into(), number: None }, None)
                .await
                .map(drop)
        });
    }

    /// Sends a request, and repeats it during an election.
    fn send<F>(&mut self, request: impl Fn(Control) -> F)
    where
        F: Future<Output = Result<(), control::Error>> + Send + 'static,
    {
        loop {
            let response = Arc::new(OnceLock::new());
            self.cluster.on_manager(|control| {
                let (sent, signal) = (request(control), Arc::clone(&response));
                async move { signal.set(sent.await).expect("a request has one response") }
            });
            self.run_until(|_| response.get().map(drop).ok_or_else(|| "no response".to_owned()));
            let Some(Err(error)) = response.get() else { return };
            assert_eq!(error.kind, ErrorKind::Unavailable, "{error}");
        }
    }

    fn await_outcome(&mut self, expected: ReleaseState) {
        let number = self.latest;
        self.run_until(|_| {
            let state = state_of(number);
            require!(state == Some(expected), "the release is {state:?}, not {expected:?}");
            Ok(())
        });
    }

    /// Waits until all releases have ended, and only these replicas run.
    fn await_replicas(&mut self, version: u128, count: usize) {
        self.run_until(|versions| {
            require!(versions == vec![version; count], "{versions:?} run, not {count} of {version}");
            require!(latest_view().unfinished_releases().next().is_none(), "a release has no outcome");
            Ok(())
        });
        // Their nodes have yet to report them.
        self.run_for(Duration::from_secs(1));
    }

    fn run_for(&mut self, duration: Duration) {
        let end = clock::now() + duration;
        self.run_until(|_| {
            require!(clock::now() >= end, "the time has not passed");
            Ok(())
        });
    }

    /// Runs until the versions of the running containers pass a check.
    fn run_until(&mut self, check: impl Fn(&[u128]) -> Result<(), String>) {
        self.cluster.run_until(LIMIT, |cluster| {
            let containers = running(cluster, SERVICE);
            let (bad, serving): (Vec<_>, Vec<_>) =
                containers.iter().partition(|container| self.crashing.contains(&container.release));
            for container in bad {
                container.exit(cluster, 1);
            }
            let (count, count_min) = (serving.len(), self.serving_min);
            let may_be_lowered = state_of(self.latest) == Some(ReleaseState::Succeeded);
            assert!(count >= count_min || may_be_lowered, "{count} replicas serve instead of {count_min}");
            check(&Vec::from_iter(containers.iter().map(|container| container.release)))
        });
    }
}

fn state_of(number: u128) -> Option<ReleaseState> {
    latest_view().release(ReleaseId::from_bits(number)).map(|release| release.state)
}
