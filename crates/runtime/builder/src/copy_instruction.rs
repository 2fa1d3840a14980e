//! `COPY` and `ADD` as steps of a stage: fetching their sources, and their cache keys.

use archive::Root;
use dockerfile::{Copy, Instruction};
use image::Digest;
use serde_json::json;

use crate::build::run_blocking;
use crate::copy::{CopyKind, CopyStep};
use crate::error::instruction_error;
use crate::execution::StageExecution;
use crate::files::InputFiles;
use crate::plan::Input;
use crate::stage::StepResult;
use crate::{Error, cache_key};

impl StageExecution<'_> {
    pub(crate) async fn copy(
        &self,
        instruction: &Instruction,
        copy: &Copy,
        kind: CopyKind,
        input: &Input,
    ) -> Result<StepResult, Error> {
        let builder = self.build.builder;
        let input = self.execution.input(input).await;
        let source_key = self.source_key(copy, &input).filter(|_| kind == CopyKind::Copy);
        if let Some(key) = source_key.and_then(|key| builder.steps.content_key(key))
            && let Some(result) = self.cached(key).await?
        {
            return Ok(result);
        }
        let downloads = match kind {
            CopyKind::Copy => Vec::new(),
            CopyKind::Add => Box::pin(self.build.download_sources(copy))
                .await
                .map_err(|error| instruction_error(instruction, error))?,
        };
        let source = builder.open_input(&input).await?;
        // A named context is copied like the main one: its files belong to root.
        let from = copy.from.clone().filter(|_| matches!(input, InputFiles::Stage(_)));
        let (arguments, working_dir) =
            (Copy { from, ..copy.clone() }, self.state.config.config.working_dir.clone());
        let files = source.clone();
        let step =
            run_blocking(move || CopyStep::prepare(&arguments, kind, files.root(), downloads, &working_dir));
        let step = step.await?.map_err(|error| instruction_error(instruction, error))?;
        let key = cache_key::step(&self.state, &step.inputs);
        if let Some(source_key) = source_key {
            builder.steps.set_content_key(source_key, key);
        }
        let instruction = instruction.clone();
        let change = move |target: &Root| {
            step.execute(source.root(), target).map_err(|error| instruction_error(&instruction, error))
        };
        self.cached_or(key, Box::pin(self.change_files(change))).await
    }

    /// Returns a key that is known without reading the files, if their source has an identity. It is not stored.
    fn source_key(&self, copy: &Copy, input: &InputFiles) -> Option<Digest> {
        let source = match input {
            InputFiles::Stage(stage) => json!(stage.diff_ids()),
            InputFiles::Context(context) => json!(context.version?),
        };
        let working_dir = &self.state.config.config.working_dir;
        Some(cache_key::step(&self.state, &json!([source, format!("{copy:?}"), working_dir])))
    }
}
