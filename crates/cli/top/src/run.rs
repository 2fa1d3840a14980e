//! The loop of the interface.

use std::io::{self, Stdout};
use std::time::Duration;

use client::{EngineClient, Route};
use crossterm::event::{Event, EventStream, KeyEventKind};
use crossterm::execute;
use crossterm::terminal::{EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode};
use futures_util::stream::{self, StreamExt};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use tokio::time::{Instant, sleep_until};

use crate::input::Command;
use crate::list::List;
use crate::log;
use crate::pager::Pager;
use crate::requests::{self, Updates};
use crate::screen::draw;
use crate::state::{TopState, Update};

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
    let events = engine.get_stream(Route::new(requests::WATCH_PATH)).await?;
    state.cluster.interruption = Some("connecting".to_owned());
    let cluster = stream::select(requests::watch(engine, events), requests::usage(engine)).boxed_local();
    let mut screen = Screen::open()?;
    let mut top = Top { engine, state, zone: TimeZone::system(), cluster, routes: None, request: None };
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
    zone: TimeZone,
    cluster: Updates<'t>,
    /// Present while the routes are shown.
    routes: Option<Updates<'t>>,
    /// What the last key has asked for.
    request: Option<Updates<'t>>,
}

impl Top<'_> {
    async fn run(&mut self, terminal: &mut Terminal<CrosstermBackend<Stdout>>) -> Result<Exit, Error> {
        let mut keys = EventStream::new();
        let (mut is_drawn, mut draw_at) = (false, Instant::now() + FRAME);
        loop {
            self.poll_routes_if_shown();
            tokio::select! {
                event = keys.next() => match event {
                    Some(Ok(Event::Key(key))) if key.kind != KeyEventKind::Release => {
                        if let Some(exit) = self.state.handle(key).and_then(|command| self.execute(command)) {
                            return Ok(exit);
                        }
                        draw_at = draw_at.min(Instant::now() + FRAME);
                    }
                    Some(Ok(_)) => {}
                    Some(Err(error)) => return Err(error.into()),
                    None => return Ok(Exit::Quit),
                },
                Some(update) = self.cluster.next() => self.state.update(update, &self.zone),
                Some(update) = next(&mut self.routes) => self.state.update(update, &self.zone),
                Some(update) = next(&mut self.request) => self.state.update(update, &self.zone),
                () = sleep_until(draw_at), if !is_drawn => {
                    let start = Instant::now();
                    terminal.draw(|frame| draw(frame, self.state, &self.zone))?;
                    // In a large cluster, most of the time is left for reading its changes.
                    (is_drawn, draw_at) = (true, start + FRAME.max(4 * start.elapsed()));
                    continue;
                }
            }
            is_drawn = false;
        }
    }

    fn poll_routes_if_shown(&mut self) {
        if self.state.page.list != List::Routes {
            self.routes = None;
        } else if self.routes.is_none() {
            self.state.cluster.routes.clear();
            self.state.routes_error = Some("Loading…".to_owned());
            self.routes = Some(requests::routes(self.engine));
        }
    }

    fn execute(&mut self, command: Command) -> Option<Exit> {
        let engine = self.engine;
        self.request = match command {
            Command::Quit => return Some(Exit::Quit),
            Command::Exec { task, name } => return Some(Exit::Exec { task, name }),
            Command::Cancel => None,
            Command::ReadLog { path, name } => {
                let now = ZonedDateTime::new(Timestamp::now(), self.zone.clone());
                self.state.pager =
                    Some(Pager::log(format!("Log of {name}, times in {}", now.strftime("%Z"))));
                Some(log::follow(engine, path))
            }
            Command::Show(action) => {
                self.state.pager = Some(Pager::text(action.command_line(), "Loading…"));
                Some(once(async move { Update::Output(action.clone(), action.run(engine).await) }))
            }
            Command::ForecastDrain(action) => {
                self.state.pager = Some(Pager::text("Forecast", "Loading…"));
                Some(once(async move {
                    Update::Forecast(action.clone(), requests::drain_forecast(engine, &action.id).await)
                }))
            }
            Command::Change(action) => {
                Some(once(async move { Update::Changed(action.clone(), action.run(engine).await) }))
            }
        };
        None
    }
}

fn once<'e>(request: impl Future<Output = Update> + 'e) -> Updates<'e> {
    stream::once(request).boxed_local()
}

/// Returns the next update of a stream, and removes the stream at its end.
async fn next(updates: &mut Option<Updates<'_>>) -> Option<Update> {
    let update = updates.as_mut()?.next().await;
    if update.is_none() {
        *updates = None;
    }
    update
}
