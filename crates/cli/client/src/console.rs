//! The input and output of a command, and its clock.
//!
//! Text may contain names and errors that other users have written, so that its control characters are escaped, unless
//! a program reads it from standard output. Bytes, such as logs and archives, are written as they are.

use std::io::{self, IsTerminal as _, Write};

use bytes::Bytes;
use engine_json::Time;
use format::escape;
use tokio::io::AsyncRead;
use tokio::sync::mpsc;
use tokio_util::io::StreamReader;

use crate::terminal;

/// The input and output of a command, and its clock.
pub struct Console {
    out: Box<dyn Write + Send>,
    err: Box<dyn Write + Send>,
    is_terminal: bool,
    input: InputSource,
    /// The reader of prompts, once there has been one.
    answers: Option<LineReader>,
}

/// The source of input.
enum InputSource {
    /// The standard input of this process.
    Stdin,
    /// A text, and then the end.
    Text(Bytes),
}

/// Reads input line by line, and keeps what arrives after a line for the next one.
struct LineReader {
    chunks: mpsc::Receiver<Bytes>,
    buffer: Vec<u8>,
}

impl LineReader {
    /// Returns the next line without surrounding whitespace, which is empty at the end of the input.
    async fn next_line(&mut self) -> String {
        let length = loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                break end + 1;
            }
            match self.chunks.recv().await {
                Some(chunk) => self.buffer.extend(chunk),
                None => break self.buffer.len(),
            }
        };
        let line: Vec<u8> = self.buffer.drain(..length).collect();
        String::from_utf8_lossy(&line).trim().to_owned()
    }
}

impl Console {
    /// Returns a console on the standard streams of this process.
    pub fn stdio() -> Self {
        Self {
            out: Box::new(io::stdout()),
            err: Box::new(io::stderr()),
            is_terminal: io::stdout().is_terminal(),
            input: InputSource::Stdin,
            answers: None,
        }
    }

    /// Returns a console on other streams, none of which is a terminal, with a text as input.
    pub fn with_streams(out: Box<dyn Write + Send>, err: Box<dyn Write + Send>, input: &str) -> Self {
        let input = InputSource::Text(Bytes::copy_from_slice(input.as_bytes()));
        Self { out, err, is_terminal: false, input, answers: None }
    }

    /// Returns `true` if input comes from a terminal.
    pub fn is_input_terminal(&self) -> bool {
        matches!(self.input, InputSource::Stdin) && terminal::is_stdin_terminal()
    }

    /// Returns a channel of input. It must be called only once.
    pub fn input(&mut self) -> mpsc::Receiver<Bytes> {
        let InputSource::Text(text) = &self.input else { return terminal::read_stdin() };
        let (sender, receiver) = mpsc::channel(1);
        if !text.is_empty() {
            sender.try_send(text.clone()).expect("the channel has room for one piece");
        }
        receiver
    }

    /// Returns input as a reader. It must be called only once.
    pub fn reader(&mut self) -> impl AsyncRead + Send + Unpin + use<> {
        let chunks = futures_util::stream::unfold(self.input(), async |mut receiver| {
            let chunk = receiver.recv().await?;
            Some((Ok::<_, io::Error>(chunk), receiver))
        });
        StreamReader::new(Box::pin(chunks))
    }

    /// Prints a question, and reads a line.
    pub async fn prompt(&mut self, question: &str) -> io::Result<String> {
        self.write(question)?;
        let mut answers = match self.answers.take() {
            Some(answers) => answers,
            None => LineReader { chunks: self.input(), buffer: Vec::new() },
        };
        let answer = answers.next_line().await;
        self.answers = Some(answers);
        Ok(answer)
    }

    /// Prints a question, and reads a line without echo.
    pub async fn prompt_secret(&mut self, question: &str) -> io::Result<String> {
        if !self.is_input_terminal() {
            return self.prompt(question).await;
        }
        terminal::restore_on_signals();
        let hidden = terminal::TerminalGuard::without_echo();
        let answer = self.prompt(question).await;
        drop(hidden);
        // The terminal has not echoed the line break either.
        self.write_line("")?;
        answer
    }

    /// Prompts for confirmation. Any answer but `y` is a no.
    pub async fn confirm(&mut self, question: &str) -> io::Result<bool> {
        Ok(self.prompt(&format!("{question} [y/N] ")).await?.eq_ignore_ascii_case("y"))
    }

    /// Returns `true` if standard output is a terminal.
    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Returns `true` if standard error is a terminal.
    pub fn is_error_terminal(&self) -> bool {
        matches!(self.input, InputSource::Stdin) && io::stderr().is_terminal()
    }

    /// Writes text to standard output. On a terminal, control characters are escaped.
    pub fn write(&mut self, text: &str) -> io::Result<()> {
        let text = if self.is_terminal { escape::lines(text) } else { text.into() };
        self.write_bytes(text.as_bytes())
    }

    /// Writes bytes to standard output, unchanged.
    pub fn write_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.out.write_all(bytes)?;
        self.out.flush()
    }

    /// Writes a line to standard output.
    pub fn write_line(&mut self, text: &str) -> io::Result<()> {
        self.write(&format!("{text}\n"))
    }

    /// Writes a line to standard error, with control characters escaped. A failure is ignored, since it cannot be
    /// reported.
    pub fn write_error_line(&mut self, text: &str) {
        self.write_error_bytes(format!("{}\n", escape::lines(text)).as_bytes());
    }

    /// Writes bytes to standard error, unchanged.
    pub fn write_error_bytes(&mut self, bytes: &[u8]) {
        let _ = self.err.write_all(bytes).and_then(|()| self.err.flush());
    }

    /// Returns the size of the terminal, if standard output is one.
    pub fn screen(&self) -> Option<crate::terminal::Size> {
        crate::terminal::size().filter(|size| self.is_terminal() && size.columns > 0 && size.rows > 0)
    }

    /// Returns the current time.
    pub fn now(&self) -> Time {
        Time::now()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_for_people_has_no_control_characters() {
        let (raw, escaped) = ("\x1b]0;b\x07\r\t", "\\u001b]0;b\\u0007\\r\t");
        for (is_terminal, expected) in [(true, escaped), (false, raw)] {
            let ((out, out_writer), (err, err_writer)) = (io::pipe().unwrap(), io::pipe().unwrap());
            let streams = Console::with_streams(Box::new(out_writer), Box::new(err_writer), "");
            let mut console = Console { is_terminal, ..streams };

            console.write(raw).unwrap();
            console.write_line(raw).unwrap();
            console.write_bytes(raw.as_bytes()).unwrap();
            console.write_error_line(raw);
            console.write_error_bytes(raw.as_bytes());
            drop(console);

            assert_eq!(io::read_to_string(out).unwrap(), format!("{expected}{expected}\n{raw}"));
            assert_eq!(io::read_to_string(err).unwrap(), format!("{escaped}\n{raw}"));
        }
    }

    #[tokio::test]
    async fn each_prompt_reads_a_line_of_its_own() {
        let mut console = Console::with_streams(Box::new(io::sink()), Box::new(io::sink()), "me\nsecret\n");

        let username = console.prompt("Username: ").await.unwrap();
        let password = console.prompt_secret("Password: ").await.unwrap();
        let end = console.prompt("More: ").await.unwrap();

        assert_eq!([username, password, end], ["me", "secret", ""]);
    }
}
