//! Execution of a Dockerfile, stage by stage.

use std::collections::HashMap;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use archive::Root;
use dockerfile::{Arg, Copy, Dockerfile, Instruction, InstructionKind, Run, Scope, Stage};
use engine::Engine;
use image::{CachedStep, Digest, Image, ImageStore, Platform, ProgressReporter, Reference};
use serde_json::json;
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio_util::io::SyncIoBridge;

use crate::cache_directory::CacheDirectories;
use crate::container::{self, OpenRootfs, StepContainers};
use crate::context::{BuildContext, Origin};
use crate::copy::{CopyKind, CopyStep};
use crate::download::download_sources;
use crate::limits::{Stages, encode_config};
use crate::mount::StepMount;
use crate::request::{BuildRequest, Output};
use crate::run::{RunStep, send};
use crate::stage::{StageState, cached_steps};
use crate::{Error, cache_key, mount, owner, plan, remote_context};

/// The base of an image without files.
const SCRATCH: &str = "scratch";
const PROGRESS_MAX: usize = 64;

/// Builds images on one host. Clones share the same state.
#[derive(Clone)]
pub struct Builder {
    engine: Engine,
    images: ImageStore,
    /// For the files of running builds.
    directory: PathBuf,
    caches: Arc<CacheDirectories>,
}

impl Builder {
    /// Creates a builder that keeps its files in a directory. The files and containers of interrupted builds are
    /// removed.
    pub async fn new(engine: Engine, images: ImageStore, directory: PathBuf) -> Self {
        let contexts = directory.join("contexts");
        let leftover = contexts.clone();
        // It need not exist; what cannot be removed only takes space.
        let _removed = tokio::task::spawn_blocking(move || std::fs::remove_dir_all(leftover)).await;
        container::remove_interrupted(&engine).await;
        let caches = Arc::new(CacheDirectories::new(directory.join("cache-mounts")));
        Self { engine, images, directory: contexts, caches }
    }

    /// Builds an image from a tar archive of the build context. The build is canceled if the receiver of the output is
    /// dropped.
    pub async fn build(
        &self,
        request: BuildRequest,
        context: impl AsyncRead + Send + Unpin + 'static,
        output: mpsc::Sender<Output>,
    ) -> Result<Image, Error> {
        let containers = StepContainers::new(&self.engine, &self.images);
        let image = tokio::select! {
            image = self.build_inner(request, context, &containers, &output) => image,
            () = output.closed() => Err(Error::Canceled),
        };
        containers.wait_for_removals().await;
        // Also after a failure, so that the next build goes on from there. The client need not wait for the disk.
        let images = self.images.clone();
        tokio::spawn(async move {
            if let Err(error) = images.save_build_cache().await {
                tracing::warn!(%error, "cannot write the build cache");
            }
        });
        image
    }

    /// Removes the directories of `RUN --mount=type=cache` that were not used since a time in milliseconds since 1970.
    /// Returns their size.
    pub async fn prune_cache_mounts(&self, used_ms_min: u64) -> Result<u64, Error> {
        let caches = self.caches.clone();
        run_blocking(move || caches.prune(used_ms_min)).await
    }

    async fn build_inner(
        &self,
        request: BuildRequest,
        context: impl AsyncRead + Send + Unpin + 'static,
        containers: &StepContainers<'_>,
        output: &mpsc::Sender<Output>,
    ) -> Result<Image, Error> {
        let (directory, name) = (self.directory.clone(), request.dockerfile.clone());
        let (context, text) = if request.remote.is_empty() {
            let reader = SyncIoBridge::new(context);
            run_blocking(move || BuildContext::read(reader, Origin::Request, &directory, &name)).await??
        } else {
            remote_context::read(&self.images, &request.remote, directory, name).await?
        };
        let file = Dockerfile::parse(&text)?;
        let target = plan::target(&file, &request.target)?;
        let platform = request.platform.clone().unwrap_or_else(Platform::host);
        let mut scope = Scope::new(request.build_args.clone(), plan::platform_args(&platform));
        for arg in &file.args {
            declare(&expand(arg, &scope, file.escape)?, &mut scope);
        }
        let needed = plan::needed(&file, target, &scope);
        let steps = needed.iter().map(|index| file.stages[*index].instructions.len() + 1).sum::<usize>();
        let mut build = Build {
            builder: self,
            containers,
            request: &request,
            context: Arc::new(context),
            file: &file,
            output,
            stages: Stages::default(),
            imported: HashMap::new(),
            steps: steps + file.args.len(),
            step: 0,
        };
        build.import_cache().await?;
        for arg in &file.args {
            build.announce(&arg.text).await?;
        }
        for index in needed {
            let state = build.stage(index, &mut scope).await?;
            build.stages.insert(index, state)?;
        }
        build.finish(target, &scope).await
    }
}

