//! The shared login of the user's ssh, whose sessions keep the groups that the user had at its start.

use std::process::Stdio;
use std::time::Duration;

use client::SshHost;
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Makes later connections to a host log in again. Returns `true` if there was a shared login.
pub async fn stop(host: &SshHost) -> bool {
    let mut ssh = Command::new("ssh");
    ssh.args(arguments(host)).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let status = tokio::time::timeout(TIMEOUT, ssh.kill_on_drop(true).status()).await;
    matches!(status, Ok(Ok(status)) if status.success())
}

fn arguments(host: &SshHost) -> Vec<String> {
    // `exit` would end the user's open sessions.
    let mut arguments = vec!["-O".to_owned(), "stop".to_owned()];
    arguments.extend(host.port.map(|port| format!("-p{port}")));
    arguments.extend(["--".to_owned(), host.destination.clone()]);
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn master_of_the_same_user_and_port_keeps_its_sessions() {
        assert_eq!(arguments(&SshHost::parse("ops@a:2222").unwrap()).join(" "), "-O stop -p2222 -- ops@a");
    }
}
