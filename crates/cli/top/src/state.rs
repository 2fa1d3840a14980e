//! The state of the interface, and its changes by responses of the daemon.

use engine_json::RouteSummary;
use engine_json::extension::{UsageReport, WatchEvent};
use jiff::tz::TimeZone;
use problem::ProblemList;

use crate::action::{Action, Outcome};
use crate::cluster::Cluster;
use crate::list::List;
use crate::log;
use crate::pager::Pager;
use crate::rows::rows;
use crate::table::{Row, Selection};

/// The state of the interface.
#[derive(Debug, Default)]
pub struct TopState {
    pub(crate) cluster: Cluster,
    pub(crate) page: Page,
    /// The pages to which Escape returns.
    pub(crate) history: Vec<Page>,
    /// What covers the list.
    pub(crate) pager: Option<Pager>,
    pub(crate) prompt: Prompt,
    /// A message in the last line, until the next key.
    pub(crate) message: String,
    /// The reason why the routes are unknown.
    pub(crate) routes_error: Option<String>,
}

/// A list as the user has arranged it.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub list: List,
    /// The id of the object whose tasks or services are listed.
    pub parent: Option<String>,
    pub selection: Selection,
    /// The id of the selected row.
    pub selected: Option<String>,
}

/// What takes the keys instead of the list or the pager.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum Prompt {
    #[default]
    None,
    Filter,
    Replicas {
        action: Action,
        input: String,
    },
    Confirmation(Action),
    /// A change is in progress. Keys have no effect, so that its result is not missed.
    Running,
}

/// News from the daemon.
#[derive(Debug)]
pub(crate) enum Update {
    Event(Box<WatchEvent>),
    Interrupted {
        reason: String,
        problems: Option<ProblemList>,
    },
    Usage(UsageReport),
    Routes(Result<Vec<RouteSummary>, client::Error>),
    Log(String),
    /// The result of a command that changes nothing.
    Output(Action, Outcome),
    /// The effect that a change would have.
    Forecast(Action, String),
    Changed(Action, Outcome),
}

impl TopState {
    pub(crate) fn rows(&self) -> Vec<Row> {
        let mut rows = rows(&self.cluster, self.page.list, self.page.parent.as_deref());
        self.page.selection.apply(&mut rows);
        rows
    }

    /// Returns the index of the selected row, or of the first one.
    pub(crate) fn selected_index(&self, rows: &[Row]) -> usize {
        rows.iter().position(|row| Some(&row.id) == self.page.selected.as_ref()).unwrap_or(0)
    }

    /// Returns the filter of what is visible.
    pub(crate) fn filter(&self) -> &str {
        self.pager.as_ref().map_or(&self.page.selection.filter, Pager::filter)
    }

    pub(crate) fn set_filter(&mut self, filter: String) {
        match &mut self.pager {
            Some(pager) => pager.set_filter(filter),
            None => self.page.selection.filter = filter,
        }
    }

    pub(crate) fn confirm(&mut self, action: Action, effect: &str) {
        self.pager =
            Some(Pager::text("Run this command?", &format!("\n{}\n\n{effect}", action.command_line())));
        self.prompt = Prompt::Confirmation(action);
    }

    pub(crate) fn update(&mut self, update: Update, zone: &TimeZone) {
        match update {
            Update::Event(event) => self.cluster.apply(*event),
            Update::Interrupted { reason, problems } => {
                self.cluster.interruption = Some(reason);
                self.cluster.problems = problems.or(self.cluster.problems.take());
            }
            Update::Usage(report) => self.cluster.apply_usage(report),
            Update::Routes(result) => {
                self.routes_error = result.as_ref().err().map(ToString::to_string);
                self.cluster.routes = result.unwrap_or_default();
            }
            Update::Log(lines) => {
                let Some(pager) = &mut self.pager else { return };
                lines.lines().for_each(|line| pager.push(log::style(line, &self.cluster, zone)));
            }
            Update::Output(action, Outcome { is_success: _, output, errors }) => {
                self.pager = Some(Pager::text(action.command_line(), &(errors + &output)));
            }
            Update::Forecast(action, effect) => self.confirm(action, &effect),
            Update::Changed(action, Outcome { is_success, output: _, errors }) => {
                let result =
                    format!("{}: {}", if is_success { "Done" } else { "Failed" }, action.command_line());
                self.prompt = Prompt::None;
                if errors.is_empty() {
                    self.message = result;
                } else {
                    self.pager = Some(Pager::text(result, &errors));
                }
            }
        }
    }
}
