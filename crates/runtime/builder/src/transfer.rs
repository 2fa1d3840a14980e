//! Fetching the Dockerfile and the build contexts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio_util::io::SyncIoBridge;

use crate::build::{Build, run_blocking};
use crate::context::{DEFAULT_DOCKERFILE, IGNORE_FILE, StreamFormat, read_dockerfile, read_patterns};
use crate::files::BuildContext;
use crate::plan::{Directory, Plan};
use crate::progress::{Event, StepId};
use crate::{
    ContextSource, Error, FileFilter, Protocol, Session, file_filter, remote_context, session, sources,
};

/// The main context once the Dockerfile has been read.
pub(crate) enum MainContext {
    Unpacked(Arc<BuildContext>),
    /// The client still has it. The patterns are those of `Dockerfile.dockerignore`.
    Session {
        patterns: Option<String>,
    },
}

impl Build<'_> {
    /// Returns the text of the Dockerfile.
    pub(crate) async fn load_definition(
        &self,
        source: ContextSource,
    ) -> Result<(String, MainContext), Error> {
        let name = Some(self.request.dockerfile.as_str()).filter(|name| !name.is_empty());
        let name = name.unwrap_or(DEFAULT_DOCKERFILE);
        let step = self.progress.start(format!("[internal] load build definition from {name}")).await?;
        let result = self.read_definition(source, name.to_owned()).await;
        self.progress.finish(step, result).await
    }

    async fn read_definition(
        &self,
        source: ContextSource,
        name: String,
    ) -> Result<(String, MainContext), Error> {
        let (context, text) = match source {
            ContextSource::Session => {
                let (text, patterns) = self.read_client_dockerfile(&name).await?;
                return Ok((text, MainContext::Session { patterns }));
            }
            ContextSource::Url(url) => {
                remote_context::read(self, &url, StreamFormat::ArchiveOrDockerfile).await?
            }
            ContextSource::Archive(stream) => {
                let format = match self.request.protocol {
                    Protocol::Classic if self.session.is_none() => StreamFormat::Archive,
                    Protocol::Classic | Protocol::BuildKit => StreamFormat::ArchiveOrDockerfile,
                };
                let (stream, below) = (SyncIoBridge::new(stream), self.builder.directory.clone());
                run_blocking(move || BuildContext::read(stream, format, &below)).await??
            }
        };
        let context = Arc::new(context);
        let files = context.clone();
        let text = match text {
            _ if self.request.dockerfile_from_session => self.read_client_dockerfile(&name).await?.0,
            Some(text) => text,
            None => run_blocking(move || files.take_dockerfile(&name)).await??,
        };
        Ok((text, MainContext::Unpacked(context)))
    }

    fn session(&self) -> Result<&dyn Session, Error> {
        self.session.as_deref().ok_or(Error::NoSession)
    }

    /// Returns the text of a Dockerfile, and of its own `.dockerignore`.
    async fn read_client_dockerfile(&self, name: &str) -> Result<(String, Option<String>), Error> {
        let own_patterns = format!("{name}{IGNORE_FILE}");
        let mut files =
            self.session()?.read_files(session::DOCKERFILE, &[&own_patterns, name]).await?.into_iter();
        let patterns =
            files.next().flatten().map(|bytes| read_patterns(&own_patterns, &*bytes)).transpose()?;
        let mut content = files.next().flatten();
        // Requested separately, since a project with a `Dockerfile` may have a directory of this name.
        if content.is_none() && name == DEFAULT_DOCKERFILE {
            content = self.session()?.read_files(session::DOCKERFILE, &["dockerfile"]).await?.pop().flatten();
        }
        let missing = || Error::NoDockerfile { name: name.to_owned(), reason: "no such file".to_owned() };
        Ok((read_dockerfile(name, &*content.ok_or_else(missing)?)?, patterns))
    }

    /// Fetches the contexts that the steps of a plan read.
    pub(crate) async fn load_directories(
        &self,
        plan: &Plan,
        main: MainContext,
    ) -> Result<BTreeMap<Directory, Arc<BuildContext>>, Error> {
        let mut directories = BTreeMap::new();
        for (directory, paths) in file_filter::used_paths(plan) {
            let context = match (directory, &main) {
                (Directory::Main, MainContext::Unpacked(context)) => context.clone(),
                _ if paths.is_empty() => Arc::new(BuildContext::create(&self.builder.directory)?),
                (Directory::Main, MainContext::Session { patterns }) => {
                    self.transfer(session::CONTEXT, &paths, patterns.clone()).await?
                }
                (Directory::Client(name), _) => self.transfer(name, &paths, None).await?,
                (Directory::Url(url), _) => {
                    let step = self.progress.start("[internal] load remote build context".to_owned()).await?;
                    let result = remote_context::read(self, url, StreamFormat::Archive).await;
                    Arc::new(self.progress.finish(step, result).await?.0)
                }
            };
            directories.insert(directory.clone(), context);
        }
        Ok(directories)
    }

    /// Transfers a directory of the client. Without other patterns, its `.dockerignore` applies.
    async fn transfer(
        &self,
        name: &str,
        paths: &BTreeSet<&str>,
        patterns: Option<String>,
    ) -> Result<Arc<BuildContext>, Error> {
        let title = match name {
            session::CONTEXT => "[internal] load build context".to_owned(),
            name => format!("[context {name}] load from client"),
        };
        let step = self.progress.start(title).await?;
        let result = async {
            let session = self.session()?;
            let patterns = match patterns {
                Some(patterns) => patterns,
                None => {
                    let file = session.read_files(name, &[IGNORE_FILE]).await?.pop().flatten();
                    read_patterns(IGNORE_FILE, &*file.unwrap_or_default())?
                }
            };
            let filter = FileFilter::new(paths, &patterns);
            let context = self.copy_directory(step, name, &filter).await?;
            let (copy, followed) = (context.clone(), filter.follow_paths.clone());
            // buildx resolves each symbolic link for only one of the paths, and omits the files of the others.
            if run_blocking(move || followed.iter().any(|path| sources::passes_link(&copy.root, path)))
                .await?
            {
                return self
                    .copy_directory(step, name, &FileFilter { follow_paths: Vec::new(), ..filter })
                    .await;
            }
            Ok(context)
        };
        self.progress.finish(step, result.await).await
    }

    async fn copy_directory(
        &self,
        step: StepId,
        name: &str,
        filter: &FileFilter,
    ) -> Result<Arc<BuildContext>, Error> {
        let copy = self.session()?.directory(name, filter).await?;
        self.progress.send(Event::Transferred { step, bytes: copy.transferred_bytes }).await?;
        let mut context = BuildContext::open(copy.path, copy.guard)?;
        context.version = Some(copy.version);
        Ok(Arc::new(context))
    }
}
