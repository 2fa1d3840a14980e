//! `top` for the whole cluster. With the name of a container, it lists that container's processes.

use std::process::Stdio;

use anyhow::{Context as _, Result, bail};
use client::Context;
use top::{Exit, TopState};

/// The command in a task: its best shell.
const SHELL: &str = "if command -v bash >/dev/null 2>&1; then exec bash; else exec sh; fi";

pub(crate) async fn run(context: &mut Context) -> Result<()> {
    if !context.console.is_terminal() {
        bail!(
            "drover top needs a terminal; for scripts, there are `drover why`, `drover stats` and GET /metrics"
        );
    }
    if matches!(context.engine.host().current(), client::DaemonHost::Ssh(_)) {
        // ssh may need the terminal to log in.
        context.engine.get_raw(client::Route::new("/_ping")).await?;
    }
    client::disable_ssh_prompts();
    let mut state = TopState::default();
    while let Exit::Exec { task, name } = top::run(&context.engine, &mut state).await? {
        context.console.write_line(&format!("Shell in {name}; `exit` returns to the list."))?;
        open_shell(context, &task).await?;
    }
    Ok(())
}

/// Runs `drover exec` in a process of its own, whose input ends with it.
async fn open_shell(context: &Context, task: &str) -> Result<()> {
    let mut command = top::drover_command(&context.engine);
    command.args(["exec", "--interactive", "--tty", task, "sh", "-c", SHELL]);
    let status = command.stdin(Stdio::inherit()).status().await.context("run drover exec")?;
    if !status.success() {
        // The message would be gone with the next drawing.
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    }
    Ok(())
}
