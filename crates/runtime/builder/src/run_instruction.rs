//! `RUN` as a step of a stage, and its use of cache mounts.

use std::path::PathBuf;

use dockerfile::{InstructionKind, Run};

use crate::Error;
use crate::error::instruction_error;
use crate::execution::StageExecution;
use crate::mount::StepMount;
use crate::mount_options::MountSpec;
use crate::plan::Step;
use crate::progress::StepId;
use crate::run::{self, RunStep};
use crate::stage::StepResult;

impl StageExecution<'_> {
    /// Returns the command for the history, preceded by the arguments that it has.
    pub(crate) fn run_history(&self, run: &Run) -> String {
        let (args, words) =
            (self.scope.run_args(), run::words(run, &self.state.config.config.shell).join(" "));
        if args.is_empty() { words } else { format!("|{} {} {words}", args.len(), args.join(" ")) }
    }

    /// Returns the result of a `RUN`, and the directories of its cache mounts.
    pub(crate) async fn run_command(
        &self,
        id: StepId,
        step: &Step,
        run: &Run,
    ) -> Result<(StepResult, Vec<PathBuf>), Error> {
        let (run, caches) = (self.prepare_run(step, run).await?, &self.build.builder.caches);
        let paths: Vec<PathBuf> = run.caches.iter().map(|directory| directory.path.clone()).collect();
        let execute = async {
            let locks = caches.lock(&run.caches).await;
            // Before the step, since one that fails has written too.
            caches.history().record(&paths, &self.state.steps);
            run.execute(self, id, locks).await
        };
        match self.cached_or(run.key, Box::pin(execute)).await {
            Ok(result) => Ok((result, paths)),
            Err(error @ (Error::CommandFailed { .. } | Error::OutOfMemory { .. } | Error::Canceled)) => {
                Err(error)
            }
            Err(error) => Err(instruction_error(&step.instruction, error)),
        }
    }

    async fn prepare_run(&self, step: &Step, run: &Run) -> Result<RunStep, Error> {
        let mounts = self.resolve_mounts(step, |_| true).await?;
        RunStep::new(run, &self.state, &self.scope, self.build, mounts)
    }

    async fn resolve_mounts(
        &self,
        step: &Step,
        is_selected: fn(&MountSpec) -> bool,
    ) -> Result<Vec<StepMount>, Error> {
        let mut mounts = Vec::new();
        for (spec, input) in &step.mounts {
            if is_selected(spec) {
                let mount = self.resolve_mount(spec, input.as_ref()).await;
                mounts.extend(mount.map_err(|error| instruction_error(&step.instruction, error))?);
            }
        }
        Ok(mounts)
    }

    /// Empties the cache mounts of a step if the request says so. Returns the position of the first earlier step that has to
    /// be repeated for them.
    pub(crate) async fn prepare_caches(&self, step: &Step) -> Result<Option<usize>, Error> {
        let InstructionKind::Run(run) = &step.instruction.kind else { return Ok(None) };
        let mounts = self.resolve_mounts(step, |spec| matches!(spec, MountSpec::Cache(_))).await?;
        let paths: Vec<PathBuf> = mounts.into_iter().filter_map(|mount| Some(mount.cache?.path)).collect();
        if self.planned.ignores_cache {
            self.empty_caches(&paths).await?;
        }
        let first = self.build.builder.caches.history().first_outdated(&paths, &self.state.steps);
        if first.is_some() && self.find_cached(self.prepare_run(step, run).await?.key).await.is_some() {
            return Ok(None);
        }
        Ok(first)
    }

    /// Empties cache mounts, each once in a build.
    async fn empty_caches(&self, paths: &[PathBuf]) -> Result<(), Error> {
        for path in paths {
            // Other stages wait, so that nothing that they write is removed.
            let mut emptied = self.execution.emptied_caches.lock().await;
            if !emptied.contains(path) {
                self.build.builder.caches.clone().remove(path.clone()).await?;
                emptied.insert(path.clone());
            }
        }
        Ok(())
    }
}
