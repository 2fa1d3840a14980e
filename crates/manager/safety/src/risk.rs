//! The risks and notes of a service.
//!
//! A *risk* has evidence that a change harms data or removes a protection, and can be refused. Anything else is a *note*:
//! one line for the command that causes it.

mod anonymous_volume;
mod assessment;
mod copies;
mod deployment;
mod directory;
mod enforcement;
mod exposure;
mod note;
mod postgres;
mod renamed_database;
mod report;
mod rollback;
mod schedule;
mod volume;
mod writers;
mod written_path;

use std::sync::Arc;

use engine_json::DeploymentFacts;
use model::{RecordedRisk, Risk, RiskFinding, ServiceSpec};
use store::View;

pub use assessment::{TriedWrite, assess, created_services};
pub use deployment::deployment_report;
pub use enforcement::{check_risks, check_rollback_risks};
use exposure::removal_risks;
pub use exposure::{
    check_risks_of_removal, check_risks_of_sets, exposure_warnings, route_warnings, unprotected_share,
};
pub use note::{notes, restore_command};
use renamed_database::renamed_database;
pub use report::{planned_risks, record_report};
pub use writers::{former_server, is_second_writer};

/// What is known about a service beyond its spec.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RiskFacts {
    /// Set if the spec is the stored one, and no change is planned.
    pub is_diagnosis: bool,
    pub unpushed_builds: Vec<UnpushedBuild>,
    /// Set if the spec is an earlier one of the service.
    pub is_rollback: bool,
    /// Set if no user could accept a risk, which is therefore recorded and never refused.
    pub is_automatic: bool,
    /// Set if the spec is from `docker stack deploy`, which drops the labels that its file lacks.
    pub is_docker_deployment: bool,
    /// Set if the change is part of the deployment of a whole stack.
    pub deployment: Option<Arc<DeploymentFacts>>,
    /// The locations that were reported with earlier services of that deployment.
    pub abandoned: Vec<String>,
    /// The services that the same deployment creates. Their routes had no requests before it.
    pub created: Arc<[String]>,
}

/// A build that the service may not get, since the registry has another image for its tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnpushedBuild {
    pub tag: String,
    pub node: String,
}

/// A risk or note that is not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenRisk {
    pub finding: RiskFinding,
    /// Set if the service does not have it without the change.
    pub is_new: bool,
}

/// Returns the risks of a spec that creates a service, or replaces that of the service with its name. The view is the
/// state before that change. For a stored spec, these are the present risks of its service.
pub fn risks(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
    let mut open = compare_with_stored(view, spec, |spec| findings(view, spec, facts));
    open.extend(anonymous_volume::risks(view, spec));
    open.extend(writers::risks(view, spec, facts));
    open.extend(deployment::risks_and_locations(view, spec, facts).0);
    without_accepted(view, spec, open)
}

/// Returns the risks and the new notes as lines for `Warnings`.
pub fn risk_warnings(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<String> {
    let warnings = risks(view, spec, facts).into_iter().map(|open| open.finding.warning(&spec.name));
    let new_notes = notes(view, spec, facts).into_iter().filter(|note| note.is_new);
    warnings.chain(new_notes.map(|note| note.finding.note(&spec.name))).collect()
}

/// Returns the findings of a rule. Those that the stored specs of the service lack are new.
fn compare_with_stored(
    view: &View,
    spec: &ServiceSpec,
    rule: impl Fn(&ServiceSpec) -> Vec<RiskFinding>,
) -> Vec<OpenRisk> {
    let found = rule(spec);
    let mut known = Vec::new();
    if let Some(service) = view.service_by_name(&spec.name).filter(|_| !found.is_empty()) {
        for stored in [&service.spec, service.requested_spec()] {
            known.extend(if stored == spec { found.clone() } else { rule(stored) });
        }
    }
    found.into_iter().map(|finding| OpenRisk { is_new: !known.contains(&finding), finding }).collect()
}

/// Also sorts the findings by name, and removes duplicates.
fn without_accepted(view: &View, spec: &ServiceSpec, mut open: Vec<OpenRisk>) -> Vec<OpenRisk> {
    open.retain(|it| !accepts(view, spec, it.finding.risk));
    open.sort_by_key(|it| (it.finding.risk, it.finding.text.clone(), it.is_new));
    open.dedup_by(|a, b| a.finding == b.finding);
    open
}

/// A spec without the label keeps the acceptances of its service.
fn accepts(view: &View, spec: &ServiceSpec, risk: Risk) -> bool {
    let inherited = current_spec(view, spec).filter(|_| spec.labels.extensions().accepted_risks.is_none());
    inherited.unwrap_or(spec).labels.extensions().accepts(risk)
}

fn current_spec<'v>(view: &'v View, spec: &ServiceSpec) -> Option<&'v ServiceSpec> {
    Some(view.service_by_name(&spec.name)?.requested_spec())
}

