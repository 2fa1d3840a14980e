//! Questions to the user. `Console::prompt` would keep reading the terminal, and take the answers to ssh's prompts.

use std::io;

use anyhow::{Result, ensure};
use client::{Console, terminal};

use crate::execution::UNCHANGED;

pub async fn line(console: &mut Console, question: &str) -> io::Result<String> {
    console.write(question)?;
    let line = tokio::task::spawn_blocking(|| io::stdin().lines().next().transpose()).await??;
    Ok(line.unwrap_or_default())
}

pub async fn password(console: &mut Console, question: &str) -> io::Result<String> {
    let hidden = console.is_input_terminal().then(|| {
        terminal::restore_on_signals();
        terminal::TerminalGuard::without_echo()
    });
    let answer = line(console, question).await;
    drop(hidden);
    console.write_line("")?;
    answer
}

/// Asks whether to apply a plan, and fails otherwise.
pub async fn confirm(console: &mut Console) -> Result<()> {
    let answer = line(console, "Continue? [y/N] ").await?.to_lowercase();
    ensure!(matches!(answer.trim(), "y" | "yes"), "The plan needs a confirmation, or --yes. {UNCHANGED}");
    Ok(())
}
