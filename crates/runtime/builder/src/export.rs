//! The result of a build, and its export as an image or as files.

use std::sync::Arc;

use image::{Image, Reference};

use crate::stage::StageState;
use crate::{Builder, Error, ResultFiles};

/// The target stage of a finished build. Its layers are kept until the last clone is dropped.
#[derive(Debug, Clone)]
pub struct BuildResult {
    pub(crate) state: Arc<StageState>,
    source_date_epoch: Option<i64>,
}

impl BuildResult {
    pub(crate) fn new(mut state: StageState, source_date_epoch: Option<i64>) -> Self {
        // Other builds see it as an image, whose steps they cannot repeat.
        state.args.clear();
        state.steps.iter_mut().for_each(|step| Arc::make_mut(step).is_cached = false);
        Self { state: Arc::new(state), source_date_epoch }
    }

    /// Returns the value of the build argument `SOURCE_DATE_EPOCH`.
    pub fn source_date_epoch(&self) -> Option<i64> {
        self.source_date_epoch
    }
}

/// The times of an exported image. By default they are the real ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExportTimes {
    /// The latest time of the image and of its history, in seconds since 1970.
    pub source_date_epoch: Option<i64>,
    /// Whether it is also the latest time of files (`rewrite-timestamp`).
    pub rewrites_files: bool,
}

impl Builder {
    /// Returns a warning for each name of an exported image that the cluster has not learned of.
    pub fn tag_warnings(&self, names: &[Reference]) -> Vec<String> {
        names.iter().filter_map(|name| self.images.unpublished_warning(name)).collect()
    }

    /// Adds a result to the image store. What it has from its base image keeps its times.
    pub async fn export_image(
        &self,
        result: &BuildResult,
        names: Vec<Reference>,
        times: ExportTimes,
    ) -> Result<Image, Error> {
        let mut state = StageState::clone(&result.state);
        if let Some(seconds) = times.source_date_epoch {
            state.clamp_history(seconds);
            if times.rewrites_files {
                for layer in state.own_layers() {
                    *layer = self.images.clamp_file_times(layer.clone(), seconds).await?;
                }
                // They depend on the real times, and steps of other builds must not see the rewritten ones.
                state.remove_cache_keys();
            }
        }
        Ok(self.images.add_image(&state.content(), names).await?)
    }

    /// Opens the files of a result.
    pub async fn open_files(&self, result: &BuildResult) -> Result<ResultFiles, Error> {
        self.open_stage(&result.state).await
    }
}
