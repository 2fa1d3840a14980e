//! Plans and their commits on a real manager, whose tasks never start.

mod defaults;
mod inputs;
mod mounts;
mod objects;
mod properties;
mod services;
mod untracked_files;

use std::sync::atomic::{AtomicU64, Ordering};

use control::ReleaseRequest;
use engine_json::{
    ReleaseServiceRequest, ResolveImage, StackDeployment, StackObject, StackPlan, StackRequest,
};
use model::{ReleaseId, STACK_LABEL, SecretData};
use serde_json::{Value, from_value, json};
use test_manager::TestManager;

use crate::{Observations, Outcome, Plan, plan_stack};

/// Returns a request for the stack `shop`. Each service has its name, and the fields in which its spec differs from a plain one.
fn request(services: &[(&str, Value)]) -> StackRequest {
    let mut request = StackRequest::default();
    request.images.resolve = ResolveImage::Never;
    for (name, fields) in services {
        let mut spec = json!({
            "Name": format!("shop_{name}"),
            "Labels": {(STACK_LABEL): "shop"},
            "Mode": {"Replicated": {}},
            "TaskTemplate": {"ContainerSpec": {"Image": "app:1"}},
        });
        merge(&mut spec, fields);
        let service =
            ReleaseServiceRequest { spec: from_value(spec).unwrap(), ..ReleaseServiceRequest::default() };
        request.release.services.push(service);
        request.definitions.insert(format!("service shop_{name}"), format!("compose.yaml:{name}"));
    }
    request
}

fn merge(target: &mut Value, fields: &Value) {
    match fields.as_object() {
        Some(fields) => fields.iter().for_each(|(name, value)| merge(&mut target[name], value)),
        None => *target = fields.clone(),
    }
}

fn container(fields: &Value) -> Value {
    json!({"TaskTemplate": {"ContainerSpec": fields}})
}

/// Gives the secret `shop_key` to all services.
fn with_secret(mut request: StackRequest, content: &str) -> StackRequest {
    let mut spec: engine_json::SecretSpec =
        from_value(json!({"Name": "shop_key", "Labels": {(STACK_LABEL): "shop"}})).unwrap();
    spec.data = SecretData(content.into());
    request.secrets.push(StackObject { name: spec.name.clone(), spec: Some(spec) });
    request.definitions.insert("secret shop_key".into(), "compose.yaml:key".into());
    let reference = json!({"SecretName": "shop_key", "File": {"Name": "key", "UID": "0", "GID": "0"}});
    for service in &mut request.release.services {
        let container = service.spec.task_template.container_spec.get_or_insert_default();
        container.secrets.push(from_value(reference.clone()).unwrap());
    }
    request
}

fn next_id() -> u128 {
    static LAST: AtomicU64 = AtomicU64::new(1);
    LAST.fetch_add(1, Ordering::Relaxed).into()
}

async fn outcome(manager: &TestManager, request: &StackRequest, observed: &Observations) -> Outcome {
    plan_stack(manager.control.dry_run().await.unwrap(), "shop", request, observed)
}

async fn plan(manager: &TestManager, request: &StackRequest) -> Result<Plan, StackPlan> {
    match outcome(manager, request, &Observations { seed: next_id(), ..Observations::default() }).await {
        Outcome::Planned(plan) => Ok(*plan),
        Outcome::Refused(output) => Err(*output),
        Outcome::Incomplete(queries) => panic!("{queries:?}"),
    }
}

async fn refusal(manager: &TestManager, request: &StackRequest) -> String {
    plan(manager, request).await.err().map(|output| output.refusals.join("\n")).unwrap_or_default()
}

async fn commit(manager: &TestManager, plan: &Plan) -> Result<StackDeployment, crate::CommitError> {
    let request = ReleaseRequest::new(ReleaseId::from_bits(next_id()), "shop", Vec::new());
    Ok(plan.commit(&manager.control, request).await?.1)
}

/// Commits a request, and returns its plan.
async fn deploy(manager: &TestManager, request: &StackRequest) -> StackPlan {
    let plan = plan(manager, request).await.unwrap();
    commit(manager, &plan).await.unwrap();
    plan.output
}

fn steps(plan: &StackPlan) -> Vec<String> {
    plan.steps.iter().map(|step| format!("{} {}", step.action.as_str(), step.kind.key(&step.name))).collect()
}
