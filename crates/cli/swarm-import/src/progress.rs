//! Services that a switch or revert has left between the clusters.

use serde_json::Value;

use crate::json::{import_state, number};
use crate::service::is_job;
use crate::{Level, Service};

/// Compares a service of Swarm with the one that was imported from it, if any.
pub(crate) fn check(source: &Value, imported: Option<&Value>, tasks: &[&Value], service: &mut Service) {
    // A switch does not change jobs in Swarm.
    if is_job(&source["Spec"]) {
        return;
    }
    let record = import_state(&source["Spec"]);
    let is_wanted = |task: &&Value| task["DesiredState"] == "running" || task["DesiredState"] == "ready";
    service.is_stopped = !record.is_null() && !tasks.iter().any(is_wanted);
    let problem = match imported {
        None if record.is_null() => return,
        None => "a switch or revert has not ended, so it may run in neither cluster",
        Some(_) if !service.is_stopped => "it is in Drover, but not stopped in Swarm",
        Some(imported) => {
            let running = number(imported, "/ServiceStatus/RunningTasks");
            let expected = number(imported, "/ServiceStatus/DesiredTasks").min(number(&record, "/Running"));
            if running < expected {
                service
                    .findings
                    .add(Level::Warning, &format!("only {running} of {expected} tasks run in Drover"));
            }
            return;
        }
    };
    service.is_partial = true;
    service.findings.add(Level::Warning, problem);
}
