//! Problems as text.

use std::collections::BTreeMap;
use std::slice;

use engine_json::Time;
use format::{duration, escape};
use problem::{Problem, ProblemList, Remedy, Severity, SilencedProblem};

/// The number of entries from which a list ends with a summary.
const SUMMARY_MIN: usize = 4;

/// Returns a paragraph for each problem, with control characters escaped.
pub fn render(problems: &[Problem]) -> String {
    let now = Time::now();
    problems.iter().map(|problem| paragraph(problem, now)).collect::<Vec<_>>().join("\n")
}

/// Returns the output of `why`. `hidden` is the number of warnings that were left out.
pub(super) fn page(list: &ProblemList, hidden: usize) -> String {
    let now = Time::now();
    let entry = |it: &Problem| {
        let id = if it.can_be_silenced() {
            format!("  ID:       {}\n", escape::line(&it.id))
        } else {
            String::new()
        };
        paragraph(it, now) + id.as_str()
    };
    let mut page = list.problems.iter().map(entry).collect::<Vec<_>>().join("\n");
    let others = [(list.silenced.len(), "silenced"), (hidden, "of lower severity")];
    let others: Vec<_> =
        others.iter().filter(|it| it.0 > 0).map(|(count, what)| format!("{count} {what}")).collect();
    if list.problems.is_empty() && list.is_complete() {
        let separator = if others.is_empty() { "" } else { ", except " };
        page = format!("No problems{separator}{}.\n", others.join(" and "));
    }
    page.push_str(&render_silenced(&list.silenced));
    if list.problems.len() >= SUMMARY_MIN {
        page.push_str(&summary(&list.problems));
    }
    page
}

fn summary(problems: &[Problem]) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for problem in problems {
        *counts.entry(&problem.kind).or_default() += 1;
    }
    let kinds: Vec<_> = counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    let critical = problems.iter().filter(|it| it.severity == Severity::Critical).count();
    format!(
        "\n{} problems, {critical} critical: {}. `--format table` prints a line for each.\n",
        problems.len(),
        escape::line(&kinds.join(", "))
    )
}

/// Returns a short paragraph for each silenced problem, after an empty line.
pub fn render_silenced(silenced: &[SilencedProblem]) -> String {
    let mut lines = Vec::new();
    for SilencedProblem { problem, until, comment } in silenced {
        let end = until.map_or_else(|| format!("the label {} is removed", label::SILENCE.name), end_time);
        lines.extend([
            String::new(),
            format!("silenced  {}: {}", problem.object, problem.cause),
            format!("  Severity: {}", problem.severity.as_str()),
            format!("  Until:    {end}"),
        ]);
        lines.extend(problem.evidence.first().map(|fact| format!("  Evidence: {fact}")));
        lines.extend((!comment.is_empty()).then(|| format!("  Comment:  {comment}")));
        lines.push(format!("  ID:       {}", problem.id));
    }
    lines.iter().map(|line| format!("{}\n", escape::line(line))).collect()
}

/// Returns the end of a silence, in whole seconds.
pub(super) fn end_time(milliseconds: i64) -> String {
    Time::from_nanoseconds((milliseconds / 1000).saturating_mul(1_000_000_000)).to_string()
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
    fn page_counts_what_it_leaves_out_and_summarizes_long_lists() {
        let mut list = ProblemList::default();
        assert_eq!(page(&list, 0), "No problems.\n");

        list.silenced.push(SilencedProblem { problem: full_disk().problem, ..SilencedProblem::default() });
        assert!(
            page(&list, 2).starts_with("No problems, except 1 silenced and 2 of lower severity.\n\nsilenced")
        );

        list.problems = vec![full_disk().problem; 4];
        assert!(page(&list, 0).contains("4 problems, 4 critical: 4 disk-full."));
    }

    #[test]
    fn output_of_a_program_cannot_pose_as_a_remedy() {
        let text = render(&[full_disk().output(["\x1b[2J\r\n  Run:      false"]).problem]);

        assert_eq!(text.lines().filter(|line| line.starts_with("  Run:")).count(), 1);
        assert!(!text.contains(['\x1b', '\r']));
    }
}
