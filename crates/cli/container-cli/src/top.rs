//! `top`

use anyhow::{Result, bail};
use clap::Args;
use client::Context;
use engine_json::container::Top;
use format::align_columns;

use crate::lifecycle::route;

/// The minimum width of a column, including the gap.
const WIDTH_MIN: usize = 20;

/// Arguments of `top`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The container; without one, `drover top` shows the whole cluster
    pub(crate) container: Option<String>,
    /// Options of `ps`
    #[arg(value_name = "OPTION", trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Some(container) = &arguments.container else {
        bail!("\"drover container top\" requires a container.")
    };
    let mut route = route(container, "top");
    if !arguments.options.is_empty() {
        route = route.with("ps_args", arguments.options.join(" "));
    }
    let top: Top = context.engine.get(route).await?;
    let rows: Vec<String> =
        std::iter::once(&top.titles).chain(&top.processes).map(|row| row.join("\t")).collect();
    Ok(context.console.write(&align_columns(&rows, WIDTH_MIN))?)
}
