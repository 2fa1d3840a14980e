//! The local proxy to the web interface.

use std::path::Path;

use super::{BackgroundProcess, Lab, eventually};

impl Lab {
    /// Runs `drover ui` for a socket of the API, and returns its link.
    pub fn open_ui(&self, socket: &Path) -> (BackgroundProcess, String) {
        let output = tempfile::NamedTempFile::new().unwrap();
        let process = BackgroundProcess::start_redirected(
            self.client(socket).arg("ui").stdout(output.reopen().unwrap()),
        );
        let link = || {
            let text = std::fs::read_to_string(&output).unwrap();
            text.lines().next().map(str::to_owned).ok_or_else(|| "no link".to_owned())
        };
        (process, eventually("drover ui prints a link", link).0)
    }
}
