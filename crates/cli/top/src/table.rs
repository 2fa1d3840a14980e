//! Rows, with their filter and order. Pure.

use std::cmp::Ordering;

use format::{escape, natural};

/// The meaning of a row's state. The worst sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Bad,
    Warning,
    Progress,
    Good,
    Neutral,
}

/// A row: its object, and its cells with their values for sorting.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Row {
    pub id: String,
    /// The id of the service that the object is, or belongs to.
    pub service: Option<String>,
    pub tone: Tone,
    pub cells: Vec<Cell>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Cell {
    pub text: String,
    /// Numbers are sorted in descending order at first, since the largest ones matter.
    number: Option<f64>,
}

pub(crate) fn text(text: &str) -> Cell {
    Cell { text: escape::field(text).into_owned(), number: None }
}

pub(crate) fn number(number: f64, text: String) -> Cell {
    Cell { text, number: Some(number) }
}

pub(crate) fn count(count: u64) -> Cell {
    number(count as f64, count.to_string())
}

/// Selects and sorts rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// A text in any cell, in lower case.
    pub filter: String,
    /// Without one, rows with problems come first.
    pub sort_column: Option<usize>,
    pub is_reversed: bool,
}

impl Selection {
    pub fn apply(&self, rows: &mut Vec<Row>) {
        if !self.filter.is_empty() {
            rows.retain(|row| row.cells.iter().any(|cell| cell.text.to_lowercase().contains(&self.filter)));
        }
        rows.sort_by(|a, b| {
            let by_column = |column: usize| compare(&a.cells[column], &b.cells[column]);
            // A deployment does not move its rows.
            let by_tone = || a.tone.min(Tone::Progress).cmp(&b.tone.min(Tone::Progress));
            self.sort_column.map_or_else(by_tone, by_column).then_with(|| by_column(0))
        });
        if self.is_reversed {
            rows.reverse();
        }
    }
}

fn compare(a: &Cell, b: &Cell) -> Ordering {
    match a.number.zip(b.number) {
        Some((a, b)) => b.total_cmp(&a),
        None => natural::compare(&a.text, &b.text),
    }
}
