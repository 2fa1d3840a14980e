//! Services that a switch or revert has left between the clusters.

use image_reference::Digest;
use serde_json::{Value, json};

use crate::edit;
use crate::json::{import_state, switch_record};
use crate::service::{is_desired_running_or_ready, is_job};
use crate::task::Task;
use crate::view::View;
use crate::{Level, Risk, Service};

/// Compares a service of Swarm with the one that was imported from it, if any.
pub(crate) fn check(source: &Value, imported: Option<&Value>, tasks: &[&Task], service: &mut Service) {
    // A switch does not change jobs in Swarm.
    if is_job(source.object_view().spec().json()) {
        return;
    }
    let record = switch_record(source);
    service.is_stopped = record.is_some() && !tasks.iter().any(|task| is_desired_running_or_ready(task));
    let problem = match imported {
        None if record.is_none() => return,
        None if service.is_stopped => &format!(
            "it runs in neither cluster, after a removal from Drover or an interruption: if it is not needed, run \
             'docker service rm {}'; otherwise switch or revert it",
            service.name
        ),
        None => "a switch or revert has not ended",
        Some(_) if !service.is_stopped => "it is in Drover, but not stopped in Swarm",
        Some(imported) => {
            let running = imported.object_view().service_status().running_tasks();
            let expected = imported
                .object_view()
                .service_status()
                .desired_tasks()
                .min(record.map_or(0, |it| it.running));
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

/// Records from which spec a service is created, and reports if Swarm has got another one since.
pub(crate) fn track_spec(source: &Value, imported: Option<&Value>, service: &mut Service) {
    let mut spec = source.object_view().spec().json().clone();
    edit::Spec(&mut spec).remove_label(label::IMPORT_STATE.name);
    remove_empty(&mut spec);
    let state = json!({"Source": Digest::of(spec.to_string().as_bytes()).hex()});
    edit::Spec(&mut service.spec).set_label(label::IMPORT_STATE.name, &state.to_string());
    if !service.is_stopped
        && imported
            .is_some_and(|it| import_state::<Value>(it.object_view().spec().json()).as_ref() != Some(&state))
    {
        let message = "its spec in Swarm is not the one that was imported, and Drover keeps its own: after an unfinished \
                       --overlap, revert the group first; otherwise make the changes that you need in Drover";
        service.findings.add(Level::Risk(Risk::ChangedSpec), message);
    }
}

/// Removes the empty fields, such as those that remain when the stop of a service is undone.
fn remove_empty(value: &mut Value) {
    let Value::Object(fields) = value else { return };
    fields.retain(|_, field| {
        remove_empty(field);
        ![Value::Null, json!([]), json!({})].contains(field)
    });
}
