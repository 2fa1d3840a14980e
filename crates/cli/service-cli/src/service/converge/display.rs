//! Displays the progress of a command that waits.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use client::Console;

use crate::service::progress::{LineStatus, Progress, TaskLine};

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
    deferred_warnings: Vec<String>,
}

impl ProgressDisplay {
    pub(crate) fn new(is_quiet: bool) -> Self {
        Self { is_quiet, ..Self::default() }
    }

    /// Displays the progress of the tasks.
    pub(crate) fn draw(&mut self, console: &mut Console, progress: &Progress) -> Result<()> {
        if self.is_quiet {
            return Ok(());
        }
        if console.is_terminal() {
            self.body = vec![format!("{} ", progress.overall)];
            self.body.extend(progress.lines.iter().map(TaskLine::show));
            return self.redraw(console);
        }
        if self.overall != progress.overall {
            self.overall.clone_from(&progress.overall);
            console.write_line(&progress.overall)?;
        }
        for line in &progress.lines {
            match &line.stage {
                LineStatus::Failing(reason) if self.reported_errors.get(&line.label) != Some(reason) => {
                    self.reported_errors.insert(line.label.clone(), reason.clone());
                    console.write_line(&format!("{}: {reason}", line.label.trim()))?;
                }
                LineStatus::Failing(_) => {}
                LineStatus::NotCreated | LineStatus::InState(_) => {
                    self.reported_errors.remove(&line.label);
                }
            }
        }
        Ok(())
    }

    /// Displays the remaining monitor period: every second on a terminal, once in a pipe.
    pub(crate) fn show_stabilizing(&mut self, console: &mut Console, remaining: Duration) -> Result<()> {
        const WAITING: &str = "verify: Waiting ";
        if !console.is_terminal() && self.footer.starts_with(WAITING) {
            return Ok(());
        }
        self.set_footer(
            console,
            &format!("{WAITING}{} seconds to verify that tasks are stable...", remaining.as_secs() + 1),
        )
    }

    /// Keeps a warning until the result is shown, since redrawing would overwrite it.
    pub(super) fn defer_warning(&mut self, warning: String) {
        self.deferred_warnings.push(warning);
    }

    /// Displays the end of the wait, with the warnings about replicas that have no room.
    pub(crate) fn show_result(
        &mut self,
        console: &mut Console,
        subject: &str,
        warnings: &[String],
    ) -> Result<()> {
        let result = if warnings.is_empty() { "converged" } else { "updated, with waiting replicas" };
        self.set_footer(console, &format!("verify: {subject} {result}"))?;
        warnings.iter().chain(&self.deferred_warnings).for_each(|warning| console.write_error_line(warning));
        Ok(())
    }

    /// Prints a line that stays. On a terminal, the progress continues below it.
    pub(crate) fn print_line(&mut self, console: &mut Console, text: &str) -> Result<()> {
        if self.is_quiet {
            return Ok(());
        }
        self.drawn_lines.clear();
        Ok(console.write_line(&format::escape::line(text))?)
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
            out.push_str(&format!("\r\x1b[2K{}\n", format::escape::line(line)));
        }
        out.push_str("\x1b[J");
        self.drawn_lines = lines;
        Ok(console.write_bytes(out.as_bytes())?)
    }
}
