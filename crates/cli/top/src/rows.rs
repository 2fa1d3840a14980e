//! The rows of the lists. Pure, and linear in the number of tasks.

use std::collections::{HashMap, HashSet};

use engine_json::RouteSummary;
use engine_json::extension::{Latency, NodeEntry, ServiceEntry, TaskEntry, TrafficSummary, UsagePoint};
use problem::{Problem, Severity};

use crate::cluster::Cluster;
use crate::list::List;
use crate::table::{Cell, Row, Tone, count, number, text};

/// Returns the rows of a list. A `parent` selects the tasks of a service or node, or the services of a stack.
pub(crate) fn rows(cluster: &Cluster, list: List, parent: Option<&str>) -> Vec<Row> {
    match list {
        List::Problems => {
            let problems = cluster.problems.iter().flat_map(|list| &list.problems);
            problems.map(|problem| problem_row(problem, cluster.time)).collect()
        }
        List::Nodes => nodes(cluster),
        List::Services => services(cluster, parent),
        List::Tasks => tasks(cluster, parent),
        List::Stacks => stacks(cluster),
        List::Routes => cluster.routes.iter().map(|route| route_row(cluster, route)).collect(),
    }
}

pub(crate) fn severity_tone(severity: Severity) -> Tone {
    match severity {
        Severity::Critical => Tone::Bad,
        Severity::Warning => Tone::Warning,
    }
}

fn problem_row(problem: &Problem, now: i64) -> Row {
    let seconds = now.saturating_sub(problem.since).max(0) / 1000;
    let units = [(86_400, "d"), (3600, "h"), (60, "m")];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "s"));
    let age = number(seconds as f64, format!("{}{unit}", seconds / length));
    let cells =
        vec![text(&problem.object.to_string()), text(problem.severity.as_str()), age, text(&problem.cause)];
    Row { id: problem.id.clone(), service: None, tone: severity_tone(problem.severity), cells }
}

/// The sums over live tasks.
#[derive(Debug, Clone, Default)]
struct Totals {
    live: u64,
    desired: u64,
    running: u64,
    /// Absent if that of no task is known.
    usage: Option<UsagePoint>,
}

fn totals_by<'c>(cluster: &'c Cluster, key: impl Fn(&'c TaskEntry) -> &'c str) -> HashMap<&'c str, Totals> {
    let mut groups: HashMap<&str, Totals> = HashMap::new();
    for task in cluster.live_tasks() {
        let totals = groups.entry(key(task)).or_default();
        totals.live += 1;
        totals.desired += u64::from(!task_is_stopping(task));
        totals.running += u64::from(task.state == "running" && !task_is_stopping(task));
        if let Some(usage) = cluster.usage.get(&task.id) {
            totals.usage.get_or_insert_default().add(usage);
        }
    }
    groups
}

fn task_is_stopping(task: &TaskEntry) -> bool {
    matches!(task.desired_state.as_str(), "shutdown" | "remove")
}

fn nodes(cluster: &Cluster) -> Vec<Row> {
    let totals = totals_by(cluster, |task| &task.node);
    let managers = || cluster.problems.iter().flat_map(|list| &list.managers);
    let row = |node: &NodeEntry| {
        let is_unreachable = managers().any(|manager| manager.id == node.id && !manager.is_reachable);
        let (state, tone) = match (node.state.as_str(), node.availability.as_str()) {
            ("ready", _) if is_unreachable => ("unreachable", Tone::Bad),
            ("ready", "active") => ("ready", Tone::Good),
            ("ready", availability) => (availability, Tone::Neutral),
            (state, _) => (state, Tone::Bad),
        };
        let role = if node.id == cluster.leader { "leader" } else { &node.role };
        let tasks = totals.get(node.id.as_str()).map_or(0, |totals| totals.live);
        let mut cells = vec![text(&node.name), text(state), text(role), count(tasks)];
        cells.extend(usage_cells(cluster.usage.get(&node.id)));
        Row { id: node.id.clone(), service: None, tone, cells }
    };
    cluster.nodes.values().map(row).collect()
}

fn service_state(service: &ServiceEntry) -> (Tone, &str) {
    let tone = match service.state.as_str() {
        "" => return (Tone::Neutral, "unknown"),
        "crashing" | "unreachable" | "failed" => Tone::Bad,
        "degraded" | "pending" => Tone::Warning,
        "deploying" | "running" => Tone::Progress,
        "healthy" => Tone::Good,
        _ => Tone::Neutral,
    };
    (tone, &service.state)
}

