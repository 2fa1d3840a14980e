//! Background processes of a test.

use std::process::{Child, Command, Stdio};

/// A background process, which is killed when it is dropped.
pub struct BackgroundProcess(Child);

impl BackgroundProcess {
    /// Starts a process without output.
    pub fn start(mut command: Command) -> Self {
        Self::start_redirected(command.stdout(Stdio::null()))
    }

    /// Starts a process whose stdout is already redirected.
    pub fn start_redirected(command: &mut Command) -> Self {
        let child = command.stdin(Stdio::null()).stderr(Stdio::null()).spawn();
        Self(child.unwrap_or_else(|error| panic!("start {command:?}: {error}")))
    }

    /// Waits until the process has exited, with any status.
    pub fn wait(mut self) {
        self.0.wait().unwrap();
    }
}

impl Drop for BackgroundProcess {
    fn drop(&mut self) {
        // The process may have been killed with its lab.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
