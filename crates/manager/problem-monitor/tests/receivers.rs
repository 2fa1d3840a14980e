//! The formats against the real ntfy and Alertmanager, on loopback. `make test-clients` installs both.

use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use model::{ClusterId, WebhookFormat};
use problem::{Problem, Severity};
use problem_monitor::notification::{HttpTransport, Transport, Webhook};
use problem_monitor::outbox::{Action, Notification};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};

struct Receiver {
    webhook: Webhook,
    _process: Child,
    _dir: TempDir,
}

fn now() -> i64 {
    problem::milliseconds(engine_json::Time::now().into())
}

impl Receiver {
    /// Runs a command line that ends with the flag for its address, and waits until it accepts a trial.
    async fn start(format: WebhookFormat, line: &str, config: &str, path: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory can be created");
        std::fs::write(dir.path().join("config.yml"), config).expect("the directory is writable");
        let address =
            TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port is free");
        let (program, arguments) = line.split_once(' ').expect("it has arguments");
        let mut command = Command::new(program);
        command.args(arguments.split(' ')).arg(address.to_string()).current_dir(dir.path());
        let process = command.stdin(Stdio::null()).kill_on_drop(true).spawn().expect("it is on the PATH");
        let url = format!("http://{address}{path}");
        let webhook = Webhook {
            url,
            format,
            cluster: ClusterId::from_bits(1),
            cluster_name: None,
            manager: "m1".into(),
        };
        let deadline = now() + 60_000;
        while let Err(error) = HttpTransport::default().post(&webhook.url, webhook.trial(now())).await {
            assert!(now() < deadline, "{program}: {error}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Self { webhook, _process: process, _dir: dir }
    }

    /// Notifies of 30 problems with long causes.
    async fn send(&self, action: Action, severity: Severity) {
        let notification = |number: usize| {
            let cause = format!("\r\nX-Title: other {}", "é".repeat(400));
            let problem = Problem {
                id: number.to_string(),
                kind: "crash-loop".into(),
                since: 1000,
                severity,
                cause,
                ..Problem::default()
            };
            Notification { action, problem }
        };
        let mut sent = 0;
        while sent < 30 {
            let mut batch: Vec<_> = (sent..30).map(notification).collect();
            let request = self.webhook.request(&mut batch, now());
            HttpTransport::default().post(&self.webhook.url, request).await.expect("it is accepted");
            sent += batch.len();
        }
    }

    async fn get(&self, suffix: &str) -> String {
        let builder = http_client::builder(&http_client::Proxies::default(), http_client::Tls::default());
        let request =
            builder.build().expect("the defaults are valid").get(format!("{}{suffix}", self.webhook.url));
        request.send().await.expect("it responds").text().await.expect("the response is complete")
    }
}

#[tokio::test]
async fn ntfy_shows_a_large_incident_as_text() {
    let line = "ntfy serve --config config.yml --listen-http";
    let ntfy = Receiver::start(WebhookFormat::Ntfy, line, "upstream-base-url: ''\n", "/topic").await;

    ntfy.send(Action::Open, Severity::Critical).await;

    let text = ntfy.get("/json?poll=1&priority=high&title=Drover").await;
    let messages: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let lines: Vec<_> = messages.iter().flat_map(|it| it["message"].as_str().unwrap().lines()).collect();
    assert!(lines.len() == 30 && lines.iter().all(|it| it.starts_with("critical: cluster:")), "{text}");
}

#[tokio::test]
async fn alertmanager_has_one_alert_for_each_open_problem() {
    let line = "prometheus-alertmanager --config.file=config.yml --storage.path=data --cluster.listen-address= \
                --web.listen-address";
    let config = "route: {receiver: none}\nreceivers: [{name: none}]\n";
    let receiver = Receiver::start(WebhookFormat::Alertmanager, line, config, "/api/v2/alerts").await;

    for (action, severity, expected) in [
        (Action::Open, Severity::Warning, 30),
        (Action::Open, Severity::Warning, 30),
        (Action::Escalate, Severity::Critical, 30),
        (Action::Close, Severity::Critical, 0),
    ] {
        receiver.send(action, severity).await;

        let alerts: Vec<Value> =
            serde_json::from_str(&receiver.get("?filter=alertname%3Dcrash-loop").await).unwrap();
        assert_eq!(alerts.len(), expected, "{action:?}");
        assert!(alerts.iter().all(|it| it["labels"]["severity"] == severity.as_str()));
    }
}
