//! Programs in a real terminal.

use std::process::Command;

use super::{CommandOutput, Lab, drover, eventually};

/// A terminal in tmux, which ends with the test.
pub struct Terminal {
    socket: String,
}

impl Terminal {
    /// Runs a line of the shell in a terminal of 80 columns. Its `drover` talks to `m1`.
    pub fn start(lab: &Lab, name: &str, line: &str) -> Self {
        let terminal = Self { socket: format!("{}-{name}", lab.name()) };
        let command = format!(
            "export PATH={}:$PATH DROVER_HOST=unix://{}; {line}",
            drover().parent().unwrap().display(),
            lab.socket("m1").display()
        );
        terminal.run(&["-u", "new-session", "-d", "-x", "80", "-y", "30", "sh", "-c", &command]);
        terminal
    }

    fn run(&self, args: &[&str]) -> String {
        CommandOutput::run(Command::new("tmux").args(["-L", &self.socket]).args(args)).success()
    }

    pub fn press(&self, keys: &[&str]) {
        self.run(&[&["send-keys"], keys].concat());
    }

    #[track_caller]
    pub fn wait_for(&self, expected: &str) -> String {
        self.wait_until(&format!("the screen shows {expected:?}"), |screen| screen.contains(expected))
    }

    #[track_caller]
    pub fn wait_until(&self, condition: &str, is_met: impl Fn(&str) -> bool) -> String {
        let read = || {
            let screen = self.run(&["capture-pane", "-p"]);
            if is_met(&screen) { Ok(screen) } else { Err(screen) }
        };
        eventually(condition, read).0
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ended = Command::new("tmux").args(["-L", &self.socket, "kill-server"]).output();
    }
}
