//! Notifications as the alerts of Alertmanager's API, version 2. Pure.

use engine_json::Time;
use problem::{Problem, Severity};
use serde_json::{Value, json};

use super::Webhook;
use crate::outbox::{Action, Notification};

/// The duration of a trial. It outlasts Alertmanager's default `group_wait`.
const TRIAL_MS: i64 = 120_000;

pub(super) fn alerts(webhook: &Webhook, notifications: &[Notification], now: i64) -> Value {
    let mut alerts = Vec::new();
    for Notification { action, problem } in notifications {
        // The severity is a label, so that the warning is another alert.
        if *action == Action::Escalate {
            alerts.push(alert(webhook, problem, Severity::Warning.as_str(), Some(now)));
        }
        alerts.push(alert(
            webhook,
            problem,
            problem.severity.as_str(),
            (*action == Action::Close).then_some(now),
        ));
    }
    alerts.into()
}

pub(super) fn trial(webhook: &Webhook, problem: &Problem) -> Value {
    json!([alert(webhook, problem, "info", Some(problem.since + TRIAL_MS))])
}

/// The labels identify an alert, so that all that may change is an annotation.
fn alert(webhook: &Webhook, problem: &Problem, severity: &str, end: Option<i64>) -> Value {
    let time = |milliseconds: i64| Time::from_nanoseconds(milliseconds.saturating_mul(1_000_000)).to_string();
    let mut alert = json!({
        "labels": {
            "alertname": problem.kind,
            "cluster": webhook.cluster.to_string(),
            "id": problem.id,
            "severity": severity,
            "object": problem.object.kind,
            "name": problem.object.name,
            "stack": problem.object.stack,
        },
        "annotations": {
            "summary": format!("{}: {}", problem.object, problem.cause).replace(char::is_control, " "),
            "cluster_name": webhook.cluster_name.as_deref().unwrap_or_default(),
        },
        "startsAt": time(problem.since),
    });
    if let Some(end) = end {
        alert["endsAt"] = time(end.max(problem.since)).into();
    }
    alert
}
