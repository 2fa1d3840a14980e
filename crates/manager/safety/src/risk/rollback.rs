//! The risks and notes of going back to an earlier spec.

use model::{Risk, RiskFinding, Service, ServiceSpec, TuningChange};
use orchestrator::revision::{last_good_revision, replaced_mounts, replaced_secrets};
use store::View;

use super::volume::is_empty;
use super::writers::leaves_to_others;
use crate::volume_name::short_list;

/// It is also shown after the rollback.
pub(super) const REMEDY: &str =
    "deploy the newer settings again if they are needed; a rollback of a stack with --images-only keeps them";

/// Adds the risks of a rollback to those that an update to the same spec has.
pub(super) fn add(view: &View, present: &ServiceSpec, restored: &ServiceSpec, found: &mut Vec<RiskFinding>) {
    let mut mounts = replaced_mounts(present, restored);
    mounts.retain(|mount| !is_empty(view, &mount.source) && !leaves_to_others(view, restored, mount));
    for finding in found.iter_mut().filter(|it| it.risk == Risk::AbandonedData) {
        REMEDY.clone_into(&mut finding.remedy);
        mounts.clear();
    }
    let mounts = mounts.iter().map(|mount| format!("the data of {} is left behind", mount.source));
    found
        .extend(short_list(mounts.collect()).map(|text| RiskFinding::new(Risk::AbandonedData, text, REMEDY)));
}

pub(super) fn earlier_secrets(present: &ServiceSpec, restored: &ServiceSpec) -> Option<RiskFinding> {
    let secrets = replaced_secrets(present, restored).into_iter().map(|(new, old)| {
        format!("secret {} is replaced by {}, which may have been revoked", new.name, old.name)
    });
    Some(RiskFinding::new(Risk::ReplacedSecret, short_list(secrets.collect())?, REMEDY))
}

/// Reports a return to the spec before a scaling, if there is an earlier version that the user may have meant.
pub(super) fn unchanged_version(
    view: &View,
    service: &Service,
    restored: &ServiceSpec,
) -> Option<RiskFinding> {
    let target = last_good_revision(view, service)
        .filter(|it| !TuningChange::is_whole_change(&it.spec, &service.spec))?;
    let mut previous = ServiceSpec::clone(&service.previous_spec()?.0);
    let is_scaled = !TuningChange::between(&previous, &service.spec).is_empty()
        && TuningChange::is_whole_change(&previous, &service.spec);
    // A rollback does not restore these.
    previous.labels.edit(|labels| Risk::copy_acceptances(&restored.labels, labels));
    previous.endpoint.route_format = restored.endpoint.route_format;
    let is_previous = TuningChange::is_whole_change(&previous, restored)
        && TuningChange::between(&previous, restored).is_empty();
    (is_scaled && is_previous).then(|| {
        let remedy = format!(
            "restore the previous version with `drover service rollback --to {} {}`, or change the scaling with an update",
            target.id.number,
            restored.name
        );
        RiskFinding::new(Risk::UnchangedVersion, "this rollback undoes only the scaling", remedy)
    })
}
