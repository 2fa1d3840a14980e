//! Metrics in Debian's Prometheus, which finds the nodes by itself, and traces in an HTTP server.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::{BackgroundProcess, CommandOutput, Lab, Service, eventually, tests_dir};

/// The only names that Prometheus' linter refuses: those of node-exporter for the fields of `/proc/meminfo`.
const NAMES_OF_NODE_EXPORTER: &str = "node_memory_";

fn deploy_dir() -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../deploy")
}

/// Starts Prometheus on a host with the provided configuration, but short intervals.
fn start_prometheus(lab: &Lab, dir: &Path) -> BackgroundProcess {
    let socket = lab.host_dir("m1").join("drover-read.sock").display().to_string();
    let config = fs::read_to_string(deploy_dir().join("prometheus/prometheus.yml")).unwrap();
    let config = config.replace("/run/drover-read.sock", &socket).replace("15s", "1s");
    fs::write(dir.join("prometheus.yml"), config).unwrap();
    fs::copy(deploy_dir().join("prometheus/alerts.yml"), dir.join("alerts.yml")).unwrap();
    let config = format!("--config.file={}/prometheus.yml", dir.display());
    let storage = format!("--storage.tsdb.path={}/data", dir.display());
    let args = ["prometheus", &config, &storage, "--web.listen-address=127.0.0.1:9090"];
    BackgroundProcess::start(lab.command_on("m1", &args))
}

/// Returns the series that a query selects.
fn query(lab: &Lab, expression: &str) -> Result<Vec<Value>, String> {
    let query = format!("query={expression}");
    let args = ["curl", "-sS", "http://127.0.0.1:9090/api/v1/query", "--data-urlencode", &query];
    let text = lab.run("m1", &args).into_result()?;
    let response: Value = serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))?;
    let series = response["data"]["result"].as_array().cloned().ok_or(text)?;
    if series.is_empty() { Err(format!("no data for {expression}")) } else { Ok(series) }
}

