//! Intended states that look like failures. Each changes no exit status, or can be silenced.

use serde_json::Value;

use super::application::{CREATE, MARKER, SERVER, curl, exec, route};
use super::table::{Table, problems, text};
use crate::support::{Lab, eventually};

pub fn check(lab: &Lab, table: &Table) {
    lab.drover("m1", "network create --driver overlay --internal metrics").success();
    for (name, flags, script) in [
        ("staging", "--replicas 0", ":"),
        ("probes", "--network metrics", "(while sleep 1; do nc statsd 8125; done &)"),
        ("proxy", "-p 8443:443", "httpd -p 9100"),
        ("jvm", "", "until [ -e /tmp/started ]; do sleep 1; done"),
    ] {
        let flags = format!("--name {name} --constraint node.hostname==m1 {} {flags}", route(name));
        lab.sh("m1", &format!("{CREATE} -d {flags} busybox sh -c '{script}; exec {SERVER}'")).success();
    }

    table.attempt("route of a service that is scaled to 0", || {
        wait_for_entry(lab, "route-without-backend", "staging");
        lab.drover("m1", "why staging").success();
    });
    table.attempt("first start of a slow server", || {
        let entry = wait_for_entry(lab, "not-listening", "jvm");
        assert_eq!(entry["Remedy"]["Command"], "", "{entry}");
        lab.drover("m1", "why --severity critical jvm").success();
        silence(lab, &entry);
        wait_for_success(lab, "drover why jvm");
        lab.sh("m1", &exec("jvm", "touch /tmp/started")).success();
        wait_for_success(lab, &format!("{} | grep {MARKER}", curl(lab, "m1", "http://jvm.test")));
    });
    table.attempt("probe for an optional service", || {
        wait_for_entry(lab, "name-unresolved", "probes");
        lab.drover("m1", "service update -d --label-add drover.silence=name-unresolved probes").success();
        wait_for_success(lab, "drover why probes");
    });
    table.attempt("port that is published for later", || {
        let entry = wait_for_entry(lab, "not-listening", "proxy");
        assert_eq!(entry["Remedy"]["Command"], "", "{entry}");
        silence(lab, &entry);
        wait_for_success(lab, "drover why proxy");
    });
    table.attempt("all false alarms", || {
        let printed = wait_for_success(lab, "drover why");
        assert!(printed.to_lowercase().contains("silenced"), "{printed}");
    });
}

fn wait_for_entry(lab: &Lab, kind: &str, service: &str) -> Value {
    let (entry, _) = eventually(&format!("{service} has the entry {kind}"), || {
        let listed = problems(lab, "m1")?;
        let entry = listed.iter().find(|it| it["Kind"] == kind && it["Object"]["Name"] == service);
        entry.cloned().ok_or_else(|| format!("{listed:?}"))
    });
    entry
}

fn silence(lab: &Lab, entry: &Value) {
    lab.drover("m1", &format!("why silence '{}' --for 7d", text(&entry["ID"]))).success();
}

fn wait_for_success(lab: &Lab, line: &str) -> String {
    let (printed, _) = eventually(line, || {
        let output = lab.sh("m1", line);
        if output.is_success() { Ok(output.stdout) } else { Err(output.stdout + &output.stderr) }
    });
    printed
}
