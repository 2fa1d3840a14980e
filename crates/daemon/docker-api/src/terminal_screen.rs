//! The screen of a terminal, for clients that display it without emulating a terminal themselves, such as web browsers.
//!
//! [`TerminalScreen`] processes the output of a program. [`ScreenUpdate`] has the lines that changed, as text with
//! attributes, which clients display as text.

use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};
use vt100::{Color, Parser};

/// The limit of rows and columns.
const SIZE_MAX: u16 = 500;
/// The number of lines above the screen in one update. The web interface keeps as many, so that its scrollback has no gaps.
const SCROLLBACK_LINES: usize = 2000;

/// The size of a terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ScreenSize {
    pub rows: u16,
    pub columns: u16,
}

/// The lines that changed, and the cursor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ScreenUpdate {
    pub rows: u16,
    pub lines: Vec<ScreenLine>,
    /// The lines that have left the screen at its top, oldest first. The client keeps them.
    pub scrollback: Vec<Vec<TextSpan>>,
    /// The row and the column of the cursor; absent while it is hidden.
    pub cursor: Option<(u16, u16)>,
    /// The cursor keys send other sequences, as some programs request (DECCKM).
    pub application_cursor: bool,
    /// The program distinguishes pasted from typed text.
    pub bracketed_paste: bool,
}

/// A line of the screen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ScreenLine {
    pub row: u16,
    pub spans: Vec<TextSpan>,
}

/// A text whose characters have the same attributes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct TextSpan {
    pub text: String,
    /// A number of the 256-color palette, or `#rrggbb`; empty for the default.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub foreground: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub background: String,
    #[serde(skip_serializing_if = "is_false")]
    pub bold: bool,
    #[serde(skip_serializing_if = "is_false")]
    pub underline: bool,
    #[serde(skip_serializing_if = "is_false")]
    pub inverse: bool,
    /// The text is one character, which takes two columns.
    #[serde(skip_serializing_if = "is_false")]
    pub wide: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_false(value: &bool) -> bool {
    !*value
}

/// The screen of a terminal.
pub struct TerminalScreen {
    parser: Parser,
    /// The lines as they were last returned.
    displayed: Vec<Vec<TextSpan>>,
}

impl TerminalScreen {
    pub fn new(size: ScreenSize) -> Self {
        let (rows, columns) = dimensions(size);
        Self { parser: Parser::new(rows, columns, SCROLLBACK_LINES), displayed: Vec::new() }
    }

    /// Processes output of a program.
    pub fn process(&mut self, output: &[u8]) {
        self.parser.process(output);
    }

    pub fn resize(&mut self, size: ScreenSize) {
        let (rows, columns) = dimensions(size);
        self.parser.set_size(rows, columns);
        self.displayed.clear();
    }

    fn take_scrollback(&mut self) -> Vec<Vec<TextSpan>> {
        let screen = self.parser.screen_mut();
        let mut lines = Vec::new();
        for offset in (1..=screen.scrollback_len()).rev() {
            screen.set_scrollback(offset);
            lines.push(spans(screen, 0, screen.size().1.get()));
        }
        screen.clear_scrollback();
        lines
    }

    /// Returns what has changed since the last call.
    pub fn update(&mut self) -> ScreenUpdate {
        let scrollback = self.take_scrollback();
        let screen = self.parser.screen();
        let (rows, columns) = screen.size();
        let (rows, columns) = (rows.get(), columns.get());
        let mut lines = Vec::new();
        self.displayed.resize(rows.into(), vec![TextSpan::default()]);
        for row in 0..rows {
            let spans = spans(screen, row, columns);
            let displayed = &mut self.displayed[usize::from(row)];
            if *displayed != spans {
                displayed.clone_from(&spans);
                lines.push(ScreenLine { row, spans });
            }
        }
        let is_visible = !screen.hide_cursor();
        ScreenUpdate {
            rows,
            lines,
            scrollback,
            cursor: is_visible.then(|| screen.cursor_position()),
            application_cursor: screen.application_cursor(),
            bracketed_paste: screen.bracketed_paste(),
        }
    }
}

