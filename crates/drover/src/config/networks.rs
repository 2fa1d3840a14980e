//! Settings for the networks of this host.

use super::ConfigFile;

/// Flags for the networks of this host.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct NetworkArgs {}

/// Settings for the networks of this host.
#[derive(Debug, Clone, PartialEq)]
pub struct NetworkConfig {}

impl NetworkConfig {
    pub fn read(_args: NetworkArgs, _file: &mut ConfigFile) -> anyhow::Result<Self> {
        Ok(Self {})
    }
}
