//! What fits into the width of the terminal. A number is shown completely, or not at all. Pure.

use ratatui::text::Span;

use crate::list::{Column, Content};

pub(crate) const SPACING: usize = 2;
/// The width below which a column is omitted instead of shortened.
const TEXT_WIDTH_MIN: usize = 16;

/// Returns the number of terminal cells of a text.
pub(crate) fn width(text: &str) -> usize {
    Span::raw(text).width()
}

/// Returns the index and the width of each column that is shown. `needed` has the widths of their contents.
pub(crate) fn fit(
    columns: &[Column],
    needed: &[usize],
    sorted: Option<usize>,
    total: usize,
) -> Vec<(usize, usize)> {
    let mut order: Vec<usize> = (0..columns.len()).collect();
    order.sort_by_key(|index| if sorted == Some(*index) { 0 } else { columns[*index].2 });
    let mut free = total + SPACING;
    let mut shown = Vec::new();
    for index in order {
        let least = match columns[index].1 {
            Content::Name | Content::Text if index == 0 => needed[index].min(total * 2 / 5),
            Content::Name | Content::Text => needed[index].min(TEXT_WIDTH_MIN),
            Content::Word | Content::Number => needed[index],
        };
        let Some(rest) = free.checked_sub(least + SPACING) else { break };
        free = rest;
        shown.push((index, least));
    }
    for (index, width) in &mut shown {
        let added = free.min(needed[*index] - *width);
        *width += added;
        free -= added;
    }
    shown.sort_unstable();
    shown
}

/// Replaces the end of a text that is too wide with an ellipsis.
pub(crate) fn shorten_end(text: &str, limit: usize) -> String {
    if width(text) <= limit {
        return text.to_owned();
    }
    format!("{}…", start(text, limit.saturating_sub(1)))
}

/// Replaces the middle of a text that is too wide with an ellipsis.
pub(crate) fn shorten_middle(text: &str, limit: usize) -> String {
    if width(text) <= limit {
        return text.to_owned();
    }
    let start = start(text, limit / 3);
    let ends = cuts(text).rev().map(|index| &text[index..]);
    format!("{start}…{}", ends.take_while(|end| width(start) + width(end) < limit).last().unwrap_or_default())
}

fn start(text: &str, limit: usize) -> &str {
    cuts(text)
        .map(|index| &text[..index])
        .take_while(|start| width(start) <= limit)
        .last()
        .unwrap_or_default()
}

/// Returns the positions in a text that are not within a number.
fn cuts(text: &str) -> impl DoubleEndedIterator<Item = usize> {
    let is_numeric = |c: char| c.is_ascii_digit() || matches!(c, '.' | ',');
    let positions = text.char_indices().map(|(index, _)| index);
    positions.filter(move |index| {
        !(text[..*index].ends_with(is_numeric) && text[*index..].starts_with(is_numeric))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_shortened_outside_of_numbers() {
        assert_eq!(shorten_end("uses 140.5 MiB", 14), "uses 140.5 MiB");
        assert_eq!(shorten_end("uses 140.5 MiB", 9), "uses …");
        assert_eq!(shorten_end("한글한글", 6), "한글…");
        assert_eq!(shorten_middle("shop_database-replica.12", 15), "shop_…eplica.12");
        assert_eq!(shorten_middle("web.12345", 6), "we…");
    }
}
