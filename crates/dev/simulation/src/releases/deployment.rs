//! A client that deploys the stack through the planner. Each release has another secret, whose versions are collected.

use control::{Control, Error, ReleaseRequest};
use engine_json::{ReleaseServiceRequest, ResolveImage, SecretSpec, ServiceSpec, StackObject, StackRequest};
use model::{ReleaseFailureAction, ReleaseId, STACK_LABEL, SecretData};
use serde_json::{from_value, json};
use stack_planner::{CommitError, Observations, Outcome, plan_stack};
use test_manager::interleaving::STACK;

pub(super) const SERVICES: [&str; 3] = [
    "shop_migrate job restart=failure delay=1s",
    "web x2 order=start-first monitor=1s delay=1s after=shop_migrate:service_completed_successfully",
    "worker x1 defaults monitor=1s delay=1s after=shop_migrate:service_completed_successfully",
];
const SECRET: &str = "shop_key";

/// Commits the release with this number, which is also its id and a variable of its containers.
pub(super) async fn deploy(
    control: &Control,
    number: u128,
    failure_action: ReleaseFailureAction,
) -> Result<(), Error> {
    let request = request(number);
    loop {
        let observed =
            Observations { now: control.proposer().now(), seed: number, ..Observations::default() };
        let plan = match plan_stack(control.dry_run().await?, STACK, &request, &observed) {
            Outcome::Planned(plan) => plan,
            Outcome::Refused(output) => panic!("release {number} is refused: {:?}", output.refusals),
            Outcome::Incomplete(queries) => panic!("release {number} has queries: {queries:?}"),
        };
        let mut release = ReleaseRequest::new(ReleaseId::from_bits(number), STACK, Vec::new());
        release.failure_action = Some(failure_action);
        match plan.commit(control, release).await {
            Ok(_) => return Ok(()),
            Err(CommitError::Failed(error)) => return Err(error),
            Err(CommitError::Outdated(_)) => {}
        }
    }
}

fn request(number: u128) -> StackRequest {
    let mut request = StackRequest::default();
    request.images.resolve = ResolveImage::Never;
    let reference = json!({"SecretName": SECRET, "File": {"Name": "key", "UID": "0", "GID": "0"}});
    for notation in SERVICES {
        let mut spec =
            ServiceSpec::from(&testkit::notation::service(&format!("{notation} stack={STACK}")).spec);
        let container = spec.task_template.container_spec.get_or_insert_default();
        container.env = vec![format!("RELEASE={number}")];
        container.secrets = vec![from_value(reference.clone()).expect("it is a reference")];
        request.release.services.push(ReleaseServiceRequest {
            spec,
            keep_replicas: true,
            ..ReleaseServiceRequest::default()
        });
    }
    let secret = SecretSpec {
        name: SECRET.to_owned(),
        labels: [(STACK_LABEL.to_owned(), STACK.to_owned())].into(),
        data: SecretData(number.to_string().into_bytes()),
        ..SecretSpec::default()
    };
    request.secrets.push(StackObject { name: SECRET.to_owned(), spec: Some(secret) });
    request
}
