//! The time from the failure of the leader to the next acknowledged write.

use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::load::wait_until_idle;
use super::system::{HOSTS, System};
use xtask::demo::wait_for;
use xtask::program;

/// The interval between writes. None waits for the one before it, which the failed leader may never answer: the result
/// would then be a timeout of the client.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(60);

/// A way in which the leader fails.
#[derive(Debug, Clone, Copy)]
pub enum Failure {
    /// The process is killed, and the kernel closes its connections.
    Kill,
    /// The process is stopped. The others notice only its silence, as when a host loses power.
    Stop,
}

impl Failure {
    pub fn signal(self) -> &'static str {
        match self {
            Self::Kill => "KILL",
            Self::Stop => "STOP",
        }
    }
}

/// Waits until all members agree on a leader, and returns it.
pub fn wait_for_leader(system: &dyn System) -> Result<usize> {
    Ok(wait_for(&format!("an election of {}", system.name()), TIMEOUT, || system.leader())?.0)
}

/// Lets the leader fail, and writes keys with a prefix to the other members until one is acknowledged. Returns the time
/// until then and that key, once the group is complete again.
pub fn measure(system: &dyn System, failure: Failure, prefix: &str) -> Result<(Duration, String)> {
    let leader = wait_for_leader(system)?;
    let pid = system.pid(leader)?;
    send_signal(pid, failure.signal())?;
    let failed_at = Instant::now();
    let (acknowledgements, acknowledged) = mpsc::channel();
    let mut attempts = 0;
    let (acknowledged_at, key): (Instant, String) = loop {
        attempts += 1;
        let mut client = system.connect((leader + 1 + attempts % 2) % HOSTS.len())?;
        let (key, acknowledgements) = (format!("{prefix}-{attempts}"), acknowledgements.clone());
        // Not joined: a write that was lost with the leader ends only at a timeout of its server.
        thread::spawn(move || {
            client.write(&key).is_ok() && acknowledgements.send((Instant::now(), key)).is_ok()
        });
        if let Ok(first) = acknowledged.recv_timeout(ATTEMPT_INTERVAL) {
            break first;
        }
        ensure!(failed_at.elapsed() < TIMEOUT, "{} accepts no writes without its leader", system.name());
    };
    match failure {
        Failure::Kill => system.restart(leader)?,
        Failure::Stop => send_signal(pid, "CONT")?,
    }
    wait_for_leader(system)?;
    wait_until_idle(system)?;
    Ok((acknowledged_at - failed_at, key))
}

fn send_signal(pid: u32, signal: &str) -> Result<()> {
    program::output(Command::new("kill").args([format!("-{signal}"), pid.to_string()])).map(drop)
}
