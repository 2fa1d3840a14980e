//! The rows of the lists. Pure.

use extension_json::{ServiceEntry, TaskEntry, UsagePoint};

use crate::cluster::Cluster;

/// A list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum List {
    Nodes,
    #[default]
    Services,
    Tasks,
}

impl List {
    pub const ALL: [Self; 3] = [Self::Nodes, Self::Services, Self::Tasks];

    pub fn name(self) -> &'static str {
        match self {
            Self::Nodes => "Nodes",
            Self::Services => "Services",
            Self::Tasks => "Tasks",
        }
    }

    pub fn headings(self) -> &'static [&'static str] {
        match self {
            Self::Nodes => &["NODE", "STATE", "ROLE", "TASKS", "CPU", "MEMORY", "NET IN", "NET OUT"],
            Self::Services => {
                &["SERVICE", "STATE", "REPLICAS", "CPU", "MEMORY", "NET IN", "NET OUT", "IMAGE"]
            }
            Self::Tasks => &["TASK", "STATE", "NODE", "CPU", "MEMORY", "NET IN", "NET OUT", "ERROR"],
        }
    }
}

/// The meaning of a row's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Progress,
    Bad,
}

/// A row: its object, and its cells with their values for sorting.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Row {
    pub id: String,
    pub tone: Tone,
    pub cells: Vec<Cell>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Cell {
    pub text: String,
    /// Numbers are sorted in descending order at first, since the largest ones matter.
    pub number: Option<f64>,
}

/// Selects and sorts rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// A text in any cell, in lower case.
    pub filter: String,
    pub sort_column: usize,
    pub is_reversed: bool,
    /// Only the tasks of this service or node.
    pub parent: Option<String>,
}

/// Returns the rows of a list.
pub(crate) fn rows(cluster: &Cluster, list: List, selection: &Selection) -> Vec<Row> {
    let mut rows: Vec<Row> = match list {
        List::Nodes => nodes(cluster),
        List::Services => cluster.services.values().map(|service| service_row(cluster, service)).collect(),
        List::Tasks => {
            let is_selected = |task: &&TaskEntry| {
                selection.parent.as_ref().is_none_or(|parent| *parent == task.service || *parent == task.node)
            };
            cluster.live_tasks().filter(is_selected).map(|task| task_row(cluster, task)).collect()
        }
    };
    let filter = &selection.filter;
    rows.retain(|row| row.cells.iter().any(|cell| cell.text.to_lowercase().contains(filter)));
    rows.sort_by(|a, b| {
        let (a_cell, b_cell) = (a.cells.get(selection.sort_column), b.cells.get(selection.sort_column));
        let by_number = || {
            let (a, b) = (a_cell?.number?, b_cell?.number?);
            Some(b.total_cmp(&a))
        };
        let by_text = || natural(a_cell).cmp(&natural(b_cell));
        let order = by_number().unwrap_or_else(by_text);
        let order = if selection.is_reversed { order.reverse() } else { order };
        order.then_with(|| natural(a.cells.first()).cmp(&natural(b.cells.first())))
    });
    rows
}

/// Returns a key that sorts `web.2` before `web.10`.
fn natural(cell: Option<&Cell>) -> (&str, u64) {
    let text = cell.map_or("", |cell| cell.text.as_str());
    let start = text.trim_end_matches(|c: char| c.is_ascii_digit());
    (start, text[start.len()..].parse().unwrap_or(0))
}

fn text(text: impl Into<String>) -> Cell {
    Cell { text: text.into(), number: None }
}

fn number(number: f64, text: String) -> Cell {
    Cell { text, number: Some(number) }
}

fn nodes(cluster: &Cluster) -> Vec<Row> {
    let row = |node: &extension_json::NodeEntry| {
        let tasks = cluster.live_tasks().filter(|task| task.node == node.id).count();
        let (state, tone) = match (node.state.as_str(), node.availability.as_str()) {
            ("ready", "active") => ("ready".to_owned(), Tone::Good),
            ("ready", availability) => (availability.to_owned(), Tone::Progress),
            (state, _) => (state.to_owned(), Tone::Bad),
        };
        let role = if node.id == cluster.leader { "leader" } else { &node.role };
        let mut cells =
            vec![text(&node.name), text(state), text(role), number(tasks as f64, tasks.to_string())];
        cells.extend(usage_cells(cluster.usage.get(&node.id)));
        Row { id: node.id.clone(), tone, cells }
    };
    cluster.nodes.values().map(row).collect()
}

