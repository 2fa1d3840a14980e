//! What keys do. Pure.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use problem::{ObjectKind, Problem};

use crate::action::Action;
use crate::list::List;
use crate::pager::Pager;
use crate::state::{Page, Prompt, TopState};
use crate::table::Row;

const HELP: &str = "\
0 to 5, Tab  problems, nodes, services, tasks, stacks, routes
↑ ↓          select
Enter        open a problem, or the tasks or services of the row
Esc          back, or clear the filter
/            filter a list, a log or a text
s, r         sort by the next column, reverse
w            why: the problems of the row, with their remedies
i            inspect
l            follow the log
e            open a shell
c            change the number of replicas
R, B, X      restart, roll back, remove a service
D, A         drain, activate a node
q            quit";

/// The changes whose effect needs no forecast: list, key, command and effect.
const CHANGES: [(List, char, &str, &str); 4] = [
    (
        List::Services,
        'R',
        "service update --detach --force",
        "All tasks are replaced, as in an update. A job runs again.",
    ),
    (List::Services, 'B', "service rollback --detach", "The service returns to its last good revision."),
    (
        List::Services,
        'X',
        "service rm",
        "The service is removed with its tasks and their logs. Named volumes are kept.",
    ),
    (List::Nodes, 'A', "node update --availability active", "The node accepts new tasks."),
];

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
        name: String,
    },
    /// Shows the output of a command.
    Show(Action),
    /// Asks for the effect of a drain, and then for its confirmation.
    ForecastDrain(Action),
    Change(Action),
    /// Ends the request of a pager that was closed.
    Cancel,
}

