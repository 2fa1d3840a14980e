//! The passphrase of a backup. It is never an argument, which other users of the host could see.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use backup::Passphrase;
use clap::Args;
use client::{Console, terminal};
use tokio::io::AsyncReadExt;

/// The flag for the source of a passphrase.
#[derive(Debug, Args)]
pub struct PassphraseOptions {
    /// Read the passphrase of the backup from a file [default: ask at a terminal, else read standard input]
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
}

impl PassphraseOptions {
    /// Returns `true` if the flag is given.
    pub(crate) fn is_given(&self) -> bool {
        self.passphrase_file.is_some()
    }

    /// Returns `true` if the passphrase comes from standard input.
    pub(crate) fn uses_stdin(&self) -> bool {
        self.file().is_none()
    }

    /// Reads the passphrase of an existing backup.
    pub(crate) async fn read(&self, console: &mut Console) -> Result<Passphrase> {
        if let Some(path) = self.file() {
            return Passphrase::read(path)
                .with_context(|| format!("read the passphrase file {}", path.display()));
        }
        if console.is_input_terminal() {
            return prompt(console, "Passphrase: ").await;
        }
        let mut bytes = Vec::new();
        console.reader().take(Passphrase::BYTES_MAX as u64 + 1).read_to_end(&mut bytes).await?;
        Passphrase::parse(&bytes)
            .context("read the passphrase from standard input (or use --passphrase-file)")
    }

    /// Reads the passphrase of a new backup. One that is typed is asked for twice.
    pub(crate) async fn read_new(&self, console: &mut Console) -> Result<Passphrase> {
        let passphrase = self.read(console).await?;
        if self.uses_stdin() && console.is_input_terminal() {
            let repeated = prompt(console, "Repeat the passphrase: ").await?;
            ensure!(repeated == passphrase, "the passphrases differ: no backup was made");
        }
        Ok(passphrase)
    }

    fn file(&self) -> Option<&Path> {
        self.passphrase_file.as_deref().filter(|path| *path != Path::new("-"))
    }
}

/// Asks on standard error, since standard output may be the backup.
async fn prompt(console: &mut Console, question: &str) -> Result<Passphrase> {
    terminal::restore_on_signals();
    let hidden = terminal::TerminalGuard::without_echo();
    console.write_error_bytes(question.as_bytes());
    let answer = console.prompt("").await;
    drop(hidden);
    console.write_error_line("");
    let answer = answer?;
    // Different bytes would have become the same text.
    ensure!(
        !answer.contains(char::REPLACEMENT_CHARACTER),
        "the terminal does not send UTF-8: use --passphrase-file"
    );
    Ok(Passphrase::parse(answer.as_bytes())?)
}
