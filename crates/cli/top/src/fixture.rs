//! A cluster for tests, with a healthy service and a crashing one.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use engine_json::extension::{Latency, TrafficSummary, UsagePoint};
use serde_json::json;

use crate::TopState;
use crate::input::Command;

pub(crate) fn state() -> TopState {
    let node =
        |id| json!({"ID": id, "Name": format!("host-{id}"), "State": "ready", "Availability": "active"});
    let running = |id, service, slot, node, restarts| {
        json!({
            "ID": id, "Service": service, "Slot": slot, "Node": node, "Restarts": restarts,
            "State": "running", "DesiredState": "running",
        })
    };
    let failed =
        |id, slot| json!({"ID": id, "Service": "s2", "Slot": slot, "State": "failed", "Error": "exit 137"});
    let event = json!({
        "Nodes": [node("a"), node("b")],
        "Services": [
            {"ID": "s1", "Name": "shop_web", "Stack": "shop", "Replicas": 2, "State": "healthy"},
            {"ID": "s2", "Name": "worker", "Replicas": 2, "State": "crashing", "Restarts": 64},
        ],
        "Tasks": [
            running("t1", "s1", 10, "b", 0), running("t2", "s1", 2, "a", 0), running("t3", "s2", 1, "a", 64),
            failed("t4", 1), failed("t5", 2),
        ],
        "Problems": {"Problems": [{
            "ID": "out-of-memory/s2", "Severity": "critical", "Cause": "its tasks exceed 128 MiB",
            "Object": {"Kind": "service", "ID": "s2", "Name": "worker"},
            "Remedy": {"Text": "raise the limit", "Risk": "tasks are replaced"},
        }]},
    });
    let mut state = TopState::default();
    state.cluster.apply(engine_json::decode(event.to_string().as_bytes()).unwrap());
    for id in ["t1", "t2"] {
        let usage = UsagePoint { cpu: 0.25, memory_bytes: 281 << 19, received: 0, sent: 1500 };
        state.cluster.usage.insert(id.into(), usage);
    }
    let (statuses, median, p99) = ("200: 90, 502: 10".to_owned(), Latency::UpTo(0.1), Latency::UpTo(10.0));
    state
        .cluster
        .traffic
        .insert("shop_web".into(), TrafficSummary { seconds: 40, rate: 2.5, statuses, median, p99 });
    state
}

/// Types keys, `\n` for Enter and `\x1b` for Escape, and returns the command of the last one.
pub(crate) fn press(state: &mut TopState, keys: &str) -> Option<Command> {
    let code = |c| match c {
        '\n' => KeyCode::Enter,
        '\x1b' => KeyCode::Esc,
        c => KeyCode::Char(c),
    };
    keys.chars().fold(None, |_, c| state.handle(KeyEvent::new(code(c), KeyModifiers::NONE)))
}
