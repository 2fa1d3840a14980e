//! `service why`

use anyhow::Result;
use clap::Args;
use client::{Context, ExitError, Route, for_each_name, percent_encode_path};
use engine_json::extension::TrafficSummary;
use engine_json::{Explanation, Finding, NodeFinding, Time};
use format::duration;
use serde_json::Value;

/// The maximum number of task names written out.
const TASKS_NAMED_MAX: usize = 5;

/// Arguments of `service why`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of services
    #[arg(value_name = "SERVICE", required = true)]
    services: Vec<String>,
    /// Explain each service with a Go template, or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Exit with 1 if a service has a problem, or its problems are unknown
    #[arg(long)]
    exit_code: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut has_problem = false;
    for_each_name(context, &arguments.services, async |context, name| {
        let route = Route::new(format!("/drover/services/{}/why", percent_encode_path(name)))
            .with("risks", "true")
            .with("advisory", "true");
        let json: Value = client::or_no_such(context.engine.get(route).await, "service", name)?;
        let explanation: Explanation = serde_json::from_value(json.clone())?;
        has_problem |= needs_attention(&explanation);
        let text = match &arguments.format {
            Some(format) => format::object(&json, format)? + "\n",
            None => {
                let traffic = crate::traffic::fetch(&context.engine).await.remove(&explanation.name);
                page(&explanation, traffic, &context.console)
            }
        };
        context.console.write(&text)?;
        if !explanation.incomplete.is_empty() {
            context.console.write_error_line(&crate::problems::incomplete_note(&explanation.incomplete));
        }
        anyhow::Ok(())
    })
    .await?;
    if arguments.exit_code && has_problem { Err(ExitError::silent(1).into()) } else { Ok(()) }
}

/// Findings count too, since they precede their problem by seconds.
fn needs_attention(explanation: &Explanation) -> bool {
    let has_remedy = |finding: &Finding| !finding.help.is_empty() || !finding.nodes.is_empty();
    !explanation.problems.iter().all(problem::Problem::is_advisory)
        || !explanation.incomplete.is_empty()
        || (explanation.silenced.is_empty()
            && explanation.running < explanation.wanted
            && explanation.findings.iter().any(has_remedy))
}

fn page(explanation: &Explanation, traffic: Option<TrafficSummary>, console: &client::Console) -> String {
    let now = console.now();
    let Explanation {
        id: _,
        name,
        running,
        wanted,
        findings,
        conditions,
        problems,
        silenced,
        incomplete: _,
        autoscaling,
        schedule_status,
        missing_copies: _,
        unobserved,
    } = explanation;
    let mut page = match schedule_status.as_ref().map(|status| super::schedule::next_run(status, now)) {
        Some(next) if *wanted == 0 => format!("{name}: idle; next run: {next}\n"),
        Some(next) => format!("{name}: running, {running} of {wanted} completed; next run: {next}\n"),
        None => format!("{name}: {running} of {wanted} run\n"),
    };
    if let Some(TrafficSummary { seconds, rate, statuses, median, p99 }) = traffic {
        page.push_str(&format!(
            "Requests: {rate:.2} per second in the last {seconds} s\nStatuses: {statuses}\n"
        ));
        page.push_str(&format!("Latency:  median {median}, 99 % {p99}\n"));
    }
    if !autoscaling.is_empty() {
        page.push_str(&format!("{}\n", format::escape::line(autoscaling)));
    }
    if !problems.is_empty() {
        page.push_str(&format!("\n{}", crate::problems::render(problems, console.screen())));
    }
    page.push_str(&crate::problems::render_silenced(silenced));
    // Findings say what replicas wait for, until that is a problem.
    if !problems.iter().any(|problem| conditions.contains(&problem.id)) {
        for finding in findings {
            page.push('\n');
            page.push_str(&paragraph(finding, now));
        }
    }
    if !unobserved.is_empty() {
        page.push_str(&format!("\n{}\n", format::escape::line(unobserved)));
    }
    page
}

fn paragraph(finding: &Finding, now: Time) -> String {
    let Finding { tasks, state, since, reason, help, nodes } = finding;
    let reason = format::escape::line(reason);
    let age = duration::human(now.since(*since)).to_lowercase();
    let subject = match tasks.len() {
        0 => "the service".to_owned(),
        count if count > TASKS_NAMED_MAX => {
            format!("{} and {} more", tasks[..TASKS_NAMED_MAX].join(", "), count - TASKS_NAMED_MAX)
        }
        _ => tasks.join(", "),
    };
    // Swarm's state `ready` precedes the start.
    let state = if state == "ready" { "not started, prepared" } else { state.as_str() };
    let mut text = format!("{subject}: {state} {age} ago\n");
    if !reason.is_empty() {
        text.push_str(&format!("  {reason}\n"));
    }
    for (help, nodes) in group_by_remedy(nodes) {
        let rows: Vec<String> =
            nodes.iter().map(|node| format!("  - {}\t{}", node.name, node.reason)).collect();
        text.push_str(&format::align_columns(&rows, 0));
        text.push_str(&remedy_line(help));
    }
    text + &remedy_line(help)
}

