//! The nodes that were ever marked down, from the events of managers.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, TryRecvError};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::engine_client::filter;

pub struct DownEvents {
    events: Receiver<String>,
    /// The host names of the nodes that the benchmark has stopped.
    lost: BTreeSet<String>,
    /// The ids of the nodes that were marked down, before and after they were stopped.
    healthy_down: BTreeSet<String>,
    lost_down: BTreeSet<String>,
}

impl DownEvents {
    /// Follows the events of several managers, so that one may be killed. The threads end with the daemons.
    pub fn subscribe(sockets: &[PathBuf]) -> Result<Self> {
        let (sender, events) = mpsc::channel();
        for socket in sockets {
            let mut stream =
                UnixStream::connect(socket).with_context(|| format!("connect to {}", socket.display()))?;
            // HTTP/1.0 avoids the chunked encoding.
            write!(
                stream,
                "GET /events?filters={} HTTP/1.0\r\nHost: localhost\r\n\r\n",
                filter("type", "node")
            )?;
            let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
            let status = lines.next().unwrap_or_default();
            ensure!(status.contains(" 200 "), "subscribe to events: {status}");
            let sender = sender.clone();
            std::thread::spawn(move || {
                lines
                    .filter(|line| line.contains(r#""state.new":"down""#))
                    .try_for_each(|line| sender.send(line))
            });
        }
        Ok(Self { events, lost: BTreeSet::new(), healthy_down: BTreeSet::new(), lost_down: BTreeSet::new() })
    }

    /// Notes that these hosts are not healthy from now on.
    pub fn expect_down(&mut self, hostnames: impl IntoIterator<Item = String>) -> Result<()> {
        self.receive()?;
        self.lost.extend(hostnames);
        Ok(())
    }

    /// Returns the number of nodes that were marked down while they were healthy.
    pub fn healthy_nodes(&mut self) -> Result<usize> {
        self.receive()?;
        Ok(self.healthy_down.len())
    }

    pub fn are_lost_nodes_down(&mut self) -> Result<bool> {
        self.receive()?;
        Ok(self.lost_down.len() == self.lost.len())
    }

    fn receive(&mut self) -> Result<()> {
        loop {
            let event: Value = match self.events.try_recv() {
                Ok(line) => serde_json::from_str(&line).context("read an event")?,
                Err(TryRecvError::Empty) => return Ok(()),
                Err(TryRecvError::Disconnected) => bail!("all event streams have ended"),
            };
            let node = &event["Actor"];
            let is_lost = node["Attributes"]["name"].as_str().is_some_and(|name| self.lost.contains(name));
            let ids = if is_lost { &mut self.lost_down } else { &mut self.healthy_down };
            ids.insert(node["ID"].to_string());
        }
    }
}
