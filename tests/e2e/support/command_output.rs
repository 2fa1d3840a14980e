//! The result of a command, with assertions on it.

use std::process::{Command, Output, Stdio};

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct CommandOutput {
    command_line: String,
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl CommandOutput {
    /// Runs a command, and waits for it.
    pub fn run(command: &mut Command) -> Self {
        let args = command.get_args().map(|arg| arg.to_string_lossy().into_owned());
        let command_line = args.collect::<Vec<_>>().join(" ");
        let output = command.stdin(Stdio::null()).output();
        Self::of(command_line, &output.unwrap_or_else(|error| panic!("start {command:?}: {error}")))
    }

    fn of(command_line: String, output: &Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        Self {
            command_line,
            code: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Returns `true` if the command succeeded.
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }

    /// Returns stdout. Panics if the command failed.
    #[track_caller]
    pub fn success(self) -> String {
        assert!(
            self.is_success(),
            "`{}` failed with {:?}: {}\n{}",
            self.command_line,
            self.code,
            self.stderr,
            self.stdout
        );
        self.stdout
    }

    /// Returns stdout, or stderr as the error if the command failed.
    pub fn into_result(self) -> Result<String, String> {
        if self.is_success() {
            Ok(self.stdout)
        } else {
            Err(format!("`{}`: {}", self.command_line, self.stderr))
        }
    }

    /// Returns stderr. Panics if the command succeeded or stderr lacks one of the texts.
    #[track_caller]
    pub fn fails_with(self, expected: &[&str]) -> String {
        assert!(
            !self.is_success(),
            "`{}` succeeded, but must be refused: {}",
            self.command_line,
            self.stdout
        );
        for text in expected {
            assert!(
                self.stderr.contains(text),
                "`{}` should say {text:?}, but says: {}",
                self.command_line,
                self.stderr
            );
        }
        assert!(!self.stderr.contains("panicked"), "`{}` panicked: {}", self.command_line, self.stderr);
        self.stderr
    }

    /// Returns stdout. Panics if the command failed or stdout lacks one of the texts.
    #[track_caller]
    pub fn prints(self, expected: &[&str]) -> String {
        let command_line = self.command_line.clone();
        let stdout = self.success();
        for text in expected {
            assert!(stdout.contains(text), "`{command_line}` should print {text:?}, but prints:\n{stdout}");
        }
        stdout
    }
}
