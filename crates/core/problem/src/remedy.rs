//! What to do about a problem.

use serde::{Deserialize, Serialize};

/// The next step, and what it may cost.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Remedy {
    pub text: String,
    /// A line for a POSIX shell, without placeholders; empty if there is none.
    pub command: String,
    /// The name of the node on which the command has to run; empty for any manager.
    pub node: String,
    /// What the step interrupts or loses, or `none`.
    pub risk: String,
}

impl Remedy {
    pub fn new(text: impl Into<String>, risk: impl Into<String>) -> Self {
        Self { text: text.into(), risk: risk.into(), ..Self::default() }
    }

    /// Sets the command from its words, which it quotes.
    pub fn command(self, words: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { command: command_line(words), ..self }
    }

    /// Sets the node on which the command has to run.
    pub fn on_node(self, name: impl Into<String>) -> Self {
        Self { node: name.into(), ..self }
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
    fn words_that_a_shell_would_interpret_are_quoted() {
        let line = command_line(["drover", "a=b:80/tcp", "", "a b", "$(id)", "it's", "a!=b"]);

        assert_eq!(line, r"drover a=b:80/tcp '' 'a b' '$(id)' 'it'\''s' 'a!=b'");
    }
}
