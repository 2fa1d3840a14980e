//! One SSH login: first a shell, then the uploaded binary as root.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use client::SshHost;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::timeout;

use crate::host::SUBCOMMAND;
use crate::protocol::{GREETING, MARKER, Request};

/// Runs each line of its input. Every login shell parses this alike, and `read` takes no byte beyond its line.
const SHELL: &str = r#"sh -c 'while read -r line; do eval "$line"; done'"#;
const FIND_PRIVILEGE: &str = "if [ $(id -u) = 0 ]; then mode=root; \
    elif ! command -v sudo >/dev/null; then mode=missing; \
    elif sudo -k -n true </dev/null 2>/dev/null; then mode=sudo; else mode=password; fi";
const TIMEOUT: Duration = Duration::from_secs(300);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_MAX_BYTES: u64 = 16 << 20;
const CHUNK_BYTES: usize = 1 << 20;

/// How the SSH user becomes root.
#[derive(Clone, PartialEq, Eq)]
pub enum Privilege {
    Root,
    Sudo,
    /// The password is empty until sudo has accepted one.
    SudoWithPassword(String),
}

/// A login to a host.
pub struct Session {
    pub address: SshHost,
    pub user: String,
    /// The processor, as `uname -m` names it.
    pub machine: String,
    pub privilege: Privilege,
    ssh: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Session {
    /// Logs in, without a deadline, since ssh may ask the user.
    pub async fn open(address: &SshHost) -> Result<Self> {
        const FAILED: &str = "the SSH login has failed";
        let mut ssh = address.command(SHELL).spawn().context("run ssh")?;
        let (mut input, output) =
            ssh.stdin.take().zip(ssh.stdout.take()).context("open the streams of ssh")?;
        let mut output = BufReader::new(output);
        let line = format!("{FIND_PRIVILEGE}; echo \"{MARKER}$mode $(uname -s) $(uname -m) $(id -un)\"\n");
        let _ends_the_output_too = input.write_all(line.as_bytes()).await;
        let answer = read_answer(&mut output).await.context(FAILED)?;
        let words: Vec<&str> = answer.splitn(4, ' ').collect();
        let [mode, system, machine, user] = words[..] else { bail!("unexpected answer {answer:?}") };
        ensure!(system == "Linux", "runs {system}, but a node needs Linux");
        let privilege = match mode {
            "root" => Privilege::Root,
            "sudo" => Privilege::Sudo,
            "password" => Privilege::SudoWithPassword(String::new()),
            _ => bail!("sudo is missing; install it, or log in as root"),
        };
        let (user, machine) = (user.to_owned(), machine.to_owned());
        Ok(Self { address: address.clone(), user, machine, privilege, ssh, input, output })
    }

    pub fn name(&self) -> String {
        self.address.to_string()
    }

    /// Returns `true`, and keeps the password, if sudo accepts it. It is in the arguments of no process.
    pub async fn try_password(&mut self, password: &str) -> Result<bool> {
        let check = r#"IFS= read -r secret; printf '%s\n' "$secret" | sudo -k -S -p '' true 2>/dev/null"#;
        let lines = format!("{check}; echo \"{MARKER}$?\"\n{password}\n");
        let is_accepted = self.exchange(lines.as_bytes()).await? == "0";
        if is_accepted {
            self.privilege = Privilege::SudoWithPassword(password.to_owned());
        }
        Ok(is_accepted)
    }

    /// Uploads the binary to a file that is removed when the session ends, and runs it.
    /// An identical installed binary is copied instead.
    pub async fn start(&mut self, binary: &[u8]) -> Result<()> {
        let size = binary.len();
        // Temporary directories are often mounted with `noexec`.
        let script = format!(
            "set -e; while read -r line && [ \"$line\" != upload ]; do :; done; \
             cd /; umask 022; PATH=$PATH:/usr/sbin:/sbin; mkdir -p /usr/local/bin; \
             file=$(mktemp /usr/local/bin/.drover.XXXXXX); trap \"rm -f $file\" EXIT; trap exit HUP PIPE TERM; \
             for installed in /usr/local/bin/drover /usr/bin/drover; do \
             if [ -f $installed ] && [ $(wc -c <$installed) = {size} ]; then cat $installed >$file; break; fi; done; \
             echo \"{MARKER}$([ -s $file ] && sha256sum <$file)\"; \
             read -r line; [ \"$line\" = keep ] || head -c {size} >$file; [ $(wc -c <$file) = {size} ]; \
             chmod 700 $file; $file {SUBCOMMAND}"
        );
        let (sudo, password) = match &self.privilege {
            Privilege::Root => ("", ""),
            Privilege::Sudo => ("sudo -n", ""),
            Privilege::SudoWithPassword(password) => ("sudo -k -S -p ''", password.as_str()),
        };
        let lines = format!("exec {sudo} sh -c '{script}'\n{password}\nupload\n");
        let checksum = self.exchange(lines.as_bytes()).await.context("write to /usr/local/bin as root")?;
        let (line, upload) =
            if has_checksum(binary, &checksum) { (b"keep\n", &binary[..0]) } else { (b"read\n", binary) };
        self.input.write_all(line).await.context("upload the binary")?;
        let greeting = self.exchange(upload).await.context("upload and run the binary")?;
        ensure!(greeting == GREETING, "the uploaded binary has {greeting}, but this client has {GREETING}");
        Ok(())
    }

    /// Sends a request to the binary. An error names the host.
    pub async fn call<T: DeserializeOwned>(&mut self, request: Request) -> Result<T> {
        let line = serde_json::to_string(&request)? + "\n";
        let name = self.name();
        let answer = self.exchange(line.as_bytes()).await.context(name.clone())?;
        let result: Result<T, String> = serde_json::from_str(&answer).context(name.clone())?;
        result.map_err(|error| anyhow!("{name}: {error}"))
    }

    async fn exchange(&mut self, bytes: &[u8]) -> Result<String> {
        const SILENT: &str = "the host does not answer";
        for chunk in bytes.chunks(CHUNK_BYTES) {
            timeout(TIMEOUT, self.input.write_all(chunk)).await.context(SILENT)??;
        }
        timeout(TIMEOUT, read_answer(&mut self.output)).await.context(SILENT)?
    }

    /// Ends the session, and waits until the host has removed the upload.
    pub async fn close(mut self) {
        drop(self.input);
        let _killed_on_drop = timeout(CLOSE_TIMEOUT, self.ssh.wait()).await;
    }
}

/// Compares a binary with the output of `sha256sum`, which is empty if the host has none of that size.
fn has_checksum(binary: &[u8], output: &str) -> bool {
    output.split_whitespace().next().is_some_and(|digest| digest == hex::encode(Sha256::digest(binary)))
}

async fn read_answer(output: impl AsyncBufRead + Unpin) -> Result<String> {
    let mut lines = output.take(ANSWER_MAX_BYTES).split(b'\n');
    let mut last = String::new();
    while let Some(line) = lines.next_segment().await? {
        let line = String::from_utf8_lossy(&line);
        if let Some((_, answer)) = line.split_once(MARKER) {
            return Ok(answer.to_owned());
        }
        if !line.trim().is_empty() {
            last = format::escape::line(line.trim()).into_owned();
        }
    }
    // A server may refuse the login on standard output.
    ensure!(last.is_empty(), "the connection has ended with: {last}");
    bail!("the connection has ended")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_identical_binary_replaces_the_upload() {
        let output = format!("{}  -", hex::encode(Sha256::digest("a")));

        assert!(has_checksum(b"a", &output));
        assert!(!has_checksum(b"b", &output));
        assert!(!has_checksum(b"a", ""));
    }

    #[tokio::test]
    async fn output_of_login_scripts_is_skipped() {
        let mut output: &[u8] =
            b"Welcome \xff\nno line breakdrover-provision: a\nmail\ndrover-provision: b\nbye";

        assert_eq!(read_answer(&mut output).await.unwrap(), "a");
        assert_eq!(read_answer(&mut output).await.unwrap(), "b");
        assert!(read_answer(&mut output).await.is_err());
    }

    #[tokio::test]
    async fn refusal_on_standard_output_is_reported_as_text() {
        let output: &[u8] = b"Please login as the user \x1b[1mubuntu.\r\n\n";

        let error = read_answer(output).await.unwrap_err().to_string();

        assert!(error.contains("Please login as the user") && !error.contains('\x1b'), "{error}");
    }
}
