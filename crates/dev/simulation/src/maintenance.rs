//! Drains, reboots, restarts and silent nodes, beside services that have a single restart attempt and a job that must run once.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use model::{Availability, DrainMode, TaskId};
use rand::Rng;
use rand::seq::IndexedRandom;

use crate::cluster::Cluster;
use crate::convergence::{self, require};
use crate::host::{Crash, HostId};
use crate::{clock, faults, history, workload};

const JOB: &str = "migrate";
const WEB: &str = "web";
/// The service that only [`DATABASE_HOST`] can run.
const DATABASE: &str = "db";
const DATABASE_HOST: HostId = HostId(4);
/// The service that fails on all hosts but two.
const SELECTIVE: &str = "selective";
const SERVICES: [&str; 5] = [
    "migrate job restart=failure attempts=1",
    "db restart=failure attempts=1 where=node.hostname==h4",
    "web x2 publish=80:80 restart=failure attempts=1 drover.depends_on=db",
    "agent global restart=failure attempts=1",
    "selective x3 delay=1s",
];
const LIMIT: Duration = Duration::from_secs(45);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    Drain,
    GracefulDrain,
    Reboot,
    PowerLoss,
    DaemonCrash,
    PlannedRestart,
    Partition,
}

const EVENTS: [Event; 7] = [
    Event::Drain,
    Event::GracefulDrain,
    Event::Reboot,
    Event::PowerLoss,
    Event::DaemonCrash,
    Event::PlannedRestart,
    Event::Partition,
];

/// Runs the job once per event, and returns the time in which the cluster has converged after the last one.
pub fn run(cluster: &mut Cluster, event_count: u32) -> Duration {
    create_services(cluster);
    finish_job(cluster, 0);
    let mut healed_at = clock::now();
    for _ in 0..event_count {
        let job_host = start_job(cluster);
        let host = if cluster.rng.random() { job_host } else { DATABASE_HOST };
        let event = *EVENTS.choose(&mut cluster.rng).expect("there are events");
        let [database, job, web] = [DATABASE, JOB, WEB].map(|service| containers(cluster, service));
        let is_silence = matches!(event, Event::DaemonCrash | Event::PlannedRestart | Event::Partition);
        history::with(|history| history.is_draining_gracefully = event == Event::GracefulDrain);
        let completions = run_event(cluster, host, event);
        healed_at = clock::now();
        if (is_silence || event == Event::GracefulDrain) && completions == 0 {
            assert_eq!(containers(cluster, JOB), job, "the job is interrupted by {event:?}");
        }
        finish_job(cluster, completions);
        if event == Event::PlannedRestart {
            assert_eq!(containers(cluster, WEB), web, "a replica is replaced during a planned restart");
        }
        if is_silence {
            assert_eq!(containers(cluster, DATABASE), database, "the database is restarted after {event:?}");
        }
    }
    clock::now() - healed_at
}

fn create_services(cluster: &mut Cluster) {
    [1, 2].into_iter().for_each(|number| cluster.host(HostId(number)).runtime.reject(SELECTIVE));
    let task_history_limit = cluster.rng.random_range(0..=5);
    cluster.on_manager(|control| async move {
        let stored = control.view().cluster().cloned().expect("the cluster exists");
        let spec = model::ClusterSpec { task_history_limit, ..stored.spec.clone() };
        control
            .update_cluster(stored.meta.version, spec, Default::default())
            .await
            .expect("the limit can be set");
        for notation in SERVICES {
            control
                .create_service(testkit::notation::service(notation).spec)
                .await
                .expect("a service can be created");
        }
    });
    cluster.run_for(Duration::from_secs(2));
}

/// Starts another run of the job, and returns its host.
fn start_job(cluster: &mut Cluster) -> HostId {
    // The managers have connections to each other again.
    cluster.run_for(Duration::from_secs(2));
    cluster.on_manager(|control| workload::update(control, JOB.into(), |spec| spec.task.force_update += 1));
    cluster.run_until(LIMIT, |cluster| {
        require!(!containers(cluster, JOB).is_empty(), "the job does not start");
        Ok(())
    });
    containers(cluster, JOB)[0].0
}

