//! Runs the builder with the sessions of a client.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use builder::{Auth, BuildResult, ClientDirectory, ContextSource, Event, FileFilter, NoCache, SessionError};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::context_cache::{ContextCache, ContextKey};
use crate::options::Options;
use crate::progress::Progress;
use crate::session::{Session, UPLOAD_HOST};
use crate::{Error, Owner, Server};

const EVENTS_MAX: usize = 64;
/// Limit for a Dockerfile or `.dockerignore` in memory. The builder has lower ones.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// A running build. Dropping `events` cancels it; the task then removes its containers.
pub(crate) struct RunningBuild {
    pub events: mpsc::Receiver<Event>,
    pub task: JoinHandle<Result<BuildResult, builder::Error>>,
}

impl RunningBuild {
    /// Reports the steps, and returns the result.
    pub async fn report(self, progress: &Progress) -> Result<BuildResult, Error> {
        progress.relay(self.events).await;
        Ok(self.task.await??)
    }
}

impl Server {
    /// Starts a build. `context` applies unless the options have a URL.
    pub(crate) async fn solve(
        self: &Arc<Self>,
        owner: &Owner,
        session: Option<Session>,
        mut options: Options,
        context: ContextSource,
    ) -> Result<RunningBuild, Error> {
        options.deduplicate();
        let context = choose_context(&options.request.remote, context, session.as_ref())?;
        let project = options.project();
        let Options { request, sessions, aliases, warnings, definition, inputs: _, locations: _ } = options;
        let mut shared = BTreeMap::new();
        for (directory, id) in sessions {
            shared.insert(directory, self.sessions.wait_for(owner, &id).await?);
        }
        let client = session.map(|session| -> Arc<dyn builder::Session> {
            Arc::new(Client {
                owner: owner.clone(),
                session,
                shared,
                aliases,
                project,
                definition,
                ignores_cache: request.no_cache == NoCache::All,
                contexts: self.contexts.clone(),
            })
        });
        let (server, (sender, events)) = (self.clone(), mpsc::channel(EVENTS_MAX));
        let task = tokio::spawn(async move {
            for warning in warnings {
                let _canceled = sender.send(Event::Warning(warning)).await;
            }
            server.host.make_room().await;
            let _running = server.record_start();
            server.builder.solve(&request, context, client, sender).await
        });
        Ok(RunningBuild { events, task })
    }
}

fn choose_context(
    url: &str,
    default: ContextSource,
    session: Option<&Session>,
) -> Result<ContextSource, Error> {
    let session = session.ok_or(Error::NoSession("a context of the client"));
    match url.strip_prefix("http://").and_then(|rest| rest.strip_prefix(UPLOAD_HOST)) {
        Some(path) if path.starts_with('/') => {
            Ok(ContextSource::Archive(Box::new(session?.read_upload(path))))
        }
        _ if !url.is_empty() => Ok(ContextSource::Url(url.to_owned())),
        _ if matches!(default, ContextSource::Session) => session.map(|_| default),
        _ => Ok(default),
    }
}

/// The client of one build.
struct Client {
    owner: Owner,
    session: Session,
    /// The sessions of directories that several targets of bake use.
    shared: BTreeMap<String, Session>,
    aliases: BTreeMap<String, String>,
    project: Vec<String>,
    definition: Option<BTreeMap<String, String>>,
    ignores_cache: bool,
    contexts: Arc<ContextCache>,
}

impl Client {
    /// Returns the session of a directory, and its name there.
    fn locate<'a>(&'a self, directory: &'a str) -> (&'a Session, &'a str) {
        let name = self.aliases.get(directory).map_or(directory, String::as_str);
        (self.shared.get(name).unwrap_or(&self.session), name)
    }
}

#[async_trait]
impl builder::Session for Client {
    async fn directory(&self, name: &str, filter: &FileFilter) -> Result<ClientDirectory, SessionError> {
        let (session, name) = self.locate(name);
        let mut project = self.project.clone();
        // A build may ask for a part of a directory, and then for all of it.
        if filter.follow_paths.is_empty() {
            project.push(String::new());
        }
        let (owner, shared_key) = (self.owner.clone(), session.shared_key.clone());
        let key = ContextKey { owner, shared_key, project, directory: name.to_owned() };
        if self.ignores_cache {
            self.contexts.discard(&key);
        }
        let mut lease = self.contexts.lease(key);
        let abort = CancellationToken::new();
        let connection = session.read_directory(name, filter, abort.clone());
        let abort = abort.drop_guard();
        // In a task, so that the copy of a canceled build is removed after the last write to it.
        let transfer = tokio::spawn(async move {
            let copy = file_sync::mirror(&lease.path(), file_sync::Limits::default(), connection).await?;
            lease.complete(copy.size_bytes);
            if copy.is_changed {
                lease.record_change();
            }
            Ok::<_, Error>(ClientDirectory {
                path: copy.path,
                version: lease.version(),
                transferred_bytes: copy.transferred_bytes,
                guard: Box::new(lease),
            })
        });
        let directory = transfer.await.map_err(Error::from)??;
        // The client has yet to confirm the end of the call.
        abort.disarm();
        Ok(directory)
    }

    async fn read_files(
        &self,
        directory: &str,
        paths: &[&str],
    ) -> Result<Vec<Option<Vec<u8>>>, SessionError> {
        if let Some(texts) = self.definition.as_ref().filter(|_| directory == "dockerfile") {
            return Ok(paths.iter().map(|path| texts.get(*path).cloned().map(String::into_bytes)).collect());
        }
        let (session, name) = self.locate(directory);
        let filter = FileFilter {
            exclude_patterns: Vec::new(),
            follow_paths: paths.iter().map(ToString::to_string).collect(),
        };
        let connection = session.read_directory(name, &filter, CancellationToken::new());
        Ok(file_sync::read_files(paths, FILE_BYTES_MAX, connection).await.map_err(Error::from)?)
    }

    async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, SessionError> {
        Ok(self.session.secret(id).await?)
    }

    async fn has_ssh_agent(&self, id: &str) -> Result<bool, SessionError> {
        Ok(self.session.has_ssh_agent(id).await?)
    }

    async fn forward_ssh_agent(&self, id: &str, connection: UnixStream) -> Result<(), SessionError> {
        self.session.forward_ssh_agent(id, connection).await.map_err(|error| SessionError(error.into()))
    }

    async fn credentials(&self, registry: &str) -> Result<Option<Auth>, SessionError> {
        Ok(self.session.credentials(registry).await?)
    }
}
