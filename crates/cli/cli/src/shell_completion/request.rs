//! What the last word of an incomplete command line stands for.

use clap::{Arg, Command};
use client::EngineClient;

use crate::ConnectionFlags;
use crate::shell_completion::kind::{Kind, kinds, value_name};
use crate::shell_completion::names;

/// A request for the completion of a word.
#[derive(Debug)]
pub struct Request {
    /// The flags of the command line that choose the daemon.
    pub(crate) flags: ConnectionFlags,
    word: String,
    /// The start of the word that precedes the value, as in `--network=`.
    prefix: String,
    expected: Expected,
}

#[derive(Debug, PartialEq, Eq)]
enum Expected {
    /// One of these words, each with an optional description after a tab.
    Words(Vec<String>),
    Names {
        kinds: &'static [Kind],
        suffix: &'static str,
    },
    File,
}

impl Request {
    /// Parses the words after the name of the program, up to the cursor.
    pub fn parse(mut program: Command, words: &[String]) -> Self {
        program.build();
        let mut words: Vec<&str> = words.iter().map(|word| word.trim_matches(['"', '\''])).collect();
        let word = words.pop().unwrap_or_default();
        let mut parser = Parser::new(&program);
        words.into_iter().for_each(|word| parser.advance(word));
        let (prefix, expected) = parser.expect(word);
        Self { flags: parser.connection.clone(), word: word.to_owned(), prefix: prefix.to_owned(), expected }
    }

    /// Returns the candidates as lines for the script; `None` if the shell should complete files.
    pub async fn candidates(self, engine: &EngineClient) -> Option<String> {
        let values = match self.expected {
            Expected::Words(words) => words,
            Expected::Names { kinds, suffix } => {
                names::fetch(engine, kinds).await.into_iter().map(|name| name + suffix).collect()
            }
            Expected::File => return None,
        };
        let lines = values.iter().map(|value| format!("{}{value}\n", self.prefix));
        Some(lines.filter(|line| line.starts_with(&self.word)).collect())
    }
}

/// The position in a command line. Unlike clap, it skips what is not valid.
struct Parser<'a> {
    command: &'a Command,
    path: Vec<&'a str>,
    positional_count: usize,
    /// The flag whose value is the next word.
    open_flag: Option<&'a Arg>,
    accepts_flags: bool,
    connection: ConnectionFlags,
}

impl<'a> Parser<'a> {
    fn new(command: &'a Command) -> Self {
        Self {
            command,
            path: Vec::new(),
            positional_count: 0,
            open_flag: None,
            accepts_flags: true,
            connection: ConnectionFlags::default(),
        }
    }

    fn advance(&mut self, word: &'a str) {
        if let Some(flag) = self.open_flag.take() {
            self.set(flag, word);
        } else if word == "--" {
            self.accepts_flags = false;
        } else if self.accepts_flags && word.starts_with('-') && word != "-" {
            match self.flag_with_value(word) {
                Some((flag, Some(value))) => self.set(flag, value),
                Some((flag, None)) if !flag.is_require_equals_set() => self.open_flag = Some(flag),
                Some(_) | None => {}
            }
        } else if let Some(command) = self.command.find_subcommand(word) {
            self.command = command;
            self.path.push(command.get_name());
        } else {
            self.accepts_flags &= !self.positional().is_some_and(Arg::is_trailing_var_arg_set);
            self.positional_count += 1;
        }
    }

    fn set(&mut self, flag: &Arg, value: &'a str) {
        if self.path.is_empty()
            && let Some(name) = flag.get_long()
        {
            self.connection.set(name, value);
        }
    }

    /// Returns the flag in a word that takes a value, and the value if the word includes it.
    fn flag_with_value(&self, word: &'a str) -> Option<(&'a Arg, Option<&'a str>)> {
        let flags = || self.command.get_arguments().filter(|flag| flag.get_action().takes_values());
        if let Some(long) = word.strip_prefix("--") {
            let (name, value) =
                long.split_once('=').map_or((long, None), |(name, value)| (name, Some(value)));
            let has_name = |flag: &&Arg| {
                flag.get_long() == Some(name)
                    || flag.get_all_aliases().is_some_and(|aliases| aliases.contains(&name))
            };
            return Some((flags().find(has_name)?, value));
        }
        word.char_indices().find_map(|(index, letter)| {
            let flag =
                flags().find(|flag| flag.get_short() == Some(letter) && !flag.is_require_equals_set())?;
            let rest = &word[index + letter.len_utf8()..];
            Some((flag, (!rest.is_empty()).then(|| rest.strip_prefix('=').unwrap_or(rest))))
        })
    }

    /// Returns the argument of the next word that is no flag.
    fn positional(&self) -> Option<&'a Arg> {
        let is_repeated =
            |argument: &&Arg| argument.get_num_args().is_some_and(|range| range.max_values() > 1);
        let arguments = || self.command.get_positionals();
        arguments().nth(self.positional_count).or_else(|| arguments().last().filter(is_repeated))
    }

    /// Returns the part of the last word that precedes the value, and what the value may be.
    fn expect(&self, word: &'a str) -> (&'a str, Expected) {
        if let Some(flag) = self.open_flag {
            return ("", self.value_of(flag));
        }
        if self.accepts_flags && word.starts_with('-') {
            if let Some((flag, Some(value))) = self.flag_with_value(word) {
                return (&word[..word.len() - value.len()], self.value_of(flag));
            }
            let flags = self.command.get_arguments().filter(|flag| !flag.is_hide_set());
            let flags =
                flags.filter_map(|flag| Some(describe(&format!("--{}", flag.get_long()?), flag.get_help())));
            return ("", Expected::Words(flags.collect()));
        }
        match self.positional() {
            // One argument takes the image and the command of a container.
            Some(argument) if argument.is_trailing_var_arg_set() && self.positional_count > 0 => {
                ("", Expected::File)
            }
            Some(argument) => ("", self.value_of(argument)),
            None => {
                let commands = self.command.get_subcommands().filter(|command| !command.is_hide_set());
                let commands = commands.map(|command| describe(command.get_name(), command.get_about()));
                ("", Expected::Words(commands.collect()))
            }
        }
    }

    fn value_of(&self, argument: &Arg) -> Expected {
        let values = argument.get_possible_values();
        if !values.is_empty() {
            let values = values.iter().filter(|value| !value.is_hide_set());
            return Expected::Words(
                values.map(|value| describe(value.get_name(), value.get_help())).collect(),
            );
        }
        match kinds(&self.path, argument) {
            [] if argument.get_long() == Some("format") => Expected::Words(vec!["json".to_owned()]),
            [] => Expected::File,
            kinds => {
                Expected::Names { kinds, suffix: if value_name(argument).contains('=') { "=" } else { "" } }
            }
        }
    }
}

fn describe(word: &str, help: Option<&clap::builder::StyledStr>) -> String {
    match help.map(ToString::to_string).as_deref().and_then(|help| help.lines().next()) {
        Some(line) => format!("{word}\t{line}"),
        None => word.to_owned(),
    }
}
