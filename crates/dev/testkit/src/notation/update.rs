//! The words for the settings and the status of updates.

use model::{FailureAction, ServiceSpec, UpdateConfig, UpdateOrder, UpdateState, UpdateStatus};

use super::time_before_now;
use super::value::{number, seconds};

/// Sets Swarm's defaults, so that a test depends only on the settings that it names.
pub(super) fn make_explicit(spec: &mut ServiceSpec) {
    if !spec.mode.is_job() {
        spec.update.get_or_insert_default();
    }
    spec.update.iter_mut().chain(&mut spec.rollback).for_each(UpdateConfig::make_explicit);
}

pub(super) fn apply_update_word(config: &mut UpdateConfig, key: &str, value: &str) {
    match (key, value) {
        ("parallel", count) => config.parallelism = Some(number(count)),
        ("order", "start-first") => config.order = Some(UpdateOrder::StartFirst),
        ("order", "stop-first") => config.order = Some(UpdateOrder::StopFirst),
        ("pause", time) => config.delay = seconds(time),
        ("on-failure", "pause") => config.failure_action = Some(FailureAction::Pause),
        ("on-failure", "continue") => config.failure_action = Some(FailureAction::Continue),
        ("on-failure", "rollback") => config.failure_action = Some(FailureAction::Rollback),
        ("ratio", share) => config.max_failure_ratio = share.parse().expect(share),
        ("monitor", time) => config.monitor = Some(seconds(time)),
        _ => panic!("update: {key}={value}"),
    }
}

pub(super) fn update_status(text: &str) -> UpdateStatus {
    let (state, age) = text.split_once('/').unwrap_or((text, "100s"));
    let state = match state {
        "updating" => UpdateState::Updating,
        "paused" => UpdateState::Paused,
        "completed" => UpdateState::Completed,
        "rollback_started" => UpdateState::RollbackStarted,
        "rollback_paused" => UpdateState::RollbackPaused,
        "rollback_completed" => UpdateState::RollbackCompleted,
        _ => panic!("update status: {state}"),
    };
    UpdateStatus {
        state,
        started_at: Some(time_before_now(age)),
        completed_at: None,
        message: String::new(),
        image_error: None,
        defaults: None,
    }
}
