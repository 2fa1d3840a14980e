//! Child processes that run during a measurement.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::hosts;
use xtask::program;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A background process, which is stopped when it is dropped.
pub struct BackgroundProcess {
    child: Child,
}

impl BackgroundProcess {
    /// Starts a program.
    pub fn start(command: &mut Command) -> Result<Self> {
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        Ok(Self { child: child.with_context(|| format!("start {}", program::format_command(command)))? })
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for BackgroundProcess {
    fn drop(&mut self) {
        terminate(&mut self.child);
    }
}

/// Stops a process with SIGTERM and not SIGKILL, so that nginx stops its workers too.
fn terminate(child: &mut Child) {
    let _ = Command::new("kill").arg(child.id().to_string()).status();
    let _ = child.wait();
}

/// A process that responds to each line on stdin with a line on stdout. It is stopped when it is dropped.
pub struct InteractiveProcess {
    child: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
}

impl InteractiveProcess {
    /// Starts a program.
    pub fn start(command: &mut Command) -> Result<Self> {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.with_context(|| format!("start {}", program::format_command(command)))?;
        let (input, output) = (child.stdin.take(), child.stdout.take());
        let output = BufReader::new(output.context("its output was asked for above")?);
        Ok(Self { child, input, output })
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Writes a line, and returns the response.
    pub fn request(&mut self, line: &str) -> Result<String> {
        let input = self.input.as_mut().context("its input was asked for above")?;
        writeln!(input, "{line}").with_context(|| format!("send {line:?} to a helper process"))?;
        self.read_line().with_context(|| format!("read the response to {line:?}"))
    }

    /// Reads the next line.
    pub fn read_line(&mut self) -> Result<String> {
        let mut response = String::new();
        if self.output.read_line(&mut response)? == 0 {
            bail!("a helper process ended early");
        }
        Ok(response.trim_end().to_owned())
    }
}

impl Drop for InteractiveProcess {
    fn drop(&mut self) {
        // Helper programs exit when their stdin closes, others at the signal.
        self.input = None;
        terminate(&mut self.child);
    }
}

/// Waits until a process listens on a port in a network namespace.
pub fn wait_for_port(namespace: &Path, port: u16) -> Result<()> {
    let end = Instant::now() + TIMEOUT;
    loop {
        let found = hosts::shell(namespace, &format!("ss -Hltn 'sport = :{port}'"))?;
        if !found.is_empty() {
            return Ok(());
        }
        if Instant::now() > end {
            bail!("nothing listens on port {port}");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}
