//! Drawing.

use format::escape;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span, Text};

use crate::cluster::Cluster;
use crate::layout::{self, SPACING, shorten_end, shorten_middle};
use crate::list::{Content, List};
use crate::pager::{Pager, wrap};
use crate::rows::severity_tone;
use crate::state::{Prompt, TopState};
use crate::table::{Row, Tone};

/// The number of problems above the other lists.
const PROBLEMS_SHOWN: usize = 3;

type Lines = Vec<Line<'static>>;

/// Draws the interface.
pub(crate) fn draw(frame: &mut Frame<'_>, state: &mut TopState, zone: &TimeZone) {
    let width = usize::from(frame.area().width);
    let mut head = vec![tabs(state.page.list, width), status(&state.cluster, zone, width)];
    if state.pager.is_none() && state.page.list != List::Problems {
        head.extend(first_problems(&state.cluster, width));
    }
    let head_height = u16::try_from(head.len() + 1).unwrap_or(u16::MAX);
    let [head_area, body_area, foot_area] =
        Layout::vertical([Constraint::Length(head_height), Constraint::Fill(1), Constraint::Length(1)])
            .areas(frame.area());
    // The first row has the title or the headings.
    let height = usize::from(body_area.height.saturating_sub(1));
    let body = match (&mut state.pager, &state.routes_error) {
        (Some(pager), _) => paged(pager, width, height),
        (None, Some(error)) if state.page.list == List::Routes => wrap(&escape::field(error).into(), width),
        (None, _) => table(state, width, height),
    };
    frame.render_widget(Text::from(head), head_area);
    frame.render_widget(Text::from(body), body_area);
    frame.render_widget(foot(state, width), foot_area);
}

fn line(text: &str, width: usize) -> Line<'static> {
    shorten_end(&escape::field(text), width).into()
}

fn tabs(current: List, width: usize) -> Line<'static> {
    let tab = |list: List| {
        let tab = Span::raw(format!(" {} {} ", list as usize, list.name()));
        if list == current { tab.reversed() } else { tab }
    };
    let all: Line<'_> = std::iter::once("drover ".bold()).chain(List::ALL.map(tab)).collect();
    if all.width() <= width { all } else { tab(current).into() }
}

/// Returns the line that says whether anything is wrong.
fn status(cluster: &Cluster, zone: &TimeZone, width: usize) -> Line<'static> {
    if let Some(reason) = cluster.staleness() {
        let time = Timestamp::from_millisecond(cluster.time)
            .ok()
            .filter(|_| cluster.time > 0 && cluster.interruption.is_some());
        let since =
            time.map(|time| ZonedDateTime::new(time, zone.clone()).strftime(" since %H:%M:%S").to_string());
        return line(&format!("NOT LIVE{}: {reason}", since.unwrap_or_default()), width).red().reversed();
    }
    let Some(list) = &cluster.problems else {
        return line("The release of this manager does not report problems", width).yellow();
    };
    if !list.incomplete.is_empty() {
        return line(&format!("The problems may be incomplete: {}", list.incomplete), width).yellow();
    }
    let counted = |count: usize, noun: &str| match count {
        0 => format!("no {noun}s"),
        1 => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    };
    let silenced = match list.silenced.len() {
        0 => String::new(),
        count => format!(", besides {count} silenced"),
    };
    let counts = [
        format::capitalized(&counted(list.problems.len() + list.omitted, "problem")) + silenced.as_str(),
        counted(cluster.nodes.len(), "node"),
        counted(cluster.services.len(), "service"),
        counted(cluster.live_tasks().count(), "task"),
    ];
    let tone = list.problems.first().map_or(Tone::Good, |problem| severity_tone(problem.severity));
    line(&counts.join(" · "), width).fg(color(tone)).bold()
}

fn first_problems(cluster: &Cluster, width: usize) -> impl Iterator<Item = Line<'static>> {
    cluster.problems.iter().flat_map(|list| &list.problems).take(PROBLEMS_SHOWN).map(move |problem| {
        let text = format!("{:<8}  {}: {}", problem.severity.as_str(), problem.object, problem.cause);
        line(&text, width).fg(color(severity_tone(problem.severity)))
    })
}

fn foot(state: &TopState, width: usize) -> Line<'static> {
    let below = match state.pager.as_ref().map_or(0, Pager::rows_below) {
        0 => String::new(),
        rows => format!(" · {rows} more below"),
    };
    // The end of a prompt has the input.
    let prompt = |text: String| Line::from(shorten_middle(&escape::field(&text), width)).bold();
    let hint = |text: String| line(&text, width).dim();
    match &state.prompt {
        Prompt::Filter => prompt(format!("filter: {}▏", state.filter())),
        Prompt::Replicas { action, input } => prompt(format!("{}={input}▏", action.command_line())),
        Prompt::Confirmation(_) => prompt(format!("y run · n cancel{below}")),
        Prompt::Running => prompt("Waiting for the manager…".to_owned()),
        Prompt::None if !state.message.is_empty() => line(&state.message, width).yellow(),
        Prompt::None if !state.filter().is_empty() => {
            hint(format!("filter: {} · Esc clears it{below}", state.filter()))
        }
        Prompt::None if state.pager.is_some() => {
            hint(format!("q close · / filter · ↑ ↓ Home End scroll{below}"))
        }
        Prompt::None => hint(format!("? help · q quit · {}", state.page.list.keys())),
    }
}

fn paged(pager: &mut Pager, width: usize, height: usize) -> Lines {
    pager.resize(width, height);
    let mut rows = pager.visible_rows();
    if rows.is_empty() {
        rows.push(
            line(if pager.filter().is_empty() { "No lines yet" } else { "No line matches" }, width).dim(),
        );
    }
    rows.insert(0, line(&pager.title, width).bold());
    rows
}

