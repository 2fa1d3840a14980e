//! The body of a request to the webhook. Pure.

use crate::outbox::{Action, Notification};
use model::ClusterId;
use problem::Problem;
use serde_json::{Value, json};

/// Returns the JSON for notifications. Chat servers with Slack's format show its field `text`.
pub(crate) fn body(cluster: ClusterId, manager: &str, notifications: &[Notification]) -> String {
    let text = notifications.iter().map(line).collect::<Vec<_>>().join("\n");
    let items: Vec<Value> = notifications.iter().map(item).collect();
    json!({ "Cluster": cluster.to_string(), "Manager": manager, "Notifications": items, "text": text })
        .to_string()
}

fn item(Notification { action, problem }: &Notification) -> Value {
    let Problem { id, kind, severity, object, since, cause, remedy, related: _, evidence: _, output: _ } =
        problem;
    let mut problem = json!({ "ID": id, "Kind": kind, "Severity": severity, "Object": object, "Since": since, "Cause": cause });
    if *action != Action::Close {
        problem["Remedy"] = json!(remedy);
    }
    let action = action.as_str();
    json!({ "ID": format!("{id}/{since}/{action}"), "Action": action, "Problem": problem })
}

fn line(Notification { action, problem }: &Notification) -> String {
    let state = if *action == Action::Close { "resolved" } else { problem.severity.as_str() };
    // A cause may quote users, whose text must become neither a further line, nor a link or a mention.
    let text =
        format!("{}: {}", problem.object, problem.cause).replace(char::is_control, " ").replace('`', "'");
    format!("{state}: `{}`", text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_has_neither_output_of_programs_nor_markup() {
        let problem = Problem {
            id: "crash-loop/a".into(),
            since: 7,
            cause: "`<!channel>\nx".into(),
            output: vec!["password".into()],
            ..Problem::default()
        };

        let text = body(ClusterId::from_bits(1), "m1", &[Notification { action: Action::Open, problem }]);

        let body: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(body["text"], "warning: `cluster: '&lt;!channel&gt; x`");
        assert_eq!(body["Notifications"][0]["ID"], "crash-loop/a/7/open");
        assert!(!text.contains("password"));
    }
}