fn remedy_line(help: &str) -> String {
    if help.is_empty() { String::new() } else { format!("  → {}\n", format::escape::line(help)) }
}

/// Groups nodes by the remedy that applies to them.
fn group_by_remedy(nodes: &[NodeFinding]) -> Vec<(&str, Vec<&NodeFinding>)> {
    let mut groups: Vec<(&str, Vec<&NodeFinding>)> = Vec::new();
    for node in nodes {
        match groups.iter_mut().find(|(help, _)| *help == node.help) {
            Some((_, group)) => group.push(node),
            None => groups.push((&node.help, vec![node])),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{responses, run};

    #[tokio::test]
    async fn pending_service_is_explained_per_node() {
        let node = |name: &str, reason: &str, help: &str| json!({"ID": "x", "Name": name, "Reason": reason, "Help": help});
        let explanation = json!({"ID": "s1", "Name": "web", "Running": 1, "Wanted": 3, "Findings": [
            {"Tasks": ["web.2", "web.3"], "State": "pending", "Since": "2020-01-01T00:00:00Z",
             "Reason": "no suitable node (…)", "Help": "", "Nodes": [
                node("m1", "is drained", "activate it"),
                node("worker1", "has 1.5 of 2 CPUs free (4 asked for)", "lower --reserve-cpu"),
                node("w2", "has 0 of 2 CPUs free (4 asked for)", "lower --reserve-cpu")]},
            {"Tasks": [], "State": "update paused", "Since": "2020-01-01T00:00:00Z",
             "Reason": "it failed", "Help": "take it back", "Nodes": []}]});
        let fake_responses = || responses([("GET /drover/services/web/why", explanation.clone())]);

        let page = run("service why web", fake_responses()).await;
        let json = run("service why --format json web", fake_responses()).await;
        let template = run("service why --format {{.Running}}/{{.Wanted}} web", fake_responses()).await;

        let age = page.out.lines().nth(2).unwrap().split("pending ").nth(1).unwrap().to_owned();
        assert_eq!(
            page.out,
            format!(
                "\
web: 1 of 3 run

web.2, web.3: pending {age}
  no suitable node (…)
  - m1   is drained
  → activate it
  - worker1   has 1.5 of 2 CPUs free (4 asked for)
  - w2        has 0 of 2 CPUs free (4 asked for)
  → lower --reserve-cpu

the service: update paused {age}
  it failed
  → take it back
"
            )
        );
        assert_eq!(serde_json::from_str::<serde_json::Value>(&json.out).unwrap(), explanation);
        assert_eq!(template.out, "1/3\n");
    }

    #[tokio::test]
    async fn problem_of_the_replicas_replaces_their_findings() {
        for (kind, has_finding) in [("crash-loop", false), ("backup-incomplete", true)] {
            let explanation = json!({
                "Problems": [{"ID": format!("{kind}/s1"), "Kind": kind, "Cause": "the problem"}],
                "Conditions": ["crash-loop/s1"],
                "Findings": [{"Tasks": ["web.1"], "Reason": "the finding"}],
            });

            let page =
                run("service why web", responses([("GET /drover/services/web/why", explanation)])).await;

            assert!(page.out.contains("the problem"), "{}", page.out);
            assert_eq!(page.out.contains("the finding"), has_finding, "{}", page.out);
        }
    }

    #[tokio::test]
    async fn problems_change_the_exit_status_only_on_request() {
        for (explanation, expected) in [
            (json!({"Problems": [{"Cause": "refuses port 80"}]}), 1),
            (json!({"Incomplete": "no report"}), 1),
            (json!({"Running": 1, "Wanted": 2}), 0),
        ] {
            let fake_responses = || responses([("GET /drover/services/web/why", explanation.clone())]);

            let plain = run("service why web", fake_responses()).await;
            let strict = run("service why --exit-code web", fake_responses()).await;

            assert_eq!((plain.code, strict.code), (0, expected), "{explanation}");
            assert_eq!(plain.out.contains("refuses port 80"), explanation["Problems"].is_array());
        }
    }

    #[tokio::test]
    async fn healthy_service_is_explained_in_one_line() {
        let explanation = json!({"ID": "s1", "Name": "web", "Running": 3, "Wanted": 3, "Findings": []});

        let page = run("service why web", responses([("GET /drover/services/web/why", explanation)])).await;

        assert_eq!(page.out, "web: 3 of 3 run\n");
    }

    #[tokio::test]
    async fn task_before_its_start_is_not_called_ready() {
        let explanation = json!({"ID": "s1", "Name": "web", "Running": 0, "Wanted": 1, "Findings": [
            {"Tasks": ["web.1"], "State": "ready", "Since": "2020-01-01T00:00:00Z",
             "Reason": "", "Help": "", "Nodes": []}]});

        let page = run("service why web", responses([("GET /drover/services/web/why", explanation)])).await;

        assert!(page.out.contains("web.1: not started, prepared "), "{}", page.out);
    }
}
