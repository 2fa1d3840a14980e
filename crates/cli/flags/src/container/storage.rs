//! Flags for volumes and mounts.

use crate::text::parse_bool;
use crate::{InvalidFlag, Result};
use clap::Args;
use engine_json::container::{Config, HostConfig};
use engine_json::{EmptyObject, Mount};

use super::ClientEnvironment;
use super::bind::{self, Bind};

/// Flags for volumes and mounts.
#[derive(Debug, Args)]
pub(crate) struct StorageFlags {
    /// Add a mount, `type=,source=,target=,…`
    #[arg(long, value_name = "MOUNT", value_parser = crate::mount::parse)]
    mount: Vec<Mount>,
    /// Mount the container's root file system as read only
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    read_only: Option<bool>,
    /// Storage driver option
    #[arg(long, value_name = "KEY=VALUE")]
    storage_opt: Vec<String>,
    /// Mount a tmpfs, `PATH[:OPTIONS]`
    #[arg(long, value_name = "PATH")]
    tmpfs: Vec<String>,
    /// Mount a volume or a path of the host, `[SOURCE:]PATH[:OPTIONS]`
    #[arg(short, long, value_name = "VOLUME")]
    volume: Vec<String>,
    /// Volume driver for volumes that are created for the container
    #[arg(long, value_name = "DRIVER", default_value = "", hide_default_value = true)]
    volume_driver: String,
    /// Mount the volumes of another container, `NAME[:ro]`
    #[arg(long, value_name = "CONTAINER")]
    volumes_from: Vec<String>,
}

impl StorageFlags {
    /// Applies the given flags to a container.
    pub(crate) fn apply(
        &self,
        config: &mut Config,
        host: &mut HostConfig,
        environment: ClientEnvironment<'_>,
    ) -> Result<()> {
        for text in &self.volume {
            match bind::parse(text, environment)? {
                Bind::Anonymous(path) => {
                    config.volumes.insert(path, EmptyObject {});
                }
                Bind::Named(bind) => host.binds.push(bind),
            }
        }
        host.mounts = self.mount.iter().map(|mount| with_absolute_source(mount, environment)).collect();
        host.readonly_rootfs = self.read_only.unwrap_or(false);
        for option in &self.storage_opt {
            let (key, value) =
                option.split_once('=').ok_or_else(|| InvalidFlag::new("invalid storage option"))?;
            host.storage_opt.insert(key.to_owned(), value.to_owned());
        }
        for text in &self.tmpfs {
            let (path, options) = text.split_once(':').unwrap_or((text, ""));
            host.tmpfs.insert(path.to_owned(), options.to_owned());
        }
        host.volume_driver.clone_from(&self.volume_driver);
        host.volumes_from = self.volumes_from.clone();
        Ok(())
    }
}

/// Returns a mount with an absolute source path, if it is a bind mount.
fn with_absolute_source(mount: &Mount, environment: ClientEnvironment<'_>) -> Mount {
    let mut mount = mount.clone();
    if mount.kind == "bind" {
        mount.source = environment.absolute(&mount.source);
    }
    mount
}
