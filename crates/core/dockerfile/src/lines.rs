//! Logical lines: comments, continued lines and here-documents.

use crate::directives::Directives;
use crate::error::{Error, ErrorKind};
use crate::instruction::HereDocument;
use crate::words;

/// The instructions that may have here-documents.
const WITH_HERE_DOCUMENTS: [&str; 3] = ["ADD", "COPY", "RUN"];

/// An instruction with its continued lines joined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LogicalLine {
    /// The number of the first line, counted from 1.
    pub(crate) number: usize,
    pub(crate) text: String,
    pub(crate) here_documents: Vec<HereDocument>,
}

/// Splits a Dockerfile into its instructions. Returns them with its directives.
pub(crate) fn split(text: &str) -> Result<(Vec<LogicalLine>, Directives), Error> {
    let directives = Directives::parse(text)?;
    let escape = directives.escape;
    let mut source = text.lines().enumerate().map(|(index, line)| (index + 1, line));
    let mut lines = Vec::new();
    while let Some((number, first)) = source.next() {
        if first.trim().is_empty() || is_comment(first) {
            continue;
        }
        let (start, mut is_complete) = strip_continuation(first.trim_start(), escape);
        let mut text = start.to_owned();
        while !is_complete {
            let Some((_, next)) = source.next() else { break };
            // Comments and empty lines between continued lines are no part of the instruction.
            if next.trim().is_empty() || is_comment(next) {
                continue;
            }
            let (part, is_last) = strip_continuation(next, escape);
            text.push_str(part);
            is_complete = is_last;
        }
        let here_documents =
            read_here_documents(&text, escape, &mut source).map_err(|kind| Error { line: number, kind })?;
        lines.push(LogicalLine { number, text: text.trim_end().to_owned(), here_documents });
    }
    Ok((lines, directives))
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

/// Returns a line without its continuation character, and whether the instruction ends with it.
fn strip_continuation(line: &str, escape: char) -> (&str, bool) {
    let trimmed = line.trim_end_matches([' ', '\t', '\r']);
    match trimmed.strip_suffix(escape) {
        // Two characters are an escaped one, which continues nothing.
        Some(text) if !text.ends_with(escape) => (text, false),
        Some(_) | None => (line.trim_end_matches('\r'), true),
    }
}

/// Reads the here-documents that an instruction announces.
fn read_here_documents<'a>(
    text: &str,
    escape: char,
    source: &mut impl Iterator<Item = (usize, &'a str)>,
) -> Result<Vec<HereDocument>, ErrorKind> {
    let (mut instruction, mut rest) = words::split_first(text);
    if instruction.eq_ignore_ascii_case("ONBUILD") {
        (instruction, rest) = words::split_first(rest);
    }
    if !WITH_HERE_DOCUMENTS.contains(&instruction.to_ascii_uppercase().as_str()) {
        return Ok(Vec::new());
    }
    let announced = split_words(rest, escape).into_iter().filter_map(|(_, document)| document);
    announced.map(|document| read_here_document(document, source)).collect()
}

fn read_here_document<'a>(
    mut document: HereDocument,
    source: &mut impl Iterator<Item = (usize, &'a str)>,
) -> Result<HereDocument, ErrorKind> {
    for (_, line) in source {
        let line = if document.strips_tabs { line.trim_start_matches('\t') } else { line };
        if line.trim_end_matches('\r') == document.name {
            return Ok(document);
        }
        document.content.push_str(line);
        document.content.push('\n');
    }
    Err(ErrorKind::UnterminatedHereDocument(document.name))
}

/// Splits arguments into words, of which `<< NAME` is one, without its space. Each has the here-document that it
/// announces.
pub(crate) fn split_words(text: &str, escape: char) -> Vec<(String, Option<HereDocument>)> {
    let mut joined = Vec::new();
    let mut words = words::split(text, escape).into_iter();
    // In `$((1 << 2))` and in a comment of the shell, `<<` is no redirection.
    let (mut parentheses, mut is_in_comment) = (0, false);
    while let Some(mut word) = words.next() {
        is_in_comment |= word.starts_with('#');
        let arithmetic = if parentheses > 0 {
            Some(0)
        } else {
            word.find("((").filter(|start| !word[..*start].contains(['"', '\'']))
        };
        if let Some(part) = arithmetic.map(|start| &word[start..]) {
            parentheses = (parentheses + part.matches('(').count()).saturating_sub(part.matches(')').count());
        }
        let can_redirect = arithmetic.is_none() && !is_in_comment;
        if can_redirect && matches!(without_descriptor(&word), "<<" | "<<-") {
            word.extend(words.next());
        }
        let document = parse_redirection(&word).filter(|_| can_redirect);
        joined.push((word, document));
    }
    joined
}

fn without_descriptor(word: &str) -> &str {
    word.trim_start_matches(|letter: char| letter.is_ascii_digit())
}

/// Parses `<<NAME`, `<<-NAME` and `<<"NAME"`. The document is still empty.
pub(crate) fn parse_redirection(word: &str) -> Option<HereDocument> {
    let name = without_descriptor(word).strip_prefix("<<")?;
    let (strips_tabs, quoted) = match name.strip_prefix('-') {
        Some(name) => (true, name),
        None => (false, name),
    };
    let name: String = quoted.chars().filter(|letter| !matches!(letter, '"' | '\'' | '\\')).collect();
    if name.is_empty() || name.contains(['<', ' ', '\t']) {
        return None;
    }
    Some(HereDocument { expands: name == quoted, name, strips_tabs, content: String::new() })
}
