//! The state of a build stage between two instructions.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use image::{
    CachedStep, ConfigBuilder, Digest, HistoryEntry, Image, ImageConfig, ImageContent, ImageStore,
    PinnedLayer, Platform, StagedImage,
};
use jiff::Timestamp;
use serde_json::json;

use crate::mount_history::PastStep;

/// Precedes the key of the build cache in the comment of a history entry.
pub const CACHE_KEY_PREFIX: &str = "cache-key ";
/// Docker's default, which images get explicitly. Instructions such as `ENV PATH=/x:$PATH` then extend it.
const DEFAULT_PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A step that has succeeded.
pub(crate) struct StepResult {
    pub(crate) key: Digest,
    pub(crate) step: CachedStep,
    pub(crate) origin: Origin,
}

/// Where the result of a step comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Execution,
    /// An equal step that this build has executed before.
    ThisBuild,
    Cache,
}

/// The files and the configuration of a stage.
#[derive(Debug, Clone)]
pub(crate) struct StageState {
    pub(crate) config: ConfigBuilder,
    /// From the lowest to the topmost.
    pub(crate) layers: Vec<PinnedLayer>,
    pub(crate) platform: Platform,
    /// The build arguments at the end of the stage.
    pub(crate) args: BTreeMap<String, String>,
    history: Vec<HistoryEntry>,
    author: String,
    /// The time of the latest step, in seconds since 1970. It is the time of the image.
    created: i64,
    /// The steps that could change files, also those of the stages that this one is based on.
    pub(crate) steps: Vec<Arc<PastStep>>,
    /// The numbers of layers and of history entries that come from the base image.
    base_layers: usize,
    base_history: usize,
    /// The stack whose caches the next steps use; `None` for those of administrators.
    pub(crate) cache_stack: Option<String>,
}

impl StageState {
    /// Returns the state of `FROM scratch`.
    pub(crate) fn scratch(platform: Platform) -> Self {
        Self {
            config: with_path(ImageConfig::default()),
            layers: Vec::new(),
            platform,
            args: BTreeMap::new(),
            history: Vec::new(),
            author: String::new(),
            created: 0,
            steps: Vec::new(),
            base_layers: 0,
            base_history: 0,
            cache_stack: None,
        }
    }

    /// Returns the state on top of an image, whose layers are pinned.
    pub(crate) fn from_image(image: &Image, layers: Vec<PinnedLayer>) -> Self {
        Self {
            config: with_path(image.config.clone()),
            layers,
            platform: image.platform.clone(),
            args: BTreeMap::new(),
            history: image.history.clone(),
            author: image.author.clone(),
            created: parse_time(&image.created),
            steps: Vec::new(),
            base_layers: image.diff_ids.len(),
            base_history: image.history.len(),
            cache_stack: None,
        }
    }

    /// Returns the state for another stage that is based on this one.
    pub(crate) fn derive(&self) -> Self {
        Self { config: ConfigBuilder::new(self.config.config.clone()), ..self.clone() }
    }

    pub(crate) fn set_author(&mut self, author: &str) {
        author.clone_into(&mut self.author);
    }

    /// Adds the result of a step that can change files.
    pub(crate) fn add_step(
        &mut self,
        text: &str,
        created_by: &str,
        result: StepResult,
        caches: Vec<PathBuf>,
    ) {
        let StepResult { key, step, origin } = result;
        self.add_history(created_by, key, &step);
        let base = self.layers[..self.base_layers].last().map(|layer| layer.diff_id);
        let text = Digest::of(json!([base, text]).to_string().as_bytes());
        let previous = self.steps.iter().rfind(|step| step.instruction.0 == text);
        let instruction = (text, previous.map_or(0, |step| step.instruction.1 + 1));
        let layer = step.layer.as_ref().filter(|layer| layer.size_bytes > 0).map(|layer| layer.diff_id);
        self.steps.push(Arc::new(PastStep {
            instruction,
            key,
            layer,
            caches,
            is_cached: origin == Origin::Cache,
        }));
        self.layers.extend(step.layer);
    }

    /// Adds a step that changed only the configuration.
    pub(crate) fn add_config_step(&mut self, created_by: &str, key: Digest, created: i64) {
        self.add_history(created_by, key, &CachedStep { layer: None, created });
    }

    fn add_history(&mut self, created_by: &str, key: Digest, step: &CachedStep) {
        let is_first = self.history.len() == self.base_history;
        self.created = if is_first { step.created } else { self.created.max(step.created) };
        self.history.push(HistoryEntry {
            created: format_time(step.created),
            created_by: created_by.to_owned(),
            author: self.author.clone(),
            // Other hosts can use the layers of the image for their builds (`--cache-from`).
            comment: format!("{CACHE_KEY_PREFIX}{key}"),
            empty_layer: step.layer.is_none(),
        });
    }

    /// Limits the times of the image and of its own steps, in seconds since 1970.
    pub(crate) fn clamp_history(&mut self, seconds: i64) {
        self.created = self.created.min(seconds);
        for entry in &mut self.history[self.base_history..] {
            entry.created = format_time(parse_time(&entry.created).min(seconds));
        }
    }

    pub(crate) fn remove_cache_keys(&mut self) {
        self.history[self.base_history..].iter_mut().for_each(|entry| entry.comment.clear());
    }

    /// Returns the layers that are not those of the base image.
    pub(crate) fn own_layers(&mut self) -> &mut [PinnedLayer] {
        &mut self.layers[self.base_layers..]
    }

    pub(crate) fn diff_ids(&self) -> Vec<Digest> {
        self.layers.iter().map(|layer| layer.diff_id).collect()
    }

    /// Returns the finished image.
    pub(crate) fn content(&self) -> ImageContent {
        ImageContent {
            platform: self.platform.clone(),
            created: format_time(self.created),
            author: self.author.clone(),
            comment: String::new(),
            config: self.config.config.clone(),
            diff_ids: self.diff_ids(),
            history: self.history.clone(),
        }
    }

    /// Returns an image with the same files and no configuration, for the containers of steps.
    pub(crate) fn stage_files(&self, images: &ImageStore) -> Result<StagedImage, image::Error> {
        let empty = Self::scratch(self.platform.clone()).content();
        let content = ImageContent { config: ImageConfig::default(), diff_ids: self.diff_ids(), ..empty };
        images.stage(&content, self.layers.clone())
    }
}

/// Returns the steps of an image that was built here or on another host: their keys, layers and times.
pub(crate) fn cached_steps(image: &Image) -> Vec<(Digest, Option<Digest>, i64)> {
    let mut diff_ids = image.diff_ids.iter().copied();
    let mut steps = Vec::new();
    for entry in &image.history {
        let diff_id = if entry.empty_layer { None } else { diff_ids.next() };
        let key = entry.comment.strip_prefix(CACHE_KEY_PREFIX).and_then(|key| key.parse().ok());
        steps.extend(key.map(|key| (key, diff_id, parse_time(&entry.created))));
    }
    steps
}

fn with_path(mut config: ImageConfig) -> ConfigBuilder {
    if !config.env.iter().any(|entry| entry.starts_with("PATH=")) {
        config.env.push(DEFAULT_PATH.to_owned());
    }
    ConfigBuilder::new(config)
}

fn parse_time(text: &str) -> i64 {
    text.parse().map_or(0, Timestamp::as_second).max(0)
}

fn format_time(seconds: i64) -> String {
    Timestamp::from_second(seconds).unwrap_or_default().to_string()
}
