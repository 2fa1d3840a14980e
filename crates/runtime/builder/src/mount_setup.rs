//! Creating the mounts of a `RUN` that is executed.

use std::any::Any;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use archive::{CopyOptions, Owner, Replace};
use engine::{InMemoryFile, Secrets};
use engine_json::{ImageOptions, Mount, TmpfsOptions};

use crate::build::{Build, run_blocking};
use crate::files::{BuildContext, InputFiles, Workspace, temporary_file_error};
use crate::mount::StepMount;
use crate::mount_options::{CacheSpec, FilePermissions, MountSpec};
use crate::ssh_agent::AgentSocket;
use crate::{Error, Session, cache_directory};

/// The mounts of a container.
#[derive(Default)]
pub(crate) struct MountSetup {
    pub(crate) mounts: Vec<Mount>,
    pub(crate) secrets: Secrets,
    /// The paths of SSH agents in the container.
    pub(crate) agents: Vec<String>,
    /// Keep the sources of the mounts.
    pub(crate) guards: Vec<Box<dyn Any + Send + Sync>>,
}

impl MountSetup {
    pub(crate) fn targets(&self) -> Vec<PathBuf> {
        let secrets = self.secrets.files.iter().map(|file| file.target.clone());
        self.mounts.iter().map(|mount| PathBuf::from(&mount.target)).chain(secrets).collect()
    }

    /// Adds an executable file, which is written to a directory of this host.
    pub(crate) fn add_script(&mut self, target: &str, content: &str, below: &Path) -> Result<(), Error> {
        let directory = Workspace::create(below)?;
        let path = directory.path().join("script");
        fs::write(&path, content)
            .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o755)))
            .map_err(temporary_file_error(below))?;
        self.add(Mount { read_only: true, ..bind(&path, target) }, directory);
        Ok(())
    }

    fn add(&mut self, mount: Mount, guard: impl Any + Send + Sync) {
        self.mounts.push(mount);
        self.guards.push(Box::new(guard));
    }
}

