//! etcd's side: a member on each host of the lab, with default settings and mutual TLS. A write is a `Put`.

use std::collections::HashSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result};

use super::grpc::{self, Channel, Field};
use super::system::{Client, HOSTS, System, VALUE};
use crate::lab_hosts::LabHosts;
use xtask::program;

const PEER_PORT: u16 = 2380;

/// The members of etcd. They end with the lab.
pub struct Etcd<'a> {
    hosts: &'a LabHosts,
    dir: PathBuf,
    pids: [AtomicU32; HOSTS.len()],
}

struct PutClient(Channel);

impl<'a> Etcd<'a> {
    /// Starts the members, with their data beside that of the managers.
    pub fn start(hosts: &'a LabHosts) -> Result<Self> {
        let etcd = Self { hosts, dir: hosts.directory().join("etcd"), pids: Default::default() };
        // An interrupted benchmark leaves its data behind.
        let _absent = fs::remove_dir_all(&etcd.dir);
        fs::create_dir(&etcd.dir).with_context(|| format!("create {}", etcd.dir.display()))?;
        etcd.create_certificate()?;
        (0..HOSTS.len()).try_for_each(|member| etcd.restart(member))?;
        Ok(etcd)
    }

    /// Creates a self-signed certificate that all members present and require.
    fn create_certificate(&self) -> Result<()> {
        let names: Vec<String> = self.hosts.cluster.hosts.values().map(|ip| format!("IP:{ip}")).collect();
        let mut openssl = Command::new("openssl");
        openssl.args(["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]);
        openssl.args(["-subj", "/CN=etcd", "-keyout", "peer.key", "-out", "peer.crt", "-addext"]);
        program::output(openssl.arg(format!("subjectAltName={}", names.join(","))).current_dir(&self.dir))
            .map(drop)
    }

    fn peer_url(&self, host: &str) -> Result<String> {
        Ok(format!("https://{}:{PEER_PORT}", self.hosts.address(host)?))
    }

    fn channel(&self, member: usize, method: &'static str) -> Result<Channel> {
        Channel::connect(&self.dir.join(socket_name(member)), method)
    }

    /// Returns the id of a member, and that of its leader.
    fn status(&self, member: usize) -> Result<(Option<u64>, Option<u64>)> {
        let number = |message: &[u8], field| match grpc::values(message, field).next()? {
            Field::Varint(number) => Some(number),
            Field::Bytes(_) => None,
        };
        let status = self.channel(member, "/etcdserverpb.Maintenance/Status")?.call(&[])?;
        let member_id = byte_strings(&status, 1).next().and_then(|header| number(header, 2));
        Ok((member_id, number(&status, 4)))
    }
}

impl System for Etcd<'_> {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn connect(&self, member: usize) -> Result<Box<dyn Client>> {
        Ok(Box::new(PutClient(self.channel(member, "/etcdserverpb.KV/Put")?)))
    }

    fn leader(&self) -> Result<Option<usize>> {
        let statuses = (0..HOSTS.len()).map(|member| self.status(member)).collect::<Result<Vec<_>>>()?;
        Ok(statuses
            .iter()
            .position(|(id, _)| id.is_some() && statuses.iter().all(|(_, leader)| leader == id)))
    }

    fn pid(&self, member: usize) -> Result<u32> {
        Ok(self.pids[member].load(Ordering::Relaxed))
    }

    fn restart(&self, member: usize) -> Result<()> {
        let (host, dir, socket) = (HOSTS[member], self.dir.display(), socket_name(member));
        let peers = HOSTS.iter().map(|host| Ok(format!("{host}={}", self.peer_url(host)?)));
        let (url, peers) = (self.peer_url(host)?, peers.collect::<Result<Vec<_>>>()?.join(","));
        // A session of its own, as a manager has: the scheduler may share the processors between sessions.
        let line = format!(
            "cd {dir}; rm -f {socket}; setsid etcd --name {host} --initial-cluster {peers} --logger zap --log-level error \
             --listen-peer-urls {url} --initial-advertise-peer-urls {url} \
             --listen-client-urls unix://{socket} --advertise-client-urls unix://{socket} \
             --peer-cert-file peer.crt --peer-key-file peer.key \
             --peer-client-cert-auth --peer-trusted-ca-file peer.crt >> {host}.log 2>&1 & echo $!"
        );
        let pid = self.hosts.sh(host, &line)?.trim().parse().context("read the process id of etcd")?;
        self.pids[member].store(pid, Ordering::Relaxed);
        Ok(())
    }

    fn keys(&self, member: usize) -> Result<HashSet<String>> {
        let all_keys = grpc::encode(&[b"\0", b"\0"]);
        let response = self.channel(member, "/etcdserverpb.KV/Range")?.call(&all_keys)?;
        let pairs = byte_strings(&response, 2).filter(|pair| byte_strings(pair, 5).eq([&VALUE[..]]));
        let keys = pairs.flat_map(|pair| byte_strings(pair, 1));
        Ok(keys.map(|key| String::from_utf8_lossy(key).into_owned()).collect())
    }
}

impl Client for PutClient {
    fn write(&mut self, key: &str) -> Result<()> {
        self.0.call(&grpc::encode(&[key.as_bytes(), &VALUE])).map(drop)
    }
}

/// Returns the file name of a member's Unix socket, for which etcd requires the form `host:port`.
fn socket_name(member: usize) -> String {
    format!("{}:2379", HOSTS[member])
}

fn byte_strings(message: &[u8], field: u64) -> impl Iterator<Item = &[u8]> {
    grpc::values(message, field).filter_map(|value| match value {
        Field::Bytes(bytes) => Some(bytes),
        Field::Varint(_) => None,
    })
}
