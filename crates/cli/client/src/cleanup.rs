//! Cleanup that also takes place when a signal terminates this process.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;

use tempfile::TempDir;
use tokio::process::{Child, Command};

const SCRIPT: &str = r#"read -r line; [ -z "$2" ] || kill "$2"; [ -z "$1" ] || rm -rf "$1""#;

/// A directory for one socket, which only this user can enter.
pub(crate) struct SocketDirectory(TempDir);

impl SocketDirectory {
    pub fn create() -> io::Result<Self> {
        // `TMPDIR` can be too long for the address of a socket, especially on macOS.
        tempfile::Builder::new()
            .prefix("drover-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in("/tmp")
            .map(Self)
    }

    pub fn socket(&self) -> PathBuf {
        self.0.path().join("socket")
    }
}

/// A shell that terminates a process and removes a directory once its input is closed, by a drop or by the kernel.
pub(crate) struct Cleanup {
    _shell: Child,
    _directory: Option<SocketDirectory>,
    /// Not reaped before the drop, so that no other process gets its id.
    _process: Option<Child>,
}

impl Cleanup {
    pub fn start(directory: Option<SocketDirectory>, process: Option<Child>) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "drover-cleanup"]);
        shell.arg(directory.as_ref().map(|directory| directory.0.path().to_owned()).unwrap_or_default());
        shell.args(process.as_ref().and_then(Child::id).map(|id| id.to_string()));
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        Ok(Self { _shell: shell.spawn()?, _directory: directory, _process: process })
    }
}