impl TopState {
    pub(crate) fn handle(&mut self, key: KeyEvent) -> Option<Command> {
        self.message.clear();
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return (key.code == KeyCode::Char('c')).then_some(Command::Quit);
        }
        match (std::mem::take(&mut self.prompt), key.code) {
            (Prompt::None, KeyCode::Char('/')) => self.prompt = Prompt::Filter,
            (Prompt::None, KeyCode::Esc) if !self.filter().is_empty() => self.set_filter(String::new()),
            (Prompt::None, key) if self.pager.is_none() => return self.handle_list(key),
            (Prompt::None, KeyCode::Esc | KeyCode::Char('q' | 'l'))
            | (Prompt::Confirmation(_), KeyCode::Esc | KeyCode::Char('q' | 'n')) => {
                self.pager = None;
                return Some(Command::Cancel);
            }
            (Prompt::Confirmation(action), KeyCode::Char('y')) => return self.change(action),
            (Prompt::Filter, key) => self.handle_filter(key),
            (Prompt::Replicas { action, input }, key) => return self.handle_replicas(key, action, input),
            (prompt @ (Prompt::None | Prompt::Confirmation(_) | Prompt::Running), key) => {
                self.prompt = prompt;
                self.pager.as_mut()?.scroll(key);
            }
        }
        None
    }

    fn handle_list(&mut self, key: KeyCode) -> Option<Command> {
        let rows = self.rows();
        let index = self.selected_index(&rows);
        let page = &mut self.page;
        let mut move_to =
            |index: usize| page.selected = rows.get(index).or(rows.last()).map(|row| row.id.clone());
        match key {
            KeyCode::Char('q') => return Some(Command::Quit),
            KeyCode::Down | KeyCode::Char('j') => move_to(index + 1),
            KeyCode::Up | KeyCode::Char('k') => move_to(index.saturating_sub(1)),
            KeyCode::PageDown => move_to(index + 10),
            KeyCode::PageUp => move_to(index.saturating_sub(10)),
            KeyCode::Home => move_to(0),
            KeyCode::End => move_to(usize::MAX),
            KeyCode::Char(digit @ '0'..='9') => self.show(*List::ALL.get(digit.to_digit(10)? as usize)?),
            KeyCode::Tab => self.show(List::ALL[(self.page.list as usize + 1) % List::ALL.len()]),
            KeyCode::Esc => self.page = self.history.pop()?,
            KeyCode::Char('s') => {
                let next = page.selection.sort_column.map_or(0, |column| column + 1);
                page.selection.sort_column = (next < page.list.columns().len()).then_some(next);
            }
            KeyCode::Char('r') => page.selection.is_reversed ^= true,
            KeyCode::Char('?' | 'h') => self.pager = Some(Pager::text("Keys", HELP)),
            key => {
                move_to(index);
                return self.handle_row(key, rows.get(index)?);
            }
        }
        None
    }

    /// Handles a key that concerns the selected row.
    fn handle_row(&mut self, key: KeyCode, row: &Row) -> Option<Command> {
        use KeyCode::{Char, Enter};
        let (id, name) = (&row.id, &row.cells[0].text);
        let on_row = |command| Action { command, id: id.clone(), name: name.clone() };
        let service = row.service.as_ref().and_then(|id| self.cluster.services.get(id));
        let on_service = |command| {
            service.map(|service| Action { command, id: service.id.clone(), name: service.name.clone() })
        };
        match (key, self.page.list) {
            (Enter | Char('w'), List::Problems) => self.explain(name, |problem| problem.id == *id),
            (Char('w'), List::Nodes) => self.explain(name, |problem| problem.concerns(ObjectKind::Node, id)),
            (Char('w'), List::Stacks) => {
                self.explain(name, |problem| problem.objects().any(|object| object.stack == *id))
            }
            (Char('w'), _) => return on_service("service why").map(Command::Show),
            (Enter, List::Stacks) => self.open(List::Services, id),
            (Enter, List::Nodes | List::Services | List::Routes) => {
                self.open(List::Tasks, row.service.as_ref().unwrap_or(id))
            }
            (Char('i'), List::Nodes) => return Some(Command::Show(on_row("node inspect --pretty"))),
            (Char('i'), List::Services) => return Some(Command::Show(on_row("service inspect --pretty"))),
            (Char('i'), List::Stacks) => return Some(Command::Show(on_row("stack history"))),
            (Char('i'), List::Tasks) => {
                return Some(Command::Show(Action { name: id.clone(), ..on_row("inspect --type task") }));
            }
            (Char('l'), List::Tasks) => {
                return Some(Command::ReadLog { path: format!("/tasks/{id}/logs"), name: name.clone() });
            }
            (Char('l'), List::Services | List::Routes) => {
                return Some(Command::ReadLog {
                    path: format!("/services/{}/logs", service?.id),
                    name: service?.name.clone(),
                });
            }
            (Char('e'), List::Services | List::Tasks) => return self.exec(row),
            (Char('c'), List::Services | List::Tasks) => {
                self.prompt =
                    Prompt::Replicas { action: on_service("service scale --detach")?, input: String::new() };
            }
            (Char('D'), List::Nodes) => {
                return Some(Command::ForecastDrain(on_row("node update --availability drain")));
            }
            (Char(key), list) => match CHANGES.into_iter().find(|change| (change.0, change.1) == (list, key))
            {
                Some((_, _, command, effect)) => self.confirm(on_row(command), effect),
                None => self.message = format!("The keys of this list: {}", list.keys()),
            },
            _ => {}
        }
        None
    }

    /// Opens a shell in a task, or in the first running one of a service.
    fn exec(&mut self, row: &Row) -> Option<Command> {
        let tasks = self.cluster.live_tasks().filter(|task| task.id == row.id || task.service == row.id);
        let Some(task) = tasks.filter(|task| task.state == "running").min_by_key(|task| task.slot) else {
            self.message = format!("{} does not run: w shows why", row.cells[0].text);
            return None;
        };
        Some(Command::Exec { task: task.id.clone(), name: self.cluster.task_name(task) })
    }

    fn explain(&mut self, name: &str, is_selected: impl Fn(&&Problem) -> bool) {
        let problems = self.cluster.problems.iter().flat_map(|list| &list.problems);
        let problems: Vec<Problem> = problems.filter(is_selected).cloned().collect();
        if problems.is_empty() {
            self.message = format!("No problem of {name} is known");
        } else {
            self.pager = Some(Pager::text(name, &service_cli::problems::render(&problems, None)));
        }
    }

    fn change(&mut self, action: Action) -> Option<Command> {
        self.pager = None;
        if let Some(reason) = self.cluster.staleness() {
            self.message = format!("Nothing was changed: {reason}");
            return None;
        }
        self.prompt = Prompt::Running;
        Some(Command::Change(action))
    }

    fn handle_filter(&mut self, key: KeyCode) {
        let mut filter = self.filter().to_owned();
        match key {
            KeyCode::Enter => return,
            KeyCode::Esc => return self.set_filter(String::new()),
            KeyCode::Backspace => drop(filter.pop()),
            KeyCode::Char(c) => filter.extend(c.to_lowercase()),
            _ => {}
        }
        self.set_filter(filter);
        self.prompt = Prompt::Filter;
    }

    fn handle_replicas(&mut self, key: KeyCode, action: Action, mut input: String) -> Option<Command> {
        match key {
            KeyCode::Esc => return None,
            KeyCode::Enter if input.is_empty() => return None,
            KeyCode::Enter => {
                let Action { command, id, name } = action;
                return self.change(Action {
                    command,
                    id: format!("{id}={input}"),
                    name: format!("{name}={input}"),
                });
            }
            KeyCode::Backspace => drop(input.pop()),
            KeyCode::Char(c) if c.is_ascii_digit() && input.len() < 9 => input.push(c),
            _ => {}
        }
        self.prompt = Prompt::Replicas { action, input };
        None
    }

    fn show(&mut self, list: List) {
        self.history.clear();
        self.page = Page { list, ..Page::default() };
    }

    fn open(&mut self, list: List, parent: &str) {
        let page = Page { list, parent: Some(parent.to_owned()), ..Page::default() };
        self.history.push(std::mem::replace(&mut self.page, page));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{press, state};

    #[test]
    fn keys_act_on_the_selected_row() {
        let action = |command, id: &str, name: &str| Action { command, id: id.into(), name: name.into() };
        for (keys, expected) in [
            ("q", Command::Quit),
            ("c12\n", Command::Change(action("service scale --detach", "s2=12", "worker=12"))),
            ("jXy", Command::Change(action("service rm", "s1", "shop_web"))),
            ("3w", Command::Show(action("service why", "s2", "worker"))),
            ("1D", Command::ForecastDrain(action("node update --availability drain", "a", "host-a"))),
            ("je", Command::Exec { task: "t2".into(), name: "shop_web.2".into() }),
            ("j\nje", Command::Exec { task: "t1".into(), name: "shop_web.10".into() }),
            ("l", Command::ReadLog { path: "/services/s2/logs".into(), name: "worker".into() }),
            ("3l", Command::ReadLog { path: "/tasks/t5/logs".into(), name: "worker.2".into() }),
            ("?q", Command::Cancel),
        ] {
            assert_eq!(press(&mut state(), keys), Some(expected), "{keys:?}");
        }
        for keys in ["c\x1b", "c\n", "1e", "3e", "/q", "9", "X", "X\n", "Xny", "3Xy", "Xyy"] {
            assert_eq!(press(&mut state(), keys), None, "{keys:?}");
        }
    }

    #[test]
    fn nothing_is_changed_from_an_outdated_state() {
        for (before, after) in [("X", "y"), ("c1", "\n")] {
            let mut state = state();
            press(&mut state, before);

            state.cluster.problems.as_mut().unwrap().is_quorum_lost = true;

            assert_eq!(press(&mut state, after), None);
            assert_eq!(state.message, "Nothing was changed: the managers have no quorum");
        }
    }

    #[test]
    fn escape_returns_to_the_row_that_was_opened() {
        let mut state = state();

        press(&mut state, "1j\n/x\n");
        assert_eq!((state.page.list, state.rows().len()), (List::Tasks, 0));
        press(&mut state, "\x1b");
        assert_eq!((state.page.list, state.rows().len()), (List::Tasks, 1));
        press(&mut state, "\x1b");

        assert_eq!((state.page.list, state.page.selected.as_deref()), (List::Nodes, Some("b")));
    }
}
