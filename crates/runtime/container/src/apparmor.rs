//! Loads the default AppArmor profile into the kernel.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use shim::apparmor::{self, DEFAULT_PROFILE};

use crate::{Error, Spec};

const PARSER: &str = "apparmor_parser";
/// Where distributions install the parser; `PATH` may lack these directories.
const PARSER_DIRS: &[&str] = &["/usr/sbin", "/sbin"];
const LOADED_PROFILES: &str = "/sys/kernel/security/apparmor/profiles";

/// Loads or replaces the default profile. Returns `false` if AppArmor is disabled. Blocks.
pub fn load_default_profile() -> io::Result<bool> {
    if !apparmor::is_enabled() {
        return Ok(false);
    }
    let installed = PARSER_DIRS.iter().map(|dir| Path::new(dir).join(PARSER)).find(|path| path.exists());
    let mut parser = Command::new(installed.unwrap_or_else(|| PARSER.into()))
        .args(["--replace", "--skip-cache"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| {
            io::Error::other(format!("execute {PARSER}: {error}; install the package apparmor"))
        })?;
    let source = apparmor::default_profile_source();
    let written = parser.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(source.as_bytes()));
    let output = parser.wait_with_output()?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!("{PARSER} failed: {}", message.trim())));
    }
    written.map(|()| true)
}

/// Loads the default profile again if a container needs it and it was unloaded, as by `aa-remove-unknown`. Blocks.
pub(crate) fn reload_if_missing(spec: &Spec) -> Result<(), Error> {
    let is_listed =
        |profiles: String| profiles.lines().any(|line| line.split(' ').next() == Some(DEFAULT_PROFILE));
    if spec.apparmor.as_deref() != Some(DEFAULT_PROFILE)
        || fs::read_to_string(LOADED_PROFILES).is_ok_and(is_listed)
    {
        return Ok(());
    }
    let failed =
        |error| Error::Setup { id: spec.id.clone(), reason: format!("load the AppArmor profile: {error}") };
    load_default_profile().map(drop).map_err(failed)
}