/// A running build.
struct Build<'a> {
    builder: &'a Builder,
    containers: &'a StepContainers<'a>,
    request: &'a BuildRequest,
    context: Arc<BuildContext>,
    file: &'a Dockerfile,
    output: &'a mpsc::Sender<Output>,
    stages: Stages,
    /// The steps of the images given by `--cache-from`. Other builds do not use them, as they need not trust these
    /// images.
    imported: HashMap<Digest, CachedStep>,
    /// The number of steps, and of those that have begun.
    steps: usize,
    step: usize,
}

/// Where `COPY` and `ADD` find their sources.
#[derive(Clone)]
enum CopySource {
    Context(Arc<BuildContext>),
    Stage(Arc<OpenRootfs>),
}

impl CopySource {
    fn root(&self) -> &Root {
        match self {
            Self::Context(context) => &context.root,
            Self::Stage(rootfs) => &rootfs.root,
        }
    }
}

impl Build<'_> {
    async fn print(&self, text: String) -> Result<(), Error> {
        send(self.output, Output::Text(text)).await
    }

    async fn announce(&mut self, text: &str) -> Result<(), Error> {
        self.step += 1;
        self.print(format!("Step {}/{} : {text}\n", self.step, self.steps)).await
    }

    /// Prints the ID that the image would have after a step.
    async fn print_id(&self, state: &StageState) -> Result<(), Error> {
        let id = Digest::of(&encode_config(state)?);
        self.print(format!(" ---> {}\n", id.short())).await
    }

    /// Reads the steps of the images given by `--cache-from`.
    async fn import_cache(&mut self) -> Result<(), Error> {
        let images = &self.builder.images;
        for name in &self.request.cache_from {
            let image = match images.find(&name.to_string()).filter(|_| !self.request.pull) {
                Some(image) => Ok(image),
                None => self.base_image(name, None).await,
            };
            let image = match image {
                Ok(image) => image,
                Err(error) => {
                    let reason = error.message();
                    self.print(format!("{} is not used as a cache: {reason}\n", name.familiar())).await?;
                    continue;
                }
            };
            for (key, diff_id, created) in cached_steps(&image) {
                let layer = diff_id.map(|diff_id| images.pin_layer(diff_id));
                // A layer that was removed meanwhile is not an empty one.
                if !matches!(layer, Some(None)) {
                    self.imported.insert(key, CachedStep { layer: layer.flatten(), created });
                }
            }
        }
        Ok(())
    }

    /// Builds a stage from its base image to its last instruction.
    async fn stage(&mut self, index: usize, scope: &mut Scope) -> Result<StageState, Error> {
        let file = self.file;
        let stage = &file.stages[index];
        self.announce(&stage.text).await?;
        let failed = |reason: String| instruction_error(&stage.text, stage.line, reason);
        let mut state = self.base(index, stage, scope).await.map_err(|error| match error {
            Error::Instruction { reason, .. } => failed(reason),
            other => other,
        })?;
        self.print_id(&state).await?;
        let mut triggers = Vec::new();
        for text in std::mem::take(&mut state.config.config.on_build) {
            let trigger = dockerfile::parse_trigger(&text).map_err(|error| failed(error.to_string()))?;
            for source in plan::sources(file, &trigger, index) {
                if !self.stages.states.contains_key(&source) {
                    self.build_missing(source, scope).await?;
                }
            }
            triggers.push(Instruction { line: stage.line, ..trigger });
        }
        scope.enter_stage(&state.config.config.env);
        scope.inherit_args(&state.args);
        if !triggers.is_empty() {
            self.print(format!("# Executing {} build triggers\n", triggers.len())).await?;
        }
        for trigger in triggers {
            self.execute(index, &trigger, &mut state, scope).await?;
            encode_config(&state)?;
        }
        for instruction in &stage.instructions {
            self.announce(&instruction.text).await?;
            self.execute(index, instruction, &mut state, scope).await?;
            self.print_id(&state).await?;
        }
        state.args = scope.stage_args().clone();
        Ok(state)
    }

    /// Builds a stage that only a trigger of a base image needs, which is known late.
    fn build_missing<'a>(
        &'a mut self,
        target: usize,
        scope: &'a mut Scope,
    ) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'a>> {
        Box::pin(async move {
            self.stages.begin_wait()?;
            for index in plan::needed(self.file, target, scope) {
                if !self.stages.states.contains_key(&index) {
                    self.steps += self.file.stages[index].instructions.len() + 1;
                    let state = self.stage(index, scope).await?;
                    self.stages.insert(index, state)?;
                }
            }
            self.stages.end_wait();
            Ok(())
        })
    }

    /// Returns the files and the configuration that a stage begins with.
    async fn base(&self, index: usize, stage: &Stage, scope: &Scope) -> Result<StageState, Error> {
        let expand = |word: &str| {
            let expanded = scope.expand_global(word, self.file.escape);
            expanded.map_err(|error| instruction_error(&stage.text, stage.line, error.to_string()))
        };
        let name = expand(&stage.base)?;
        let platform = match stage.platform.as_deref().map(&expand).transpose()? {
            Some(text) if !text.is_empty() => Some(
                text.parse::<Platform>()
                    .map_err(|error| instruction_error(&stage.text, stage.line, error.to_string()))?,
            ),
            _ => self.request.platform.clone(),
        };
        if name.is_empty() {
            let reason = format!("base name ({}) should not be blank", stage.base);
            return Err(instruction_error(&stage.text, stage.line, reason));
        }
        if let Some(state) =
            plan::find_stage(self.file, &name, index).and_then(|index| self.stages.states.get(&index))
        {
            return Ok(state.derive());
        }
        if name == SCRATCH {
            return Ok(StageState::scratch(platform.unwrap_or_else(Platform::host)));
        }
        self.image_state(&name, platform.as_ref()).await
    }

    /// Returns the state of an image, which is pulled if it is missing.
    async fn image_state(&self, name: &str, platform: Option<&Platform>) -> Result<StageState, Error> {
        let image = match self.builder.images.find(name) {
            Some(image)
                if !self.request.pull
                    && platform.is_none_or(|platform| platform.can_run(&image.platform)) =>
            {
                image
            }
            Some(_) | None => {
                let reference = name.parse::<Reference>().map_err(image::Error::from)?;
                self.base_image(&reference, platform).await?
            }
        };
        let images = &self.builder.images;
        let layers: Option<Vec<_>> =
            image.diff_ids.iter().map(|diff_id| images.pin_layer(*diff_id)).collect();
        let layers = layers.ok_or_else(|| image::Error::NoSuchImage(name.to_owned()))?;
        Ok(StageState::from_image(&image, layers))
    }

    async fn base_image(&self, name: &Reference, platform: Option<&Platform>) -> Result<Image, Error> {
        let (sender, mut progress) = mpsc::channel(PROGRESS_MAX);
        let reporter = ProgressReporter::new(sender);
        let auth = self.request.credentials.get(name.registry());
        let pull = async {
            let pulled = self.builder.images.pull(name, auth, platform, &reporter).await;
            drop(reporter);
            pulled
        };
        let forward = async {
            while let Some(line) = progress.recv().await {
                if send(self.output, Output::Pull(line)).await.is_err() {
                    break;
                }
            }
        };
        let (image, ()) = tokio::join!(pull, forward);
        Ok(image?)
    }

    async fn execute(
        &self,
        stage: usize,
        instruction: &Instruction,
        state: &mut StageState,
        scope: &mut Scope,
    ) -> Result<(), Error> {
        let instruction = expand(instruction, scope, self.file.escape)?;
        let failed = |reason: String| instruction_error(&instruction.text, instruction.line, reason);
        match &instruction.kind {
            InstructionKind::Run(run) => return self.run(stage, &instruction, run, state, scope).await,
            InstructionKind::Copy(copy) => {
                return self.copy(stage, &instruction, copy, CopyKind::Copy, state).await;
            }
            InstructionKind::Add(copy) => {
                return self.copy(stage, &instruction, copy, CopyKind::Add, state).await;
            }
            InstructionKind::Arg(_) => declare(&instruction, scope),
            InstructionKind::Env(pairs) => pairs.iter().for_each(|(name, value)| scope.set_env(name, value)),
            InstructionKind::Maintainer(author) => state.set_author(author),
            _ => {}
        }
        state.config.apply(&instruction.kind).map_err(|error| failed(error.to_string()))?;
        if matches!(instruction.kind, InstructionKind::WorkDir(_)) {
            return self.create_working_dir(&instruction, state).await;
        }
        state.add_config_step(&instruction.text);
        Ok(())
    }

    async fn run(
        &self,
        stage: usize,
        instruction: &Instruction,
        run: &Run,
        state: &mut StageState,
        scope: &Scope,
    ) -> Result<(), Error> {
        let mounts = self.mounts(stage, instruction, run, &state.config.config.working_dir).await?;
        let step = RunStep::new(run, state, scope, self.request, mounts);
        let (key, created_by) = (step.key(state), step.created_by(scope));
        let result = match self.cached(key).await? {
            Some(result) => result,
            None => {
                let Builder { images, caches, .. } = self.builder;
                let _locks = step.lock_caches(caches).await.map_err(|error| {
                    let reason = format!("open the cache directories: {error}");
                    instruction_error(&instruction.text, instruction.line, reason)
                })?;
                let result =
                    step.execute(self.containers, state, self.request, &self.context, self.output).await?;
                images.cache_step(key, &result);
                result
            }
        };
        state.add_step(&created_by, key, result);
        Ok(())
    }

    async fn mounts(
        &self,
        stage: usize,
        instruction: &Instruction,
        run: &Run,
        working_dir: &str,
    ) -> Result<Vec<StepMount>, Error> {
        let mut mounts = Vec::new();
        for options in &run.mounts {
            let image = match mount::source_stage(options) {
                Some(name) => {
                    let source = self.source_state(stage, name).await?;
                    Some(self.builder.images.stage(&source.files(), source.layers.clone())?)
                }
                None => None,
            };
            let (options, working_dir) = (options.clone(), working_dir.to_owned());
            let (context, caches) = (self.context.clone(), self.builder.caches.clone());
            let prepare = move || mount::prepare(&options, &working_dir, &context, image, &caches);
            let prepared = run_blocking(prepare).await?;
            mounts.push(
                prepared.map_err(|reason| instruction_error(&instruction.text, instruction.line, reason))?,
            );
        }
        Ok(mounts)
    }

    /// Returns the result of an equal step before.
    async fn cached(&self, key: Digest) -> Result<Option<CachedStep>, Error> {
        if self.request.no_cache {
            return Ok(None);
        }
        let cached = self.builder.images.cached_step(key).or_else(|| self.imported.get(&key).cloned());
        if cached.is_some() {
            self.print(" ---> Using cache\n".to_owned()).await?;
        }
        Ok(cached)
    }

    /// Returns the stage or image that `--from` names.
    async fn source_state(&self, stage: usize, name: &str) -> Result<StageState, Error> {
        let earlier =
            plan::find_stage(self.file, name, stage).and_then(|index| self.stages.states.get(&index));
        match earlier {
            Some(state) => Ok(state.clone()),
            None => self.image_state(name, self.request.platform.as_ref()).await,
        }
    }

    async fn copy(
        &self,
        stage: usize,
        instruction: &Instruction,
        copy: &Copy,
        kind: CopyKind,
        state: &mut StageState,
    ) -> Result<(), Error> {
        let failed = |reason: String| instruction_error(&instruction.text, instruction.line, reason);
        let downloads = match kind {
            CopyKind::Copy => Vec::new(),
            CopyKind::Add => {
                let downloaded = download_sources(copy, &self.builder.images, self.context.directory()).await;
                downloaded.map_err(&failed)?
            }
        };
        // The files of another stage are in a container of their own as long as they are copied.
        let (_container, source) = match &copy.from {
            Some(name) => {
                let source = self.source_state(stage, name).await?;
                let container = self.containers.create_for_files(&source).await?;
                let rootfs = container.open_rootfs().await?;
                (Some(container), CopySource::Stage(Arc::new(rootfs)))
            }
            None => (None, CopySource::Context(self.context.clone())),
        };
        let (arguments, working_dir) = (copy.clone(), state.config.config.working_dir.clone());
        let files = source.clone();
        let step =
            run_blocking(move || CopyStep::prepare(&arguments, kind, files.root(), downloads, &working_dir));
        let step = step.await?.map_err(&failed)?;
        let (key, created) = (cache_key::step(state, &step.inputs), state.created.max(step.newest));
        let result = match self.cached(key).await? {
            Some(result) => result,
            None => {
                let change = move |target: &Root| step.execute(source.root(), target);
                self.change_files(state, key, created, change).await?.map_err(&failed)?
            }
        };
        state.add_step(&instruction.text, key, result);
        Ok(())
    }

    /// Creates the directory of a `WORKDIR` if the image lacks it.
    async fn create_working_dir(
        &self,
        instruction: &Instruction,
        state: &mut StageState,
    ) -> Result<(), Error> {
        let config = &state.config.config;
        let (path, user) = (PathBuf::from(&config.working_dir), config.user.clone());
        let key = cache_key::step(state, &json!({ "working_dir": path, "user": user }));
        let result = match self.cached(key).await? {
            Some(result) => result,
            None => {
                let create = move |target: &Root| {
                    let owner = owner::resolve(if user.is_empty() { "0" } else { &user }, target)?;
                    target.create_directories(&path, owner).map_err(|error| error.to_string())
                };
                let created = self.change_files(state, key, state.created, create).await?;
                created.map_err(|reason| instruction_error(&instruction.text, instruction.line, reason))?
            }
        };
        state.add_step(&instruction.text, key, result);
        Ok(())
    }

    /// Changes the files of a stage without a process, and caches the result. The inner error is that of `change`.
    async fn change_files(
        &self,
        state: &StageState,
        key: Digest,
        created: i64,
        change: impl FnOnce(&Root) -> Result<(), String> + Send + 'static,
    ) -> Result<Result<CachedStep, String>, Error> {
        let container = self.containers.create_for_files(state).await?;
        let rootfs = container.open_rootfs().await?;
        let (changed, rootfs) = run_blocking(move || (change(&rootfs.root), rootfs)).await?;
        rootfs.close().await;
        if let Err(reason) = changed {
            return Ok(Err(reason));
        }
        let layer = self.containers.engine.take_layer(&container.id, created).await?;
        let result = CachedStep { layer, created };
        self.builder.images.cache_step(key, &result);
        Ok(Ok(result))
    }

    /// Adds the image of the target stage to the store.
    async fn finish(&mut self, target: usize, scope: &Scope) -> Result<Image, Error> {
        let mut state = self.stages.states.remove(&target).ok_or(Error::Canceled)?;
        state.config.config.labels.extend(self.request.labels.clone());
        let unused = scope.unused_build_args();
        if !unused.is_empty() {
            self.print(format!(
                "[Warning] One or more build-args [{}] were not consumed\n",
                unused.join(" ")
            ))
            .await?;
        }
        let image = self.builder.images.add_image(&state.content(), self.request.names.clone()).await?;
        send(self.output, Output::Image(image.id)).await?;
        self.print(format!("Successfully built {}\n", image.id.short())).await?;
        for name in &self.request.names {
            self.print(format!("Successfully tagged {}\n", name.familiar())).await?;
        }
        Ok(image)
    }
}

fn instruction_error(instruction: &str, line: usize, reason: String) -> Error {
    Error::Instruction { instruction: instruction.to_owned(), line, reason }
}

fn expand(instruction: &Instruction, scope: &Scope, escape: char) -> Result<Instruction, Error> {
    let line = instruction.line;
    Ok(instruction.expand(scope, escape).map_err(|kind| dockerfile::Error { line, kind })?)
}

fn declare(instruction: &Instruction, scope: &mut Scope) {
    if let InstructionKind::Arg(args) = &instruction.kind {
        args.iter().for_each(|arg: &Arg| scope.declare(arg));
    }
}

pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => Ok(result),
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_canceled) => Err(Error::Canceled),
        },
    }
}
