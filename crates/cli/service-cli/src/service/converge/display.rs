//! Displays the progress of a command that waits.

use std::collections::BTreeMap;

use anyhow::Result;
use client::Console;
use engine_json::{ProgressPhase, ServiceProgress, TaskProgress};
use format::{ellipsize, escape};

/// The task states on the way to running, in order.
const STARTUP_STATES: [&str; 9] =
    ["new", "allocated", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running"];
/// The maximum length of a displayed error: a line must fit a terminal of 80 columns, or redrawing it in place fails.
const ERROR_CHARACTERS_MAX: usize = 68;
const BAR_WIDTH: usize = 50;
const STABILIZING: &str = "verify: Waiting ";

/// A progress display: lines that are redrawn in place on a terminal, and one line per change in a pipe.
#[derive(Default)]
pub(crate) struct ProgressDisplay {
    is_quiet: bool,
    /// The lines that are on the terminal.
    drawn_lines: Vec<String>,
    /// The overall progress, and one line per task.
    body: Vec<String>,
    /// The status line below the tasks.
    footer: String,
    overall: String,
    reported_errors: BTreeMap<String, String>,
}

impl ProgressDisplay {
    pub(crate) fn new(is_quiet: bool) -> Self {
        Self { is_quiet, ..Self::default() }
    }

    /// Displays the progress of the tasks.
    pub(crate) fn draw(
        &mut self,
        console: &mut Console,
        overall: &str,
        tasks: &[TaskProgress],
    ) -> Result<()> {
        if self.is_quiet {
            return Ok(());
        }
        if console.is_terminal() {
            self.body = vec![format!("{overall} ")];
            self.body.extend(tasks.iter().map(with_bar));
            return self.redraw(console);
        }
        if self.overall != overall {
            overall.clone_into(&mut self.overall);
            console.write_line(&escape::line(overall))?;
        }
        for task in tasks {
            let former = self.reported_errors.insert(task.label.clone(), task.error.clone());
            if !task.error.is_empty() && former.as_ref() != Some(&task.error) {
                console.write_line(&escape::line(&format!(
                    "{}: {}",
                    task.label.trim(),
                    short_error(task)
                )))?;
            }
        }
        Ok(())
    }

    /// Displays what is left once all replicas run. The monitor period appears every second on a terminal, and once in a pipe.
    pub(crate) fn show_status(&mut self, console: &mut Console, services: &[ServiceProgress]) -> Result<()> {
        let in_phase = |phase: ProgressPhase| services.iter().filter(move |service| service.phase == phase);
        let was_stabilizing = self.footer.starts_with(STABILIZING);
        let earlier = [ProgressPhase::Waiting, ProgressPhase::Starting, ProgressPhase::RollingBack];
        if services.iter().any(|service| earlier.contains(&service.phase)) {
            // A replica that has failed has its error in its own line.
            self.footer.clear();
        } else if let Some(rest) =
            in_phase(ProgressPhase::Verifying).map(|it| it.remaining_milliseconds).max()
        {
            let seconds = rest.div_ceil(1000).max(1);
            if console.is_terminal() || !was_stabilizing {
                let footer = format!("{STABILIZING}{seconds} seconds to verify that tasks are stable...");
                self.set_footer(console, &footer)?;
            }
        } else if let Some(service) = in_phase(ProgressPhase::AwaitingPorts).next() {
            self.set_footer(console, &format!("verify: {}...", service.message))?;
        }
        Ok(())
    }

    /// Prints a line that stays. On a terminal, the progress continues below it.
    pub(crate) fn print_line(&mut self, console: &mut Console, text: &str) -> Result<()> {
        if self.is_quiet {
            return Ok(());
        }
        self.drawn_lines.clear();
        Ok(console.write_line(&escape::line(text))?)
    }

    /// Removes the progress from a terminal, so that other output can take its place.
    pub(crate) fn erase(&mut self, console: &mut Console) -> Result<()> {
        if self.drawn_lines.is_empty() {
            return Ok(());
        }
        console.write_bytes(format!("\x1b[{}A\x1b[J", self.drawn_lines.len()).as_bytes())?;
        self.drawn_lines.clear();
        self.body.clear();
        self.footer.clear();
        Ok(())
    }

    /// Replaces the status line below the tasks.
    pub(crate) fn set_footer(&mut self, console: &mut Console, text: &str) -> Result<()> {
        if self.is_quiet || self.footer == text {
            return Ok(());
        }
        self.footer = text.to_owned();
        if console.is_terminal() { self.redraw(console) } else { Ok(console.write_line(text)?) }
    }

    fn redraw(&mut self, console: &mut Console) -> Result<()> {
        let mut lines = self.body.clone();
        if !self.footer.is_empty() {
            lines.push(format!("{} ", self.footer));
        }
        if lines == self.drawn_lines {
            return Ok(());
        }
        let mut out = String::new();
        if !self.drawn_lines.is_empty() {
            out.push_str(&format!("\x1b[{}A", self.drawn_lines.len()));
        }
        for line in &lines {
            out.push_str(&format!("\r\x1b[2K{}\n", escape::line(line)));
        }
        out.push_str("\x1b[J");
        self.drawn_lines = lines;
        Ok(console.write_bytes(out.as_bytes())?)
    }
}

/// Returns the first line of the progress of a service, such as `overall progress: 1 out of 3 tasks`.
pub(crate) fn overall(service: &ServiceProgress) -> String {
    if service.phase == ProgressPhase::Waiting {
        return service.message.clone();
    }
    let label = match (service.phase == ProgressPhase::RollingBack, service.is_job) {
        (true, _) => "rolling back update",
        (false, true) => "job progress",
        (false, false) => "overall progress",
    };
    format!("{label}: {}", counts(service))
}

pub(crate) fn counts(service: &ServiceProgress) -> String {
    format!(
        "{} out of {} {}",
        service.done,
        service.wanted,
        if service.is_job { "complete" } else { "tasks" }
    )
}

fn short_error(task: &TaskProgress) -> String {
    ellipsize(&task.error.replace('\n', " "), ERROR_CHARACTERS_MAX)
}

/// Returns the line of a task on a terminal.
fn with_bar(task: &TaskProgress) -> String {
    let TaskProgress { label, state, error } = task;
    if !error.is_empty() || state.is_empty() {
        return format!("{label}: {} ", short_error(task));
    }
    let steps = STARTUP_STATES.iter().position(|step| step == state).map_or(0, |at| at + 1);
    let filled_width =
        if state == "complete" { BAR_WIDTH } else { (BAR_WIDTH * steps / STARTUP_STATES.len()).max(1) };
    let (done, left) = ("=".repeat(filled_width), " ".repeat(BAR_WIDTH - filled_width));
    format!("{label}: {state:<9} [{done}>{left}] ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bars_advance_with_the_task_state() {
        let bar = |state: &str| {
            with_bar(&TaskProgress { label: "1/1".into(), state: state.into(), error: String::new() })
        };

        assert_eq!(bar("running"), format!("1/1: running   [{}>] ", "=".repeat(50)));
        assert!(bar("new").len() == bar("running").len() && bar("new").contains("[=====>"));
    }
}
