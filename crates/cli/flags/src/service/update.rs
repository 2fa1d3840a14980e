//! The flags of `service update`.

use crate::env_file::Environment;
use crate::{Result, shell_words};
use clap::Args;
use engine_json::{NetworkAttachmentConfig, ServiceSpec};
use image_reference::familiar;

use super::edit::ListFlags;
use super::scalars::ScalarFlags;

/// The flags of `service update`.
#[derive(Debug, Args)]
pub struct UpdateFlags {
    /// The arguments of the command
    #[arg(long, value_name = "COMMAND")]
    args: Option<String>,
    /// The image
    #[arg(long)]
    image: Option<String>,
    /// Force an update even if no changes require it
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    edits: ListFlags,
    #[command(flatten)]
    scalars: ScalarFlags,
}

impl UpdateFlags {
    /// Returns `true` if the flags remove a schedule, which runs the job, and do not ask for a run with `--force`.
    pub fn runs_job_implicitly(&self, current: &ServiceSpec) -> bool {
        self.scalars.schedule.schedule.as_deref() == Some("none")
            && current.labels.contains_key(label::SCHEDULE.name)
            && !current.labels.contains_key(label::SCHEDULE_SOURCE.name)
            && !self.force
    }

    /// Applies the flags to a spec, except networks, which specs refer to by id.
    pub fn apply(&self, spec: &mut ServiceSpec, environment: Environment<'_>) -> Result<()> {
        self.edits.apply(spec, environment)?;
        self.scalars.apply(spec)?;
        self.scalars.schedule.update(&mut spec.labels)?;
        let container = spec.task_template.container_spec.get_or_insert_default();
        if let Some(image) = &self.image {
            container.image = familiar(image);
        }
        if let Some(args) = &self.args {
            container.args = shell_words::split(args)?;
        }
        if self.force {
            spec.task_template.force_update += 1;
        }
        Ok(())
    }

    /// Returns `true` if the service gets another image.
    pub fn has_image(&self) -> bool {
        self.image.is_some()
    }

    /// Returns `true` if the flags mount an image.
    pub fn adds_image_mount(&self) -> bool {
        self.edits.mount_add.iter().any(|mount| mount.kind == "image")
    }

    /// Returns the names or ids of the networks to remove.
    pub fn removed_networks(&self) -> &[String] {
        &self.edits.network_rm
    }

    /// Returns the networks to add, by name or id.
    pub fn added_networks(&self) -> &[NetworkAttachmentConfig] {
        &self.edits.network_add
    }
}

#[cfg(test)]
mod tests;
