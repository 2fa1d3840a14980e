//! Drawing.

use std::collections::VecDeque;

use ratatui::Frame;
use ratatui::layout::{Constraint, Flex, Layout, Rect};
use ratatui::style::{Color, Modifier, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Cell, Clear, Paragraph, Row, Table, TableState, Wrap};

use crate::input::{Overlay, TopState};
use crate::table::{List, Tone};

const HELP: &str = "\
1 2 3, Tab   nodes, services, tasks
↑ ↓          select
Enter        tasks of a node or a service
Esc          back, or clear the filter
/            filter
s, r         sort by the next column, reverse
l            follow the log
e            open a shell in a task
c            change the number of replicas
w            why a service is incomplete
q            quit";

/// Draws the interface.
pub(crate) fn draw(frame: &mut Frame<'_>, state: &TopState) {
    let [head, body, foot] =
        Layout::vertical([Constraint::Length(1), Constraint::Min(1), Constraint::Length(1)])
            .areas(frame.area());
    frame.render_widget(head_line(state), head);
    if let Overlay::Log { title, lines, scrolled_back } = &state.overlay {
        draw_log(frame, body, (title, lines, *scrolled_back));
    } else {
        draw_table(frame, body, state);
    }
    frame.render_widget(foot_line(state), foot);
    match &state.overlay {
        Overlay::Help => draw_popup(frame, "Keys", HELP),
        Overlay::Text { title, text } => draw_popup(frame, title, text),
        Overlay::None | Overlay::Filter | Overlay::Scale { .. } | Overlay::Log { .. } => {}
    }
}

fn head_line(state: &TopState) -> Line<'_> {
    let mut spans = vec![" drover ".bold(), Span::raw(" ")];
    for (index, list) in List::ALL.into_iter().enumerate() {
        let text = format!(" {} {} ", index + 1, list.name());
        let style = if list == state.list { Modifier::REVERSED } else { Modifier::empty() };
        spans.push(Span::styled(text, Style::new().add_modifier(style)));
    }
    let cluster = &state.cluster;
    let counts = [(cluster.nodes.len(), "nodes"), (cluster.services.len(), "services")];
    let counts = counts.map(|(count, noun)| format!("{count} {noun}"));
    let tasks = cluster.live_tasks().count();
    spans.push(Span::raw(format!("  {}, {tasks} tasks", counts.join(", "))));
    Line::from(spans)
}

fn foot_line(state: &TopState) -> Line<'_> {
    match &state.overlay {
        Overlay::Filter => Line::from(format!(" filter: {}▏", state.selection.filter)),
        Overlay::Scale { name, input, .. } => Line::from(format!(" replicas of {name}: {input}▏")),
        Overlay::Log { scrolled_back: 0, .. } => Line::from(" following · ↑ ↓ scroll · q close".dim()),
        Overlay::Log { scrolled_back, .. } => {
            Line::from(format!(" {scrolled_back} lines back · End follows · q close").dim())
        }
        _ if !state.message.is_empty() => Line::from(format!(" {}", state.message).yellow()),
        _ if !state.selection.filter.is_empty() => {
            Line::from(format!(" filter: {} · Esc clears it", state.selection.filter).dim())
        }
        _ => Line::from(" ? help · / filter · s sort · l log · e shell · c scale · w why · q quit".dim()),
    }
}

