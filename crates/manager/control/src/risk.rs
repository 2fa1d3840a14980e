//! The named risks of a service; pure.

mod deployment;
mod directory;
mod docker_path;
mod enforcement;
mod exposure;
mod paused_update;
mod placement;
mod project_mount;
mod registry;
mod report;
mod rollback;
mod schedule;
mod volume;
mod written_path;

use std::sync::Arc;

use engine_json::DeploymentFacts;
use model::{Mode, RecordedRisk, Risk, RiskFinding, ServiceSpec};
use store::View;

pub use deployment::deployment_report;
pub(crate) use enforcement::with_acceptance;
pub use exposure::{exposure_warnings, removal_risks};
pub(crate) use exposure::{is_restriction, route_warnings, unprotected_share, with_format};

/// What is known about a service beyond its spec.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RiskFacts {
    /// The paths of the anonymous volumes that may have data: all before a change, and afterwards those that tasks have written to.
    pub anonymous_data: Vec<String>,
    /// Those of them that only the new image has.
    pub added_by_image: Vec<String>,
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

/// A risk that is not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenRisk {
    pub finding: RiskFinding,
    /// Set if the service does not have it without the change.
    pub is_new: bool,
}

/// Returns the risks of a spec that creates a service, or replaces that of the service with its name. The view is the
/// state before that change. For a stored spec, these are the present risks of its service.
pub fn risks(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
    let service = view.service_by_name(&spec.name);
    let current = service.map(|service| service.requested_spec());
    let accepted = [Some(spec), current]
        .into_iter()
        .flatten()
        .find_map(|it| it.labels.extensions().accepted_risks.as_ref());
    let mut open = of_write(view, spec, facts);
    deployment::complete(view, spec, facts, &mut open);
    open.retain(|it| accepted.is_none_or(|accepted| !accepted.contains(&it.finding.risk)));
    open
}

fn of_write(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
    let service = view.service_by_name(&spec.name);
    let found = findings(view, spec, facts);
    if found.is_empty() {
        return Vec::new();
    }
    let mut known = Vec::new();
    for stored in service.into_iter().flat_map(|service| [&service.spec, service.requested_spec()]) {
        if stored == spec {
            known.clone_from(&found);
            break;
        }
        let keeps_images = stored.task.images().eq(spec.task.images());
        known.extend(
            findings(view, stored, facts)
                .into_iter()
                .filter(|it| keeps_images || it.risk != Risk::OutdatedImage),
        );
    }
    known.retain(|it| facts.added_by_image.iter().all(|path| anonymous_volume(path) != *it));
    found.into_iter().map(|finding| OpenRisk { is_new: !known.contains(&finding), finding }).collect()
}

