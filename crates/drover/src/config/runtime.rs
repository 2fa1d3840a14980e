//! Settings of the container runtime.

use super::ConfigFile;

/// Flags of the container runtime.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct RuntimeArgs {
    /// The parent cgroup of containers [default: drover].
    #[arg(long, value_name = "NAME")]
    cgroup_parent: Option<String>,
}

/// Settings of the container runtime.
#[derive(Debug, Clone, PartialEq)]
pub struct RuntimeConfig {
    /// The parent cgroup of containers.
    pub cgroup_parent: String,
}

impl RuntimeConfig {
    pub fn read(args: RuntimeArgs, file: &mut ConfigFile) -> anyhow::Result<Self> {
        let cgroup_parent = file.value("cgroup-parent", args.cgroup_parent)?;
        Ok(Self { cgroup_parent: cgroup_parent.unwrap_or_else(|| "drover".into()) })
    }
}
