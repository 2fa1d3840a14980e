//! Waits until the encryption of the data path has changed, and prints its progress.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use client::{Context, Route};
use engine_json::{DataPathEncryption, EncryptionPhase, EncryptionState, Swarm};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time for which an obstacle has to last. A node may not have noticed yet that the user has removed it.
const OBSTACLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which requests may fail, as they do during an election.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of nodes that a line names.
const NAMES_MAX: usize = 5;

/// The state for which a command waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DesiredState {
    Enabled,
    Disabled,
    KeysReplaced,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Output {
    Progress,
    Quiet,
}

#[derive(Debug)]
enum Status {
    Reached,
    Waiting(String),
    /// The user has to act.
    Blocked(String),
    /// The cluster has the opposite setting.
    Cancelled,
}

pub(super) async fn wait(context: &mut Context, desired: DesiredState, output: Output) -> Result<()> {
    let mut last_line = String::new();
    let mut unblocked_at = Instant::now();
    let down_nodes = loop {
        let encryption = read(context).await?;
        match status(desired, encryption.as_ref()) {
            Status::Reached => break encryption.map(|it| it.down_nodes).unwrap_or_default(),
            Status::Waiting(line) => {
                unblocked_at = Instant::now();
                if output == Output::Progress && line != last_line {
                    context.console.write_line(&line)?;
                }
                last_line = line;
            }
            Status::Blocked(reason) if unblocked_at.elapsed() >= OBSTACLE_TIMEOUT => bail!(reason),
            Status::Blocked(_) => {}
            Status::Cancelled => {
                bail!("another update has cancelled the switch")
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    if !down_nodes.is_empty() {
        context.console.write_error_line(&format!(
            "warning: these nodes are down and lack the current keys, so their containers are cut off until they \
             return: {}",
            list(&down_nodes)
        ));
    }
    if output == Output::Progress {
        context.console.write_line(match desired {
            DesiredState::Enabled => "Traffic between nodes is encrypted.",
            DesiredState::Disabled => "Traffic between nodes is not encrypted.",
            DesiredState::KeysReplaced => "Keys replaced.",
        })?;
    }
    Ok(())
}

async fn read(context: &Context) -> Result<Option<DataPathEncryption>> {
    let started_at = Instant::now();
    loop {
        let swarm: Result<Swarm, _> = context.engine.get(Route::new("/swarm")).await;
        if swarm.is_ok() || started_at.elapsed() >= OUTAGE_TIMEOUT {
            return Ok(swarm
                .context("the change is stored, but its progress is unknown")?
                .data_path_encryption);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn status(desired: DesiredState, encryption: Option<&DataPathEncryption>) -> Status {
    let Some(encryption) = encryption else {
        return if desired == DesiredState::Enabled { Status::Cancelled } else { Status::Reached };
    };
    let errors = encryption.errors.join("; ");
    let step = match (desired, encryption.state) {
        (DesiredState::KeysReplaced, _) if !encryption.key_rotation_in_progress => return Status::Reached,
        (DesiredState::KeysReplaced, _) if errors.is_empty() => "replacing keys",
        (DesiredState::KeysReplaced, _) => {
            return Status::Blocked(format!("the keys are not replaced yet: {errors}"));
        }
        (DesiredState::Enabled, EncryptionState::Enabled) => return Status::Reached,
        (DesiredState::Enabled, EncryptionState::Enabling) => match obstacle(encryption) {
            Some(reason) => return Status::Blocked(reason),
            None => enabling_step(encryption.phase),
        },
        (DesiredState::Disabled, EncryptionState::Disabling)
            if encryption.phase == Some(EncryptionPhase::Sending) && !errors.is_empty() =>
        {
            return Status::Blocked(format!(
                "the switch to clear text has stopped, and traffic stays in the tunnels: {errors}\n\
                 Firewalls must accept the data path port between nodes, and nodes behind NAT need encryption.\n\
                 The switch continues as soon as that is fixed. To cancel it, run \
                 'drover swarm update --data-path-encryption'"
            ));
        }
        (DesiredState::Disabled, EncryptionState::Disabling) => disabling_step(encryption.phase),
        (DesiredState::Enabled, EncryptionState::Disabling)
        | (DesiredState::Disabled, EncryptionState::Enabling | EncryptionState::Enabled) => {
            return Status::Cancelled;
        }
    };
    Status::Waiting(match encryption.pending_nodes.as_slice() {
        [] => step.to_owned(),
        nodes => format!("{step}: waiting for {}", list(nodes)),
    })
}

fn obstacle(encryption: &DataPathEncryption) -> Option<String> {
    let DataPathEncryption { errors, pending_nodes, down_nodes, .. } = encryption;
    if !errors.is_empty() {
        let advice = if encryption.phase == Some(EncryptionPhase::Probing) {
            "Firewalls must accept that port between nodes, and the data path port on the link dwg0.\n"
        } else {
            ""
        };
        return Some(format!(
            "the switch to encryption has stopped: {}\n{advice}The switch continues as soon as that is fixed. \
             To cancel it, run 'drover swarm update --data-path-encryption=false'",
            errors.join("; ")
        ));
    }
    (pending_nodes.is_empty() && !down_nodes.is_empty()).then(|| {
        format!(
            "all other nodes encrypt their traffic, but {} {} down and may still send clear text\n\
             The switch completes when each node has returned or was removed",
            list(down_nodes),
            if down_nodes.len() == 1 { "is" } else { "are" }
        )
    })
}

fn enabling_step(phase: Option<EncryptionPhase>) -> &'static str {
    match phase {
        None | Some(EncryptionPhase::Prepared) => "creating tunnels",
        Some(EncryptionPhase::Probing) => "testing tunnels",
        Some(EncryptionPhase::Sending) => "moving traffic into tunnels",
        Some(EncryptionPhase::Enforced) => "blocking clear text",
    }
}

fn disabling_step(phase: Option<EncryptionPhase>) -> &'static str {
    match phase {
        Some(EncryptionPhase::Enforced | EncryptionPhase::Sending) => "testing clear text",
        Some(EncryptionPhase::Prepared) => "moving traffic out of tunnels",
        None | Some(EncryptionPhase::Probing) => "removing tunnels",
    }
}

fn list(names: &[String]) -> String {
    match names.split_at(names.len().min(NAMES_MAX)) {
        (all, []) => all.join(", "),
        (first, others) => format!("{} and {} more", first.join(", "), others.len()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::DesiredState::{Disabled, Enabled, KeysReplaced};
    use super::*;

    #[test]
    fn command_succeeds_only_in_the_requested_state() {
        let many = ["a", "b", "c", "d", "e", "f", "g"];
        for (desired, encryption, kind, text) in [
            (Enabled, json!({"State": "enabled"}), "Reached", ""),
            (Enabled, json!(null), "Cancelled", ""),
            (Enabled, json!({"State": "disabling"}), "Cancelled", ""),
            (Enabled, json!({"Phase": "probing", "PendingNodes": many}), "Waiting", "d, e and 2 more"),
            (Enabled, json!({"Errors": ["a cannot reach b"]}), "Blocked", "stopped: a cannot reach b"),
            (Enabled, json!({"Phase": "probing", "Errors": ["x"]}), "Blocked", "Firewalls must accept"),
            (Enabled, json!({"DownNodes": ["a"]}), "Blocked", "but a is down"),
            (Enabled, json!({"DownNodes": ["a"], "PendingNodes": ["b"]}), "Waiting", "for b"),
            (Disabled, json!({"State": "disabling", "Errors": ["x"]}), "Waiting", "removing tunnels"),
            (Disabled, json!({"State": "enabled"}), "Cancelled", ""),
            (Disabled, json!({"State": "disabling", "Phase": "sending", "Errors": ["x"]}), "Blocked", ": x"),
            (Disabled, json!(null), "Reached", ""),
            (KeysReplaced, json!({"KeyRotationInProgress": true}), "Waiting", "replacing keys"),
            (KeysReplaced, json!({"State": "enabled"}), "Reached", ""),
        ] {
            let encryption: Option<DataPathEncryption> = serde_json::from_value(encryption).unwrap();

            let status = format!("{:?}", status(desired, encryption.as_ref()));

            assert!(
                status.starts_with(kind) && status.contains(text),
                "{desired:?} {encryption:?}: {status}"
            );
        }
    }
}
