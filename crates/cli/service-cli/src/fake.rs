//! Command lines run against a fake daemon with canned responses.

use clap::Parser;
pub(crate) use client::fake::{CommandOutput, Responses, responses};

use crate::{service, stack};

#[derive(Debug, Parser)]
enum Program {
    #[command(subcommand)]
    Service(service::Command),
    #[command(subcommand)]
    Stack(stack::Command),
}

/// Runs a command line, split at spaces, against a fake daemon with these responses.
pub(crate) async fn run(line: &str, fake_responses: Responses) -> CommandOutput {
    let dir = tempfile::tempdir().unwrap();
    let words = std::iter::once("drover").chain(line.split_whitespace());
    client::fake::run(dir.path(), fake_responses, "", async |context| match Program::try_parse_from(words)? {
        Program::Service(command) => command.run(context).await,
        Program::Stack(command) => command.run(context).await,
    })
    .await
}
