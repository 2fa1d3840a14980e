//! The phases of a build: reading the Dockerfile, planning, transferring the contexts, and executing the stages.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use dockerfile::Dockerfile;
use engine::Engine;
use image::ImageStore;
use tokio::sync::mpsc;

use crate::cache_directory::{CacheDirectories, CacheMountUsage};
use crate::container::{self, StepContainers};
use crate::execution::Execution;
use crate::plan::{Plan, Planner};
use crate::progress::{Event, Reporter};
use crate::step_cache::StepCache;
use crate::{BuildRequest, BuildResult, ContextSource, Error, Session, build_args};

/// Builds images on one host. Clones share the same state.
#[derive(Clone)]
pub struct Builder {
    engine: Engine,
    pub(crate) images: ImageStore,
    /// For the files of running builds.
    pub(crate) directory: PathBuf,
    pub(crate) caches: Arc<CacheDirectories>,
    pub(crate) steps: Arc<StepCache>,
}

impl Builder {
    /// Creates a builder that keeps its files in a directory. The files and containers of interrupted builds are
    /// removed.
    pub async fn new(engine: Engine, images: ImageStore, directory: PathBuf) -> Self {
        container::remove_interrupted(&engine).await;
        let contexts = directory.join("contexts");
        let leftover = contexts.clone();
        // It need not exist; what cannot be removed only takes space.
        let _removed = blocking_task::spawn_blocking(move || std::fs::remove_dir_all(leftover)).await;
        let caches = Arc::new(CacheDirectories::new(directory.join("cache-mounts")));
        Self { engine, images, directory: contexts, caches, steps: Arc::default() }
    }

    /// Builds the target stage of a Dockerfile, and independent stages concurrently. The build is canceled if the
    /// receiver of the events is dropped.
    pub async fn solve(
        &self,
        request: &BuildRequest,
        context: ContextSource,
        session: Option<Arc<dyn Session>>,
        events: mpsc::Sender<Event>,
    ) -> Result<BuildResult, Error> {
        let progress = Reporter::new(events);
        let containers = StepContainers::new(&self.engine, &self.images);
        let build = Build { builder: self, request, session, progress, containers };
        let result = tokio::select! {
            result = Box::pin(build.run(context)) => result,
            () = build.progress.closed() => Err(Error::Canceled),
        };
        build.containers.wait_for_removals().await;
        // Also after a failure, so that the next build goes on from there. The client need not wait for the disk.
        let images = self.images.clone();
        tokio::spawn(async move {
            if let Err(error) = images.save_build_cache().await {
                tracing::warn!(%error, "cannot write the build cache");
            }
        });
        result
    }

    /// Lists the directories of `RUN --mount=type=cache`.
    pub async fn cache_mounts(&self) -> Result<Vec<CacheMountUsage>, Error> {
        let caches = self.caches.clone();
        run_blocking(move || caches.usage()).await
    }

    /// Removes the directories of `RUN --mount=type=cache` that were not used since a time in milliseconds since 1970.
    /// Returns their size.
    pub async fn prune_cache_mounts(&self, used_ms_min: u64) -> Result<u64, Error> {
        let caches = self.caches.clone();
        run_blocking(move || caches.prune(used_ms_min)).await
    }
}

/// A running build.
pub(crate) struct Build<'a> {
    pub(crate) builder: &'a Builder,
    pub(crate) request: &'a BuildRequest,
    pub(crate) session: Option<Arc<dyn Session>>,
    pub(crate) progress: Reporter,
    pub(crate) containers: StepContainers<'a>,
}

impl Build<'_> {
    async fn run(&self, context: ContextSource) -> Result<BuildResult, Error> {
        self.request.authorize_options()?;
        let (text, context) = self.load_definition(context).await?;
        let file = Dockerfile::parse(&text)?;
        let planner = Planner::new(&file, self.request)?;
        self.progress.send(Event::Parsed).await?;
        let plan = self.plan(planner).await?;
        let (directories, imported) =
            tokio::try_join!(self.load_directories(&plan, context), self.import_cache())?;

        let own = plan.stages.values().map(|stage| 1 + stage.steps.len() - stage.triggers);
        let instructions = file.args.len() + own.sum::<usize>();
        let args = file.args.iter().map(|arg| arg.text.clone()).collect();
        let planned = Event::Planned { args, stages: plan.stages.keys().copied().collect(), instructions };
        let mut execution = Execution::new(self, &plan, directories, imported);
        let mut state = loop {
            self.progress.send(planned.clone()).await?;
            if let Some(state) = execution.run().await? {
                break state;
            }
        };

        state.config.config.labels.extend(self.request.labels.clone());
        if let Some(warning) = build_args::unused_warning(&plan.unused_args, self.request.protocol) {
            self.progress.send(Event::Warning(warning)).await?;
        }
        if let crate::NoCache::Stages(names) = &self.request.no_cache {
            let is_built =
                |name: &str| plan.stages.values().any(|stage| stage.label.eq_ignore_ascii_case(name));
            for name in names.iter().filter(|name| !is_built(name)) {
                let warning = format!("--no-cache-filter has no effect: this build has no stage {name:?}");
                self.progress.send(Event::Warning(warning)).await?;
            }
        }
        Ok(BuildResult::new(state, plan.source_date_epoch))
    }

    /// Completes the plan, and resolves the images that it asks for meanwhile.
    async fn plan(&self, mut planner: Planner<'_>) -> Result<Plan, Error> {
        let mut images = BTreeMap::new();
        loop {
            let missing = planner.advance(images)?;
            if missing.is_empty() {
                return Ok(planner.finish());
            }
            images = self.resolve_images(missing).await?;
        }
    }
}

pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    join(blocking_task::spawn_blocking(work)).await
}

/// Returns the result of a task, and continues its panic.
pub(crate) async fn join<T>(
    task: impl Future<Output = Result<T, tokio::task::JoinError>>,
) -> Result<T, Error> {
    task.await.map_err(|error| match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_canceled) => Error::Canceled,
    })
}