fn services(cluster: &Cluster, stack: Option<&str>) -> Vec<Row> {
    let mut totals = totals_by(cluster, |task| &task.service);
    let row = |service: &ServiceEntry| {
        let Totals { live: _, desired, running, usage } =
            totals.remove(service.id.as_str()).unwrap_or_default();
        let (tone, state) = service_state(service);
        let replicas = match service.mode.ends_with("job") {
            true => count(running),
            false => number(running as f64, format!("{running}/{}", service.replicas.unwrap_or(desired))),
        };
        let mut cells = vec![text(&service.name), text(state), replicas, count(service.restarts)];
        cells.extend(usage_cells(usage.as_ref()));
        cells.extend(traffic_cells(cluster.traffic.get(&service.name)));
        cells.push(text(service.image.split('@').next().unwrap_or_default()));
        Row { id: service.id.clone(), service: Some(service.id.clone()), tone, cells }
    };
    cluster
        .services
        .values()
        .filter(|service| stack.is_none_or(|stack| stack == service.stack))
        .map(row)
        .collect()
}

/// Returns the stacks, each with the worst state of its services.
fn stacks(cluster: &Cluster) -> Vec<Row> {
    let totals =
        totals_by(cluster, |task| cluster.services.get(&task.service).map_or("", |service| &service.stack));
    let mut stacks: HashMap<&str, Vec<&ServiceEntry>> = HashMap::new();
    for service in cluster.services.values().filter(|service| !service.stack.is_empty()) {
        stacks.entry(&service.stack).or_default().push(service);
    }
    let row = |(name, services): (&str, Vec<&ServiceEntry>)| {
        let (tone, state) = services.iter().copied().map(service_state).min()?;
        let restarts = services.iter().map(|service| service.restarts).sum();
        let mut cells = vec![text(name), text(state), count(services.len() as u64), count(restarts)];
        cells.extend(usage_cells(totals.get(name).and_then(|totals| totals.usage.as_ref())));
        Some(Row { id: name.to_owned(), service: None, tone, cells })
    };
    stacks.into_iter().filter_map(row).collect()
}

/// Returns the live tasks, and the last one of each replica that has ended by itself without a replacement.
fn tasks(cluster: &Cluster, parent: Option<&str>) -> Vec<Row> {
    fn replica(task: &TaskEntry) -> (&str, u32, &str) {
        (&task.service, task.slot, if task.slot == 0 { &task.node } else { "" })
    }
    let has_ended = |task: &&TaskEntry| {
        matches!(task.state.as_str(), "failed" | "rejected" | "complete") && task.desired_state != "remove"
    };
    let mut last_ended = HashMap::new();
    for task in cluster.tasks.values().filter(has_ended) {
        let last: &mut &TaskEntry = last_ended.entry(replica(task)).or_insert(task);
        if task.since > last.since {
            *last = task;
        }
    }
    let live: HashSet<_> = cluster.live_tasks().map(replica).collect();
    let not_replaced = last_ended.values().copied().filter(|task| !live.contains(&replica(task)));
    let is_selected =
        |task: &&TaskEntry| parent.is_none_or(|parent| parent == task.service || parent == task.node);
    let row = |task| task_row(cluster, task, last_ended.get(&replica(task)).copied());
    cluster.live_tasks().chain(not_replaced).filter(is_selected).map(row).collect()
}

fn task_row(cluster: &Cluster, task: &TaskEntry, last_ended: Option<&TaskEntry>) -> Row {
    let error = match last_ended {
        Some(last) if task.error.is_empty() && task.restarts > 0 => &last.error,
        _ => &task.error,
    };
    let (state, tone) = match task.state.as_str() {
        "running" if task_is_stopping(task) => ("stopping", Tone::Progress),
        "running" => ("running", Tone::Good),
        "complete" => ("complete", Tone::Neutral),
        state @ ("failed" | "rejected") => (state, Tone::Bad),
        state if error.is_empty() => (state, Tone::Progress),
        state => (state, Tone::Warning),
    };
    let node = cluster.node_name(&task.node);
    let mut cells =
        vec![text(&cluster.task_name(task)), text(state), text(node), count(task.restarts.into())];
    cells.extend(usage_cells(cluster.usage.get(&task.id)));
    cells.push(text(error));
    Row { id: task.id.clone(), service: Some(task.service.clone()), tone, cells }
}

