//! The workload that gives work to each controller of `membership`, and checks the results.
//!
//! Routes get certificates and managers make backups during the whole run. Each run also has one [`Procedure`].

mod acme_server;
mod active_format;
mod autoscaling;
mod backups;
mod data_path;
mod dns_zone;
mod procedures;
mod request_check;
mod routes;
mod webhook;

use std::sync::Arc;
use std::time::Duration;

use file_system::FileSystem;
use membership::ControllerResources;
use model::{Role, Timestamp};
use rand::Rng;

use crate::cluster::Cluster;
use crate::convergence::require;
use crate::volume::node_calls::NodeCalls;
use crate::volume::restores::Backups;
use crate::{Workload, convergence, faults, history, operator, tunnel, workload};
pub use acme_server::{DIRECTORY as ACME_DIRECTORY, observe_assignments};
pub use autoscaling::report_load;
pub use backups::check_files as check_backups;
pub use procedures::Procedure;
pub use request_check::report_responses;

/// The time in which a controller must do its work while nothing fails.
const LIMIT: Duration = Duration::from_secs(15);
/// The same after faults, when earlier attempts may have to time out first.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

/// Returns what a daemon gives to its controllers. Other workloads save the time of backups.
pub fn resources(workload: Workload, disk: Arc<dyn FileSystem>) -> ControllerResources {
    ControllerResources {
        acme: Arc::new(acme_server::Connector),
        dns: Arc::new(dns_zone::Provider),
        backups: backups::handle(workload, disk),
        volume_access: Some((Arc::new(NodeCalls), Arc::new(Backups))),
        state_history: Arc::default(),
        autoscaling: Arc::default(),
        problems: Arc::default(),
        notifier: webhook::notifier(),
    }
}

pub fn run_without_faults(cluster: &mut Cluster) {
    history::with(|history| history.is_fault_free = true);
    cluster.on_manager(|control| async move {
        let spec = testkit::notation::service("app x2 delay=0s").spec;
        control.create_service(spec).await.expect("a service can be created");
    });
    check_progress(cluster, LIMIT);
    webhook::check_notification(cluster);
    dns_zone::check_records(cluster);
    history::with(|history| history.is_fault_free = false);
}

pub fn start_step(cluster: &mut Cluster) {
    if cluster.rng.random_ratio(1, 4) {
        data_path::start_operation(cluster);
    }
    match cluster.rng.random_range(0..10) {
        0..2 => drop(routes::add(cluster)),
        2..5 => workload::start_write(cluster),
        5..7 => operator::start_operation(cluster),
        _ => faults::inject(cluster),
    }
}

/// Checks that the controllers work again, on the hosts that are managers after the faults.
pub fn check_recovery(cluster: &mut Cluster) {
    check_progress(cluster, RECOVERY_LIMIT);
}

/// Adds a route, and waits for its certificate and for backups of the present state.
fn check_progress(cluster: &mut Cluster, limit: Duration) {
    let index = history::with(|history| history.latest_view().index());
    let (mut name, mut added_at) = (routes::add(cluster), crate::clock::now());
    convergence::wait(cluster, limit, |cluster| {
        // The chosen manager may have been about to be demoted.
        if crate::clock::now() > added_at + Duration::from_secs(10) && !routes::exists(&name) {
            (name, added_at) = (routes::add(cluster), crate::clock::now());
        }
        routes::check_certificate(&name)?;
        history::with(|history| tunnel::check_convergence(history))?;
        check_managers(cluster, index)
    });
}

/// Checks the results of the controllers that act on followers too.
fn check_managers(cluster: &Cluster, index: u64) -> Result<(), String> {
    let view = history::with(|history| history.latest_view());
    let manager_count = view.nodes().filter(|node| node.role == Role::Manager).count();
    for host in cluster.hosts.iter().filter(|host| host.control().is_some()) {
        let member = host.member().expect("its manager runs");
        let managers = member.membership().managers;
        require!(managers.len() == manager_count, "{} knows the managers {managers:?}", host.id);
        backups::check_newest(host, index)?;
        let problems = member.problems().list();
        require!(
            problems.incomplete.is_empty() && problems.managers.len() == manager_count,
            "{} has no current problems: {problems:?}",
            host.id
        );
        let changes = member.state_history().since(Timestamp(0)).concat();
        for service in view.services() {
            require!(
                changes.contains(&service.id.to_string()),
                "the history of {} lacks {}",
                host.id,
                service.spec.name
            );
        }
    }
    Ok(())
}
