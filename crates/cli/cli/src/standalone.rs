//! The command line as a program of its own, for systems on which the daemon does not run.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::{Command, ConnectionFlags, block_on, command_help, shell_completion, usage};

/// The client of Drover, a container orchestrator for several hosts.
#[derive(Parser)]
#[command(name = "drover", arg_required_else_help = true)]
struct Program {
    #[command(flatten)]
    connection: ConnectionFlags,
    #[command(subcommand)]
    command: ProgramCommand,
}

#[derive(Subcommand)]
enum ProgramCommand {
    #[command(flatten)]
    Client(Box<Command>),
    /// Complete the last word of a command line, for the scripts of `completion`
    #[command(name = "__complete", hide = true)]
    Complete { words: Vec<String> },
}

fn parse(version: String, args: impl Iterator<Item = OsString>) -> Result<Program, clap::Error> {
    let definition = command_help::add_to(usage::allow_hyphen_values(Program::command().version(version)));
    let matches = definition
        .try_get_matches_from(args)
        .map_err(|error| usage::suggest_subcommands(error, &Program::command()))?;
    Program::from_arg_matches(&matches)
}

/// Runs a command line, and returns the exit code.
pub fn run(version: String, args: impl Iterator<Item = OsString>) -> ExitCode {
    let Program { connection, command } = match parse(version, args) {
        Ok(program) => program,
        Err(error) => return usage::print_usage_error(&error),
    };
    match command {
        ProgramCommand::Client(command) => {
            let command = *command;
            block_on(async || crate::run(command, connection, Program::command).await)
        }
        ProgramCommand::Complete { words } => {
            let request = shell_completion::Request::parse(Program::command(), &words);
            block_on(async || crate::complete(request).await)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standalone_program_has_the_commands_of_the_client_only() {
        let message = |line: &str| {
            parse("1.2".to_owned(), line.split(' ').map(OsString::from)).err().map(|error| error.to_string())
        };

        assert_eq!(message("drover -H ssh://a service ls"), None);
        assert_eq!(message("drover --version").unwrap(), "drover 1.2\n");
        assert!(message("drover --help").unwrap().contains("\n  stack "));
        assert!(message("drover daemon").is_some());
    }

    #[test]
    fn tips_lead_from_compose_to_stacks_and_never_to_the_command_for_scripts() {
        let message = |word: &str| {
            parse(String::new(), ["drover", word].into_iter().map(OsString::from)).err().unwrap().to_string()
        };

        assert!(message("compose").contains("'drover stack deploy'"));
        assert!(message("complete").contains("'completion'") && !message("complete").contains("__complete"));
    }
}
