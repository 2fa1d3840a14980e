//! Problems as text.

use std::slice;

use engine_json::Time;
use format::{duration, escape};
use problem::{Problem, Remedy};

/// Returns a paragraph for each problem, with control characters escaped.
pub fn render(problems: &[Problem]) -> String {
    let now = Time::now();
    problems.iter().map(|problem| paragraph(problem, now)).collect::<Vec<_>>().join("\n")
}

/// Returns the line that says why a list may lack problems.
pub fn incomplete_note(reason: &str) -> String {
    format!("The list of problems is incomplete: {}.", escape::line(reason))
}

fn paragraph(problem: &Problem, now: Time) -> String {
    let Problem { id: _, kind, severity, object, related: _, since, cause, evidence, output, remedy } =
        problem;
    let Remedy { text, command, node, risk } = remedy;
    let age = duration::human(now.since(Time::from_nanoseconds(since.saturating_mul(1_000_000))));
    let since = format!("{} ago ({kind})", age.to_lowercase());
    let mut lines = vec![format!("{:<10}{object}: {cause}", severity.as_str())];
    for (label, values) in [
        ("Since:", slice::from_ref(&since)),
        ("Evidence:", evidence),
        ("Output:", output),
        ("Remedy:", slice::from_ref(text)),
        ("On node:", slice::from_ref(node)),
        ("Run:", command.as_slice()),
        ("Risk:", risk.as_slice()),
    ] {
        let labels = std::iter::once(label).chain(std::iter::repeat(""));
        let values = values.iter().filter(|value| !value.is_empty());
        lines.extend(labels.zip(values).map(|(label, value)| format!("  {label:<10}{value}")));
    }
    lines.iter().map(|line| format!("{}\n", escape::line(line))).collect()
}

#[cfg(test)]
mod tests {
    use problem::{Detected, Object, ObjectKind, Severity};

    use super::*;

    fn full_disk() -> Detected {
        let remedy = Remedy::new("free space", "loses logs").command(["df", "a b"]).on_node("w1");
        Detected::new(
            problem::Kind::DiskFull,
            Severity::Critical,
            Object::new(ObjectKind::Node, "1", "w1"),
            "it is full",
            remedy,
        )
    }

    #[test]
    fn entry_has_cause_evidence_remedy_and_risk() {
        let text =
            paragraph(&full_disk().evidence(["one", "two"]).problem, Time::from_nanoseconds(12_000_000_000));

        assert_eq!(
            text,
            "\
critical  node w1: it is full
  Since:    12 seconds ago (disk-full)
  Evidence: one
            two
  Remedy:   free space
  On node:  w1
  Run:      df 'a b'
  Risk:     loses logs
"
        );
    }

    #[test]
    fn output_of_a_program_cannot_pose_as_a_remedy() {
        let text = render(&[full_disk().output(["\x1b[2J\r\n  Run:      false"]).problem]);

        assert_eq!(text.lines().filter(|line| line.starts_with("  Run:")).count(), 1);
        assert!(!text.contains(['\x1b', '\r']));
    }
}