/// Returns the risks as lines for `Warnings`.
pub fn risk_warnings(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<String> {
    risks(view, spec, facts).iter().map(|open| open.finding.warning(&spec.name)).collect()
}

fn findings(view: &View, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<RiskFinding> {
    let RiskFacts {
        anonymous_data,
        added_by_image: _,
        unpushed_builds,
        is_rollback,
        is_automatic: _,
        is_docker_deployment: _,
        deployment: _,
        abandoned: _,
        created: _,
    } = facts;
    let mut found = volume::risks(view, spec);
    found.extend(directory::risks(view, spec));
    found.extend(docker_path::risks(view, spec));
    found.extend(exposure::risks(view, spec, facts));
    found.extend(paused_update::risk(view, spec));
    found.extend(placement::risks(view, spec));
    found.extend(registry::risk(view, spec));
    found.extend(schedule::risk(view, spec, facts));
    found.extend(written_path::risks(view, spec));
    if *is_rollback && let Some(service) = view.service_by_name(&spec.name) {
        rollback::add(view, facts, &service.spec, spec, &mut found);
        found.extend(rollback::unchanged_version(view, service, spec));
    }
    if spec.may_lose_anonymous_data() {
        let targets = spec.anonymous_targets(anonymous_data);
        found.extend(
            anonymous_data
                .iter()
                .filter(|path| targets.contains(path))
                .map(String::as_str)
                .map(anonymous_volume),
        );
    }
    found.extend(unpushed_builds.iter().map(outdated_image));
    let recorded = view.service_by_name(&spec.name).into_iter().flat_map(|service| &service.recorded_risks);
    found.extend(
        recorded
            .filter(|it| applies(it, spec) && !written_path::has_ended(view, spec, &it.finding))
            .map(|recorded| recorded.finding.clone()),
    );
    if let Some(service) = view.service_by_name(&spec.name) {
        found.retain(|it| {
            it.risk != Risk::SkippedMigration
                || !orchestrator::has_migration_with_image(view, service.id, spec)
        });
    }
    found.sort_by(|a, b| (a.risk, &a.text).cmp(&(b.risk, &b.text)));
    found.dedup();
    found
}

fn anonymous_volume(path: &str) -> RiskFinding {
    let text = format!("the next task does not get the data in the anonymous volume at {path}");
    let remedy = "set --anonymous-volumes (deploy.anonymous_volumes) to `slot`, which keeps the data, or to `disposable`";
    RiskFinding::new(Risk::AnonymousVolume, text, remedy)
}

fn outdated_image(UnpushedBuild { tag, node }: &UnpushedBuild) -> RiskFinding {
    let text = format!("{tag} was built on {node}, not pushed, and the service may get another image");
    RiskFinding::new(
        Risk::OutdatedImage,
        text,
        format!("run `drover push {tag}` on {node}, and deploy it again"),
    )
}

fn applies(recorded: &RecordedRisk, spec: &ServiceSpec) -> bool {
    settings(recorded.finding.risk, spec).is_some_and(|settings| settings == recorded.settings)
}

/// Returns the settings whose next change ends a risk, if that risk can be seen only before its change or by a client.
fn settings(risk: Risk, spec: &ServiceSpec) -> Option<String> {
    let mounts = spec.mounts().filter(|mount| mount.named_volume().is_some());
    let mut parts: Vec<String> = mounts.map(|mount| format!("{}:{}", mount.source, mount.target)).collect();
    match risk {
        Risk::MissingVolume | Risk::MountOptions => {}
        // The spec of a global service shows it.
        Risk::SeparateCopies if !spec.mode.has_slots() => return None,
        Risk::SeparateCopies => {
            parts.push(matches!(spec.mode, Mode::Replicated { replicas: 2.. }).to_string())
        }
        Risk::ReplacedSecret => {
            parts = spec.task.container.secrets.iter().map(|it| it.name.clone()).collect()
        }
        Risk::RemovedRestriction => {
            let ports = spec.ports_with_host_ips();
            parts = ports.map(|it| format!("{} {:?}", it.target, it.host_ips)).collect();
            parts.push(spec.route_labels_hash());
        }
        Risk::SkippedMigration => parts = vec![spec.task.container.image.clone()],
        Risk::ChangedEnvironment => parts = vec![spec.environment_hash()],
        Risk::AbandonedData | Risk::MissingDirectory => {
            let binds = directory::binds(spec).filter(|it| !it.read_only || risk == Risk::MissingDirectory);
            parts.extend(binds.map(|mount| format!("{}:{}", mount.source, mount.target)));
            parts.extend(spec.labels.extensions().host_directories.paths().iter().cloned());
            parts.extend(spec.task.placement.iter().flat_map(|placement| placement.constraints.clone()));
            parts.push(spec.labels.extensions().has_volumes_per_node.to_string());
        }
        Risk::OutdatedImage => {
            parts =
                spec.task.images().map(str::to_owned).chain([spec.task.force_update.to_string()]).collect();
        }
        Risk::AnonymousVolume
        | Risk::HostPath
        | Risk::DockerPaths
        | Risk::AmbiguousImage
        | Risk::UnfinishedUpdate
        | Risk::FirewallRules
        | Risk::TraefikSettings
        | Risk::UnplannedRun
        | Risk::UnchangedVersion
        | Risk::OwnedSecret
        | Risk::RegistryWritable
        | Risk::Rerun
        | Risk::ChangedPlaceholder
        | Risk::ChangedSpec
        | Risk::AmbiguousVolume
        | Risk::ChangedStorage
        | Risk::MissingImage
        | Risk::TwoWriters
        | Risk::UnfencedVolume
        | Risk::SplitDirectory
        | Risk::OpenEntryPoint
        | Risk::OlderCopy => return None,
    }
    parts.sort();
    Some(parts.join("\n"))
}
