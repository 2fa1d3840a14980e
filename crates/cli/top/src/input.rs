//! What keys do. Pure.

use std::collections::VecDeque;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use crate::cluster::Cluster;
use crate::table::{List, Row, Selection, rows};

/// The number of log lines that are kept.
const LOG_LINES_MAX: usize = 5000;

/// The state of the interface.
#[derive(Debug, Default)]
pub struct TopState {
    pub(crate) cluster: Cluster,
    pub(crate) list: List,
    pub(crate) selection: Selection,
    /// The id of the selected row.
    pub(crate) selected: Option<String>,
    pub(crate) overlay: Overlay,
    /// A message in the last line, until the next key.
    pub(crate) message: String,
}

/// What covers the list, or takes the input.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum Overlay {
    #[default]
    None,
    Help,
    /// The filter is being typed.
    Filter,
    /// The number of replicas is being typed.
    Scale {
        service: String,
        name: String,
        input: String,
    },
    /// A text, such as why a service is incomplete.
    Text {
        title: String,
        text: String,
    },
    Log {
        title: String,
        lines: VecDeque<String>,
        scrolled_back: usize,
    },
}

/// What a key requires beyond a change of the state.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Quit,
    /// Opens a shell in a task.
    Exec {
        task: String,
        name: String,
    },
    /// Follows the log of a service or a task, at this path.
    ReadLog {
        path: String,
    },
    CloseLog,
    Explain {
        service: String,
        name: String,
    },
    Scale {
        service: String,
        replicas: u64,
    },
}

impl TopState {
    pub(crate) fn rows(&self) -> Vec<Row> {
        rows(&self.cluster, self.list, &self.selection)
    }

    /// Returns the index of the selected row, or the first one.
    pub(crate) fn selected_index(&self, rows: &[Row]) -> usize {
        let selected = self.selected.as_ref();
        rows.iter().position(|row| Some(&row.id) == selected).unwrap_or(0)
    }

    pub(crate) fn add_log_line(&mut self, line: String) {
        let Overlay::Log { lines, scrolled_back, .. } = &mut self.overlay else { return };
        if lines.len() == LOG_LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
        // The shown lines stay in place.
        if *scrolled_back > 0 {
            *scrolled_back = (*scrolled_back + 1).min(lines.len());
        }
    }