/// Lets an event begin and end. Returns the number of times that the job has finished its work meanwhile.
fn run_event(cluster: &mut Cluster, host: HostId, event: Event) -> usize {
    tracing::info!(%host, ?event, "simulation: maintenance");
    let node = cluster.host(host).node().expect("the host is a node");
    let duration = cluster.millis(1000..12_000);
    match event {
        Event::Drain => cluster.on_manager(|control| set_availability(control, node, Availability::Drain)),
        Event::GracefulDrain => drain_gracefully(cluster, node),
        Event::PlannedRestart => restart_daemon(cluster, host, duration),
        Event::Reboot => {
            cluster.crash(host, Crash::Process, duration);
            cluster.host(host).runtime.shut_down();
        }
        Event::PowerLoss => cluster.crash(host, Crash::PowerLoss, duration),
        Event::DaemonCrash => cluster.crash(host, Crash::Process, duration),
        Event::Partition => faults::partition(cluster, |from, to| from == host || to == host),
    }
    let end = clock::now() + duration;
    cluster.run_until(LIMIT, |cluster| {
        assert!(containers(cluster, JOB).len() <= 1, "the job runs twice at once");
        assert!(event != Event::GracefulDrain || !containers(cluster, WEB).is_empty(), "no replica serves");
        require!(clock::now() >= end, "the event lasts");
        Ok(())
    });
    let completions = if cluster.rng.random() { complete_job(cluster) } else { 0 };
    if event == Event::GracefulDrain && completions > 0 {
        cluster.run_until(LIMIT, |cluster| {
            require!(cluster.host(host).runtime.running_tasks().is_empty(), "the drain does not end");
            Ok(())
        });
    }
    faults::heal(cluster);
    if matches!(event, Event::Drain | Event::GracefulDrain) {
        cluster.on_manager(|control| set_availability(control, node, Availability::Active));
    }
    completions
}

/// Drains a node, half of the time beside an update of a service that depends on the database.
fn drain_gracefully(cluster: &mut Cluster, node: model::NodeId) {
    if cluster.rng.random() {
        cluster
            .on_manager(|control| workload::update(control, WEB.into(), |spec| spec.task.force_update += 1));
    }
    cluster.on_manager(|control| async move {
        control
            .drain_node(&node.to_string(), DrainMode::Graceful, Duration::ZERO)
            .await
            .expect("a node can be drained");
    });
}

/// Lets a daemon announce its restart, and exit.
fn restart_daemon(cluster: &mut Cluster, host: HostId, downtime: Duration) {
    let stopped = Arc::new(OnceLock::new());
    let signal = Arc::clone(&stopped);
    cluster.host(host).spawn(|member| async move {
        member.stop_for_restart().await;
        signal.get_or_init(|| ());
    });
    cluster.run_until(LIMIT, |_| {
        require!(stopped.get().is_some(), "the daemon does not stop");
        Ok(())
    });
    cluster.crash(host, Crash::Process, downtime);
}

async fn set_availability(control: control::Control, node: model::NodeId, availability: Availability) {
    let node = workload::read(&control)
        .await
        .and_then(|view| view.node(node).cloned())
        .expect("the node can be read");
    let spec = model::NodeSpec { availability, ..node.spec.clone() };
    control.update_node(node.id, node.meta.version, spec).await.expect("a node can be updated");
}

/// Waits until all services have their replicas, and checks that the job has done its work once.
fn finish_job(cluster: &mut Cluster, mut completions: usize) {
    cluster.run_until(LIMIT, |cluster| {
        completions += complete_job(cluster);
        convergence::check(cluster)
    });
    assert_eq!(completions, 1, "the job is complete, and has not finished its work exactly once");
}

/// Lets the containers of the job exit with 0, and returns their number.
fn complete_job(cluster: &mut Cluster) -> usize {
    let running = containers(cluster, JOB);
    for (host, task) in &running {
        cluster.host(*host).runtime.exit(*task, 0);
        cluster.host(*host).wake();
    }
    running.len()
}

/// Returns the running containers of a service.
pub fn containers(cluster: &Cluster, service: &str) -> Vec<(HostId, TaskId)> {
    let view = history::with(|history| history.latest_view());
    let service = view.service_by_name(service).expect("the service exists").id;
    let running = cluster
        .hosts
        .iter()
        .flat_map(|host| host.runtime.running_tasks().into_iter().map(|task| (host.id, task)));
    running.filter(|(_, task)| view.task(*task).is_some_and(|task| task.service == service)).collect()
}