fn table(state: &TopState, width: usize, height: usize) -> Lines {
    let (rows, columns, selection) = (state.rows(), state.page.list.columns(), &state.page.selection);
    let mark = if selection.is_reversed { "▴" } else { "▾" };
    let heading = |index: usize| {
        format!("{}{}", columns[index].0, if selection.sort_column == Some(index) { mark } else { "" })
    };
    let needed = |index: usize| {
        rows.iter()
            .map(|row| layout::width(&row.cells[index].text))
            .fold(layout::width(&heading(index)), usize::max)
    };
    let needed: Vec<usize> = (0..columns.len()).map(needed).collect();
    let shown = layout::fit(columns, &needed, selection.sort_column, width);
    let selected = state.selected_index(&rows);
    let is_stale = state.cluster.staleness().is_some();
    let row_line = |(position, row): (usize, &Row)| {
        let span = |&(index, width): &(usize, usize)| {
            let style = match index {
                1 if !is_stale || row.tone == Tone::Bad => Style::new().fg(color(row.tone)),
                _ if is_stale => Style::new().dim(),
                _ => Style::new(),
            };
            Span::styled(cell(&row.cells[index].text, columns[index].1, width), style)
        };
        let line: Line<'_> = shown.iter().map(span).collect();
        if position == selected { line.reversed() } else { line }
    };
    let headings: Line<'_> =
        shown.iter().map(|&(index, width)| cell(&heading(index), columns[index].1, width)).collect();
    let visible = rows.iter().enumerate().skip((selected + 1).saturating_sub(height)).take(height);
    std::iter::once(headings.bold()).chain(visible.map(row_line)).collect()
}

/// Returns a text in the width of its column, with the space before the next one.
fn cell(text: &str, content: Content, width: usize) -> String {
    let text = match content {
        Content::Name => shorten_middle(text, width),
        Content::Text => shorten_end(text, width),
        Content::Word => text.to_owned(),
        Content::Number => format!("{text:>width$}"),
    };
    let padding = (width + SPACING).saturating_sub(layout::width(&text));
    text + &" ".repeat(padding)
}

fn color(tone: Tone) -> Color {
    match tone {
        Tone::Bad => Color::Red,
        Tone::Warning => Color::Yellow,
        Tone::Progress => Color::Cyan,
        Tone::Good => Color::Green,
        Tone::Neutral => Color::Reset,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use problem::ProblemList;
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;
    use crate::fixture::{press, state};

    fn drawn(state: &mut TopState, (width, height): (u16, u16)) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(frame, state, &TimeZone::UTC)).unwrap();
        terminal.backend().to_string()
    }

    fn after(keys: &str, size: (u16, u16)) -> String {
        let mut state = state();
        press(&mut state, keys);
        drawn(&mut state, size)
    }

    #[test]
    fn problems_precede_the_lists_and_lead_to_their_remedies() {
        let (list, details) = (after("", (80, 24)), after("0\n", (80, 24)));

        assert!(
            list.lines().nth(2).unwrap().contains("critical  service worker: its tasks exceed"),
            "{list}"
        );
        assert!(details.contains("raise the limit") && details.contains("tasks are replaced"), "{details}");
    }

    #[test]
    fn no_number_is_cut_at_any_width() {
        let numbers = |screen: &str| -> BTreeSet<String> {
            let parts = screen.split(|c: char| !c.is_ascii_digit() && c != '.');
            parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
        };
        for keys in ["0", "1", "2", "3", "4"] {
            let complete = after(keys, (200, 12));
            for width in 1..120 {
                let screen = after(keys, (width, 12));
                for (narrow, wide) in screen.lines().zip(complete.lines()) {
                    assert!(numbers(narrow).is_subset(&numbers(wide)), "{screen}");
                }
            }
        }
    }

    #[test]
    fn narrow_terminal_omits_the_network_unless_it_is_sorted_by() {
        let (screen, sorted) = (after("3", (66, 12)), after("3ssssssss", (66, 12)));

        assert!(
            screen.contains("shop_web.10") && screen.contains("140.5 MiB") && !screen.contains("NET"),
            "{screen}"
        );
        assert!(sorted.contains("NET OUT▾"), "{sorted}");
    }

    #[test]
    fn missing_knowledge_is_not_shown_as_healthy() {
        let healthy = ProblemList::default;
        for (problems, interruption, expected) in [
            (Some(healthy()), None, "No problems"),
            (Some(healthy()), Some("silence"), "NOT LIVE: silence"),
            (
                Some(ProblemList { is_quorum_lost: true, ..healthy() }),
                None,
                "NOT LIVE: the managers have no quorum",
            ),
            (
                Some(ProblemList { incomplete: "new leader".into(), ..healthy() }),
                None,
                "incomplete: new leader",
            ),
            (None, None, "does not report problems"),
        ] {
            let cluster =
                Cluster { problems, interruption: interruption.map(str::to_owned), ..Cluster::default() };

            let line = status(&cluster, &TimeZone::UTC, 80).to_string();

            assert!(line.contains(expected), "{line}");
        }
    }

    #[test]
    fn any_size_can_be_drawn_without_control_characters() {
        for keys in ["", "?", "/", "c", "X", "3", "3e", "5", "0\n"] {
            let mut state = state();
            state.cluster.services.get_mut("s2").unwrap().name = "a\x1b[2J".into();
            press(&mut state, keys);
            for size in [(1, 0), (1, 1), (5, 2), (2, 30), (80, 24)] {
                assert!(!drawn(&mut state, size).contains('\x1b'), "{keys}");
            }
        }
    }
}