fn route_row(cluster: &Cluster, route: &RouteSummary) -> Row {
    let (status, tone) = match route.problems.is_empty() {
        true => ("ready".to_owned(), Tone::Good),
        false => (route.problems.join("; "), Tone::Bad),
    };
    let expires = route.certificate_expires_at.map(|time| time.to_string()).unwrap_or_default();
    let date = expires.split('T').next().unwrap_or_default();
    let port = count(route.target_port.into());
    let mut cells = vec![text(&route.url), text(&status), text(&route.service_name), port, text(date)];
    cells.extend(traffic_cells(cluster.traffic.get(&route.service_name)));
    Row {
        // Weighted routes share their URL.
        id: format!("{} {}", route.url, route.service_id),
        service: Some(route.service_id.clone()),
        tone,
        cells,
    }
}

/// Returns the cells for the rate, the latency and the statuses of requests.
fn traffic_cells(traffic: Option<&TrafficSummary>) -> [Cell; 3] {
    let Some(TrafficSummary { rate, p99, statuses, .. }) = traffic else {
        return [number(-1.0, "-".to_owned()), number(-1.0, "-".to_owned()), text("")];
    };
    let (Latency::UpTo(seconds) | Latency::Over(seconds)) = *p99;
    [number(*rate, format!("{rate:.1}")), number(seconds, p99.to_string()), text(statuses)]
}

/// Returns the cells for CPU, memory and network.
fn usage_cells(usage: Option<&UsagePoint>) -> [Cell; 4] {
    let Some(UsagePoint { cpu, memory_bytes, received, sent }) = usage else {
        return std::array::from_fn(|_| number(-1.0, "-".to_owned()));
    };
    let rate = |value: u64| number(value as f64, format!("{}/s", bytes(value)));
    [
        number((*cpu).into(), format!("{cpu:.2}")),
        number(*memory_bytes as f64, bytes(*memory_bytes)),
        rate(*received),
        rate(*sent),
    ]
}

/// Returns bytes with a binary unit.
fn bytes(value: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut scaled = value as f64;
    let mut unit = 0;
    while scaled >= 1024.0 && unit < UNITS.len() - 1 {
        scaled /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{value} B") } else { format!("{scaled:.1} {}", UNITS[unit]) }
}

#[cfg(test)]
mod tests {
    use crate::fixture::{press, state};

    fn column(keys: &str, index: usize) -> Vec<String> {
        let mut state = state();
        press(&mut state, keys);
        state.rows().iter().map(|row| row.cells[index].text.clone()).collect()
    }

    #[test]
    fn rows_are_sorted_and_filtered() {
        assert_eq!(column("3", 0), ["worker.2", "shop_web.2", "shop_web.10", "worker.1"]);
        assert_eq!(column("3s", 0), ["shop_web.2", "shop_web.10", "worker.1", "worker.2"]);
        assert_eq!(column("3ssss", 0)[0], "worker.1");
        assert_eq!(column("3ssssr", 0)[3], "worker.1");
        assert_eq!(column("3/Host-B\n", 0), ["shop_web.10"]);
        assert_eq!(column("1j\n", 0), ["shop_web.10"]);
        assert_eq!(column("4\n", 0), ["shop_web"]);
    }

    #[test]
    fn crashing_service_comes_first_with_its_restarts_and_errors() {
        assert_eq!(column("2", 1), ["crashing", "healthy"]);
        assert_eq!(column("2", 3), ["64", "0"]);
        assert_eq!(column("2\n", 1), ["failed", "running"]);
        assert_eq!(column("2\n", 8), ["exit 137", "exit 137"]);
    }

    #[test]
    fn service_has_its_recent_requests() {
        assert_eq!(
            [8, 9, 10].map(|index| column("2", index).pop().unwrap()),
            ["2.5", "<10s", "200: 90, 502: 10"]
        );
    }

    #[test]
    fn usage_of_services_and_stacks_is_that_of_their_tasks() {
        assert_eq!(column("2", 5), ["-", "281.0 MiB"]);
        assert_eq!(column("4", 5), ["281.0 MiB"]);
    }
}
