//! The flags of `create` and `run`.

use crate::text::{pair, parse_bool};
use crate::{InvalidFlag, Result, refuse};
use clap::Args;
use engine_json::Labels;
use engine_json::container::{Config, CreateBody, HostConfig, LogConfig, RestartPolicy};

use super::ClientEnvironment;
use super::isolation::IsolationFlags;
use super::limits::LimitFlags;
use super::network::NetworkFlags;
use super::process::ProcessFlags;
use super::storage::StorageFlags;

/// The flags of `create` and `run`.
#[derive(Debug, Args)]
pub struct CreateFlags {
    /// The image, and the command to run with its arguments
    #[arg(value_names = ["IMAGE", "COMMAND"], required = true, num_args = 1.., trailing_var_arg = true)]
    command: Vec<String>,
    #[command(flatten)]
    process: ProcessFlags,
    #[command(flatten)]
    network: NetworkFlags,
    #[command(flatten)]
    storage: StorageFlags,
    #[command(flatten)]
    limits: LimitFlags,
    #[command(flatten)]
    isolation: IsolationFlags,
    /// Add an annotation, which is passed to the runtime
    #[arg(long, value_name = "KEY=VALUE")]
    annotation: Vec<String>,
    /// Write the container id to this file
    #[arg(long, value_name = "FILE", default_value = "", hide_default_value = true)]
    cidfile: String,
    /// Run an init in the container that forwards signals and reaps processes
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    init: Option<bool>,
    /// Logging driver
    #[arg(long, value_name = "DRIVER", default_value = "", hide_default_value = true)]
    log_driver: String,
    /// Logging driver option, such as `max-size=10m`
    #[arg(long, value_name = "KEY=VALUE")]
    log_opt: Vec<String>,
    /// Restart policy: `no`, `on-failure[:COUNT]`, `always` or `unless-stopped`
    #[arg(long, value_name = "POLICY", default_value = "no")]
    restart: String,
    /// Automatically remove the container when it exits
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    rm: Option<bool>,
}

impl CreateFlags {
    /// Returns the image as the user wrote it.
    pub fn image(&self) -> &str {
        self.command.first().map(String::as_str).unwrap_or_default()
    }

    /// Returns the file for the container id, if one is given.
    pub fn id_file(&self) -> Option<&str> {
        Some(self.cidfile.as_str()).filter(|file| !file.is_empty())
    }

    /// Returns `true` if `--attach` is given.
    pub fn names_streams(&self) -> bool {
        self.process.names_streams()
    }

    /// Builds the request body as the docker CLI does.
    pub fn body(&self, environment: ClientEnvironment<'_>) -> Result<CreateBody> {
        let mut config = Config { image: self.image().to_owned(), ..Config::default() };
        config.cmd = self.command.get(1..).filter(|words| !words.is_empty()).map(<[String]>::to_vec);
        let mut host = HostConfig {
            annotations: self.annotation.iter().map(|text| pair(text)).collect::<Labels>(),
            auto_remove: self.rm.unwrap_or(false),
            container_id_file: self.cidfile.clone(),
            init: self.init,
            restart_policy: restart_policy(&self.restart)?,
            ..HostConfig::default()
        };
        self.process.apply(&mut config, environment)?;
        let networking_config = self.network.apply(&mut config, &mut host)?;
        self.storage.apply(&mut config, &mut host, environment)?;
        self.limits.apply(&mut host)?;
        self.isolation.apply(&mut host)?;
        host.log_config = LogConfig {
            kind: self.log_driver.clone(),
            config: self.log_opt.iter().map(|text| pair(text)).collect(),
        };
        if host.log_config.kind == "none" && !self.log_opt.is_empty() {
            return refuse("invalid logging opts for driver none");
        }
        let is_restarted = !["", "no"].contains(&host.restart_policy.name.as_str());
        if is_restarted && host.auto_remove {
            return refuse("conflicting options: cannot specify both --restart and --rm");
        }
        Ok(CreateBody { config, host_config: host, networking_config })
    }
}

/// Parses `NAME[:COUNT]`.
pub(crate) fn restart_policy(text: &str) -> Result<RestartPolicy> {
    let (name, count) = text.split_once(':').unwrap_or((text, "0"));
    if name.is_empty() && !text.is_empty() {
        return refuse("invalid restart policy format: no policy provided before colon");
    }
    let maximum_retry_count = count.parse().map_err(|_| {
        InvalidFlag::new("invalid restart policy format: maximum retry count must be an integer")
    })?;
    Ok(RestartPolicy { name: name.to_owned(), maximum_retry_count })
}

#[cfg(test)]
mod tests;