fn dimensions(size: ScreenSize) -> (NonZeroU16, NonZeroU16) {
    let limit = |value: u16| NonZeroU16::new(value.clamp(1, SIZE_MAX)).unwrap_or(NonZeroU16::MIN);
    (limit(size.rows), limit(size.columns))
}

/// Returns a line as spans, without spaces at its end.
fn spans(screen: &vt100::Screen, row: u16, columns: u16) -> Vec<TextSpan> {
    let mut spans: Vec<TextSpan> = Vec::new();
    for column in 0..columns {
        let Some(cell) = screen.cell(row, column) else { continue };
        if cell.is_wide_continuation() {
            continue;
        }
        let span = TextSpan {
            text: String::new(),
            foreground: color(cell.fgcolor()),
            background: color(cell.bgcolor()),
            bold: cell.bold(),
            underline: cell.underline(),
            inverse: cell.inverse(),
            wide: cell.is_wide(),
        };
        let text = if cell.has_contents() { cell.contents() } else { " " };
        match spans.last_mut() {
            Some(last) if !span.wide && (TextSpan { text: String::new(), ..last.clone() }) == span => {
                last.text.push_str(text)
            }
            _ => spans.push(TextSpan { text: text.to_owned(), ..span }),
        }
    }
    if let Some(last) = spans.last_mut().filter(|last| last.background.is_empty() && !last.inverse) {
        last.text.truncate(last.text.trim_end_matches(' ').len());
    }
    spans
}

fn color(color: Color) -> String {
    match color {
        Color::Default => String::new(),
        Color::Idx(index) => index.to_string(),
        Color::Rgb(red, green, blue) => format!("#{red:02x}{green:02x}{blue:02x}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn screen() -> TerminalScreen {
        TerminalScreen::new(ScreenSize { rows: 3, columns: 10 })
    }

    fn text(update: &ScreenUpdate) -> Vec<(u16, String)> {
        let text = |line: &ScreenLine| line.spans.iter().map(|span| span.text.as_str()).collect();
        update.lines.iter().map(|line| (line.row, text(line))).collect()
    }

    #[test]
    fn only_changed_lines_are_returned() {
        let mut screen = screen();
        screen.process(b"one\r\ntwo");
        let first = screen.update();

        screen.process(b"\x1b[1;1HONE");
        let second = screen.update();

        assert_eq!(text(&first), [(0, "one".to_owned()), (1, "two".to_owned())]);
        assert_eq!((text(&second), second.cursor), (vec![(0, "ONE".to_owned())], Some((0, 3))));
        assert_eq!(text(&screen.update()), []);
    }

    #[test]
    fn attributes_and_markup_stay_apart_from_the_text() {
        let mut screen = screen();
        screen.process(b"\x1b[31;1m<b>\x1b[m x");

        let [line] = screen.update().lines.try_into().unwrap();

        let red = TextSpan { text: "<b>".into(), foreground: "1".into(), bold: true, ..TextSpan::default() };
        assert_eq!(line.spans, [red, TextSpan { text: " x".into(), ..TextSpan::default() }]);
    }

    #[test]
    fn lines_that_leave_the_screen_are_returned_once_up_to_a_limit() {
        let mut screen = screen();

        screen.process(b"1\r\n2\r\n3\r\n4\r\n5");
        let (first, second) = (screen.update(), screen.update());
        screen.process(&b"\r\n".repeat(2 * SCROLLBACK_LINES));

        assert_eq!(first.scrollback.iter().map(|spans| &spans[0].text).collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!(text(&first)[0], (0, "3".to_owned()));
        assert_eq!((second.scrollback.len(), screen.update().scrollback.len()), (0, SCROLLBACK_LINES));
    }

    #[test]
    fn any_size_is_accepted() {
        for (rows, columns) in [(0, 0), (u16::MAX, u16::MAX), (1, 1)] {
            let mut screen = TerminalScreen::new(ScreenSize { rows, columns });
            screen.process("wide 漢字 \x1b[999;999H\x1b[5L\x1b[9P".as_bytes());
            screen.resize(ScreenSize { rows: columns, columns: 2 });
            screen.process("漢".as_bytes());
            assert!(!screen.update().lines.is_empty());
        }
    }
}
