//! Execution of a plan. Stages run concurrently, and a step waits for the stages that it reads.
//!
//! If cached steps do not fit a cache mount, all stages start again, so that each has one result in a build.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use archive::Root;
use dockerfile::{Instruction, InstructionKind, Scope};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use image::{CachedStep, Digest, PinnedLayer};
use jiff::Timestamp;
use serde_json::json;
use tokio::sync::{Mutex, SetOnce};

use crate::build::{Build, run_blocking};
use crate::copy::CopyKind;
use crate::error::instruction_error;
use crate::files::{BuildContext, InputFiles};
use crate::limits::{StageBudget, encode_config};
use crate::plan::{Directory, Input, Plan, PlannedStage, Rootfs, Step, define_variables};
use crate::progress::{ClassicEvent, Event, Outcome, StepId};
use crate::stage::{Origin, StageState, StepResult};
use crate::{Error, cache_key, owner};

const CONCURRENT_STAGES_MAX: usize = 16;

/// The keys of steps whose results must not be used.
type OutdatedKeys = Vec<Digest>;

/// The execution of all stages.
pub(crate) struct Execution<'a> {
    pub(crate) build: &'a Build<'a>,
    plan: &'a Plan,
    directories: BTreeMap<Directory, Arc<BuildContext>>,
    /// The steps of the images given by `--cache-from`.
    imported: HashMap<Digest, CachedStep>,
    results: BTreeMap<usize, SetOnce<Arc<StageState>>>,
    budget: StageBudget,
    /// The results of the steps that this build has executed; `None` for those that it has to execute again.
    own_steps: Mutex<HashMap<Digest, Option<CachedStep>>>,
    /// The cache mounts that `--no-cache` has emptied.
    pub(crate) emptied_caches: Mutex<BTreeSet<PathBuf>>,
}

impl<'a> Execution<'a> {
    pub(crate) fn new(
        build: &'a Build<'a>,
        plan: &'a Plan,
        directories: BTreeMap<Directory, Arc<BuildContext>>,
        imported: HashMap<Digest, CachedStep>,
    ) -> Self {
        let (results, budget, own_steps, emptied_caches) = Default::default();
        Self { build, plan, directories, imported, results, budget, own_steps, emptied_caches }
    }

    /// Returns the result of the target stage, or `None` if it has to be called again. The first error cancels all stages.
    pub(crate) async fn run(&mut self) -> Result<Option<StageState>, Error> {
        self.results = self.plan.stages.keys().map(|index| (*index, SetOnce::new())).collect();
        self.budget = StageBudget::default();
        if let ControlFlow::Break(outdated) = self.run_stages().await? {
            self.own_steps.get_mut().extend(outdated.into_iter().map(|key| (key, None)));
            return Ok(None);
        }
        Ok(Some(StageState::clone(self.results[&self.plan.target].wait().await)))
    }

    async fn run_stages(&self) -> Result<ControlFlow<OutdatedKeys>, Error> {
        let (mut pending, mut running) = (self.plan.stages.iter(), FuturesUnordered::new());
        loop {
            // Stages start in their order, so the first that is running waits for no other.
            while running.len() < CONCURRENT_STAGES_MAX
                && let Some((index, stage)) = pending.next()
            {
                running.push(self.run_stage(*index, stage));
            }
            match running.next().await.transpose()? {
                Some(ControlFlow::Continue(())) => {}
                end => return Ok(end.unwrap_or(ControlFlow::Continue(()))),
            }
        }
    }

    async fn run_stage(
        &self,
        index: usize,
        planned: &PlannedStage,
    ) -> Result<ControlFlow<OutdatedKeys>, Error> {
        let stage = StageExecution::new(self, index, planned, &*self.rootfs(&planned.base).await);
        let state = match stage.run().await? {
            ControlFlow::Continue(state) => state,
            ControlFlow::Break(outdated) => return Ok(ControlFlow::Break(outdated)),
        };
        self.budget.deduct(encode_config(&state)?.len())?;
        self.budget.deduct_args(&state.args)?;
        let _is_first = self.results[&index].set(Arc::new(state));
        Ok(ControlFlow::Continue(()))
    }

    async fn rootfs(&self, rootfs: &Rootfs) -> Arc<StageState> {
        Arc::clone(match rootfs {
            Rootfs::Stage(index) => self.results[index].wait().await,
            Rootfs::Image(name) => &self.plan.images[name],
            Rootfs::Ready(state) => state,
        })
    }

