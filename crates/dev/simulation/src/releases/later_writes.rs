//! Other commands during releases. They may stop and repeat migrations, so they have invariants of their own.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use model::{ReleaseId, ReleaseState, TaskId};
use rand::Rng;
use test_manager::interleaving::{Client, Command, FAILING_IMAGE, Oracle, Script};

use super::programs::{MIGRATION_DURATION, running};
use super::{MIGRATION, WEB, WORKER, latest_view};
use crate::cluster::Cluster;
use crate::convergence::require;
use crate::host::Crash;
use crate::{clock, history};

/// Each queued release may wait for a minute.
const LIMIT: Duration = Duration::from_secs(400);

struct Scenario<'a> {
    cluster: &'a mut Cluster,
    client: Client,
    oracle: Oracle,
    migration_exits: BTreeMap<TaskId, Duration>,
}

/// Runs rounds of commands between two releases that must succeed.
pub fn run(cluster: &mut Cluster, mut script: Script, round_count: u32) {
    let oracle = Oracle::new(latest_view());
    let mut scenario = Scenario { cluster, client: Client::new(1), oracle, migration_exits: BTreeMap::new() };
    scenario.deploy(script.good_release());
    for _ in 0..round_count {
        for command in script.round(5) {
            scenario.send(command);
            scenario.run_for(Duration::from_secs(script.pause()) / 2);
            if scenario.cluster.rng.random_bool(0.1)
                && let Some((leader, _)) = scenario.cluster.leader()
            {
                scenario.cluster.crash(leader, Crash::Process, Duration::from_secs(1));
                scenario.run_for(Duration::from_secs(3));
            }
        }
        scenario.run_until(Oracle::check_all_ended);
    }
    scenario.run_for(MIGRATION_DURATION);
    scenario.deploy(script.good_release());
}

impl Scenario<'_> {
    fn deploy(&mut self, command: Command) {
        let id = ReleaseId::from_bits(command.number);
        self.send(command);
        self.run_until(Oracle::check_all_ended);
        let release = latest_view().release(id).cloned();
        assert!(release.as_ref().is_some_and(|it| it.state == ReleaseState::Succeeded), "{release:?}");
    }

    fn send(&mut self, command: Command) {
        tracing::info!(?command, "simulation: releases");
        self.oracle.begin(&command);
        let response = Arc::new(OnceLock::<(Client, Result<(), String>, u64)>::new());
        let (mut client, signal) = (self.client.clone(), Arc::clone(&response));
        self.cluster.on_manager(|control| async move {
            let result = client.send(&control, &command).await.map_err(|error| error.to_string());
            signal.get_or_init(|| (client, result, control.view().index()));
        });
        self.run_until(|oracle| {
            require!(response.get().is_some_and(|it| it.2 <= oracle.index()), "a command has no response");
            Ok(())
        });
        let (client, result, _) = response.get().expect("it was awaited");
        tracing::info!(?result, "simulation: releases");
        self.client = client.clone();
        self.oracle.end(result);
    }

    fn run_for(&mut self, duration: Duration) {
        let end = clock::now() + duration;
        self.run_until(|_| {
            require!(clock::now() >= end, "the time has not passed");
            Ok(())
        });
    }

    fn run_until(&mut self, check: impl Fn(&Oracle) -> Result<(), String>) {
        self.cluster.run_until(LIMIT, |cluster| {
            history::with(|history| {
                for (_, view) in history.views.range(self.oracle.index()..) {
                    self.oracle.observe(view);
                }
            });
            for job in running(cluster, MIGRATION) {
                let exit_at =
                    *self.migration_exits.entry(job.task).or_insert(clock::now() + MIGRATION_DURATION);
                if clock::now() >= exit_at {
                    let fails = job.image == FAILING_IMAGE;
                    job.exit(cluster, fails.into());
                    if !fails {
                        self.oracle.complete_migration(job.release);
                    }
                }
            }
            for service in [WEB, WORKER] {
                for replica in running(cluster, service).iter().filter(|it| it.image == FAILING_IMAGE) {
                    replica.exit(cluster, 1);
                }
            }
            check(&self.oracle)
        });
    }
}
