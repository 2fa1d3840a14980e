//! What to do about a problem.

use serde::{Deserialize, Serialize};

use crate::Command;

/// The text of the API for a step without a risk.
const NO_RISK: &str = "none";

/// The next step, and what it may cost.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "RemedyJson", into = "RemedyJson")]
pub struct Remedy {
    /// It may name commands that only read, and others without the program and their arguments.
    pub text: String,
    /// The line of a [`Command`].
    pub command: Option<String>,
    /// A command that waits for its dry run. It is not part of the API.
    pub proposal: Option<Command>,
    /// The name of the node on which the command has to run; empty for any manager.
    pub node: String,
    /// What the step interrupts or loses.
    pub risk: Option<String>,
}

impl Remedy {
    pub fn new(text: impl Into<String>, risk: impl Into<String>) -> Self {
        Self { text: text.into(), risk: Some(risk.into()), ..Self::default() }
    }

    /// Creates a remedy without a risk.
    pub fn advice(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Sets the command, or proposes it if it needs a dry run.
    pub fn command(self, command: Command) -> Self {
        if command.needs_dry_run() {
            Self { proposal: Some(command), ..self }
        } else {
            Self { command: Some(command.line()), ..self }
        }
    }

    /// Sets the node on which the command has to run.
    pub fn on_node(self, name: impl Into<String>) -> Self {
        Self { node: name.into(), ..self }
    }
}

/// A remedy in the API, in which each field is a string.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RemedyJson {
    text: String,
    command: String,
    node: String,
    risk: String,
}

impl From<Remedy> for RemedyJson {
    fn from(Remedy { text, command, proposal: _, node, risk }: Remedy) -> Self {
        Self {
            text,
            command: command.unwrap_or_default(),
            node,
            risk: risk.unwrap_or_else(|| NO_RISK.to_owned()),
        }
    }
}

impl From<RemedyJson> for Remedy {
    fn from(RemedyJson { text, command, node, risk }: RemedyJson) -> Self {
        let command = Some(command).filter(|line| !line.is_empty());
        let risk = Some(risk).filter(|risk| !risk.is_empty() && risk != NO_RISK);
        Self { text, command, proposal: None, node, risk }
    }
}

/// Returns the line from which a POSIX shell reads these words.
pub fn command_line(words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    words.into_iter().map(|word| quote(word.as_ref())).collect::<Vec<_>>().join(" ")
}

fn quote(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-+=.,:/@%".contains(&byte);
    match !word.is_empty() && word.bytes().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absent_command_and_risk_keep_their_strings_in_the_api() {
        let json = RemedyJson::from(Remedy::advice("wait"));

        assert_eq!((&*json.command, &*json.risk), ("", "none"));
        assert_eq!(Remedy::from(json), Remedy::advice("wait"));
    }

    #[test]
    fn words_that_a_shell_would_interpret_are_quoted() {
        let line = command_line(["drover", "a=b:80/tcp", "", "a b", "$(id)", "it's", "a!=b"]);

        assert_eq!(line, r"drover a=b:80/tcp '' 'a b' '$(id)' 'it'\''s' 'a!=b'");
    }
}
