//! Flags for the process in a container.

use crate::text::{number, pair, parse_bool, variable};
use crate::{Result, env_file, refuse};
use clap::Args;
use engine_json::container::Config;

use super::ClientEnvironment;
use super::health::HealthFlags;
use super::text::label;

/// Flags for environment variables.
#[derive(Debug, Args)]
pub struct EnvironmentFlags {
    /// Set an environment variable
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = variable)]
    env: Vec<String>,
    /// Read in a file of environment variables
    #[arg(long, value_name = "FILE")]
    env_file: Vec<String>,
}

impl EnvironmentFlags {
    /// Returns the variables as `KEY=VALUE`. One without a value gets that of the client, or remains a name if the
    /// client has none.
    pub fn list(&self, environment: ClientEnvironment<'_>) -> Result<Vec<String>> {
        let mut all = env_file::variables(&self.env_file, environment.variable)?;
        let mut flag_variables: Vec<String> = Vec::new();
        for text in &self.env {
            let value = if text.contains('=') { None } else { (environment.variable)(text) };
            let assignment = value.map_or_else(|| text.clone(), |value| format!("{text}={value}"));
            flag_variables.retain(|existing| name_of(existing) != name_of(&assignment));
            flag_variables.push(assignment);
        }
        all.extend(flag_variables);
        Ok(all)
    }
}

fn name_of(variable: &str) -> &str {
    variable.split('=').next().unwrap_or_default()
}

/// Flags for the process in a container.
#[derive(Debug, Args)]
pub(crate) struct ProcessFlags {
    #[command(flatten)]
    variables: EnvironmentFlags,
    #[command(flatten)]
    health: HealthFlags,
    /// Attach to `stdin`, `stdout` or `stderr`
    #[arg(short, long, value_name = "STREAM", value_parser = stream)]
    attach: Vec<String>,
    /// Domain name of the container
    #[arg(long, value_name = "DOMAIN", default_value = "", hide_default_value = true)]
    domainname: String,
    /// Overwrite the default ENTRYPOINT of the image
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    /// Container hostname
    #[arg(short = 'h', long, value_name = "NAME", default_value = "", hide_default_value = true)]
    hostname: String,
    /// Keep STDIN open
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    interactive: Option<bool>,
    /// Set a label
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<String>,
    /// Read in a file of labels
    #[arg(long, value_name = "FILE")]
    label_file: Vec<String>,
    /// Signal to stop the container
    #[arg(long, value_name = "SIGNAL", default_value = "", hide_default_value = true)]
    stop_signal: String,
    /// Seconds to wait before killing the container; -1 waits indefinitely
    #[arg(long, value_name = "SECONDS", value_parser = number, allow_negative_numbers = true)]
    stop_timeout: Option<i64>,
    /// Allocate a pseudo-TTY
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    tty: Option<bool>,
    /// The user, or `USER:GROUP`
    #[arg(short, long, value_name = "USER", default_value = "", hide_default_value = true)]
    user: String,
    /// Working directory inside the container
    #[arg(short, long, value_name = "PATH", default_value = "", hide_default_value = true)]
    workdir: String,
}

impl ProcessFlags {
    /// Applies the given flags to a container.
    pub(crate) fn apply(&self, config: &mut Config, environment: ClientEnvironment<'_>) -> Result<()> {
        let attaches = |name: &str| self.attach.iter().any(|stream| stream == name);
        let attaches_all = self.attach.is_empty();
        config.open_stdin = self.interactive.unwrap_or(false);
        config.attach_stdin = attaches("stdin") || config.open_stdin;
        config.attach_stdout = attaches("stdout") || attaches_all;
        config.attach_stderr = attaches("stderr") || attaches_all;
        config.stdin_once = config.open_stdin && config.attach_stdin;
        config.tty = self.tty.unwrap_or(false);
        config.env = self.variables.list(environment)?;
        config.healthcheck = self.health.check()?;
        config.domainname.clone_from(&self.domainname);
        config.hostname.clone_from(&self.hostname);
        config.entrypoint = self.entrypoint.clone().map(|program| vec![program]);
        config.labels.extend(env_file::labels(&self.label_file, environment.variable)?);
        config.labels.extend(self.label.iter().map(|label| pair(label)));
        config.stop_signal.clone_from(&self.stop_signal);
        config.stop_timeout = self.stop_timeout;
        config.user.clone_from(&self.user);
        config.working_dir.clone_from(&self.workdir);
        Ok(())
    }

    /// Returns `true` if `--attach` is given.
    pub(crate) fn names_streams(&self) -> bool {
        !self.attach.is_empty()
    }
}

fn stream(text: &str) -> Result<String> {
    let name = text.to_ascii_lowercase();
    match name.as_str() {
        "stdin" | "stdout" | "stderr" => Ok(name),
        _ => refuse("valid streams are STDIN, STDOUT and STDERR"),
    }
}
