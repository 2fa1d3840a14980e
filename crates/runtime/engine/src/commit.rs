//! Images made from containers (`docker commit`, steps of builds).

use container_config::spec::merge_image_config;
use engine_json::container::Config;
use image::{HistoryEntry, Image, ImageConfig, ImageContent, LayerTransfer, PinnedLayer, Reference};

use crate::events::Action;
use crate::{ContainerId, Engine, Error};
use engine_json::Time;

/// The options of [`Engine::commit`].
#[derive(Debug, Clone, Default)]
pub struct CommitOptions {
    pub name: Option<Reference>,
    /// Settings that replace those of the container, as its settings replace those of its image.
    pub config: Config,
    pub author: String,
    pub comment: String,
    /// Dockerfile instructions that change the configuration.
    pub changes: Vec<String>,
    /// Whether a running container is paused meanwhile, so that its files fit together.
    pub pause: bool,
}

impl Engine {
    /// Creates an image from the files and the configuration of a container.
    pub async fn commit(&self, name: &str, options: CommitOptions) -> Result<Image, Error> {
        let name = name.to_owned();
        self.run_to_completion(|engine| async move { engine.commit_inner(&name, options).await }).await
    }

    async fn commit_inner(&self, name: &str, options: CommitOptions) -> Result<Image, Error> {
        let entry = self.entry(name)?;
        let record = entry.record().clone();
        let parent = self.find_image(&record.image_id)?;
        let mut config = image_config(&record.config);
        if options.config != Config::default() {
            let on_build =
                if options.config.on_build.is_empty() { &config.on_build } else { &options.config.on_build };
            let changed = Config { on_build: on_build.clone(), ..options.config };
            config = image_config(&merge_image_config(changed, &config)?);
        }
        config.apply_changes(&options.changes).map_err(|error| Error::invalid(error.to_string()))?;

        let is_paused_here = options.pause
            && entry.lifecycle().state.is_alive()
            && self.containers().pause(&entry.id).await.is_ok();
        let layer = self.copy_layer(&entry.id).await;
        if is_paused_here {
            self.containers().unpause(&entry.id).await?;
        }
        let layer = layer?;

        let created = Time::now().to_string();
        let command: Vec<&str> = record
            .config
            .entrypoint
            .iter()
            .flatten()
            .chain(record.config.cmd.iter().flatten())
            .map(String::as_str)
            .collect();
        let history = HistoryEntry {
            created: created.clone(),
            created_by: command.join(" "),
            author: options.author.clone(),
            comment: options.comment.clone(),
            empty_layer: layer.is_none(),
        };
        let content = ImageContent {
            platform: parent.platform.clone(),
            created,
            author: options.author,
            comment: options.comment,
            config,
            diff_ids: parent
                .diff_ids
                .iter()
                .copied()
                .chain(layer.iter().map(|layer| layer.diff_id))
                .collect(),
            history: parent.history.iter().cloned().chain([history]).collect(),
        };
        let image = self.images().add_image(&content, options.name.into_iter().collect()).await;
        let image = image.map_err(|error| Error::internal(&error))?;
        self.publish_event(&entry, Action::Commit, [("comment", content.comment)]);
        Ok(image)
    }

    async fn copy_layer(&self, id: &ContainerId) -> Result<Option<PinnedLayer>, Error> {
        let upper = self.containers().writable_layer(id).await?;
        let layer = self.images().add_layer(&upper, LayerTransfer::Copy).await;
        layer.map_err(|error| Error::internal(&error))
    }

    /// Moves the files that an exited container has changed into a layer. The container can only be removed afterwards.
    pub async fn take_layer(&self, id: &str) -> Result<Option<PinnedLayer>, Error> {
        let upper = self.containers().writable_layer(id).await?;
        self.images().add_layer(&upper, LayerTransfer::Move).await.map_err(|error| Error::internal(&error))
    }
}

/// Returns the configuration of a container as that of an image.
fn image_config(config: &Config) -> ImageConfig {
    let healthcheck = config.healthcheck.clone().map(|check| {
        let engine_json::Healthcheck { test, interval, timeout, start_period, start_interval, retries } =
            check;
        image::Healthcheck { test, interval, timeout, start_period, start_interval, retries }
    });
    ImageConfig {
        user: config.user.clone(),
        exposed_ports: config.exposed_ports.keys().cloned().collect(),
        env: config.env.clone(),
        entrypoint: config.entrypoint.clone(),
        cmd: config.cmd.clone(),
        volumes: config.volumes.keys().cloned().collect(),
        working_dir: config.working_dir.clone(),
        labels: config.labels.clone(),
        stop_signal: config.stop_signal.clone(),
        shell: config.shell.clone(),
        on_build: config.on_build.clone(),
        healthcheck,
    }
}
