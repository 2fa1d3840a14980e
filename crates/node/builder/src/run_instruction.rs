//! `RUN` as a step of a stage, and the consistency of its cache mounts.
//!
//! A step that leaves no files can only have written to its cache mounts, such as a compiler whose program the next step
//! copies out. The build cache does not have that result. Before a later step uses such a mount, the step is therefore
//! repeated if something else has written to the mount since, or has removed it.

use std::sync::Arc;

use dockerfile::Run;
use engine_json::Channel;
use image::PinnedLayer;

use crate::Error;
use crate::error::instruction_error;
use crate::execution::{StageExecution, StepResult};
use crate::plan::Step;
use crate::progress::{Event, StepId};
use crate::run::{self, RunStep};

/// The number of steps that a stage can repeat. Each keeps its environment in memory.
const CACHE_WRITERS_MAX: usize = 16;

impl StageExecution<'_> {
    /// Returns the command for the history, preceded by the arguments that it has.
    pub(crate) fn run_history(&self, run: &Run) -> String {
        let (args, words) =
            (self.scope.run_args(), run::words(run, &self.state.config.config.shell).join(" "));
        if args.is_empty() { words } else { format!("|{} {} {words}", args.len(), args.join(" ")) }
    }

    pub(crate) async fn run_command(
        &mut self,
        id: StepId,
        step: &Step,
        run: &Run,
    ) -> Result<StepResult, Error> {
        let with_line = |error| match error {
            Error::CommandFailed { .. } | Error::Canceled => error,
            error => instruction_error(&step.instruction, error),
        };
        let mut mounts = Vec::new();
        for (spec, input) in &step.mounts {
            mounts.extend(self.resolve_mount(spec, input.as_ref()).await.map_err(with_line)?);
        }
        let run = Arc::new(RunStep::new(run, &self.state, &self.scope, self.build, mounts)?);
        let result = self.cached_or(run.key, Box::pin(self.execute_with_caches(id, &run))).await;
        let result = result.map_err(with_line)?;

        let has_files = result.step.layer.as_ref().is_some_and(|layer| layer.size_bytes > 0);
        // Repeating an earlier step may undo what this one has written.
        let follows_writer = !self.writers_before(&run).is_empty();
        if !run.caches.is_empty() && (!has_files || follows_writer) {
            let writers = &mut self.state.cache_writers;
            writers.push(run);
            writers.drain(..writers.len().saturating_sub(CACHE_WRITERS_MAX));
        }
        Ok(result)
    }

    /// Returns the earlier steps whose results a step may read from cache mounts, also indirectly, in their order.
    fn writers_before<'a>(&'a self, step: &RunStep) -> Vec<&'a RunStep> {
        let mut writers: Vec<&RunStep> = Vec::new();
        for writer in self.state.cache_writers.iter().rev() {
            if writer.shares_cache_with(step) || writers.iter().any(|later| writer.shares_cache_with(later)) {
                writers.insert(0, writer);
            }
        }
        writers
    }

    async fn execute_with_caches(&self, id: StepId, step: &RunStep) -> Result<Option<PinnedLayer>, Error> {
        let caches = &self.build.builder.caches;
        if self.planned.ignores_cache {
            self.empty_caches(step).await?;
        }
        let mut steps = self.writers_before(step);
        steps.push(step);
        let directories: Vec<_> = steps.iter().flat_map(|step| step.caches.clone()).collect();
        let locks = Arc::new(caches.lock(&directories).await);
        let keys: Vec<_> = steps.iter().map(|step| step.key).collect();
        let last = steps.len() - 1;
        let first = steps[..last].iter().position(|writer| !caches.has_writer(&writer.caches, writer.key));
        let mut layer = None;
        for (position, step) in steps.into_iter().enumerate().skip(first.unwrap_or(last)) {
            if position < last {
                let bytes =
                    format!("repeating a step whose cache mount has changed: {}\n", step.command()).into();
                self.build.progress.send(Event::Log { step: id, channel: Channel::Stdout, bytes }).await?;
            }
            // A step that fails has written too.
            caches.set_writers(&step.caches, &keys[..position]);
            layer = step.execute(self, id, locks.clone()).await?;
            caches.set_writers(&step.caches, &keys[..=position]);
        }
        Ok(layer)
    }

    /// Empties the cache mounts of a step, once in a build.
    async fn empty_caches(&self, step: &RunStep) -> Result<(), Error> {
        for directory in &step.caches {
            // Other stages wait, so that nothing that they write is removed.
            let mut emptied = self.execution.emptied_caches.lock().await;
            if emptied.insert(directory.path.clone()) {
                self.build.builder.caches.clone().remove(directory.path.clone()).await?;
            }
        }
        Ok(())
    }
}
