//! The requests to the webhook, in each format. Pure.

use model::{Cluster, ClusterId, WebhookFormat};
use problem::{Object, Problem, Remedy, Severity};
use serde_json::{Value, json};

use super::alertmanager;
use crate::outbox::{Action, Notification};

/// The lengths to which the texts of a single notification are cut, until it fits into a request.
const CUT_BYTES: [usize; 3] = [700, 250, 50];

/// A receiver, and what its requests say about their sender.
#[derive(Clone)]
pub struct Webhook {
    pub url: String,
    pub format: WebhookFormat,
    pub cluster: ClusterId,
    pub cluster_name: Option<String>,
    pub manager: String,
}

/// A `POST` request. Its headers are constants, which users thus cannot influence.
#[derive(Debug)]
pub struct Request {
    pub headers: Vec<(&'static str, &'static str)>,
    pub body: String,
}

impl Request {
    fn json(body: &Value) -> Self {
        Self { headers: vec![("Content-Type", "application/json")], body: body.to_string() }
    }
}

impl Webhook {
    /// Returns the webhook of a cluster, if it has one.
    pub fn of(cluster: &Cluster, manager: String) -> Option<Self> {
        let settings = cluster.spec.labels.extensions();
        let (url, cluster_name) = (settings.webhook_url.clone()?, settings.name.clone());
        Some(Self { url, format: settings.webhook_format, cluster: cluster.id, cluster_name, manager })
    }

    /// Returns a text that changes if the open problems have to be sent again.
    pub(crate) fn identity(&self) -> String {
        let suffix = if self.format == WebhookFormat::Json { "" } else { self.format.as_str() };
        format!("{}{suffix}", self.url)
    }

    /// Returns the most notifications and bytes of a request.
    pub(crate) fn limits(&self) -> (usize, usize) {
        match self.format {
            WebhookFormat::Json | WebhookFormat::Slack | WebhookFormat::Ntfy => (20, 4000),
            WebhookFormat::Discord => (20, 2000),
            WebhookFormat::Alertmanager => (64, 64_000),
        }
    }

    /// Returns the request for the first notifications, as many as fit, and removes the others.
    pub fn request(&self, notifications: &mut Vec<Notification>, now: i64) -> Request {
        let (count_max, bytes_max) = self.limits();
        notifications.truncate(count_max);
        let mut lengths = CUT_BYTES.into_iter();
        loop {
            let request = self.render(notifications, now);
            if request.body.len() <= bytes_max {
                return request;
            }
            if notifications.len() > 1 {
                notifications.pop();
            } else if let Some((only, length)) = notifications.first_mut().zip(lengths.next()) {
                shorten(&mut only.problem, length);
            } else {
                return request;
            }
        }
    }

    /// Returns the request of a trial. As JSON it is a `close`, which each consumer knows and which opens no incident.
    pub fn trial(&self, now: i64) -> Request {
        let problem = Problem {
            id: "trial/cluster".to_owned(),
            kind: "trial".to_owned(),
            object: Object::cluster(),
            since: now,
            cause: "notifications of Drover reach this receiver".to_owned(),
            ..Problem::default()
        };
        if self.format == WebhookFormat::Alertmanager {
            return Request::json(&alertmanager::trial(self, &problem));
        }
        self.with_text(self.line("trial", &problem), &[Notification { action: Action::Close, problem }], now)
    }

    fn render(&self, notifications: &[Notification], now: i64) -> Request {
        let lines = notifications.iter().map(|Notification { action, problem }| {
            self.line(if *action == Action::Close { "resolved" } else { problem.severity.as_str() }, problem)
        });
        self.with_text(lines.collect::<Vec<_>>().join("\n"), notifications, now)
    }

    fn with_text(&self, text: String, notifications: &[Notification], now: i64) -> Request {
        Request::json(&match self.format {
            WebhookFormat::Json => {
                let items: Vec<Value> = notifications.iter().map(item).collect();
                let cluster = self.cluster.to_string();
                json!({ "Cluster": cluster, "Manager": self.manager, "Notifications": items, "text": text })
            }
            WebhookFormat::Slack => json!({ "text": text, "unfurl_links": false, "unfurl_media": false }),
            WebhookFormat::Discord => json!({ "content": text, "allowed_mentions": { "parse": [] } }),
            WebhookFormat::Alertmanager => alertmanager::alerts(self, notifications, now),
            WebhookFormat::Ntfy => {
                let is_urgent = |it: &Notification| {
                    it.action != Action::Close && it.problem.severity == Severity::Critical
                };
                let priority = if notifications.iter().any(is_urgent) { "high" } else { "default" };
                let headers = vec![
                    ("Content-Type", "text/plain; charset=utf-8"),
                    ("X-Title", "Drover"),
                    ("X-Priority", priority),
                ];
                return Request { headers, body: text };
            }
        })
    }

    /// A cause may quote users, whose text must become neither a further line, nor a link or a mention.
    fn line(&self, state: &str, problem: &Problem) -> String {
        let cluster = self.cluster_name.as_ref().map(|name| format!("[{name}] ")).unwrap_or_default();
        let is_break = |it: char| it.is_control() || matches!(it, '\u{2028}' | '\u{2029}');
        let text = format!("{cluster}{}: {}", problem.object, problem.cause).replace(is_break, " ");
        let quoted = format!("{state}: `{}`", text.replace('`', "'"));
        match self.format {
            WebhookFormat::Json | WebhookFormat::Slack => {
                quoted.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
            }
            WebhookFormat::Discord => quoted,
            WebhookFormat::Ntfy | WebhookFormat::Alertmanager => format!("{state}: {text}"),
        }
    }
}

fn shorten(problem: &mut Problem, bytes_max: usize) {
    let Remedy { text, command, proposal: _, node: _, risk } = &mut problem.remedy;
    // A command is sent whole and with its whole risk, or not at all.
    command.take_if(|line| line.len().max(risk.as_ref().map_or(0, String::len)) > bytes_max);
    for text in [&mut problem.cause, &mut problem.object.name, &mut problem.object.stack, text]
        .into_iter()
        .chain(risk)
    {
        if text.len() > bytes_max {
            text.truncate(text.floor_char_boundary(bytes_max));
            text.push('…');
        }
    }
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

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn webhook(format: WebhookFormat) -> Webhook {
        Webhook {
            url: String::new(),
            format,
            cluster: ClusterId::from_bits(1),
            cluster_name: None,
            manager: "m1".into(),
        }
    }

    #[test]
    fn body_has_neither_output_of_programs_nor_markup() {
        let problem = Problem {
            id: "crash-loop/a".into(),
            since: 7,
            cause: "`<!channel>\nx".into(),
            output: vec!["password".into()],
            ..Problem::default()
        };
        let mut due = vec![Notification { action: Action::Open, problem }];

        let bodies = WebhookFormat::ALL.map(|format| webhook(format).request(&mut due, 7).body);

        assert!(!bodies.concat().contains("password"));
        let [json, slack, discord, ntfy, _] =
            bodies.map(|text| serde_json::from_str::<Value>(&text).unwrap_or_else(|_| json!(text)));
        assert_eq!(json["text"], "warning: `cluster: '&lt;!channel&gt; x`");
        assert_eq!(json["Notifications"][0]["ID"], "crash-loop/a/7/open");
        assert_eq!(slack["text"], json["text"]);
        assert_eq!(discord["content"], "warning: `cluster: '<!channel> x`");
        assert_eq!(discord["allowed_mentions"], json!({ "parse": [] }));
        assert_eq!(ntfy, "warning: cluster: `<!channel> x");
    }
}
