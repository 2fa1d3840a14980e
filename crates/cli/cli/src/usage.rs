//! Errors in command lines.

use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// The exit code for an unknown flag or an invalid flag value, as in Docker.
const INVALID_FLAG: u8 = 125;
/// A subcommand that more commands have, such as `ls`, does not tell which one is meant.
const SUGGESTIONS_MAX: usize = 3;

/// Prints a command line error, or the requested help, and returns the exit code.
pub fn print_usage_error(error: &clap::Error) -> ExitCode {
    // A failure to print has nowhere to be reported.
    let _ = error.print();
    ExitCode::from(code(error))
}

/// Improves the tip for an unknown command. Other commands may have a subcommand of that name: `plan` is `stack plan`.
pub fn suggest_subcommands(mut error: clap::Error, program: &clap::Command) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let parents = program.get_subcommands().filter(|parent| parent.find_subcommand(word).is_some());
    let mut tips: Vec<String> = parents.map(|parent| format!("{program} {parent} {word}")).collect();
    if word == "compose" {
        tips = vec![format!("{program} stack deploy")];
    } else if !(1..=SUGGESTIONS_MAX).contains(&tips.len()) {
        let Some(ContextValue::Strings(similar)) = error.get(ContextKind::SuggestedSubcommand) else {
            return error;
        };
        // Only the scripts of `completion` run that command.
        tips = similar.iter().filter(|name| *name != "__complete").cloned().collect();
    }
    error.remove(ContextKind::SuggestedSubcommand);
    if !tips.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(tips));
    }
    error
}

/// Lets every flag take the next argument as its value even if it starts with a hyphen, as docker does: `--tail -1`,
/// `--label-add -x=1`.
pub fn allow_hyphen_values(command: clap::Command) -> clap::Command {
    let takes_next = |flag: &clap::Arg| {
        !flag.is_positional() && flag.get_action().takes_values() && !flag.is_require_equals_set()
    };
    let command =
        command.mut_args(|flag| if takes_next(&flag) { flag.allow_hyphen_values(true) } else { flag });
    command.mut_subcommands(allow_hyphen_values)
}

fn code(error: &clap::Error) -> u8 {
    match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => 0,
        // A surplus positional argument is not a flag.
        ErrorKind::UnknownArgument if !is_flag_error(error) => 1,
        ErrorKind::UnknownArgument
        | ErrorKind::InvalidValue
        | ErrorKind::ValueValidation
        | ErrorKind::NoEquals
        | ErrorKind::ArgumentConflict => INVALID_FLAG,
        _ => 1,
    }
}

fn is_flag_error(error: &clap::Error) -> bool {
    matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(word)) if word.starts_with('-'))
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::Command;

    #[derive(Debug, Parser)]
    #[command(name = "drover", subcommand_required = true)]
    struct Program {
        #[command(subcommand)]
        command: Command,
    }

    #[test]
    fn exit_codes_match_docker() {
        for (line, expected) in [
            ("service ls --nope", 125),
            ("service create -p a:b x", 125),
            ("node update --availability sideways n", 125),
            ("run --nope x", 125),
            ("run -m x y", 125),
            ("create --mount what=1 x", 125),
            ("run", 1),
            ("rm", 1),
            ("port", 1),
            ("service ls extra", 1),
            ("service nope", 1),
            ("nope", 1),
            ("service create", 1),
            ("service update", 1),
            ("service", 0),
            ("service ls --help", 0),
            ("run --help", 0),
            ("container run --help", 0),
        ] {
            let words = std::iter::once("drover").chain(line.split_whitespace());

            let error = Program::try_parse_from(words).unwrap_err();

            assert_eq!(code(&error), expected, "{line}: {error}");
        }
    }

    #[test]
    fn flag_values_may_start_with_a_hyphen() {
        let parse =
            |line: &str| allow_hyphen_values(Program::command()).try_get_matches_from(line.split(' '));

        for line in
            ["drover service logs --tail -1 web", "drover service create -d --name -x --env -x=1 img -c"]
        {
            assert!(parse(line).is_ok(), "{line}");
        }
        let refused = parse("drover service create --replicas -1 img").unwrap_err().to_string();
        assert!(refused.starts_with("error: invalid value '-1' for '--replicas"), "{refused}");
    }

    #[test]
    fn help_begins_with_the_command_description() {
        for (line, says) in [
            ("service create", "Create a service"),
            ("service update", "Update a service"),
            ("run", "Create a container and start it"),
            ("container cp", "Copy files between a container and this host"),
            ("volume export", "Export the content of a volume"),
            ("swarm init", "Initialize a swarm"),
            ("swarm join", "Join a swarm"),
        ] {
            let words = std::iter::once("drover").chain(line.split_whitespace()).chain(["--help"]);

            let help = Program::try_parse_from(words).unwrap_err().to_string();

            assert!(help.starts_with(says), "{line}: {help}");
        }
    }

    #[test]
    fn every_command_is_well_formed() {
        Program::command().debug_assert();
    }
}