    /// Waits for the files of an input.
    pub(crate) async fn input(&self, input: &Input) -> InputFiles {
        match input {
            Input::Directory(directory) => InputFiles::Context(self.directories[directory].clone()),
            Input::Rootfs(rootfs) => InputFiles::Stage(self.rootfs(rootfs).await),
        }
    }
}

/// The execution of one stage.
pub(crate) struct StageExecution<'a> {
    pub(crate) execution: &'a Execution<'a>,
    pub(crate) build: &'a Build<'a>,
    index: usize,
    pub(crate) planned: &'a PlannedStage,
    pub(crate) state: StageState,
    pub(crate) scope: Scope,
    /// The number of steps in the progress, and of those that have begun.
    steps: usize,
    begun: usize,
}

impl<'a> StageExecution<'a> {
    fn new(execution: &'a Execution<'a>, index: usize, planned: &'a PlannedStage, base: &StageState) -> Self {
        let (build, mut state) = (execution.build, base.derive());
        state.config.config.on_build.clear();
        state.cache_stack = build.request.restriction.as_ref().map(|restriction| restriction.stack.clone());
        let mut scope = Scope::new(build.request.build_args.clone(), BTreeMap::new());
        scope.enter_stage(&state.config.config.env);
        scope.inherit_args(&state.args);
        let steps = 1 + planned.steps.iter().filter(|step| changes_files(&step.instruction)).count();
        Self { execution, build, index, planned, state, scope, steps, begun: 0 }
    }

    async fn run(mut self) -> Result<ControlFlow<OutdatedKeys, StageState>, Error> {
        let (planned, progress) = (self.planned, &self.build.progress);
        self.report(ClassicEvent::Instruction(planned.text.clone())).await?;
        progress.finish(self.start(&planned.text).await?, Ok(())).await?;
        self.report_image().await?;
        if planned.triggers > 0 {
            self.report(ClassicEvent::Triggers(planned.triggers)).await?;
        }
        for (position, step) in planned.steps.iter().enumerate() {
            let is_trigger = position < planned.triggers;
            if !is_trigger {
                self.report(ClassicEvent::Instruction(step.instruction.text.clone())).await?;
            }
            if let Some(first) = self.prepare_caches(step).await? {
                return Ok(ControlFlow::Break(
                    self.state.steps[first..].iter().map(|step| step.key).collect(),
                ));
            }
            self.execute(step).await?;
            if is_trigger {
                encode_config(&self.state)?;
            } else {
                self.report_image().await?;
            }
        }
        self.state.args = self.scope.stage_args().clone();
        self.report(ClassicEvent::StageFinished).await?;
        Ok(ControlFlow::Continue(self.state))
    }

    pub(crate) async fn report(&self, event: ClassicEvent) -> Result<(), Error> {
        self.build.progress.send(Event::Classic { stage: self.index, event }).await
    }

    async fn start(&mut self, text: &str) -> Result<StepId, Error> {
        self.begun += 1;
        let position = format!("{} {}/{}", self.planned.label, self.begun, self.steps);
        self.build.progress.start(format!("[{}] {text}", position.trim_start())).await
    }

    /// Reports the ID that the image would have now. Fails if its configuration is too large.
    async fn report_image(&self) -> Result<(), Error> {
        let id = Digest::of(&encode_config(&self.state)?);
        self.report(ClassicEvent::IntermediateImage(id)).await
    }

    async fn execute(&mut self, step: &Step) -> Result<(), Error> {
        let instruction = &step.instruction;
        if !changes_files(instruction) {
            self.configure(instruction)?;
            let key = cache_key::config_step(&self.state, &instruction.text);
            let result = self.cached_or(key, Box::pin(async { Ok(None) })).await?;
            self.state.add_config_step(&instruction.text, key, result.step.created);
            return Ok(());
        }
        // The duration of a step does not include that of other stages.
        for input in step.inputs().collect::<Vec<_>>() {
            self.execution.input(input).await;
        }
        let id = self.start(&instruction.text).await?;
        self.report(ClassicEvent::Step(id)).await?;
        match self.execute_file_step(id, step).await {
            Ok(Outcome::Cached) => {
                self.build.progress.send(Event::Finished { step: id, outcome: Outcome::Cached }).await
            }
            result => self.build.progress.finish(id, result.map(drop)).await,
        }
    }

