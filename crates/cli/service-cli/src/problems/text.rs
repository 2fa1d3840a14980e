//! Problems as text.

use std::collections::BTreeMap;
use std::slice;

use client::terminal::Size;
use engine_json::Time;
use format::{duration, escape};
use problem::{Problem, ProblemList, Remedy, Severity, SilencedProblem};

/// The number of entries from which a list ends with a summary.
const SUMMARY_MIN: usize = 4;

/// The column at which the values of an entry begin.
const INDENT: usize = 12;

/// Returns a paragraph for each problem, with control characters escaped. Lines are wrapped to the width of a terminal.
pub fn render(problems: &[Problem], screen: Option<Size>) -> String {
    let now = Time::now();
    join(
        problem::causes_first(problems).into_iter().map(|problem| paragraph(problem, now, screen)).collect(),
        screen,
    )
}

/// The start of a long list scrolls away, so the most important entry then comes last.
fn join(mut entries: Vec<String>, screen: Option<Size>) -> String {
    let line_count: usize = entries.iter().map(|entry| entry.lines().count() + 1).sum();
    if screen.is_some_and(|screen| line_count > screen.rows.into()) {
        entries.reverse();
    }
    entries.join("\n")
}

/// Returns the output of `why`. `hidden` is the number of warnings that were left out.
pub(super) fn page(list: &ProblemList, hidden: usize, screen: Option<Size>) -> String {
    let now = Time::now();
    let entry = |it: &Problem| {
        let id = if it.can_be_silenced() {
            format!("  ID:       {}\n", escape::line(&it.id))
        } else {
            String::new()
        };
        paragraph(it, now, screen) + id.as_str()
    };
    let mut page = join(problem::causes_first(&list.problems).into_iter().map(entry).collect(), screen);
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

fn paragraph(problem: &Problem, now: Time, screen: Option<Size>) -> String {
    let Problem { id: _, kind, severity, object, related: _, since, cause, evidence, output, remedy } =
        problem;
    let Remedy { text, command, proposal: _, node, risk } = remedy;
    let age = duration::human(now.since(Time::from_nanoseconds(since.saturating_mul(1_000_000))));
    let since = format!("{} ago ({kind})", age.to_lowercase());
    let width = screen.map_or(usize::MAX, |screen| screen.columns.into());
    let mut lines = vec![wrap(&format!("{:<10}", severity.as_str()), &format!("{object}: {cause}"), width)];
    for (label, values) in [
        ("Since:", slice::from_ref(&since)),
        ("Evidence:", evidence),
        ("Output:", output),
        ("Remedy:", slice::from_ref(text)),
        ("On node:", slice::from_ref(node)),
        ("Run:", command.as_slice()),
        ("Caution:", risk.as_slice()),
    ] {
        let labels = std::iter::once(label).chain(std::iter::repeat(""));
        let values = values.iter().filter(|value| !value.is_empty());
        // A command is copied as one line, and the output of a program stays as it is.
        let width = if matches!(label, "Run:" | "Output:") { usize::MAX } else { width };
        lines.extend(labels.zip(values).map(|(label, value)| wrap(&format!("  {label:<10}"), value, width)));
    }
    lines.concat()
}

/// Returns a text after a label, with control characters escaped. It breaks lines only at spaces outside of backticks.
fn wrap(label: &str, text: &str, width: usize) -> String {
    let (text, mut is_quoted) = (escape::line(text), false);
    let words = text.split(|character| {
        is_quoted ^= character == '`';
        character == ' ' && !is_quoted
    });
    let (mut lines, mut column) = (label.to_owned(), label.len());
    for (index, word) in words.enumerate() {
        let length = word.chars().count();
        if index > 0 && column + 1 + length > width {
            lines.push_str(&format!("\n{:INDENT$}", ""));
            column = INDENT;
        } else if index > 0 {
            lines.push(' ');
            column += 1;
        }
        lines.push_str(word);
        column += length;
    }
    lines + "\n"
}

#[cfg(test)]
mod tests {
    use problem::{Detected, Object, ObjectKind, Severity};

    use super::*;

    fn full_disk() -> Detected {
        let remedy =
            Remedy::new("free space", "loses logs").command(problem::Command::DiskUsage).on_node("w1");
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
        let text = paragraph(
            &full_disk().evidence(["one", "two"]).problem,
            Time::from_nanoseconds(12_000_000_000),
            None,
        );

        assert_eq!(
            text,
            "\
critical  node w1: it is full
  Since:    12 seconds ago (disk-full)
  Evidence: one
            two
  Remedy:   free space
  On node:  w1
  Run:      drover system df
  Caution:  loses logs
"
        );
    }

    #[test]
    fn page_counts_what_it_leaves_out_and_summarizes_long_lists() {
        let mut list = ProblemList::default();
        assert_eq!(page(&list, 0, None), "No problems.\n");

        list.silenced.push(SilencedProblem { problem: full_disk().problem, ..SilencedProblem::default() });
        assert!(
            page(&list, 2, None)
                .starts_with("No problems, except 1 silenced and 2 of lower severity.\n\nsilenced")
        );

        list.problems = vec![full_disk().problem; 4];
        assert!(page(&list, 0, None).contains("4 problems, 4 critical: 4 disk-full."));
    }

    #[test]
    fn terminal_gets_whole_words_and_commands_and_the_first_entry_last() {
        let mut first = full_disk().problem;
        first.remedy = Remedy::advice("look for large files with `du -s /var/lib`, and delete them");
        let list = ProblemList { problems: vec![first, full_disk().problem], ..ProblemList::default() };

        let text = page(&list, 0, Some(Size { rows: 10, columns: 40 }));

        let wrapped = "  Remedy:   look for large files with\n            `du -s /var/lib`, and delete\n            them\n";
        assert!(text.find("free space") < text.find(wrapped), "{text}");
    }

    #[test]
    fn output_of_a_program_cannot_pose_as_a_remedy() {
        let text = render(&[full_disk().output(["\x1b[2J\r\n  Run:      false"]).problem], None);

        assert_eq!(text.lines().filter(|line| line.starts_with("  Run:")).count(), 1);
        assert!(!text.contains(['\x1b', '\r']));
    }
}
