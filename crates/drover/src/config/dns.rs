//! Settings for name resolution in containers.

use super::ConfigFile;

/// Flags for name resolution in containers.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct DnsArgs {}

/// Settings for name resolution in containers.
#[derive(Debug, Clone, PartialEq)]
pub struct DnsConfig {}

impl DnsConfig {
    pub fn read(_args: DnsArgs, _file: &mut ConfigFile) -> anyhow::Result<Self> {
        Ok(Self {})
    }
}
