//! The risks of going back to an earlier spec.

use model::{RevisionOutcome, Risk, RiskFinding, SecretId, Service, ServiceSpec, Tuning};
use orchestrator::revision::{replaced_mounts, replaced_secrets, target_after_scaling};
use store::View;

use super::RiskFacts;
use crate::volume_name::short_list;

/// It is also shown after the rollback.
pub(super) const REMEDY: &str =
    "deploy the newer settings again if they are needed; a rollback of a stack with --images-only keeps them";

/// Adds the risks of a rollback to those that an update to the same spec has.
pub(super) fn add(
    view: &View,
    facts: &RiskFacts,
    present: &ServiceSpec,
    restored: &ServiceSpec,
    found: &mut Vec<RiskFinding>,
) {
    let mut mounts = replaced_mounts(present, restored);
    for finding in found.iter_mut().filter(|it| it.risk == Risk::AbandonedData) {
        REMEDY.clone_into(&mut finding.remedy);
        mounts.clear();
    }
    let mounts = mounts.iter().map(|mount| format!("the data of {} is left behind", mount.source));
    let mut secrets = replaced_secrets(present, restored);
    secrets.retain(|(new, _)| !facts.is_automatic || has_succeeded_with(view, new.id));
    let secrets = secrets.into_iter().map(|(new, old)| {
        format!("secret {} is replaced by {}, which may have been revoked", new.name, old.name)
    });
    for (risk, causes) in
        [(Risk::AbandonedData, mounts.collect::<Vec<_>>()), (Risk::ReplacedSecret, secrets.collect())]
    {
        found.extend(short_list(causes).map(|text| RiskFinding::new(risk, text, REMEDY)));
    }
}

/// Reports a return to the spec before a scaling, if there is an earlier version that the user may have meant.
pub(super) fn unchanged_version(
    view: &View,
    service: &Service,
    restored: &ServiceSpec,
) -> Option<RiskFinding> {
    let number = target_after_scaling(view, service)?;
    let mut previous = ServiceSpec::clone(service.previous_spec()?.0);
    // A rollback does not restore these.
    previous.labels.edit(|labels| Risk::copy_acceptances(&restored.labels, labels));
    previous.endpoint.route_format = restored.endpoint.route_format;
    let is_previous =
        Tuning::is_whole_change(&previous, restored) && Tuning::between(&previous, restored).is_empty();
    is_previous.then(|| {
        let remedy = format!(
            "restore the previous version with `drover service rollback --to {number} {}`, or change the scaling with an update",
            restored.name
        );
        RiskFinding::new(Risk::UnchangedVersion, "this rollback undoes only the scaling", remedy)
    })
}

fn has_succeeded_with(view: &View, secret: SecretId) -> bool {
    let successes =
        view.revisions().filter(|it| it.outcome() == RevisionOutcome::Succeeded && !it.action.is_removal());
    successes.flat_map(|it| &it.spec.task.container.secrets).any(|it| it.id == secret)
}