impl Build<'_> {
    /// Returns a secret of the client.
    pub(crate) async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, Error> {
        let Some(session) = &self.session else { return Ok(None) };
        Ok(session.secret(id).await?)
    }

    /// Returns the session if the client offers an SSH agent with this ID.
    pub(crate) async fn ssh_session(&self, id: &str) -> Result<Option<Arc<dyn Session>>, Error> {
        let Some(session) = &self.session else { return Ok(None) };
        Ok(session.has_ssh_agent(id).await?.then(|| session.clone()))
    }

    /// Creates the source of a mount. The directory of a cache mount must be locked.
    pub(crate) async fn set_up_mount(&self, mount: &StepMount, setup: &mut MountSetup) -> Result<(), Error> {
        match &mount.spec {
            MountSpec::Bind { target, source, is_read_only } => {
                let files = mount.files.as_ref().expect("a bind mount has a source");
                if *is_read_only {
                    return self.bind_read_only(files, &source.path, target, setup).await;
                }
                let (copy, path) = self.copy_source(files, &source.path).await?;
                setup.add(bind(&path, target), copy);
            }
            MountSpec::Cache(cache) => {
                let path = &mount.cache.as_ref().expect("a cache mount has a directory").path;
                self.open_cache(path, cache, mount.files.as_ref()).await?;
                setup.mounts.push(Mount { read_only: cache.is_read_only, ..bind(path, &cache.target) });
            }
            MountSpec::Tmpfs { target, size_bytes, is_read_only } => {
                let options = vec![vec!["exec".to_owned()]];
                setup.mounts.push(Mount {
                    kind: "tmpfs".to_owned(),
                    target: target.clone(),
                    read_only: *is_read_only,
                    tmpfs_options: Some(TmpfsOptions { size_bytes: *size_bytes, mode: 0, options }),
                    ..Mount::default()
                });
            }
            MountSpec::Secret { id, target, env, is_required: _, permissions } => {
                let content = self.secret(id).await?.ok_or_else(|| Error::NoSuchSecret(id.clone()))?;
                if let Some(name) = env {
                    let value = str::from_utf8(&content).ok().filter(|value| !value.contains('\0'));
                    let value = value.ok_or_else(|| Error::BinarySecret(id.clone()))?;
                    setup.secrets.env.push(format!("{name}={value}"));
                }
                let FilePermissions { mode, uid, gid } = *permissions;
                let file = |target: &String| InMemoryFile { target: target.into(), content, uid, gid, mode };
                setup.secrets.files.extend(target.as_ref().map(file));
            }
            MountSpec::Ssh { id, target, is_required: _, permissions } => {
                let session = self.ssh_session(id).await?.ok_or_else(|| Error::NoSuchAgent(id.clone()))?;
                let socket = AgentSocket::listen(session, id, &self.builder.directory)?;
                let path = socket.path();
                set_permissions(&path, *permissions).map_err(temporary_file_error(&path))?;
                let target =
                    target.clone().unwrap_or(format!("/run/buildkit/ssh_agent.{}", setup.agents.len()));
                setup.add(bind(&path, &target), socket);
                setup.agents.push(target);
            }
        }
        Ok(())
    }

    async fn bind_read_only(
        &self,
        files: &InputFiles,
        path: &str,
        target: &str,
        setup: &mut MountSetup,
    ) -> Result<(), Error> {
        match files {
            InputFiles::Context(context) => {
                let path = context.host_path(Path::new(path)).map_err(Error::Context)?;
                setup.add(Mount { read_only: true, ..bind(&path, target) }, context.clone());
            }
            InputFiles::Stage(stage) => {
                // The mount of an image follows no absolute links.
                let path = self.builder.open_stage(stage).await?.root().canonicalize(Path::new(path));
                let path = path.map_err(Error::MountSource)?.display().to_string();
                let image = stage.stage_files(&self.builder.images)?;
                let mount = Mount {
                    kind: "image".to_owned(),
                    source: image.id.to_string(),
                    target: target.to_owned(),
                    read_only: true,
                    image_options: Some(ImageOptions { subpath: path.trim_start_matches('/').to_owned() }),
                    ..Mount::default()
                };
                setup.add(mount, image);
            }
        }
        Ok(())
    }

    /// Copies a file or directory with its owners and times. Returns what keeps the copy, and its path.
    async fn copy_source(&self, files: &InputFiles, path: &str) -> Result<(BuildContext, PathBuf), Error> {
        let (files, path) = (self.builder.open_input(files).await?, PathBuf::from(path));
        let copy = BuildContext::create(&self.builder.directory)?;
        let fill = move || {
            let source = files.root();
            let path = source.canonicalize(&path)?;
            let name = if source.stat(&path)?.is_directory() {
                source.copy(&path, &copy.root)?;
                "/"
            } else {
                let options = CopyOptions {
                    owner: Owner::FromArchive,
                    replace: Replace::Anything,
                    mode: &|entry| entry.mode,
                    is_excluded: &|_| false,
                };
                source.copy_to(&path, &copy.root, Path::new("/file"), &options)?;
                "/file"
            };
            copy.host_path(Path::new(name)).map(|path| (copy, path))
        };
        run_blocking(fill).await?.map_err(Error::MountSource)
    }

    /// Creates the directory of a cache mount if it is missing, and records its use.
    async fn open_cache(
        &self,
        path: &Path,
        cache: &CacheSpec,
        files: Option<&InputFiles>,
    ) -> Result<(), Error> {
        if !path.exists() {
            let (_guard, content) = match files.zip(cache.source.as_ref()) {
                Some((files, source)) => self.copy_source(files, &source.path).await?,
                None => {
                    let empty = BuildContext::create(&self.builder.directory)?;
                    let path = empty.host_path(Path::new("/")).map_err(Error::MountSource)?;
                    (empty, path)
                }
            };
            set_permissions(&content, cache.permissions)
                .and_then(|()| self.builder.caches.install(&content, path))
                .map_err(Error::CacheMount)?;
        }
        cache_directory::record_use(path).map_err(Error::CacheMount)
    }
}

fn bind(source: &Path, target: &str) -> Mount {
    let (source, target) = (source.display().to_string(), target.to_owned());
    Mount { kind: "bind".to_owned(), source, target, ..Mount::default() }
}

fn set_permissions(path: &Path, permissions: FilePermissions) -> io::Result<()> {
    chown(path, Some(permissions.uid), Some(permissions.gid))?;
    fs::set_permissions(path, Permissions::from_mode(permissions.mode))
}
