//! Settings for image registries.

use super::ConfigFile;

/// Flags for image registries.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct RegistryArgs {
    /// A registry (HOST or HOST:PORT) that may be reached without TLS; repeatable.
    #[arg(long = "insecure-registry", value_name = "REGISTRY")]
    insecure_registries: Vec<String>,
}

/// Settings for image registries.
#[derive(Debug, Clone, PartialEq)]
pub struct RegistryConfig {
    /// Registries that may be accessed without TLS.
    insecure_registries: Vec<String>,
}

impl RegistryConfig {
    pub fn read(args: RegistryArgs, file: &mut ConfigFile) -> anyhow::Result<Self> {
        Ok(Self {
            insecure_registries: file.parse_list("insecure-registries", args.insecure_registries, Ok)?,
        })
    }

    /// Returns the configuration of the image store, without its directory and its peers.
    pub fn image_config(&self) -> image::Config {
        image::Config { insecure_registries: self.insecure_registries.clone(), ..image::Config::default() }
    }
}
