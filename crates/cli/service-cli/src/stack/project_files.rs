//! The files of a project that its services mount.
//!
//! `facts` asks the cluster, `decision` chooses what each mount becomes, `risk_facts` describes that to managers, and
//! `conversion` changes the specs, with the archives that `volume_source` chooses. Nothing is sent before [`ProjectFiles::upload`].

mod conversion;
mod decision;
mod facts;
mod host_directories;
pub(super) mod missing_paths;
mod names;
mod orphans;
mod record;
mod report;
mod risk_facts;
mod volume_source;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use client::{Context, Route, percent_encode};
use compose::{Problems, Stack};
use engine_json::{ClusterInfo, ClusterLabels, DeploymentFacts, Info, ProjectArchives, Service, ServiceSpec};
use image_reference::ProjectArchive;
use model::FormatVersion;
use project_archive::{Packed, tree};
use serde_json::{Value, json};

use self::conversion::Converter;
use super::files::warn;
use super::state::StackState;

/// The part of a deployment that concerns the files of the project.
#[derive(Default)]
pub(super) struct ProjectFiles {
    stack: String,
    /// The archives that the specs refer to, as far as this computer has their content.
    archives: BTreeMap<ProjectArchive, LocalArchive>,
    mounts: Vec<PlannedMount>,
    /// The ids of the nodes with the data of host paths that are not bound yet.
    bindings: BTreeMap<String, String>,
    risk_facts: DeploymentFacts,
}

struct LocalArchive {
    /// The path in the project.
    source: String,
    packed: Packed,
}

struct PlannedMount {
    service: String,
    /// The path in the project.
    source: String,
    target: String,
    /// What is mounted.
    description: String,
    /// The files that differ from those that the service has.
    changes: Vec<String>,
}

impl ProjectFiles {
    /// Decides on the mounts of the project, changes the specs of the stack accordingly, and prints warnings.
    pub(super) async fn plan(
        context: &mut Context,
        stack: &mut Stack,
        current: &StackState,
        removed: &[Service],
        info: &Info,
    ) -> Result<Self> {
        let project = stack.project_mounts.clone();
        let Some(first) = project.mounts.first() else {
            return Ok(Self::default());
        };
        let Some(facts) = gather_if_supported(context, stack, current, removed, info).await? else {
            let text = "files of the project are not uploaded before the active format of the cluster is 5, and a task \
                        fails on a node that lacks their paths: upgrade all nodes, or use `configs` and named volumes";
            warn(context, &[first.at.problem(text)]);
            return Ok(Self::default());
        };
        let decisions = decision::decide(&facts);
        let mut converter = Converter::new(&context.engine, &facts, &decisions, &project, stack);
        let mut errors = BTreeSet::new();
        for (source, decision) in &decisions {
            if let Err(error) = converter.convert(stack, source, decision).await {
                let name = facts.names.relative(&source.mount.source);
                errors.insert(source.mount.at.problem(format!("cannot upload {name}: {error:#}")));
            }
        }
        if !errors.is_empty() {
            return Err(Problems(errors.into_iter().collect()).into());
        }
        let all = orphans::with_writers(&facts, &decisions);
        let data = host_directories::data_paths(&facts, &all);
        let mut risk_facts = risk_facts::collect(&facts, &all, &data);
        converter.add_risk_facts(stack, &mut risk_facts.mounts);
        let (files, mut warnings) = converter.finish();
        for service in &mut stack.services {
            let running = current.service(&service.spec.name).map(|running| &running.spec);
            host_directories::add_label(&mut service.spec, running, &facts, &data);
            record::add_label(&mut service.spec, &facts, &decisions);
        }
        warnings.extend(report::warnings(&facts, &decisions));
        warnings.sort();
        let mut seen = BTreeSet::new();
        warnings.retain(|warning| seen.insert(warning.what.clone()));
        warn(context, &warnings);
        Ok(Self { bindings: host_directories::first_bindings(&data), risk_facts, ..files })
    }

    /// Returns what managers need to find the risks of a deployment of these services.
    pub(super) fn deployment(&self, specs: &[ServiceSpec]) -> DeploymentFacts {
        DeploymentFacts {
            services: specs.iter().map(|spec| spec.name.clone()).collect(),
            written: specs
                .iter()
                .flat_map(facts::mounts_of)
                .filter(|mount| !mount.read_only)
                .filter_map(|mount| model::Mount::try_from(mount.clone()).ok()?.location())
                .collect(),
            ..self.risk_facts.clone()
        }
    }

