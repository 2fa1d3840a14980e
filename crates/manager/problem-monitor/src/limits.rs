//! The bounds of a problem and of the list. Programs and workers choose parts of their texts.

use problem::{Detected, Problem, Remedy};

const PROBLEMS_MAX: usize = 1000;
const LIST_BYTES_MAX: usize = 4 << 20;
const TEXT_BYTES_MAX: usize = 1000;
/// The limit of facts, and that of lines of output.
const LINES_MAX: usize = 20;
/// The limit of related objects, and that of reporters.
const OBJECTS_MAX: usize = 100;

/// Cuts the texts and lists of a problem.
pub(crate) fn shorten(mut detected: Detected) -> Detected {
    let Problem { id: _, kind: _, severity: _, since: _, object, related, cause, evidence, output, remedy } =
        &mut detected.problem;
    let Remedy { text, command, proposal: _, node, risk } = remedy;
    detected.reporters.sort();
    detected.reporters.dedup();
    detected.reporters.truncate(OBJECTS_MAX);
    related.truncate(OBJECTS_MAX);
    evidence.truncate(LINES_MAX);
    output.drain(..output.len().saturating_sub(LINES_MAX));
    // A command that is cut, or escaped for display, would do something else.
    command.take_if(|line| line.len() > TEXT_BYTES_MAX || line.contains(char::is_control));
    let names = related.iter_mut().chain([object]).map(|object| &mut object.name);
    names.chain([cause, text, node]).chain(risk).chain(evidence).chain(output).for_each(cut);
    detected
}

fn cut(text: &mut String) {
    if text.len() > TEXT_BYTES_MAX {
        let end = (0..=TEXT_BYTES_MAX - '…'.len_utf8()).rfind(|end| text.is_char_boundary(*end));
        *text = format!("{}…", &text[..end.unwrap_or(0)]);
    }
}

/// Returns the first problems, as many as fit into a list.
pub(crate) fn first(problems: &[&Problem]) -> Vec<Problem> {
    let mut size_bytes = 0;
    let fits = |problem: &&Problem| {
        size_bytes += serde_json::to_vec(problem).expect("a problem has no maps").len();
        size_bytes <= LIST_BYTES_MAX
    };
    problems.iter().copied().take(PROBLEMS_MAX).take_while(fits).cloned().collect()
}

#[cfg(test)]
mod tests {
    use problem::{Object, Severity};

    use super::*;

    #[test]
    fn problems_and_their_list_are_bounded() {
        let long = "é".repeat(5000);
        let lines = || (0..50).map(|number| format!("{number} {long}"));
        let detected = Detected::new(
            problem::Kind::NodeDown,
            Severity::Warning,
            Object::cluster(),
            &long,
            Remedy::default().command(problem::Command::ContainerLogs { container: long.clone() }),
        );

        let large = shorten(detected.evidence(lines()).output(lines())).problem;

        assert_eq!(
            (large.cause.len(), large.evidence.len(), large.remedy.command.as_deref()),
            (999, 20, None)
        );
        assert!(large.output[0].starts_with("30 "));
        assert!((90..110).contains(&first(&[&large; 200]).len()));
        assert_eq!(first(&[&Problem::default(); 1001]).len(), 1000);
    }
}
