//! An S3 server for tests.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// `rclone serve s3` on a free port of loopback. It is killed when it is dropped.
pub struct S3Server {
    pub endpoint: String,
    process: Child,
}

impl S3Server {
    pub const ACCESS_KEY_ID: &str = "test-key";
    pub const SECRET_ACCESS_KEY: &str = "test-secret";

    /// Serves each subdirectory as a bucket.
    pub fn start(directory: &Path) -> Self {
        let log = directory.join("rclone.log");
        let process = Command::new("rclone")
            .args(["serve", "s3", "--addr=127.0.0.1:0", "--config=/dev/null", "--no-cleanup"])
            .arg(format!("--auth-key={},{}", Self::ACCESS_KEY_ID, Self::SECRET_ACCESS_KEY))
            .arg(directory)
            .stderr(File::create(&log).expect("the directory is writable"))
            .spawn()
            .expect("`make programs-backups` installs rclone");
        let mut server = Self { endpoint: String::new(), process };
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let text = fs::read_to_string(&log).unwrap_or_default();
            if let Some((port, _)) =
                text.split_once("http://127.0.0.1:").and_then(|(_, rest)| rest.split_once('/'))
            {
                server.endpoint = format!("http://127.0.0.1:{port}");
                return server;
            }
            assert!(Instant::now() < deadline, "rclone has not started: {text}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
