//! `stack logs`

use anyhow::Result;
use clap::Args;
use client::{Context, percent_encode_path};

use crate::service::logs::{LogSource, Options, print};

/// Arguments of `stack logs`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The stack's name
    stack: String,
    #[command(flatten)]
    options: Options,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let path = format!("/drover/stacks/{}/logs", percent_encode_path(&arguments.stack));
    print(context, LogSource { path, has_terminal: false }, &arguments.options).await
}
