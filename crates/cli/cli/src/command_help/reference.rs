//! The help of all commands as one page of Markdown.

use std::collections::BTreeMap;

use clap::{Arg, Command};

use crate::command_help::{examples, groups};

const INTRODUCTION: &str = "# Commands\n\n\
    <!-- `UPDATE_GOLDEN=1 cargo test -p drover reference` writes this page from the help texts. -->\n\n\
    `drover COMMAND --help` prints the same texts. Flags of the program come before the command: `drover -H ssh://m1 node ls`.\n";

/// Tables of arguments with more lines are printed once, and linked from further commands that have them.
const REPEATED_LINES_MAX: usize = 8;

/// Returns the command reference.
pub fn reference(program: Command) -> String {
    let mut program = program.disable_help_subcommand(true);
    program.build();
    let mut page =
        Page { text: INTRODUCTION.to_owned() + &argument_table(&program), tables: BTreeMap::new() };
    page.text += "\n| Group | Commands |\n|---|---|\n";
    for (heading, commands) in groups::of(&program) {
        let links: Vec<String> = commands.iter().map(|command| link(command.get_name())).collect();
        page.text += &format!("| {heading} | {} |\n", links.join(", "));
    }
    for command in groups::of(&program).flat_map(|(_, commands)| commands) {
        page.add(command, command.get_name());
    }
    page.text
}

struct Page {
    text: String,
    /// The tables of arguments so far, each with the first command that has it.
    tables: BTreeMap<String, String>,
}

impl Page {
    fn add(&mut self, command: &Command, path: &str) {
        let about = command.get_long_about().or(command.get_about()).unwrap_or_default().to_string();
        let level = "#".repeat(path.split(' ').count() + 1);
        self.text += &format!("\n{level} drover {path}\n\n{}.", escape(about.trim_end_matches('.')));
        for alias in command.get_visible_aliases() {
            self.text += &format!(" Alias: `{alias}`.");
        }
        self.text += "\n";
        if command.has_subcommands() {
            self.add_subcommands(command, path);
        } else {
            self.add_usage(command, path);
        }
    }

    fn add_subcommands(&mut self, command: &Command, path: &str) {
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        let visible: Vec<_> =
            visible.map(|command| (command, format!("{path} {}", command.get_name()))).collect();
        let links: Vec<String> = visible.iter().map(|(_, path)| link(path)).collect();
        self.text += &format!("\n{}\n", links.join(", "));
        for (command, path) in visible {
            self.add(command, &path);
        }
    }

    fn add_usage(&mut self, command: &Command, path: &str) {
        self.text += &format!("\n```\n{}\n```\n", command.clone().render_usage());
        let table = argument_table(command);
        let first = self.tables.entry(table.clone()).or_insert(path.to_owned());
        if first == path || table.lines().count() <= REPEATED_LINES_MAX {
            self.text += &table;
        } else {
            self.text += &format!("\nThe arguments are those of {}.\n", link(first));
        }
        if let Some(script) = examples::script(path, "") {
            self.text += &format!("\n```sh\n{script}\n```\n");
        }
    }
}

fn link(path: &str) -> String {
    format!("[{path}](#drover-{})", path.replace(' ', "-"))
}

fn argument_table(command: &Command) -> String {
    let flags = command.get_arguments().filter(|argument| !argument.is_positional());
    let arguments = command.get_positionals().chain(flags);
    let rows: String = arguments
        .filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
        .map(row)
        .collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Description |\n|---|---|\n{rows}") }
}

fn row(argument: &Arg) -> String {
    let name = match argument.get_short().zip(argument.get_long()) {
        Some((short, _)) => format!("`-{short}`, `{argument}`"),
        None => format!("`{argument}`"),
    };
    let mut text = argument.get_long_help().or(argument.get_help()).unwrap_or_default().to_string();
    if argument.get_action().takes_values() {
        text += &values(argument);
    }
    let [name, text] = [name, escape(&text)].map(|cell| cell.replace('|', "\\|").replace('\n', " "));
    format!("| {name} | {text} |\n")
}

/// Returns the default and the possible values of an argument, in clap's notation.
fn values(argument: &Arg) -> String {
    let quote = |value: &str| format!("`{}`", if value.is_empty() { "\"\"" } else { value });
    let defaults = argument.get_default_values().iter().filter(|_| !argument.is_hide_default_value_set());
    let defaults: Vec<String> = defaults.map(|value| quote(&value.to_string_lossy())).collect();
    let possible = argument.get_possible_values().into_iter();
    let possible = possible.filter(|value| !value.is_hide_set() && !argument.is_hide_possible_values_set());
    let possible = possible.map(|value| match value.get_help() {
        Some(help) => format!("{} ({help})", quote(value.get_name())),
        None => quote(value.get_name()),
    });
    let lists = [("default", defaults), ("possible values", possible.collect())];
    lists
        .iter()
        .filter(|(_, list)| !list.is_empty())
        .map(|(title, list)| format!(" [{title}: {}]", list.join(", ")))
        .collect()
}

/// Escapes markup outside of code spans.
fn escape(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => part.replace('<', "\\<").replace('*', "\\*"),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_text_stays_text_in_a_table_and_hidden_flags_are_omitted() {
        let flag = Arg::new("MODE").short('m').long("mode").help("A <b> or `<c|d>`").default_value("x");
        let command = Command::new("info").arg(flag).arg(Arg::new("internal").long("internal").hide(true));

        let page = reference(Command::new("drover").subcommand(command));

        assert!(page.contains(r"| `-m`, `--mode <MODE>` | A \<b> or `<c\|d>` [default: `x`] |"), "{page}");
        assert!(!page.contains("internal"), "{page}");
    }
}
