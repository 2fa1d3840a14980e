//! The mounts of `RUN` as a part of its cache key.

use std::path::Path;

use image::join_path;
use serde_json::{Value, json};

use crate::build::run_blocking;
use crate::cache_directory::CacheDirectory;
use crate::execution::StageExecution;
use crate::files::InputFiles;
use crate::mount_options::{CacheSpec, FilePermissions, MountSpec};
use crate::plan::Input;
use crate::sources::{self, Owners};
use crate::{Error, build_args, cache_key};

/// A mount with absolute paths, whose source is known.
#[derive(Debug)]
pub(crate) struct StepMount {
    pub(crate) spec: MountSpec,
    pub(crate) files: Option<InputFiles>,
    /// What the result of the step depends on. The value of a secret is no part of it.
    pub(crate) key_input: Value,
    pub(crate) cache: Option<CacheDirectory>,
}

impl StageExecution<'_> {
    /// Resolves a mount. An optional secret or agent that the client lacks is `None`, so that a step which ran without
    /// it runs again once it is given.
    pub(crate) async fn resolve_mount(
        &self,
        spec: &MountSpec,
        input: Option<&Input>,
    ) -> Result<Option<StepMount>, Error> {
        if self.is_omitted(spec).await? {
            return Ok(None);
        }
        let spec = with_absolute_target(spec.clone(), &self.state.config.config.working_dir)?;
        let (files, content) = match input.zip(spec.source()) {
            Some((input, source)) => {
                let files = self.execution.input(input).await;
                (Some(files.clone()), content_key(files, source.path.clone()).await?)
            }
            None => (None, Value::Null),
        };
        let numbers = |permissions: &FilePermissions| [permissions.mode, permissions.uid, permissions.gid];
        let mut cache = None;
        let key_input = match &spec {
            MountSpec::Bind { target, source: _, is_read_only } => {
                json!(["bind", target, content, is_read_only])
            }
            MountSpec::Cache(CacheSpec { target, id, sharing, source: _, permissions, is_read_only }) => {
                let namespace = self.build.request.build_args.get(build_args::CACHE_MOUNT_NAMESPACE);
                let id = json!([namespace, id.as_ref().unwrap_or(target), numbers(permissions), content]);
                let id = cache_key::scoped(&self.state, id);
                let path = self.build.builder.caches.path(&id.to_string());
                cache = Some(CacheDirectory { path, sharing: *sharing });
                json!(["cache", target, id, is_read_only])
            }
            MountSpec::Tmpfs { target, size_bytes, is_read_only } => {
                json!(["tmpfs", target, size_bytes, is_read_only])
            }
            MountSpec::Secret { id, target, env, is_required: _, permissions } => {
                json!(["secret", id, target, env, numbers(permissions)])
            }
            MountSpec::Ssh { id, target, is_required: _, permissions } => {
                json!(["ssh", id, target, numbers(permissions)])
            }
        };
        Ok(Some(StepMount { spec, files, key_input, cache }))
    }

    async fn is_omitted(&self, spec: &MountSpec) -> Result<bool, Error> {
        Ok(match spec {
            MountSpec::Secret { id, is_required, .. } => {
                !is_required && self.build.secret(id).await?.is_none()
            }
            MountSpec::Ssh { id, is_required, .. } => {
                !is_required && self.build.ssh_session(id).await?.is_none()
            }
            MountSpec::Bind { .. } | MountSpec::Cache(_) | MountSpec::Tmpfs { .. } => false,
        })
    }
}

fn with_absolute_target(mut spec: MountSpec, working_dir: &str) -> Result<MountSpec, Error> {
    let target = match &mut spec {
        MountSpec::Bind { target, .. }
        | MountSpec::Cache(CacheSpec { target, .. })
        | MountSpec::Tmpfs { target, .. } => Some(target),
        MountSpec::Secret { target, .. } | MountSpec::Ssh { target, .. } => target.as_mut(),
    };
    if let Some(target) = target {
        *target = join_path(working_dir, target);
        if target == "/" {
            return Err(Error::MountOnRoot);
        }
    }
    Ok(spec)
}

/// Returns what identifies the files at a path.
async fn content_key(files: InputFiles, path: String) -> Result<Value, Error> {
    let context = match files {
        InputFiles::Stage(stage) => return Ok(json!({ "layers": stage.diff_ids(), "source": path })),
        InputFiles::Context(context) => context,
    };
    let summarize = move || {
        sources::digest(&context.root, &context.root.canonicalize(Path::new(&path))?, Owners::Kept, &|_| {
            false
        })
    };
    Ok(json!({ "context": run_blocking(summarize).await?.map_err(Error::Context)? }))
}