    pub(crate) fn handle(&mut self, key: KeyEvent) -> Option<Command> {
        self.message.clear();
        if key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL) {
            return Some(Command::Quit);
        }
        match std::mem::take(&mut self.overlay) {
            Overlay::None => self.handle_list(key.code),
            Overlay::Help | Overlay::Text { .. } => None,
            Overlay::Filter => {
                self.handle_filter(key.code);
                None
            }
            Overlay::Scale { service, name, input } => self.handle_scale(key.code, (service, name, input)),
            Overlay::Log { title, lines, scrolled_back } => {
                let Some(scrolled_back) = scroll(key.code, scrolled_back, lines.len()) else {
                    return Some(Command::CloseLog);
                };
                self.overlay = Overlay::Log { title, lines, scrolled_back };
                None
            }
        }
    }

    fn handle_list(&mut self, key: KeyCode) -> Option<Command> {
        let rows = self.rows();
        let index = self.selected_index(&rows);
        let mut move_to = |index: usize| {
            let last = rows.len().saturating_sub(1);
            self.selected = rows.get(index.min(last)).map(|row| row.id.clone());
        };
        match key {
            KeyCode::Char('q') => return Some(Command::Quit),
            KeyCode::Down | KeyCode::Char('j') => move_to(index + 1),
            KeyCode::Up | KeyCode::Char('k') => move_to(index.saturating_sub(1)),
            KeyCode::PageDown => move_to(index + 10),
            KeyCode::PageUp => move_to(index.saturating_sub(10)),
            KeyCode::Home => move_to(0),
            KeyCode::End => move_to(usize::MAX),
            KeyCode::Char('1') => self.show(List::Nodes, None),
            KeyCode::Char('2') => self.show(List::Services, None),
            KeyCode::Char('3') => self.show(List::Tasks, None),
            KeyCode::Tab => {
                let next = (List::ALL.iter().position(|list| *list == self.list).unwrap_or(0) + 1) % 3;
                self.show(List::ALL[next], None);
            }
            KeyCode::Esc if !self.selection.filter.is_empty() => self.selection.filter.clear(),
            KeyCode::Esc if self.selection.parent.is_some() => self.show(List::Services, None),
            KeyCode::Char('s') => {
                let columns = self.list.headings().len();
                self.selection.sort_column = (self.selection.sort_column + 1) % columns;
            }
            KeyCode::Char('r') => self.selection.is_reversed ^= true,
            KeyCode::Char('/') => self.overlay = Overlay::Filter,
            KeyCode::Char('?' | 'h') => self.overlay = Overlay::Help,
            key => return self.handle_row(key, rows.into_iter().nth(index)?),
        }
        None
    }

    /// Handles a key that concerns the selected row.
    fn handle_row(&mut self, key: KeyCode, row: Row) -> Option<Command> {
        let name = row.cells.first().map(|cell| cell.text.clone()).unwrap_or_default();
        let service = match self.list {
            List::Services => Some(row.id.clone()),
            List::Tasks => self.cluster.tasks.get(&row.id).map(|task| task.service.clone()),
            List::Nodes => None,
        };
        let service_name =
            service.as_ref().and_then(|id| self.cluster.services.get(id)).map(|service| service.name.clone());
        match (key, self.list, service.zip(service_name)) {
            (KeyCode::Enter, List::Nodes | List::Services, _) => self.show(List::Tasks, Some(row.id)),
            (KeyCode::Char('l'), List::Services | List::Tasks, _) => {
                let kind = if self.list == List::Services { "services" } else { "tasks" };
                self.overlay = Overlay::Log { title: name, lines: VecDeque::new(), scrolled_back: 0 };
                return Some(Command::ReadLog { path: format!("/{kind}/{}/logs", row.id) });
            }
            (KeyCode::Char('e'), List::Tasks, _) => return Some(Command::Exec { task: row.id, name }),
            (KeyCode::Char('w'), _, Some((service, name))) => {
                return Some(Command::Explain { service, name });
            }
            (KeyCode::Char('c'), _, Some((service, name))) => {
                self.overlay = Overlay::Scale { service, name, input: String::new() };
            }
            (KeyCode::Char('l' | 'e' | 'w' | 'c'), ..) => {
                "this key is for services and tasks: select one there".clone_into(&mut self.message);
            }
            _ => {}
        }
        None
    }

    fn handle_filter(&mut self, key: KeyCode) {
        let filter = &mut self.selection.filter;
        match key {
            KeyCode::Enter => return,
            KeyCode::Esc => return filter.clear(),
            KeyCode::Backspace => drop(filter.pop()),
            KeyCode::Char(c) => filter.extend(c.to_lowercase()),
            _ => {}
        }
        self.overlay = Overlay::Filter;
    }

    fn handle_scale(
        &mut self,
        key: KeyCode,
        (service, name, mut input): (String, String, String),
    ) -> Option<Command> {
        match key {
            KeyCode::Esc => return None,
            KeyCode::Enter => {
                let replicas = input.parse().ok()?;
                return Some(Command::Scale { service, replicas });
            }
            KeyCode::Backspace => drop(input.pop()),
            KeyCode::Char(c) if c.is_ascii_digit() && input.len() < 9 => input.push(c),
            _ => {}
        }
        self.overlay = Overlay::Scale { service, name, input };
        None
    }

    fn show(&mut self, list: List, parent: Option<String>) {
        self.list = list;
        self.selection = Selection { parent, ..Selection::default() };
        self.selected = None;
    }
}

