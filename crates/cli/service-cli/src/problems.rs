//! Problems on the command line.
//!
//! * [`why`]: the command that lists them.
//! * [`fetch`] and [`render`]: the same entries for other commands.
//!
//! It detects nothing.

mod silence;
mod text;
pub mod why;

use client::{EngineClient, Route};
use problem::ProblemList;

pub use text::{incomplete_note, render, render_silenced};

/// Returns all problems, or those of a service, stack or node; `None` for dockerd, which lacks the route.
pub async fn fetch(engine: &EngineClient, service: Option<&str>) -> anyhow::Result<Option<ProblemList>> {
    let route = || Route::new("/drover/problems").with("risks", "true").with("advisory", "true");
    match (engine.get(route()).await, service) {
        (Err(error), _) if error.is_not_found() => Ok(None),
        // Only now is it certain what a 404 refers to.
        (Ok(_), Some(name)) => {
            match engine.get(route().with("service", name).with("orStackOrNode", "true")).await {
                Err(error) if error.is_not_found() => {
                    anyhow::bail!(
                        "no such service: {name}, nor a stack, node or route; `drover why` lists all problems"
                    )
                }
                list => Ok(Some(list?)),
            }
        }
        (all, _) => Ok(Some(all?)),
    }
}

/// Returns the list that stands for the problems of dockerd.
pub fn unknown() -> ProblemList {
    ProblemList { incomplete: "this daemon lists no problems".to_owned(), ..ProblemList::default() }
}