fn findings(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<RiskFinding> {
    let mut found = volume::risks(view, spec, facts);
    found.extend(copies::risks(view, spec));
    found.extend(directory::risks(view, spec));
    found.extend(postgres::risk(view, spec));
    found.extend(renamed_database(view, spec, facts));
    found.extend(exposure::risks(view, spec, facts));
    found.extend(written_path::risks(view, spec));
    let Some(service) = view.service_by_name(&spec.name) else { return found };
    if facts.is_rollback {
        rollback::add(view, &service.spec, spec, &mut found);
    }
    for RecordedRisk { finding, settings: _ } in service.recorded_risks.iter().filter(|it| applies(it, spec))
    {
        let has_ended = written_path::has_ended(view, spec, finding)
            || finding.risk == Risk::SkippedMigration
                && orchestrator::has_migration_with_image(view, service.id, spec);
        if !has_ended {
            found.push(finding.clone());
        }
    }
    found
}

fn applies(recorded: &RecordedRisk, spec: &ServiceSpec) -> bool {
    settings(recorded.finding.risk, spec).is_some_and(|settings| settings == recorded.settings)
}

/// Returns the settings whose next change ends a risk, if that risk can be seen only before its change or by a client.
fn settings(risk: Risk, spec: &ServiceSpec) -> Option<String> {
    let mounts = spec.mounts().filter(|mount| mount.named_volume().is_some());
    let mut parts: Vec<String> = mounts.map(|mount| format!("{}:{}", mount.source, mount.target)).collect();
    match risk {
        Risk::MissingVolume => {}
        Risk::RemovedRestriction => {
            let ports = spec.ports_with_host_ips();
            parts = ports.map(|it| format!("{} {:?}", it.target, it.host_ips)).collect();
            parts.push(spec.route_labels_hash());
        }
        Risk::SkippedMigration => parts = vec![spec.task.container.image.clone()],
        Risk::AbandonedData => {
            let binds = directory::binds(spec).filter(|it| !it.read_only);
            parts.extend(binds.map(|mount| format!("{}:{}", mount.source, mount.target)));
            parts.extend(spec.labels.extensions().host_directories.paths().iter().cloned());
            parts.extend(spec.task.placement.iter().flat_map(|placement| placement.constraints.clone()));
            parts.push(spec.labels.extensions().has_volumes_per_node.to_string());
        }
        Risk::OutdatedImage => {
            parts = spec.task.images().map(str::to_owned).collect();
            parts.push(spec.task.force_update.to_string());
        }
        Risk::MountOptions
        | Risk::ReplacedSecret
        | Risk::ChangedEnvironment
        | Risk::MissingDirectory
        | Risk::AnonymousVolume
        | Risk::HostPath
        | Risk::DockerPaths
        | Risk::AmbiguousImage
        | Risk::UnfinishedUpdate
        | Risk::FirewallRules
        | Risk::TraefikSettings
        | Risk::FileConflict
        | Risk::LocalDatabase
        | Risk::LfsPointer
        | Risk::UntrackedFile
        | Risk::OmittedFile
        | Risk::UnsetVariable
        | Risk::UnplannedRun
        | Risk::UnchangedVersion
        | Risk::OwnedSecret
        | Risk::Rerun
        | Risk::ChangedPlaceholder
        | Risk::ChangedSpec
        | Risk::AmbiguousVolume
        | Risk::ChangedStorage
        | Risk::MissingImage
        | Risk::TwoWriters
        | Risk::UnfencedVolume
        | Risk::SeparateCopies
        | Risk::SplitDirectory
        | Risk::OpenEntryPoint => return None,
    }
    parts.sort();
    Some(parts.join("\n"))
}
