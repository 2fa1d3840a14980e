//! A text or a log, wrapped to the terminal, with scrolling and a filter. Pure.

use std::collections::VecDeque;

use crossterm::event::KeyCode;
use ratatui::style::Style;
use ratatui::text::{Line, Span};

use crate::{ansi, layout};

/// The number of log lines that are kept.
const LOG_LINES_MAX: usize = 5000;

#[derive(Debug, Default)]
pub(crate) struct Pager {
    pub title: String,
    /// Each line with the number of its rows, which is 0 if the filter hides it.
    lines: VecDeque<(Line<'static>, usize)>,
    /// The first visible row. Without one, the last rows are visible.
    top: Option<usize>,
    /// A text in lower case.
    filter: String,
    width: usize,
    height: usize,
}

impl Pager {
    /// Creates a pager that shows the start of a text.
    pub fn text(title: impl Into<String>, text: &str) -> Self {
        let lines = text.lines().map(|line| (ansi::parse(line).into(), 0)).collect();
        Self { title: title.into(), lines, top: Some(0), ..Self::default() }
    }

    /// Creates a pager that follows added lines.
    pub fn log(title: String) -> Self {
        Self { title, ..Self::default() }
    }

    pub fn push(&mut self, line: Line<'static>) {
        if self.lines.len() >= LOG_LINES_MAX
            && let Some((_, rows)) = self.lines.pop_front()
        {
            self.top = self.top.map(|top| top.saturating_sub(rows));
        }
        let rows = count_rows(&line, &self.filter, self.width);
        self.lines.push_back((line, rows));
    }

    pub fn filter(&self) -> &str {
        &self.filter
    }

    pub fn set_filter(&mut self, filter: String) {
        self.filter = filter;
        self.recount();
    }

    pub fn resize(&mut self, width: usize, height: usize) {
        self.height = height;
        if std::mem::replace(&mut self.width, width) != width {
            self.recount();
        }
    }

    fn recount(&mut self) {
        for (line, rows) in &mut self.lines {
            *rows = count_rows(line, &self.filter, self.width);
        }
    }

    pub fn scroll(&mut self, key: KeyCode) {
        let top = self.first_row();
        let top = match key {
            KeyCode::Up | KeyCode::Char('k') => top.saturating_sub(1),
            KeyCode::Down | KeyCode::Char('j') => top + 1,
            KeyCode::PageUp => top.saturating_sub(self.height),
            KeyCode::PageDown | KeyCode::Char(' ') => top + self.height,
            KeyCode::Home => 0,
            KeyCode::End => usize::MAX,
            _ => return,
        };
        self.top = (top < self.hidden_rows()).then_some(top);
    }

    fn hidden_rows(&self) -> usize {
        self.lines.iter().map(|(_, rows)| rows).sum::<usize>().saturating_sub(self.height)
    }

    fn first_row(&self) -> usize {
        self.top.unwrap_or(usize::MAX).min(self.hidden_rows())
    }

    pub fn rows_below(&self) -> usize {
        self.hidden_rows() - self.first_row()
    }

    pub fn visible_rows(&self) -> Vec<Line<'static>> {
        let mut skipped = self.first_row();
        let mut lines = self.lines.iter().filter(|(_, rows)| *rows > 0).peekable();
        while let Some((_, rows)) = lines.next_if(|(_, rows)| *rows <= skipped) {
            skipped -= rows;
        }
        lines.flat_map(|(line, _)| wrap(line, self.width)).skip(skipped).take(self.height).collect()
    }
}

fn count_rows(line: &Line<'_>, filter: &str, width: usize) -> usize {
    // The width is unknown until the first drawing.
    if width == 0 || (!filter.is_empty() && !line.to_string().to_lowercase().contains(filter)) {
        return 0;
    }
    if line.width() <= width { 1 } else { wrap(line, width).len() }
}

/// Breaks a line between words, and within those that are wider than a row.
pub(crate) fn wrap(line: &Line<'_>, width: usize) -> Vec<Line<'static>> {
    let graphemes: Vec<_> = line.styled_graphemes(Style::new()).collect();
    let (mut rows, mut row, mut used) = (Vec::new(), Line::default(), 0);
    for word in graphemes.split_inclusive(|grapheme| grapheme.symbol == " ") {
        let word_width: usize = word.iter().map(|grapheme| layout::width(grapheme.symbol)).sum();
        for (index, grapheme) in word.iter().enumerate() {
            let cells = layout::width(grapheme.symbol);
            let needed = if index == 0 && word_width <= width { word_width } else { cells };
            if used > 0 && used + needed > width {
                rows.push(std::mem::take(&mut row));
                used = 0;
            }
            used += cells;
            match row.spans.last_mut() {
                Some(span) if span.style == grapheme.style => span.content.to_mut().push_str(grapheme.symbol),
                _ => row.push_span(Span::styled(grapheme.symbol.to_owned(), grapheme.style)),
            }
        }
    }
    rows.push(row);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(pager: &mut Pager) -> Vec<String> {
        pager.resize(12, 2);
        pager.visible_rows().iter().map(Line::to_string).collect()
    }

    fn log(lines: usize) -> Pager {
        let mut pager = Pager::log(String::new());
        pager.resize(12, 2);
        (0..lines).for_each(|line| pager.push(line.to_string().into()));
        pager
    }

    #[test]
    fn every_part_of_a_long_line_can_be_reached() {
        let mut pager = Pager::text("", "the limit 140.5 abcdefghijklmnopqrstuvwxyz");
        assert_eq!(shown(&mut pager), ["the limit ", "140.5 abcdef"]);

        pager.scroll(KeyCode::PageDown);

        assert_eq!(shown(&mut pager), ["ghijklmnopqr", "stuvwxyz"]);
    }

    #[test]
    fn filter_matches_the_visible_text() {
        let mut pager = Pager::text("", "other\n\x1b[32mINFO\x1b[0m server");

        pager.set_filter("info server".into());

        assert_eq!(shown(&mut pager), ["INFO server"]);
    }

    #[test]
    fn log_stays_in_place_while_it_is_scrolled_back() {
        let mut pager = log(5000);

        pager.scroll(KeyCode::Up);
        pager.push("new".into());
        assert_eq!(shown(&mut pager), ["4997", "4998"]);
        pager.scroll(KeyCode::End);
        pager.push("newer".into());

        assert_eq!(shown(&mut pager), ["new", "newer"]);
    }

    #[test]
    fn oldest_log_lines_above_the_limit_are_dropped() {
        let mut pager = log(5001);

        pager.scroll(KeyCode::Home);

        assert_eq!(shown(&mut pager), ["1", "2"]);
    }
}
