//! Listing the processes of a container with the host's `ps` (`docker top`).

use std::collections::BTreeSet;
use std::process::Stdio;

use engine_json::container::Top;

use crate::events::Action;
use crate::{Engine, Error};

const DEFAULT_ARGUMENTS: &str = "-ef";

impl Engine {
    /// Returns the processes of a container. `arguments` are passed to `ps`; empty means `-ef`.
    pub async fn top(&self, name: &str, arguments: &str) -> Result<Top, Error> {
        let arguments: Vec<&str> = arguments.split_whitespace().collect();
        let arguments = if arguments.is_empty() { vec![DEFAULT_ARGUMENTS] } else { arguments };
        let entry = self.entry(name)?;
        self.check_running(&entry)?;
        let pids = self.containers().pids(&entry.id).await?;
        let output = tokio::process::Command::new("ps").args(&arguments).stdin(Stdio::null()).output().await;
        let output = output.map_err(|error| {
            Error::internal(&error).context("execute `ps` of this host (Debian's package procps has it)")
        })?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(Error::invalid(format!("ps: {}", stderr.lines().next().unwrap_or("failed"))));
        }
        let pids = pids.into_iter().map(i64::from).collect();
        let top = parse(&String::from_utf8_lossy(&output.stdout), &pids)?;
        self.publish_event(&entry, Action::Top, []);
        Ok(top)
    }
}

/// Parses the output of `ps`, and selects the container's processes.
fn parse(text: &str, pids: &BTreeSet<i64>) -> Result<Top, Error> {
    let mut lines = text.lines();
    let titles: Vec<String> =
        lines.next().unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    let pid_column = titles.iter().position(|title| title == "PID");
    let pid_column = pid_column.ok_or_else(|| Error::invalid("Couldn't find PID field in ps output"))?;
    let processes = lines.filter_map(|line| {
        let fields = split_fields(line, titles.len());
        let is_selected = fields.get(pid_column)?.parse().is_ok_and(|pid| pids.contains(&pid));
        is_selected.then_some(fields)
    });
    Ok(Top { processes: processes.collect(), titles })
}

/// Splits a line into the given number of fields; the last one contains the rest, including spaces.
fn split_fields(line: &str, count: usize) -> Vec<String> {
    let mut fields = Vec::with_capacity(count);
    let mut rest = line.trim();
    while fields.len() + 1 < count {
        let Some((field, after)) = rest.split_once(char::is_whitespace) else { break };
        fields.push(field.to_owned());
        rest = after.trim_start();
    }
    fields.push(rest.to_owned());
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRINTED: &str = "UID          PID    PPID  C STIME TTY          TIME CMD\n\
                           root           1       0  0 10:00 ?        00:00:01 /sbin/init\n\
                           www        41234   41200  0 10:01 ?        00:00:00 nginx: master process  nginx -g\n";

    #[test]
    fn top_lists_only_processes_of_the_container() {
        let top = parse(PRINTED, &BTreeSet::from([41234, 7])).unwrap();

        assert_eq!(top.titles.join(" "), "UID PID PPID C STIME TTY TIME CMD");
        assert_eq!(top.processes.len(), 1);
        assert_eq!(top.processes[0][7], "nginx: master process  nginx -g");
        assert!(parse("USER CMD\n", &BTreeSet::new()).is_err());
    }
}