fn draw_table(frame: &mut Frame<'_>, area: Rect, state: &TopState) {
    let rows = state.rows();
    let selected = state.selected_index(&rows);
    let headings = state.list.headings();
    let is_number = |column: usize| rows.iter().any(|row| row.cells[column].number.is_some());
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row.cells[column].text.chars().count());
        // One more, for the mark of the sorted column.
        let width = cells.max().unwrap_or(0).max(headings[column].chars().count() + 1);
        Constraint::Length(u16::try_from(width.min(60)).unwrap_or(60))
    };
    let align = |column: usize, text: String| {
        let line = Line::from(text);
        Cell::from(if is_number(column) { line.right_aligned() } else { line })
    };
    let mark = |column: usize| match (column == state.selection.sort_column, state.selection.is_reversed) {
        (false, _) => "",
        (true, false) => "▾",
        (true, true) => "▴",
    };
    let header =
        headings.iter().enumerate().map(|(column, name)| align(column, format!("{name}{}", mark(column))));
    let lines = rows.iter().map(|row| {
        let cells = row.cells.iter().enumerate().map(|(column, cell)| {
            let cell = align(column, cell.text.clone());
            // The second column has the state.
            if column == 1 { cell.style(Style::new().fg(color(row.tone))) } else { cell }
        });
        Row::new(cells)
    });
    let table = Table::new(lines, (0..headings.len()).map(width))
        .header(Row::new(header).style(Style::new().add_modifier(Modifier::BOLD)))
        .column_spacing(2)
        .row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
    let mut table_state = TableState::default().with_selected((!rows.is_empty()).then_some(selected));
    frame.render_stateful_widget(table, area, &mut table_state);
}

fn color(tone: Tone) -> Color {
    match tone {
        Tone::Good => Color::Green,
        Tone::Progress => Color::Yellow,
        Tone::Bad => Color::Red,
    }
}

fn draw_log(
    frame: &mut Frame<'_>,
    area: Rect,
    (title, lines, scrolled_back): (&str, &VecDeque<String>, usize),
) {
    let block = Block::bordered().title(format!(" Log of {title} "));
    let height = usize::from(block.inner(area).height);
    let end = lines.len().saturating_sub(scrolled_back).max(height.min(lines.len()));
    let shown = lines.iter().take(end).skip(end.saturating_sub(height));
    let text: Vec<Line<'_>> = shown.map(|line| Line::from(line.as_str())).collect();
    frame.render_widget(Paragraph::new(text).block(block), area);
}

fn draw_popup(frame: &mut Frame<'_>, title: &str, text: &str) {
    let longest = text.lines().map(|line| line.chars().count()).max().unwrap_or(0);
    let size = |length: usize| Constraint::Length(u16::try_from(length).unwrap_or(u16::MAX));
    let [row] = Layout::vertical([size(text.lines().count() + 2)]).flex(Flex::Center).areas(frame.area());
    let [area] = Layout::horizontal([size(longest + 4)]).flex(Flex::Center).areas(row);
    frame.render_widget(Clear, area);
    let block = Block::bordered().title(format!(" {title} "));
    frame.render_widget(Paragraph::new(text).wrap(Wrap { trim: false }).block(block), area);
}

#[cfg(test)]
mod tests {
    use extension_json::{ServiceEntry, WatchEvent};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    fn drawn(state: &TopState, (width, height): (u16, u16)) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(frame, state)).unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn services_are_listed_with_help_below() {
        let service =
            ServiceEntry { id: "s".into(), name: "web".into(), replicas: Some(2), ..ServiceEntry::default() };
        let mut state = TopState::default();
        state.cluster.apply(WatchEvent { services: vec![service], ..WatchEvent::default() });

        let screen = drawn(&state, (100, 8));

        for expected in ["SERVICE▾", "web", "incomplete", "0/2", "? help"] {
            assert!(screen.contains(expected), "{expected}\n{screen}");
        }
    }

    #[test]
    fn any_size_and_overlay_can_be_drawn() {
        let log =
            Overlay::Log { title: "web".into(), lines: ["a".into(), "b".into()].into(), scrolled_back: 9 };
        let text = Overlay::Text { title: "web".into(), text: "long text\n".repeat(50) };
        for overlay in [Overlay::None, Overlay::Help, Overlay::Filter, log, text] {
            let state = TopState { overlay, ..TopState::default() };
            for size in [(1, 1), (5, 2), (80, 24)] {
                drawn(&state, size);
            }
        }
    }
}