    async fn execute_file_step(&mut self, id: StepId, step: &Step) -> Result<Outcome, Error> {
        let instruction = &step.instruction;
        let (mut created_by, mut caches) = (instruction.text.clone(), Vec::new());
        let result = match (&instruction.kind, &step.input) {
            (InstructionKind::Run(run), _) => {
                created_by = self.run_history(run);
                let (result, used) = self.run_command(id, step, run).await?;
                caches = used;
                result
            }
            (InstructionKind::Copy(copy), Some(input)) => {
                self.copy(instruction, copy, CopyKind::Copy, input).await?
            }
            (InstructionKind::Add(copy), Some(input)) => {
                self.copy(instruction, copy, CopyKind::Add, input).await?
            }
            _ => {
                self.configure(instruction)?;
                self.create_working_dir(instruction).await?
            }
        };
        let is_cached = result.origin != Origin::Execution;
        self.state.add_step(&instruction.text, &created_by, result, caches.clone());
        if is_cached {
            return Ok(Outcome::Cached);
        }
        self.build.builder.caches.history().record(&caches, &self.state.steps);
        Ok(Outcome::Executed)
    }

    fn configure(&mut self, instruction: &Instruction) -> Result<(), Error> {
        define_variables(&instruction.kind, &mut self.scope);
        if let InstructionKind::Maintainer(author) = &instruction.kind {
            self.state.set_author(author);
        }
        self.state.config.apply(&instruction.kind).map_err(|error| instruction_error(instruction, error))
    }

    pub(crate) async fn find_cached(&self, key: Digest) -> Option<StepResult> {
        if let Some(own) = self.execution.own_steps.lock().await.get(&key) {
            return own.clone().map(|step| StepResult { key, step, origin: Origin::ThisBuild });
        }
        if self.planned.ignores_cache {
            return None;
        }
        // Imported steps come first: the keys of those that follow depend on their layers.
        let step = self
            .execution
            .imported
            .get(&key)
            .cloned()
            .or_else(|| self.build.builder.images.cached_step(key))?;
        Some(StepResult { key, step, origin: Origin::Cache })
    }

    /// Returns the result of an equal step before, and reports that.
    pub(crate) async fn cached(&self, key: Digest) -> Result<Option<StepResult>, Error> {
        let result = self.find_cached(key).await;
        if result.is_some() {
            self.report(ClassicEvent::CacheHit).await?;
        }
        Ok(result)
    }

    /// Returns the result of an equal step before, or executes the step and caches its layer.
    pub(crate) async fn cached_or(
        &self,
        key: Digest,
        execute: BoxFuture<'_, Result<Option<PinnedLayer>, Error>>,
    ) -> Result<StepResult, Error> {
        let builder = self.build.builder;
        let _lock = if self.planned.ignores_cache { None } else { Some(builder.steps.lock(key).await) };
        if let Some(result) = self.cached(key).await? {
            return Ok(result);
        }
        let step = CachedStep { layer: execute.await?, created: Timestamp::now().as_second() };
        builder.images.cache_step(key, &step);
        builder.caches.history().record_execution(key);
        self.execution.own_steps.lock().await.insert(key, Some(step.clone()));
        Ok(StepResult { key, step, origin: Origin::Execution })
    }

    /// Creates the directory of a `WORKDIR` if the image lacks it.
    async fn create_working_dir(&self, instruction: &Instruction) -> Result<StepResult, Error> {
        let config = &self.state.config.config;
        let (path, user) = (PathBuf::from(&config.working_dir), config.user.clone());
        let key = cache_key::step(&self.state, &json!({ "working_dir": path, "user": user }));
        let instruction = instruction.clone();
        let create = move |target: &Root| {
            let owner = owner::resolve(if user.is_empty() { "0" } else { &user }, target);
            let owner = owner.map_err(|error| instruction_error(&instruction, error))?;
            target.create_directories(&path, owner).map_err(|error| instruction_error(&instruction, error))
        };
        self.cached_or(key, Box::pin(self.change_files(create))).await
    }

    /// Changes the files of the stage without a process, and returns the layer with the changes.
    pub(crate) async fn change_files(
        &self,
        change: impl FnOnce(&Root) -> Result<(), Error> + Send + 'static,
    ) -> Result<Option<PinnedLayer>, Error> {
        let containers = &self.build.containers;
        let container = containers.create_for_files(&self.state).await?;
        let rootfs = container.open_rootfs().await?;
        let (changed, rootfs) = run_blocking(move || (change(&rootfs.root), rootfs)).await?;
        rootfs.close().await;
        changed?;
        Ok(containers.engine.take_layer(&container.id).await?)
    }
}

fn changes_files(instruction: &Instruction) -> bool {
    use InstructionKind::{Add, Copy, Run, WorkDir};
    matches!(instruction.kind, Run(_) | Copy(_) | Add(_) | WorkDir(_))
}