    /// Prints what is mounted, binds host paths to the nodes with their data, and uploads the archives that the cluster lacks.
    pub(super) async fn upload(&self, context: &mut Context) -> Result<()> {
        let mut sources: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
        for mount in &self.mounts {
            sources.entry((&mount.source, &mount.description)).or_default().extend(&mount.changes);
        }
        for ((source, description), changes) in sources {
            context.console.write_line(&format!("Mounting {source}: {description}"))?;
            for change in report::abridged(changes.into_iter().cloned().collect()) {
                context.console.write_line(&format!("  {change}"))?;
            }
        }
        for (path, node) in &self.bindings {
            let name = percent_encode(path);
            let route = Route::new(format!("/drover/volumes/{name}/bind")).with("node", node.as_str());
            context
                .engine
                .post_empty(route)
                .await
                .with_context(|| format!("bind {path} to the node with its data"))?;
        }
        if self.archives.is_empty() {
            return Ok(());
        }
        let all = ProjectArchives { archives: self.archives.keys().map(ToString::to_string).collect() };
        let route = Route::new(format!("/drover/stacks/{}/archives/missing", self.stack));
        let missing: ProjectArchives = context.engine.post(route, &all).await?;
        for (archive, LocalArchive { source, packed }) in &self.archives {
            if missing.archives.contains(&archive.to_string()) {
                context.console.write_line(&format!("Uploading {source}"))?;
                let upload = context.engine.upload(self.route(archive), "application/x-tar", packed.reader());
                upload.await.with_context(|| format!("upload {source}"))?;
            }
        }
        Ok(())
    }

    /// Adds the mounts of a service to its step in the output of `stack plan`.
    pub(super) fn add_to_step(&self, step: &mut Value) {
        let own = self.mounts.iter().filter(|mount| step["Name"] == mount.service);
        let to_json = |PlannedMount { service: _, source, target, description, changes }: &PlannedMount| json!({"Source": source, "Target": target, "Description": description, "Changes": changes});
        let mounts: Vec<Value> = own.map(to_json).collect();
        if !mounts.is_empty() {
            step["ProjectMounts"] = mounts.into();
        }
    }

    fn route(&self, archive: &ProjectArchive) -> Route {
        Route::new(format!("/drover/stacks/{}/archives/{}", self.stack, archive.digest()))
    }
}

/// Returns the text of what [`ProjectFiles::add_to_step`] has added.
pub(super) fn step_lines(step: &Value) -> String {
    let mut out = String::new();
    for mount in step["ProjectMounts"].as_array().into_iter().flatten() {
        let [source, description] =
            ["Source", "Description"].map(|key| mount[key].as_str().unwrap_or_default());
        out.push_str(&format!("         {source}: {description}\n"));
        let changes = mount["Changes"].as_array().into_iter().flatten().filter_map(Value::as_str);
        for change in report::abridged(changes.map(str::to_owned).collect()) {
            out.push_str(&format!("           {change}\n"));
        }
    }
    out
}

async fn gather_if_supported(
    context: &Context,
    stack: &Stack,
    current: &StackState,
    removed: &[Service],
    info: &Info,
) -> Result<Option<facts::Facts>> {
    let cluster = cluster_of(context, info).await?;
    if !has_project_files(&cluster) {
        return Ok(None);
    }
    match facts::gather(context, stack, current, removed, &cluster).await {
        Err(error) if error.downcast_ref::<client::Error>().is_some_and(client::Error::is_not_found) => {
            Ok(None)
        }
        facts => facts.map(Some),
    }
}

pub(super) async fn cluster_of(context: &Context, info: &Info) -> Result<ClusterInfo> {
    match &info.swarm.cluster {
        Some(cluster) => Ok(cluster.clone()),
        None => Ok(context.engine.get(Route::new("/swarm")).await?),
    }
}

/// Returns `true` if the replicas of a service share one copy of its files by default.
pub(super) fn protects_volumes(cluster: &ClusterInfo) -> bool {
    cluster.format.as_ref().is_some_and(|status| status.active >= FormatVersion::V6.number())
        && ClusterLabels::from(cluster.spec.labels.clone()).extensions().refuses_risks
}

/// Returns `true` for a replicated service that can have several replicas, and does not ask for volumes per node.
pub(super) fn has_several_replicas(service: &compose::Service, current: &StackState) -> bool {
    let spec = &service.spec;
    spec.mode.global.is_none()
        && spec.mode.global_job.is_none()
        && !spec.labels.contains_key(label::VOLUMES.name)
        && !facts::is_single(service, current)
}

fn has_project_files(cluster: &ClusterInfo) -> bool {
    cluster.format.as_ref().is_some_and(|status| status.active >= FormatVersion::V5.number())
}
