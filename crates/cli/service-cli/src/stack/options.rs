//! The flags that `stack deploy` and `stack plan` share, and the request that follows from them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;
use build_cli::BuildLog;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::Context;
use compose::{BuildMode, ProjectMounts, Stack};
use engine_json::{
    ProjectFacts, ProjectOrigin, ReleaseRequest, ReleaseServiceRequest, ResolveImage, SecretSpec,
    StackImages, StackObject, StackRequest,
};

use super::files::{ComposeFileOptions, warning_line};
use super::sources;
use super::upload::Upload;
use crate::risk::RiskOptions;

/// Flags that `stack deploy` and `stack plan` share.
#[derive(Debug, Args)]
pub(super) struct DeployOptions {
    /// The name of the stack; by default, `COMPOSE_PROJECT_NAME`, or the `name` in the files
    stack: Option<String>,
    #[command(flatten)]
    files: ComposeFileOptions,
    /// Replaces `files`.
    #[arg(skip)]
    pub upload: Option<Upload>,
    /// Build every service that has `build`, also if a registry or an earlier deployment has its image
    #[arg(long, overrides_with = "no_build")]
    build: bool,
    /// Build no image
    #[arg(long)]
    no_build: bool,
    /// Build on this node (default: one that is labelled as builder, or else the manager)
    #[arg(long, value_name = "NODE", conflicts_with = "no_build")]
    pub build_node: Option<String>,
    /// Remove all services, networks, secrets and configs that are not in the files; by default, only the services that
    /// the same files have defined before
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    prune: Option<bool>,
    /// Replace existing project volumes by the data in this checkout on a node, and keep them as former copies
    #[arg(long)]
    adopt: bool,
    /// Keep the present number of replicas of existing services, whatever the files say
    #[arg(long)]
    keep_replicas: bool,
    /// Query the registry to resolve image digests and supported platforms: always, if the name has changed, or never
    #[arg(long, value_name = "WHEN", default_value = "always", value_parser = resolve_image_parser())]
    resolve_image: ResolveImage,
    /// The output of builds: `plain` prints the log of every step, and `auto` that of a failed one
    #[arg(long, value_name = "TYPE", default_value = "auto", value_parser = ["auto", "plain"])]
    progress: String,
    #[command(flatten)]
    risks: RiskOptions,
}

fn resolve_image_parser() -> impl TypedValueParser<Value = ResolveImage> {
    PossibleValuesParser::new(["always", "changed", "never"])
        .try_map(|name| serde_json::from_value(name.into()))
}

impl DeployOptions {
    /// Loads the compose files.
    pub(super) async fn load(&self, context: &mut Context) -> Result<(Stack, Option<ProjectOrigin>)> {
        let name = self.stack.as_deref();
        if let Some(upload) = &self.upload {
            return Ok((upload.stack(context, name.unwrap_or_default()).await?, None));
        }
        let builds = match (self.build, self.no_build) {
            (true, _) => BuildMode::Execute,
            (false, true) => BuildMode::Skip,
            (false, false) => BuildMode::AsNeeded,
        };
        self.files.stack(context, name, builds).await
    }

    pub(super) fn build_log(&self, is_quiet: bool) -> BuildLog {
        if self.progress == "plain" {
            BuildLog::Plain
        } else if is_quiet {
            BuildLog::Quiet
        } else {
            BuildLog::Brief
        }
    }

    /// Returns the request for a stack, before its builds.
    pub(super) fn request(&self, stack: &Stack, origin: Option<ProjectOrigin>) -> StackRequest {
        let service = |service: &compose::Service| ReleaseServiceRequest {
            spec: service.spec_with_references(),
            keep_replicas: self.keep_replicas,
            ..ReleaseServiceRequest::default()
        };
        let secret = |compose::Secret { name, content }: &compose::Secret| StackObject::<SecretSpec> {
            name: name.clone(),
            spec: content.as_ref().map(|content| content.to_spec(name)),
        };
        let network = |it: &compose::Network| StackObject { name: it.name.clone(), spec: it.create.clone() };
        let definitions = stack.definitions.iter().map(|((kind, name), at)| (kind.key(name), at.to_string()));
        let built = stack.builds.iter().flat_map(|build| &build.names).map(|name| (name.clone(), None));
        StackRequest {
            release: ReleaseRequest {
                services: stack.services.iter().map(service).collect(),
                failure_action: stack.failure_action.clone().unwrap_or_default(),
                ..ReleaseRequest::default()
            },
            networks: stack.networks.iter().map(network).collect(),
            secrets: stack.secrets.iter().map(secret).collect(),
            configs: stack.configs.iter().map(secret).collect(),
            definitions: definitions.collect(),
            interpreted_variables: stack.interpreted_variables.clone(),
            variables: stack.variables.clone(),
            missing_secrets: stack.missing_secrets.clone(),
            warnings: stack.warnings.iter().map(warning_line).collect(),
            images: StackImages {
                resolve: self.resolve_image,
                buildable: stack.buildable_images.clone(),
                default_names: stack.default_images.clone(),
                built: built.collect(),
                pullable: stack.pullable_images.clone(),
                forces_builds: self.build,
                ..StackImages::default()
            },
            project: ProjectFacts { replaces_volumes: self.adopt, ..project_facts(&stack.project_mounts) },
            origin,
            omitted_files: BTreeMap::new(),
            plain_services: stack.plain_services.clone(),
            prune: self.prune,
            accept_risks: self.risks.accept_risk.iter().map(ToString::to_string).collect(),
            check_index: None,
            expected: None,
        }
    }
}

fn project_facts(project: &ProjectMounts) -> ProjectFacts {
    // JSON has only UTF-8. The sources of mounts have the same replacement characters.
    let as_text = |path: &Path| PathBuf::from(path.display().to_string());
    ProjectFacts {
        dir: as_text(&project.dir),
        compose_files: project.compose_files.iter().map(|file| as_text(file)).collect(),
        mounts: project.mounts.clone(),
        host_paths: project.host_paths.clone(),
        paths: project.mounts.iter().map(|it| (it.source.clone(), sources::inspect(&it.source))).collect(),
        ..ProjectFacts::default()
    }
}