fn service_row(cluster: &Cluster, service: &ServiceEntry) -> Row {
    let tasks: Vec<&TaskEntry> = cluster.live_tasks().filter(|task| task.service == service.id).collect();
    let running = tasks.iter().filter(|task| task.state == "running" && should_run(task)).count();
    let desired = service.replicas.unwrap_or(tasks.len() as u64);
    let is_job = service.mode.ends_with("job");
    let (state, tone) = match service.update_state.as_str() {
        "paused" | "rollback_paused" => (service.update_state.replace('_', " "), Tone::Bad),
        "updating" => ("updating".to_owned(), Tone::Progress),
        "rollback_started" => ("rolling back".to_owned(), Tone::Progress),
        _ if service.schedule_state == "last_run_failed" => ("last run failed".to_owned(), Tone::Bad),
        _ if !service.schedule_state.is_empty() => (service.schedule_state.replace('_', " "), Tone::Good),
        _ if is_job => ("job".to_owned(), Tone::Good),
        _ if (running as u64) < desired => ("incomplete".to_owned(), Tone::Progress),
        _ => ("running".to_owned(), Tone::Good),
    };
    let known: Vec<&UsagePoint> = tasks.iter().filter_map(|task| cluster.usage.get(&task.id)).collect();
    let total = known.into_iter().fold(UsagePoint::default(), |mut total, usage| {
        total.add(usage);
        total
    });
    let replicas = number(running as f64, format!("{running}/{desired}"));
    let mut cells = vec![text(&service.name), text(state), replicas];
    cells.extend(usage_cells(Some(&total)));
    cells.push(text(service.image.split('@').next().unwrap_or_default()));
    Row { id: service.id.clone(), tone, cells }
}

/// Returns `true` unless the task is being stopped. Tasks of jobs have the desired state `complete`.
fn should_run(task: &TaskEntry) -> bool {
    matches!(task.desired_state.as_str(), "running" | "complete")
}

fn task_row(cluster: &Cluster, task: &TaskEntry) -> Row {
    let is_stopping = task.state == "running" && !should_run(task);
    let (state, tone) = match task.state.as_str() {
        "running" if is_stopping => ("stopping", Tone::Progress),
        "running" => ("running", Tone::Good),
        state => (state, Tone::Progress),
    };
    let mut cells = vec![text(cluster.task_name(task)), text(state), text(cluster.node_name(&task.node))];
    cells.extend(usage_cells(cluster.usage.get(&task.id)));
    cells.push(text(&task.error));
    Row { id: task.id.clone(), tone, cells }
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
    use extension_json::{NodeEntry, WatchEvent};

    use super::*;

    fn cluster() -> Cluster {
        let task = |id: &str, slot, node: &str| TaskEntry {
            id: id.into(),
            service: "s".into(),
            slot,
            node: node.into(),
            state: "running".into(),
            desired_state: "running".into(),
            ..TaskEntry::default()
        };
        let node = |id: &str| NodeEntry { id: id.into(), name: format!("host-{id}"), ..NodeEntry::default() };
        let service =
            ServiceEntry { id: "s".into(), name: "web".into(), replicas: Some(4), ..ServiceEntry::default() };
        let mut cluster = Cluster::default();
        cluster.apply(WatchEvent {
            is_snapshot: true,
            nodes: vec![node("a"), node("b")],
            services: vec![service],
            tasks: vec![task("t1", 10, "a"), task("t2", 2, "a"), task("t3", 3, "b")],
            ..WatchEvent::default()
        });
        for (id, cpu) in [("t1", 0.5), ("t2", 1.0), ("t3", 0.1)] {
            let usage = UsagePoint { cpu, memory_bytes: 1 << 20, received: 0, sent: 1500 };
            cluster.usage.insert(id.into(), usage);
        }
        cluster
    }

    fn names(selection: &Selection) -> String {
        let rows = rows(&cluster(), List::Tasks, selection);
        rows.iter().map(|row| row.cells[0].text.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn rows_are_sorted_and_filtered() {
        let by_cpu = Selection { sort_column: 3, ..Selection::default() };

        assert_eq!(names(&Selection::default()), "web.2 web.3 web.10");
        assert_eq!(names(&by_cpu), "web.2 web.10 web.3");
        assert_eq!(names(&Selection { is_reversed: true, ..by_cpu }), "web.3 web.10 web.2");
        assert_eq!(names(&Selection { filter: "host-b".into(), ..Selection::default() }), "web.3");
        assert_eq!(names(&Selection { parent: Some("a".into()), ..Selection::default() }), "web.2 web.10");
    }

    #[test]
    fn usage_of_a_service_is_that_of_its_tasks() {
        let [row] = rows(&cluster(), List::Services, &Selection::default()).try_into().unwrap();

        let cells: Vec<&str> = row.cells.iter().map(|cell| cell.text.as_str()).collect();
        assert_eq!(cells, ["web", "incomplete", "3/4", "1.60", "3.0 MiB", "0 B/s", "4.4 KiB/s", ""]);
        assert_eq!(row.tone, Tone::Progress);
    }
}
