//! Output of programs as styled text. Colors are kept; all other escape sequences are dropped. Pure.

use anstyle_parse::{Params, Parser, Perform};
use ratatui::style::{Color, Style};
use ratatui::text::Span;

/// Returns the visible text of a line.
pub(crate) fn parse(line: &str) -> Vec<Span<'static>> {
    let (mut parser, mut text) = (<Parser>::new(), StyledText::default());
    line.bytes().for_each(|byte| parser.advance(&mut text, byte));
    text.spans
}

#[derive(Default)]
struct StyledText {
    spans: Vec<Span<'static>>,
    style: Style,
}

impl Perform for StyledText {
    fn print(&mut self, c: char) {
        match self.spans.last_mut() {
            _ if c.is_control() => {}
            Some(span) if span.style == self.style => span.content.to_mut().push(c),
            _ => self.spans.push(Span::styled(c.to_string(), self.style)),
        }
    }

    fn execute(&mut self, byte: u8) {
        if byte == b'\t' {
            "    ".chars().for_each(|c| self.print(c));
        }
    }

    fn csi_dispatch(&mut self, parameters: &Params, intermediates: &[u8], _: bool, action: u8) {
        if action != b'm' || !intermediates.is_empty() {
            return;
        }
        let mut codes = parameters.iter().flatten().map(|code| u8::try_from(*code).unwrap_or(u8::MAX));
        while let Some(code) = codes.next() {
            match code {
                0 => self.style = Style::new(),
                1 => self.style = self.style.bold(),
                22 => self.style = self.style.not_bold(),
                30..=37 => self.style.fg = Some(Color::Indexed(code - 30)),
                38 => self.style.fg = extended_color(&mut codes),
                39 => self.style.fg = None,
                40..=47 => self.style.bg = Some(Color::Indexed(code - 40)),
                48 => self.style.bg = extended_color(&mut codes),
                49 => self.style.bg = None,
                90..=97 => self.style.fg = Some(Color::Indexed(code - 90 + 8)),
                100..=107 => self.style.bg = Some(Color::Indexed(code - 100 + 8)),
                _ => {}
            }
        }
    }
}

fn extended_color(codes: &mut impl Iterator<Item = u8>) -> Option<Color> {
    match codes.next()? {
        2 => Some(Color::Rgb(codes.next()?, codes.next()?, codes.next()?)),
        5 => Some(Color::Indexed(codes.next()?)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_keep_their_colors_and_cannot_control_the_terminal() {
        let spans = parse("\x1b[2J\x1b[32mINFO\x1b[m\t한\x1b]0;title\x07\u{9b}\r\x1b[38;5;1m!");

        let colored = |text, index| Span::styled(text, Color::Indexed(index));
        assert_eq!(spans, [colored("INFO", 2), Span::raw("    한"), colored("!", 1)]);
    }
}
