//! Aligned columns, as in the docker CLI.
//!
//! No library is used, because `tabwriter` aligns by the width on the screen, and Go's counts characters.

use crate::escape;
use crate::template::{Budget, Error};

/// The minimum width of a column, including the gap.
pub(crate) const WIDTH_MIN: usize = 10;
/// The maximum width to which cells are padded. Otherwise one long cell would be multiplied by the number of rows.
const WIDTH_MAX: usize = 1024;
/// The number of spaces between two columns.
const GAP: usize = 3;

/// Aligns the rows that a template has produced, whose cells are separated by tabs.
pub(crate) fn align_table(rows: &[String], budget: &Budget) -> Result<String, Error> {
    let widths = widths(rows, WIDTH_MIN);
    budget.deduct_bytes(widths.iter().sum::<usize>().saturating_mul(rows.len()))?;
    Ok(pad(rows, &widths))
}

/// Aligns rows, whose cells are separated by tabs, in columns of a minimum width, which includes the gap. Other control
/// characters are escaped.
pub fn align_columns(rows: &[String], width_min: usize) -> String {
    let rows: Vec<String> = rows.iter().map(|row| escape::line(row).into_owned()).collect();
    pad(&rows, &widths(&rows, width_min))
}

/// Returns the widths of the columns. The last cell of a row does not count.
fn widths(rows: &[String], width_min: usize) -> Vec<usize> {
    let mut widths = Vec::new();
    for (inner, _) in rows.iter().filter_map(|row| row.rsplit_once('\t')) {
        for (column, cell) in inner.split('\t').enumerate() {
            if column == widths.len() {
                widths.push(width_min);
            }
            widths[column] = widths[column].max((cell.chars().count() + GAP).min(WIDTH_MAX));
        }
    }
    widths
}

/// Pads all cells but the last one of each row.
fn pad(rows: &[String], widths: &[usize]) -> String {
    let mut out = String::new();
    for row in rows {
        let mut cells = row.split('\t');
        let last = cells.next_back().unwrap_or_default();
        for (cell, width) in cells.zip(widths) {
            out.push_str(cell);
            out.extend(std::iter::repeat_n(' ', width.saturating_sub(cell.chars().count()).max(GAP)));
        }
        out.push_str(last);
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn column_alignment_matches_docker() {
        let rows = ["ID\tNAME\tPORTS", "abcdefghijkl\tweb\t", "x\tü\t*:80->80/tcp"].map(str::to_owned);

        assert_eq!(
            align_columns(&rows, WIDTH_MIN),
            "ID             NAME      PORTS\nabcdefghijkl   web       \nx              ü         *:80->80/tcp\n"
        );
    }

    #[test]
    fn cell_may_have_any_length() {
        let labels = "x".repeat(70_000);

        let table = align_columns(&[format!("{labels}\tweb"), "a\tdb".into()], WIDTH_MIN);

        assert_eq!(table, format!("{labels}   web\n{:WIDTH_MAX$}db\n", "a"));
    }

    #[test]
    fn cell_cannot_start_a_row_or_control_the_terminal() {
        let rows = ["a\x1b[2J\nb\tok", "c\tok"].map(str::to_owned);

        assert_eq!(align_columns(&rows, 0), "a\\u001b[2J\\nb   ok\nc               ok\n");
    }
}
