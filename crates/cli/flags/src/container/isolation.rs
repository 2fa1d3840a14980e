//! Flags for the isolation of a container from its host.

use crate::env_file::open_error;
use crate::text::{capability, pair, parse_bool};
use crate::{InvalidFlag, Result, refuse};
use clap::Args;
use engine_json::Labels;
use engine_json::container::HostConfig;

use super::text::sysctl;

/// Flags for namespaces, capabilities and security modules.
#[derive(Debug, Args)]
pub(crate) struct IsolationFlags {
    /// Add a capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_add: Vec<String>,
    /// Drop a capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_drop: Vec<String>,
    /// Cgroup namespace, `host` or `private`
    #[arg(long, value_name = "MODE", default_value = "", hide_default_value = true)]
    cgroupns: String,
    /// Supplementary user group
    #[arg(long, value_name = "GROUP")]
    group_add: Vec<String>,
    /// IPC namespace: `none`, `private`, `shareable`, `host` or `container:NAME`
    #[arg(long, value_name = "MODE", default_value = "", hide_default_value = true)]
    ipc: String,
    /// Isolation technology; Linux only supports `default`
    #[arg(long, value_name = "TECHNOLOGY", default_value = "", hide_default_value = true)]
    isolation: String,
    /// PID namespace: `host` or `container:NAME`
    #[arg(long, value_name = "MODE", default_value = "", hide_default_value = true)]
    pid: String,
    /// Give extended privileges to the container
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    privileged: Option<bool>,
    /// The runtime
    #[arg(long, value_name = "RUNTIME", default_value = "", hide_default_value = true)]
    runtime: String,
    /// Security option, such as `no-new-privileges` or `seccomp=FILE`
    #[arg(long, value_name = "OPTION")]
    security_opt: Vec<String>,
    /// Sysctl option
    #[arg(long, value_name = "KEY=VALUE", value_parser = sysctl)]
    sysctl: Vec<String>,
    /// User namespace: `host`
    #[arg(long, value_name = "MODE", default_value = "", hide_default_value = true)]
    userns: String,
    /// UTS namespace: `host`
    #[arg(long, value_name = "MODE", default_value = "", hide_default_value = true)]
    uts: String,
}

impl IsolationFlags {
    /// Applies the given flags to a container.
    pub(crate) fn apply(&self, host: &mut HostConfig) -> Result<()> {
        let one_of = |value: &str, allowed: &[&str], flag: &str, kind: &str| match value {
            value if value.is_empty() || allowed.contains(&value) => Ok(()),
            _ => refuse(format!("--{flag}: invalid {kind} mode")),
        };
        let is_joined = self.pid.strip_prefix("container:").is_some_and(|name| !name.is_empty());
        if !is_joined {
            one_of(&self.pid, &["host"], "pid", "PID")?;
        }
        one_of(&self.uts, &["host"], "uts", "UTS")?;
        one_of(&self.userns, &["host"], "userns", "USER")?;
        one_of(&self.cgroupns, &["host", "private"], "cgroupns", "CGROUP")?;
        host.cap_add = self.cap_add.iter().map(|name| capability(name)).collect();
        host.cap_drop = self.cap_drop.iter().map(|name| capability(name)).collect();
        host.cgroupns_mode.clone_from(&self.cgroupns);
        host.group_add = self.group_add.clone();
        host.ipc_mode.clone_from(&self.ipc);
        host.isolation.clone_from(&self.isolation);
        host.pid_mode.clone_from(&self.pid);
        host.privileged = self.privileged.unwrap_or(false);
        host.runtime.clone_from(&self.runtime);
        host.sysctls = self.sysctl.iter().map(|text| pair(text)).collect::<Labels>();
        host.userns_mode.clone_from(&self.userns);
        host.uts_mode.clone_from(&self.uts);
        for option in &self.security_opt {
            // The API has no such option: the client sends empty lists of paths instead.
            if option == "systempaths=unconfined" {
                host.masked_paths = Some(Vec::new());
                host.readonly_paths = Some(Vec::new());
            } else {
                host.security_opt.push(security(option)?);
            }
        }
        Ok(())
    }
}

/// Parses a security option. A seccomp profile is sent by content, and not by the name of its file.
fn security(text: &str) -> Result<String> {
    let Some(at) = text.find('=').or_else(|| text.find(':')) else {
        return match text {
            "no-new-privileges" => Ok(text.to_owned()),
            _ => refuse(format!("Invalid --security-opt: {text:?}")),
        };
    };
    let (key, value) = (&text[..at], &text[at + 1..]);
    if key != "seccomp" || value == "unconfined" || value == "builtin" {
        return Ok(text.to_owned());
    }
    let open_failure = |error: &dyn std::fmt::Display| {
        InvalidFlag::new(format!("opening seccomp profile ({value}) failed: {error}"))
    };
    let profile = text_file::read_text(value).map_err(|error| open_failure(&open_error(value, &error)))?;
    let compact = compact_json(&profile).map_err(|error| {
        InvalidFlag::new(format!("compacting json for seccomp profile ({value}) failed: {error}"))
    })?;
    Ok(format!("seccomp={compact}"))
}

/// Removes whitespace from JSON, and keeps the order of fields.
fn compact_json(json: &str) -> Result<String, serde_json::Error> {
    serde_json::from_str::<serde_json::Value>(json)?;
    let mut out = String::with_capacity(json.len());
    let (mut in_string, mut is_escaped) = (false, false);
    for c in json.chars() {
        if in_string || !c.is_ascii_whitespace() {
            out.push(c);
        }
        if c == '"' && !is_escaped {
            in_string = !in_string;
        }
        is_escaped = in_string && c == '\\' && !is_escaped;
    }
    Ok(out)
}
