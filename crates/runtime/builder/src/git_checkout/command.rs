//! The processes of git.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};

use crate::git_checkout::Error;

/// Limits for what is kept of the output, which a server can make endless.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
const MESSAGE_BYTES_MAX: u64 = 4 << 10;

/// Runs git in a directory.
pub(crate) struct Git {
    pub(crate) directory: PathBuf,
    pub(crate) environment: Vec<(String, OsString)>,
    pub(crate) timeout: Duration,
}

impl Git {
    /// Returns the output of a command. Dropping the future kills it.
    pub(crate) async fn run(&self, command: &'static str, arguments: &[&str]) -> Result<String, Error> {
        let mut git = Command::new("git");
        git.arg(command).args(arguments).current_dir(&self.directory).process_group(0);
        git.env_clear().envs(self.environment.iter().cloned());
        git.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut group = match git.spawn() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(Error::NotInstalled),
            child => ProcessGroup(child?),
        };
        let finish = async {
            let (stdout, stderr) = (group.0.stdout.take(), group.0.stderr.take());
            let texts = tokio::try_join!(read(stdout, OUTPUT_BYTES_MAX), read(stderr, MESSAGE_BYTES_MAX))?;
            io::Result::Ok((group.0.wait().await?, texts))
        };
        let finished = tokio::time::timeout(self.timeout, finish).await;
        let (status, (output, message)) =
            finished.map_err(|_elapsed| Error::Timeout { command, seconds: self.timeout.as_secs() })??;
        if status.success() {
            return Ok(output.trim().to_owned());
        }
        // git has the same exit status for all failures.
        if message.starts_with("fatal: could not read Username") {
            return Err(Error::Unauthorized);
        }
        let message = dockerfile::mask_credentials(&message.trim().replace('\r', ""));
        Err(Error::Failed { command, output: format::escape::lines(&message).into_owned() })
    }
}

/// git with its helpers, such as ssh, which are killed on drop.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // There is no id once git was reaped, when another process could have it.
        if let Some(id) = self.0.id() {
            let _exited = killpg(Pid::from_raw(id.cast_signed()), Signal::SIGKILL);
        }
    }
}

/// Reads a stream to its end, and returns its start.
async fn read(stream: Option<impl AsyncRead + Unpin>, bytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(mut stream) = stream {
        (&mut stream).take(bytes_max).read_to_end(&mut bytes).await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
