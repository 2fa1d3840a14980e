//! The progress display of image transfers: a bar for each layer, redrawn in place, on a terminal, and status lines in
//! a pipe.

use anyhow::{Result, bail};
use client::{Console, ResponseStream, terminal};
use engine_json::{Progress, ProgressDetail};
use format::{escape, size};

/// The length of a progress bar.
const BAR_CHARACTERS: usize = 50;
/// On narrower terminals there is only room for figures.
const BAR_COLUMNS_MIN: u16 = 110;

/// The output that progress is written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgressOutput {
    /// Standard output.
    Stdout,
    /// Standard error, which leaves standard output to the result.
    Stderr,
    /// None.
    Hidden,
}

/// Displays progress messages as they arrive. Returns the last status, or the error that the daemon reports.
pub async fn show_progress(
    console: &mut Console,
    mut lines: ResponseStream,
    show: ProgressOutput,
) -> Result<String> {
    let mut display = ProgressDisplay::new(show);
    let mut last = String::new();
    while let Some(progress) = lines.next_json::<Progress>().await? {
        if let Some(error) = &progress.error_detail {
            bail!("{}", error.message);
        }
        if !progress.error.is_empty() {
            bail!("{}", progress.error);
        }
        display.update(console, &progress)?;
        if !progress.status.is_empty() {
            last = progress.status;
        }
    }
    Ok(last)
}

/// The state of the progress display.
pub struct ProgressDisplay {
    /// The ids whose lines are above the cursor, in order.
    ids: Vec<String>,
    show: ProgressOutput,
    width: u16,
}

impl ProgressDisplay {
    pub fn new(show: ProgressOutput) -> Self {
        Self { ids: Vec::new(), show, width: terminal::size().map_or(0, |size| size.columns) }
    }

    pub fn update(&mut self, console: &mut Console, progress: &Progress) -> std::io::Result<()> {
        if !progress.stream.is_empty() {
            return self.write(console, &progress.stream);
        }
        let detail = progress.progress_detail.unwrap_or_default();
        let has_sizes = detail.total != 0 || detail.current != 0;
        let is_visible = match self.show {
            ProgressOutput::Stdout => console.is_terminal(),
            ProgressOutput::Stderr => console.is_error_terminal(),
            ProgressOutput::Hidden => false,
        };
        if is_visible && !progress.id.is_empty() && progress.progress_detail.is_some() {
            return self.redraw(console, progress, detail);
        }
        // Messages without a status only carry a result for programs.
        if has_sizes || progress.status.is_empty() {
            return Ok(());
        }
        self.ids.clear();
        let prefix = if progress.id.is_empty() { String::new() } else { format!("{}: ", progress.id) };
        self.write(console, &escape::lines(&format!("{prefix}{}\n", progress.status)))
    }

    /// Redraws the line of one id, above the cursor.
    fn redraw(
        &mut self,
        console: &mut Console,
        progress: &Progress,
        detail: ProgressDetail,
    ) -> std::io::Result<()> {
        let at = match self.ids.iter().position(|id| *id == progress.id) {
            Some(at) => at,
            None => {
                self.ids.push(progress.id.clone());
                self.write(console, "\n")?;
                self.ids.len() - 1
            }
        };
        let lines_up = self.ids.len() - at;
        let line = format!("{}: {} {}", progress.id, progress.status, bar(detail, self.width));
        self.write(
            console,
            &format!("\x1b[{lines_up}A\x1b[2K\r{}\x1b[{lines_up}B\r", escape::line(line.trim_end())),
        )
    }

    fn write(&self, console: &mut Console, text: &str) -> std::io::Result<()> {
        match self.show {
            ProgressOutput::Stdout => console.write_bytes(text.as_bytes()),
            ProgressOutput::Stderr => {
                console.write_error_bytes(text.as_bytes());
                Ok(())
            }
            ProgressOutput::Hidden => Ok(()),
        }
    }
}

/// Formats a progress bar for the width of the terminal.
fn bar(detail: ProgressDetail, width: u16) -> String {
    let (current, total) = (detail.current, detail.total);
    if current == 0 && total == 0 {
        return String::new();
    }
    let format_size = |bytes: u64| size::decimal_with_digits(i64::try_from(bytes).unwrap_or(i64::MAX), 4);
    let done = format_size(current);
    if total == 0 {
        return format!("{done:>8}");
    }
    let sizes =
        if current >= total { format!("{done:>8}") } else { format!("{done:>8}/{}", format_size(total)) };
    if width < BAR_COLUMNS_MIN {
        return sizes;
    }
    let ratio = (current as f64 / total as f64).clamp(0.0, 1.0);
    let filled = (ratio * BAR_CHARACTERS as f64) as usize;
    let (done, left) = ("=".repeat(filled), " ".repeat(BAR_CHARACTERS - filled));
    format!("[{done}>{left}] {sizes}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bars_advance_and_fit_the_width() {
        let bar = |current, total, width| super::bar(ProgressDetail { current, total }, width);

        assert_eq!(bar(0, 0, 200), "");
        assert_eq!(bar(1_500_000, 0, 200), "   1.5MB");
        assert_eq!(bar(1_500_000, 3_000_000, 80), "   1.5MB/3MB");
        assert_eq!(bar(3_000_000, 3_000_000, 80), "     3MB");
        assert_eq!(
            bar(1_500_000, 3_000_000, 120),
            "[=========================>                         ]    1.5MB/3MB"
        );
    }
}