/// Returns how far a log is scrolled back after a key; `None` if the key closes it.
fn scroll(key: KeyCode, position: usize, lines: usize) -> Option<usize> {
    let position = match key {
        KeyCode::Esc | KeyCode::Char('q' | 'l') => return None,
        KeyCode::Up | KeyCode::Char('k') => position + 1,
        KeyCode::Down | KeyCode::Char('j') => position.saturating_sub(1),
        KeyCode::PageUp => position + 20,
        KeyCode::PageDown => position.saturating_sub(20),
        KeyCode::Home => lines,
        KeyCode::End => 0,
        _ => position,
    };
    Some(position.min(lines))
}

#[cfg(test)]
mod tests {
    use extension_json::{ServiceEntry, TaskEntry, WatchEvent};

    use super::*;

    fn state() -> TopState {
        let service = ServiceEntry { id: "s".into(), name: "web".into(), ..ServiceEntry::default() };
        let running = || "running".to_owned();
        let task = TaskEntry {
            id: "t".into(),
            service: "s".into(),
            slot: 1,
            state: running(),
            desired_state: running(),
            ..TaskEntry::default()
        };
        let mut state = TopState::default();
        state.cluster.apply(WatchEvent {
            services: vec![service],
            tasks: vec![task],
            ..WatchEvent::default()
        });
        state
    }

    /// Types keys, `\n` for Enter and `\x1b` for Escape, and returns the last command.
    fn press(state: &mut TopState, keys: &str) -> Option<Command> {
        let code = |c| match c {
            '\n' => KeyCode::Enter,
            '\x1b' => KeyCode::Esc,
            c => KeyCode::Char(c),
        };
        keys.chars().map(|c| state.handle(KeyEvent::new(code(c), KeyModifiers::NONE))).last().flatten()
    }

    #[test]
    fn keys_act_on_the_selected_row() {
        let (task, name) = ("t".to_owned(), "web.1".to_owned());
        for (keys, expected) in [
            ("q", Command::Quit),
            ("c12\n", Command::Scale { service: "s".into(), replicas: 12 }),
            ("w", Command::Explain { service: "s".into(), name: "web".into() }),
            ("\ne", Command::Exec { task, name }),
            ("l", Command::ReadLog { path: "/services/s/logs".into() }),
            ("3l", Command::ReadLog { path: "/tasks/t/logs".into() }),
            ("lq", Command::CloseLog),
        ] {
            assert_eq!(press(&mut state(), keys), Some(expected), "{keys:?}");
        }
        for keys in ["c\x1b", "c\n", "1e", "/q", "?q"] {
            assert_eq!(press(&mut state(), keys), None, "{keys:?}");
        }
    }

    #[test]
    fn escape_leads_back() {
        let mut state = state();

        press(&mut state, "\n/x\n");
        assert_eq!((state.list, state.rows().len()), (List::Tasks, 0));
        press(&mut state, "\x1b");
        assert_eq!((state.list, state.rows().len()), (List::Tasks, 1));
        press(&mut state, "\x1b");

        assert_eq!(state.list, List::Services);
    }

    #[test]
    fn log_stays_in_place_while_it_is_scrolled_back() {
        let mut state = state();
        press(&mut state, "l");
        (0..10).for_each(|line| state.add_log_line(line.to_string()));

        press(&mut state, "kk");
        state.add_log_line("new".into());

        let Overlay::Log { scrolled_back, .. } = state.overlay else { panic!("the log is open") };
        assert_eq!(scrolled_back, 3);
    }

    #[test]
    fn oldest_log_lines_above_the_limit_are_dropped() {
        let mut state = state();
        press(&mut state, "l");

        (0..=5000).for_each(|line| state.add_log_line(line.to_string()));

        let Overlay::Log { lines, .. } = state.overlay else { panic!("the log is open") };
        assert_eq!((lines.len(), lines[0].as_str(), lines[4999].as_str()), (5000, "1", "5000"));
    }
}
