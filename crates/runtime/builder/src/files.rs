//! The directories that a build reads, and the one in which it keeps temporary files.

use std::any::Any;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use archive::Root;
use tempfile::TempDir;
use tokio::runtime::Handle;

use crate::build::run_blocking;
use crate::stage::StageState;
use crate::{Builder, Error};

/// A temporary directory that only root can enter. It is removed on drop.
#[derive(Debug)]
pub(crate) struct Workspace {
    path: PathBuf,
    /// `None` while this value is dropped.
    removal: Option<TempDir>,
}

impl Workspace {
    pub(crate) fn create(below: &Path) -> Result<Self, Error> {
        fs::create_dir_all(below).map_err(temporary_file_error(below))?;
        let directory = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(below);
        let directory = directory.map_err(temporary_file_error(below))?;
        Ok(Self { path: directory.path().to_owned(), removal: Some(directory) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Workspace {
    /// Removes the files in the background, as there may be many.
    fn drop(&mut self) {
        if let (Some(directory), Ok(runtime)) = (self.removal.take(), Handle::try_current()) {
            runtime.spawn_blocking(move || drop(directory));
        }
    }
}

pub(crate) fn temporary_file_error(path: &Path) -> impl Fn(io::Error) -> Error {
    |source| Error::TemporaryDirectory { path: path.to_owned(), source }
}

/// A directory of this host with the files of a build context.
#[derive(Debug)]
pub(crate) struct BuildContext {
    pub(crate) root: Root,
    /// Identifies the content of a copy that several builds read.
    pub(crate) version: Option<u64>,
    path: PathBuf,
    /// Keeps the directory.
    _guard: Box<dyn Any + Send + Sync>,
}

impl BuildContext {
    pub(crate) fn open(path: PathBuf, guard: Box<dyn Any + Send + Sync>) -> Result<Self, Error> {
        Ok(Self { root: Root::open(&path).map_err(Error::Context)?, version: None, path, _guard: guard })
    }

    /// Creates an empty context, which is removed on drop.
    pub(crate) fn create(below: &Path) -> Result<Self, Error> {
        let workspace = Workspace::create(below)?;
        let path = workspace.path().join("files");
        fs::create_dir(&path)
            .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o755)))
            .map_err(temporary_file_error(below))?;
        Self::open(path, Box::new(workspace))
    }

    /// Returns the path of a file on this host. Symbolic links are resolved within the context.
    pub(crate) fn host_path(&self, path: &Path) -> Result<PathBuf, archive::Error> {
        let path = self.root.canonicalize(path)?;
        Ok(self.path.join(path.strip_prefix("/").unwrap_or(&path)))
    }
}

/// The read-only files of a stage, without those that a container would add.
#[derive(Debug)]
pub struct ResultFiles {
    root: Root,
    _image: image::StagedImage,
}

impl ResultFiles {
    pub fn root(&self) -> &Root {
        &self.root
    }
}

/// The files that a step reads.
#[derive(Debug, Clone)]
pub(crate) enum InputFiles {
    Context(Arc<BuildContext>),
    Stage(Arc<StageState>),
}

/// [`InputFiles`] that can be read.
#[derive(Debug, Clone)]
pub(crate) enum OpenFiles {
    Context(Arc<BuildContext>),
    Stage(Arc<ResultFiles>),
}

impl OpenFiles {
    pub(crate) fn root(&self) -> &Root {
        match self {
            Self::Context(context) => &context.root,
            Self::Stage(files) => &files.root,
        }
    }
}

impl Builder {
    pub(crate) async fn open_input(&self, input: &InputFiles) -> Result<OpenFiles, Error> {
        Ok(match input {
            InputFiles::Context(context) => OpenFiles::Context(context.clone()),
            InputFiles::Stage(state) => OpenFiles::Stage(Arc::new(self.open_stage(state).await?)),
        })
    }

    pub(crate) async fn open_stage(&self, state: &StageState) -> Result<ResultFiles, Error> {
        let image = state.stage_files(&self.images)?;
        let layers = self.images.inspect(&image.id.to_string())?.layers;
        let empty = self.directory.join("empty");
        run_blocking(move || {
            fs::create_dir_all(&empty).map_err(temporary_file_error(&empty))?;
            let directory = engine::open_layers(&layers, &empty).map_err(engine::Error::from)?;
            Ok(ResultFiles { root: Root::from_directory(&directory).map_err(Error::Context)?, _image: image })
        })
        .await?
    }
}
