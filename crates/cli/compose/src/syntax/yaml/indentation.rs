//! Repair of lines that are indented less than YAML 1.2 demands, inside brackets and quotes.
//!
//! Docker's parser ignores indentation there, and many files have a `]` in the column of its key. Leading spaces have no
//! meaning in these places, so that adding them changes no value.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use saphyr_parser::{Event, Parser, ScanError};

/// The number of spaces added to a line, which is more than any key is indented.
pub(super) const PADDING: usize = 128;
/// The maximum number of bytes parsed in all: each repair parses the text again.
const PARSED_BYTES_MAX: usize = 16 << 20;

const IN_BRACKETS: [&str; 2] = ["invalid indentation", "invalid indentation in flow construct"];
const IN_QUOTES: &str = "invalid indentation in quoted scalar";
const AT_TABS: [&str; 3] = [
    "tabs disallowed within this context (block indentation)",
    "while scanning a plain scalar, found a tab",
    "tab cannot be used as indentation",
];

/// A text to which indentation was added.
pub(super) struct Repaired {
    pub text: String,
    /// The numbers of the lines with [`PADDING`].
    pub padded_lines: BTreeSet<usize>,
}

/// Returns `true` if more indentation can resolve the error.
pub(super) fn is_repairable(error: &ScanError) -> bool {
    IN_BRACKETS.contains(&error.info()) || error.info() == IN_QUOTES || AT_TABS.contains(&error.info())
}

/// Indents the lines that the parser complains about.
pub(super) fn repair(original: &str) -> Repaired {
    let original = original.replace("\r\n", "\n").replace('\r', "\n");
    let has_tab = |(_, line): &(usize, &str)| line.trim_start_matches(' ').starts_with('\t');
    let mut with_tabs: BTreeSet<usize> =
        (1..).zip(original.lines()).filter(has_tab).map(|(number, _)| number).collect();
    if !with_tabs.is_empty() {
        // Outside of brackets a tab is an error, or part of a value. A trial shows where these are.
        let trial = pad_until_valid(&original, with_tabs.clone());
        with_tabs = &with_tabs & &lines_in_brackets(&trial.text);
    }
    pad_until_valid(&original, with_tabs)
}

/// Returns the numbers of the lines that start within brackets, up to the first error.
fn lines_in_brackets(text: &str) -> BTreeSet<usize> {
    let mut delimiters = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let columns = line.chars().enumerate().filter(|(_, c)| matches!(c, ']' | '}' | ','));
        delimiters.extend(columns.map(|(column, c)| ((number, column), c)));
    }
    let (mut first_lines, mut outermost) = (Vec::new(), Vec::<Range<usize>>::new());
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let position = (span.start.line(), span.start.col());
        if matches!(event, Event::SequenceStart(..) | Event::MappingStart(..)) {
            first_lines.push(position.0);
        } else if matches!(event, Event::SequenceEnd | Event::MappingEnd)
            && let Some(first) = first_lines.pop()
            && delimiters.contains_key(&position)
            // The end of a mapping is reported at its trailing comma.
            && let Some(((last, _), _)) = delimiters.range(position..).take(2).find(|(_, c)| **c != ',')
        {
            while outermost.pop_if(|inner| inner.start > first).is_some() {}
            outermost.push(first + 1..last + 1);
        }
    }
    outermost.into_iter().flatten().collect()
}

fn pad_until_valid(original: &str, initial_lines: BTreeSet<usize>) -> Repaired {
    let is_within_limit = initial_lines.len() * PADDING <= PARSED_BYTES_MAX;
    let mut repaired = pad(original, if is_within_limit { initial_lines } else { BTreeSet::new() });
    let mut before_first_quote = None;
    let mut parsed_bytes = 0;
    while let Some(error) = Parser::new_from_str(&repaired.text).find_map(Result::err) {
        let line = error.marker().line();
        let mut padded_lines = repaired.padded_lines.clone();
        if error.info() == IN_QUOTES {
            before_first_quote.get_or_insert_with(|| padded_lines.clone());
            padded_lines.extend(continuation_lines(&repaired.text, line, error.marker().col()));
        } else if IN_BRACKETS.contains(&error.info()) {
            padded_lines.insert(line);
        }
        parsed_bytes += original.len() + padded_lines.len() * PADDING;
        if padded_lines == repaired.padded_lines || parsed_bytes > PARSED_BYTES_MAX {
            // A missing closing quote is the likely cause, which the error at the opening one shows best.
            return before_first_quote.map_or(repaired, |lines| pad(original, lines));
        }
        repaired = pad(original, padded_lines);
    }
    repaired
}

fn pad(original: &str, padded_lines: BTreeSet<usize>) -> Repaired {
    let mut text = String::new();
    for (number, line) in (1..).zip(original.split_inclusive('\n')) {
        if padded_lines.contains(&number) {
            text.extend(std::iter::repeat_n(' ', PADDING));
        }
        text.push_str(line);
    }
    Repaired { text, padded_lines }
}

/// Returns the numbers of the further lines of the quoted scalar that starts at a position.
fn continuation_lines(text: &str, line: usize, column: usize) -> Range<usize> {
    let lines = text.split_inclusive('\n').skip(line.saturating_sub(1));
    let mut chars = lines.flat_map(str::chars).skip(column).peekable();
    let quote = chars.next();
    let (mut last, mut is_escaped) = (line, false);
    while let Some(c) = chars.next() {
        // Two single quotes stand for one.
        if Some(c) == quote && !is_escaped && (c == '"' || chars.next_if_eq(&'\'').is_none()) {
            return line + 1..last + 1;
        }
        last += usize::from(c == '\n');
        is_escaped = c == '\\' && quote == Some('"') && !is_escaped;
    }
    0..0
}
