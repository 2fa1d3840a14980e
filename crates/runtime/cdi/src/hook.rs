//! Execution of `createContainer` hooks, as the OCI runtime specification describes it.

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::Hook;

const OCI_VERSION: &str = "1.2.0";
const DEFAULT_TIMEOUT_SECONDS: u32 = 30;
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The files in the bundle for the standard streams of a hook.
const STATE: &str = "state.json";
const OUTPUT: &str = "hook.out";

/// A failure of the hooks of a container.
#[derive(Debug, thiserror::Error)]
pub enum HookError {
    #[error("write the bundle for CDI hooks")]
    Bundle(#[source] io::Error),
    #[error("run the CDI hook {path}")]
    Run { path: PathBuf, source: io::Error },
}

/// Runs hooks one after the other. The caller must be the container's init process, before it changes its root.
///
/// The directory that contains `rootfs` serves as the bundle, in which hooks look up the root file system.
pub fn run_hooks(hooks: &[Hook], id: &str, rootfs: &Path) -> Result<(), HookError> {
    if hooks.is_empty() {
        return Ok(());
    }
    let bundle = rootfs.parent().unwrap_or(rootfs);
    write_bundle(bundle, id, rootfs).map_err(HookError::Bundle)?;
    hooks.iter().try_for_each(|hook| {
        run(hook, bundle).map_err(|source| HookError::Run { path: hook.path.clone(), source })
    })
}

fn write_bundle(bundle: &Path, id: &str, rootfs: &Path) -> io::Result<()> {
    // The number in the host's PID namespace, which `/proc` still shows.
    let pid: Option<u32> = fs::read_link("/proc/self")?.to_string_lossy().parse().ok();
    let state = json!({"ociVersion": OCI_VERSION, "id": id, "status": "creating", "pid": pid, "bundle": bundle.to_string_lossy()});
    fs::write(bundle.join(STATE), state.to_string())?;
    let config = json!({"ociVersion": OCI_VERSION, "root": {"path": rootfs.to_string_lossy()}});
    fs::write(bundle.join("config.json"), config.to_string())
}

fn run(hook: &Hook, bundle: &Path) -> io::Result<()> {
    let mut command = Command::new(&hook.path);
    if let Some((name, args)) = hook.args.split_first() {
        command.arg0(name).args(args);
    }
    command.env_clear().envs(hook.env.iter().filter_map(|pair| pair.split_once('=')));
    let output = File::create(bundle.join(OUTPUT))?;
    command.stdin(File::open(bundle.join(STATE))?).stdout(output.try_clone()?).stderr(output);
    let mut child = command.current_dir(bundle).spawn()?;
    let seconds = hook.timeout_seconds.unwrap_or(DEFAULT_TIMEOUT_SECONDS);
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    let status = loop {
        match child.try_wait()? {
            Some(status) => break status,
            None if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            None => {
                child.kill().and_then(|()| child.wait())?;
                return Err(io::Error::other(format!("it did not exit within {seconds} s")));
            }
        }
    };
    if status.success() {
        return Ok(());
    }
    let output = fs::read(bundle.join(OUTPUT))?;
    let last_line = String::from_utf8_lossy(&output).trim_end().lines().last().unwrap_or_default().to_owned();
    Err(io::Error::other(format!("{status}: {last_line}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_reported_with_their_output() {
        for (script, timeout_seconds, expected) in [
            ("echo first; echo $CAUSE >&2; exit 3", None, "exit status: 3: no driver"),
            ("exec /bin/sleep 100", Some(0), "it did not exit within 0 s"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let args = ["sh", "-c", script].map(String::from).into();
            let env = vec!["CAUSE=no driver".into()];
            let hook = Hook {
                hook_name: "createContainer".into(),
                path: "/bin/sh".into(),
                args,
                env,
                timeout_seconds,
            };

            let result = run_hooks(&[hook], "web", &dir.path().join("rootfs"));

            let Err(HookError::Run { path, source }) = result else { panic!("{result:?}") };
            assert_eq!((path, source.to_string()), ("/bin/sh".into(), expected.to_owned()));
        }
    }
}
