//! The state of a container in the Engine API, and as a line for `docker ps`.

use container::{Phase, Status};
use container_config::health::{self, Health};
use engine_json::Time;
use engine_json::container::{HealthcheckResult, State};

use crate::Engine;
use crate::engine::json_time;
use crate::lifecycle::LifecycleState;
use crate::record::Record;
use crate::table::ContainerEntry;

impl Engine {
    /// Returns the state of a container.
    pub(crate) fn state(&self, entry: &ContainerEntry) -> State {
        let record = entry.record().clone();
        let phase = self.containers().status(&entry.id).map(|Status { phase, .. }| phase);
        let lifecycle = entry.lifecycle();
        let mut state = state(&record, lifecycle.state, lifecycle.exit_code, phase.unwrap_or(Phase::Created));
        if let Some(record_error) = &entry.record_error {
            state.error.clone_from(record_error);
        }
        State { health: health(&entry.health.borrow()), ..state }
    }
}

/// Converts the health of a container; `None` without a health check.
fn health(health: &Health) -> Option<engine_json::container::Health> {
    if health.status == health::Status::None && health.log.is_empty() {
        return None;
    }
    let results = health.log.iter().map(|probe| HealthcheckResult {
        start: json_time(probe.start),
        end: json_time(probe.end),
        exit_code: probe.code.into(),
        output: probe.output.clone(),
    });
    Some(engine_json::container::Health {
        status: health.status.as_str().to_owned(),
        failing_streak: health.failing_streak.into(),
        log: results.collect(),
    })
}

fn state(record: &Record, lifecycle_state: LifecycleState, exit_code: i32, phase: Phase) -> State {
    let is_paused = matches!(phase, Phase::Paused(_));
    let status = match lifecycle_state {
        LifecycleState::Created => "created",
        LifecycleState::Running if is_paused => "paused",
        LifecycleState::Running => "running",
        LifecycleState::Restarting => "restarting",
        LifecycleState::Exited => "exited",
        LifecycleState::Dead => "dead",
        LifecycleState::Removing | LifecycleState::Removed => "removing",
    };
    let mut state = State {
        status: status.to_owned(),
        running: lifecycle_state.is_alive(),
        paused: is_paused,
        restarting: lifecycle_state == LifecycleState::Restarting,
        dead: lifecycle_state == LifecycleState::Dead,
        exit_code: exit_code.into(),
        started_at: record.started_at,
        ..State::default()
    };
    match phase {
        Phase::Created => {}
        Phase::Running(started) | Phase::Paused(started) => {
            state.pid = started.pid.into();
            state.started_at = json_time(started.at);
            state.exit_code = 0;
        }
        Phase::Exited(exit) => {
            state.oom_killed = exit.oom_killed;
            state.finished_at = json_time(exit.finished_at);
            state.error = exit.error.unwrap_or_default();
        }
    }
    if let Some(failure) = &record.failure {
        state.error.clone_from(&failure.text);
    }
    state
}

/// Formats the state as in `docker ps`, such as `Up 3 minutes (healthy)`.
pub(crate) fn status_text(state: &State, now: Time) -> String {
    let uptime = now.since(state.started_at);
    let since_exit = format::duration::human(now.since(state.finished_at));
    match state.status.as_str() {
        "created" => "Created".to_owned(),
        "removing" => "Removal In Progress".to_owned(),
        "dead" => "Dead".to_owned(),
        "restarting" => format!("Restarting ({}) {since_exit} ago", state.exit_code),
        "paused" => format!("Up {} (Paused)", format::duration::human(uptime)),
        "running" => match state.health.as_ref().map(|health| health.status.as_str()) {
            None | Some("" | "none") => format!("Up {}", format::duration::human(uptime)),
            Some("starting") => format!("Up {} (health: starting)", format::duration::human(uptime)),
            Some(health) => format!("Up {} ({health})", format::duration::human(uptime)),
        },
        _ => format!("Exited ({}) {since_exit} ago", state.exit_code),
    }
}

#[cfg(test)]
mod tests {
    use container::{Exit, Started};
    use std::time::SystemTime;

    use super::*;
    use crate::record::StartFailure;

    #[test]
    fn status_lines_match_docker() {
        let at = |seconds: i64| Time::from_nanoseconds(seconds * 1_000_000_000);
        let state = |status: &str, health: Option<&str>| State {
            status: status.to_owned(),
            exit_code: 3,
            started_at: at(40),
            finished_at: at(95),
            health: health.map(|status| engine_json::container::Health {
                status: status.to_owned(),
                ..engine_json::container::Health::default()
            }),
            ..State::default()
        };
        for (status, health, text) in [
            ("created", None, "Created"),
            ("running", None, "Up About a minute"),
            ("running", Some("healthy"), "Up About a minute (healthy)"),
            ("running", Some("starting"), "Up About a minute (health: starting)"),
            ("running", Some("none"), "Up About a minute"),
            ("paused", None, "Up About a minute (Paused)"),
            ("restarting", None, "Restarting (3) 5 seconds ago"),
            ("dead", None, "Dead"),
            ("exited", None, "Exited (3) 5 seconds ago"),
            ("removing", None, "Removal In Progress"),
        ] {
            assert_eq!(status_text(&state(status, health), at(100)), text);
        }
    }

    #[test]
    fn inspect_state_is_derived_from_record_lifecycle_and_phase() {
        let record = Record::sample("aa11", "web");
        let started = Started { pid: 7, at: SystemTime::UNIX_EPOCH };
        let exit = Exit {
            code: 137,
            oom_killed: true,
            finished_at: SystemTime::UNIX_EPOCH,
            error: None,
            initiator: None,
        };
        let failed = Record {
            failure: Some(StartFailure { code: 127, text: "gone".into(), at: Time::default() }),
            ..record.clone()
        };

        let running = state(&record, LifecycleState::Running, 5, Phase::Running(started));
        let restarting = state(&record, LifecycleState::Restarting, 137, Phase::Exited(exit));
        let never_started = state(&failed, LifecycleState::Created, 127, Phase::Created);

        assert_eq!((running.status.as_str(), running.pid, running.exit_code), ("running", 7, 0));
        assert!(restarting.running && restarting.restarting && restarting.oom_killed);
        assert_eq!(
            (never_started.status.as_str(), never_started.exit_code, never_started.error.as_str()),
            ("created", 127, "gone")
        );
    }
}
