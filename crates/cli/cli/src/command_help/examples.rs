//! The examples of each command.

mod applications;
mod cluster;
mod containers;

use clap::Command;

/// The examples of a command.
pub struct Examples {
    /// The forms of the command, such as `ps` and `container ls`. The examples use the first.
    pub commands: &'static [&'static str],
    /// The purpose and the command line of each example.
    pub lines: &'static [(&'static str, &'static str)],
}

/// Returns the examples of a command as lines of a shell script.
pub(crate) fn script(path: &str, indent: &str) -> Option<String> {
    let examples = examples().find(|examples| examples.commands.contains(&path))?;
    let texts = examples.lines.iter().map(|(purpose, line)| format!("{indent}# {purpose}\n{indent}{line}"));
    Some(texts.collect::<Vec<_>>().join("\n\n"))
}

/// Adds their examples to the subcommands of `parent`, whose paths begin with `prefix`.
pub(crate) fn add_below(parent: Command, prefix: &str) -> Command {
    let header = *parent.get_styles().get_header();
    parent.mut_subcommands(|command| {
        let path = format!("{prefix}{}", command.get_name());
        match script(&path, "  ") {
            Some(script) => command.after_help(format!("{header}Examples:{header:#}\n{script}")),
            None => add_below(command, &format!("{path} ")),
        }
    })
}

/// Returns all examples.
pub fn examples() -> impl Iterator<Item = &'static Examples> {
    [applications::EXAMPLES, cluster::EXAMPLES, containers::EXAMPLES].into_iter().flatten()
}