/// Returns the queries of the dashboard, as Grafana sends them for all services and nodes.
fn dashboard_queries() -> Vec<String> {
    let text = fs::read_to_string(deploy_dir().join("grafana/dashboard.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let targets =
        dashboard["panels"].as_array().unwrap().iter().filter_map(|panel| panel["targets"].as_array());
    let queries = targets.flatten().map(|target| target["expr"].as_str().unwrap());
    let replace = |query: &str| {
        query.replace("$__rate_interval", "30s").replace("$service", ".*").replace("$node", ".*")
    };
    queries.map(replace).collect()
}

/// Returns what the alerts compare with their limits.
fn alert_queries() -> Vec<String> {
    let rules = deploy_dir().join("prometheus/alerts.yml");
    CommandOutput::run(Command::new("promtool").args(["check", "rules"]).arg(&rules)).success();
    let text = fs::read_to_string(rules).unwrap().replace(">-\n         ", "").replace("\n          /", " /");
    let expressions = text.lines().filter_map(|line| line.trim().strip_prefix("expr: "));
    let value = |expression: &str| {
        let (value, limit) = expression.trim().rsplit_once([' ']).unwrap();
        assert!(limit.parse::<f64>().is_ok(), "{expression} has no limit at its end");
        value.trim_end_matches(['<', '>']).trim().replace("5m", "30s").replace("10m", "30s")
    };
    expressions.map(value).collect()
}

#[test]
fn prometheus_finds_and_reads_all_nodes() {
    let lab = Lab::start("metrics", 1, 2);
    crate::storage::backup_schedule::restart(&lab, &lab.host_dir("m1").join("backups"), "1h");
    eventually("the manager runs", || lab.leader("m1"));
    let published = "--publish published=8080,target=8080,app_protocol=http --limit-memory 64M";
    let web = Service::create(&lab, "m1", "web", &format!("--replicas 3 {published} drover/whoami"));
    web.wait_until_running(3);
    // Its clients get errors.
    let empty = "--replicas 0 --publish published=8081,target=8080,app_protocol=http drover/whoami";
    Service::create(&lab, "m1", "empty", empty);
    Service::create(&lab, "m1", "dump", "--schedule @yearly --entrypoint /missing drover/whoami");
    lab.drover("m1", "service run dump").fails_with(&["run 1 failed"]);
    let dir = tempfile::tempdir().unwrap();
    let _prometheus = start_prometheus(&lab, dir.path());
    let traffic =
        "while true; do curl -s -o /dev/null http://127.0.0.1:8080/ http://127.0.0.1:8081/; sleep 0.1; done";
    let _traffic = BackgroundProcess::start(lab.command_on("w1", &["sh", "-c", traffic]));

    eventually("all nodes are scraped", || {
        let targets = query(&lab, "up == 1")?;
        let nodes: BTreeSet<&str> =
            targets.iter().filter_map(|target| target["metric"]["node"].as_str()).collect();
        if nodes == ["m1", "w1", "w2"].into() { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
    let memory = "container_memory_usage_bytes{container_label_com_docker_swarm_service_name=\"web\"}";
    eventually("each replica has a series", || {
        let series = query(&lab, memory)?;
        if series.len() == 3 { Ok(()) } else { Err(format!("{series:?}")) }
    });
    for name in ["container_fs_usage_bytes", "container_oom_events_total", "machine_cpu_cores"] {
        eventually("public dashboards have data", || query(&lab, name));
    }
    for expression in dashboard_queries() {
        eventually("the dashboard has data", || query(&lab, &expression));
    }
    for expression in alert_queries() {
        // Nothing is paused, and no route has a certificate.
        if !expression.contains("paused") && !expression.contains("certificate") {
            eventually("the alert has data", || query(&lab, &expression));
        }
    }
    let (alerts, _) = eventually("the failed run is an alert", || query(&lab, "ALERTS{service=\"dump\"}"));
    assert!(alerts.iter().all(|alert| alert["metric"]["alertname"] == "ScheduledJobFailed"), "{alerts:?}");
    check_names(&lab);
    lab.sh("m1", &format!("curl -sS -f http://{}:9323/services", lab.address("m1"))).fails_with(&["404"]);
}

#[test]
fn alerts_fire_for_problems_and_expiring_certificates() {
    let cases = tests_dir().join("e2e/monitoring/metrics/alerts.yml");

    CommandOutput::run(Command::new("promtool").args(["test", "rules"]).arg(cases)).prints(&["SUCCESS"]);
}

/// Checks the metrics with Prometheus' linter.
fn check_names(lab: &Lab) {
    for host in ["m1", "w1"] {
        let url = format!("http://{}:9323/metrics", lab.address(host));
        let output = lab.sh(host, &format!("curl -sS -f {url} | promtool check metrics"));
        let problems: Vec<&str> =
            output.stderr.lines().filter(|line| !line.starts_with(NAMES_OF_NODE_EXPORTER)).collect();
        assert!(problems.is_empty(), "{problems:#?}");
    }
}

#[test]
fn traces_of_clients_continue_in_the_proxy() {
    // The server is busybox's, which hands each request to a script.
    let endpoint = "http://127.0.0.1:4318/cgi-bin/collector";
    let variables =
        [("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint), ("OTEL_EXPORTER_OTLP_HEADERS", "user-agent=key%201")];
    let lab = Lab::start_with_variables("traces", 1, 0, &[], &variables);
    let dir = tempfile::tempdir().unwrap();
    let (scripts, traces) = (dir.path().join("cgi-bin"), dir.path().join("traces"));
    fs::create_dir(&scripts).unwrap();
    let script = format!(
        "#!/bin/sh\n(echo $PATH_INFO $HTTP_USER_AGENT; cat) >> {}\nprintf 'Status: 200 OK\\r\\n\\r\\n'\n",
        traces.display()
    );
    fs::write(scripts.join("collector"), script).unwrap();
    let home = dir.path().display().to_string();
    lab.sh("m1", &format!("chmod +x {home}/cgi-bin/collector")).success();
    let _server = BackgroundProcess::start(
        lab.command_on("m1", &["busybox", "httpd", "-f", "-p", "127.0.0.1:4318", "-h", &home]),
    );
    let web = "--publish published=8080,target=8080,app_protocol=http drover/whoami";
    Service::create(&lab, "m1", "web", web).wait_until_running(1);

    let (trace, span) = ("0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331");
    let request =
        format!("curl -sS -f -H 'traceparent: 00-{trace}-{span}-01' http://127.0.0.1:8080/shop?secret=x");
    eventually("the service answers", || lab.sh("m1", &request).into_result());

    let parent = format!("\"parentSpanId\":\"{span}\"");
    let expected = [trace, "/v1/traces key 1", "\"127.0.0.1\"", parent.as_str(), "\"GET web\"", "\"/shop\""];
    let received = eventually("the trace is exported", || {
        let text = fs::read_to_string(&traces).unwrap_or_default();
        if expected.iter().all(|part| text.contains(part)) { Ok(text) } else { Err(text) }
    });
    assert!(!received.0.contains("secret"), "{}", received.0);
}
