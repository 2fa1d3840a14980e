//! The loop of the interface.

use std::io::{self, Stdout};
use std::time::Duration;

use client::{EngineClient, ResponseStream, Route};
use crossterm::event::{Event, EventStream, KeyEventKind};
use crossterm::execute;
use crossterm::terminal::{EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode};
use extension_json::{UsageReport, WatchEvent};
use futures_util::StreamExt;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::input::{Command, Overlay, TopState};
use crate::requests::{LogReader, explain, scale};
use crate::screen::draw;

/// The interval between readings of resource usage.
const USAGE_INTERVAL: Duration = Duration::from_secs(2);
const RECONNECT_BACKOFF: Duration = Duration::from_secs(1);
/// The minimum time between two drawings.
const FRAME: Duration = Duration::from_millis(50);

/// An error of the interface.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("use the terminal: {0}")]
    Terminal(#[from] io::Error),
    #[error("{0}")]
    Request(#[from] client::Error),
}

/// The reason why the interface has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exit {
    Quit,
    /// The user wants a shell in this task. The interface can be shown again after it.
    Exec {
        task: String,
        name: String,
    },
}

/// Shows the interface until the user leaves it.
pub async fn run(engine: &EngineClient, state: &mut TopState) -> Result<Exit, Error> {
    // Reports a daemon without a cluster before the screen changes.
    let watch = engine.get_stream(Route::new("/drover/watch")).await?;
    let mut screen = Screen::open()?;
    let mut top = Top { engine, state, watch: Some(watch), log: None };
    top.run(&mut screen.terminal).await
}

/// The terminal, which is restored when this is dropped.
struct Screen {
    terminal: Terminal<CrosstermBackend<Stdout>>,
}

impl Screen {
    fn open() -> io::Result<Self> {
        enable_raw_mode()?;
        execute!(io::stdout(), EnterAlternateScreen)?;
        Ok(Self { terminal: Terminal::new(CrosstermBackend::new(io::stdout()))? })
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // A terminal that is gone cannot be restored.
        let _restored = disable_raw_mode();
        let _left = execute!(io::stdout(), LeaveAlternateScreen);
        let _shown = self.terminal.show_cursor();
    }
}

struct Top<'t> {
    engine: &'t EngineClient,
    state: &'t mut TopState,
    /// `None` while the connection is interrupted.
    watch: Option<ResponseStream>,
    log: Option<LogReader>,
}

impl Top<'_> {
    async fn run(&mut self, terminal: &mut Terminal<CrosstermBackend<Stdout>>) -> Result<Exit, Error> {
        let mut keys = EventStream::new();
        let (mut reconnect_at, mut draw_at) = (Instant::now(), Some(Instant::now()));
        let (sender, mut reports) = mpsc::channel(1);
        // Ends when this is dropped.
        let mut polling = JoinSet::new();
        polling.spawn(poll_usage(self.engine.clone(), sender));
        loop {
            let engine = self.engine;
            let due = async {
                match draw_at {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                event = keys.next() => match event {
                    Some(Ok(Event::Key(key))) if key.kind != KeyEventKind::Release => {
                        if let Some(command) = self.state.handle(key)
                            && let Some(exit) = self.execute(command).await
                        {
                            return Ok(exit);
                        }
                    }
                    Some(Ok(_)) => {}
                    Some(Err(error)) => return Err(error.into()),
                    None => return Ok(Exit::Quit),
                },
                event = next_event(self.watch.as_mut()) => match event {
                    Some(event) => self.state.cluster.apply(event),
                    None => {
                        self.watch = None;
                        reconnect_at = Instant::now() + RECONNECT_BACKOFF;
                        "the connection was interrupted".clone_into(&mut self.state.message);
                    }
                },
                () = sleep_until(reconnect_at), if self.watch.is_none() => {
                    reconnect_at = Instant::now() + RECONNECT_BACKOFF;
                    self.watch = engine.get_stream(Route::new("/drover/watch")).await.ok();
                }
                Some(report) = reports.recv() => self.state.cluster.apply_usage(report),
                lines = next_lines(self.log.as_mut()) => match lines {
                    Some(lines) => lines.into_iter().for_each(|line| self.state.add_log_line(line)),
                    None => self.log = None,
                },
                () = due => {
                    terminal.draw(|frame| draw(frame, self.state))?;
                    draw_at = None;
                    continue;
                }
            }
            draw_at = draw_at.or(Some(Instant::now() + FRAME));
        }
    }

    /// Executes a command. Errors are shown in the last line.
    async fn execute(&mut self, command: Command) -> Option<Exit> {
        let result = match command {
            Command::Quit => return Some(Exit::Quit),
            Command::Exec { task, name } => return Some(Exit::Exec { task, name }),
            Command::CloseLog => {
                self.log = None;
                Ok(())
            }
            Command::ReadLog { path } => {
                LogReader::open(self.engine, &path).await.map(|reader| self.log = Some(reader))
            }
            Command::Explain { service, name } => explain(self.engine, &service)
                .await
                .map(|text| self.state.overlay = Overlay::Text { title: name, text }),
            Command::Scale { service, replicas } => scale(self.engine, &service, replicas).await,
        };
        if let Err(error) = result {
            self.state.overlay = Overlay::None;
            self.state.message = error.to_string();
        }
        None
    }
}

/// Reads resource usage until the receiver is dropped.
async fn poll_usage(engine: EngineClient, reports: mpsc::Sender<UsageReport>) {
    loop {
        let response = engine.get_raw(Route::new("/drover/usage")).await;
        let report = response.ok().and_then(|response| serde_json::from_slice(&response).ok());
        if let Some(report) = report
            && reports.send(report).await.is_err()
        {
            return;
        }
        tokio::time::sleep(USAGE_INTERVAL).await;
    }
}

/// Returns the next change of the cluster state; `None` if the stream has ended.
async fn next_event(watch: Option<&mut ResponseStream>) -> Option<WatchEvent> {
    match watch {
        Some(watch) => watch.next_json().await.ok().flatten(),
        None => std::future::pending().await,
    }
}

async fn next_lines(log: Option<&mut LogReader>) -> Option<Vec<String>> {
    match log {
        Some(log) => log.next().await.ok().flatten(),
        None => std::future::pending().await,
    }
}
