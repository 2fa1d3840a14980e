//! Settings of a manager's consensus, and the ways to start it.

use std::path::PathBuf;
use std::time::Duration;

use identity::KeyStore;

use crate::InitialState;

/// The largest entry that can be proposed. With its headers, it fits the largest message that managers accept.
pub const ENTRY_BYTES_MAX: usize = crate::transport::MESSAGE_BYTES_MAX - (1 << 20);

/// The settings of one manager's consensus. Times apply to a LAN, and grow with the latency between managers.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory of the log, the snapshots and the data key.
    pub dir: PathBuf,
    /// The store that reads and writes the data key, which may be locked. Its file system is that of `dir`.
    pub key_store: KeyStore,
    /// The Raft id of this manager: never zero, and never reused within a cluster.
    pub raft_id: u64,
    pub node_id: String,
    /// The address at which other managers reach this one, as `host:port`.
    pub address: String,
    pub tick: Duration,
    /// The lower end of the randomized election timeout, in ticks.
    pub election_ticks: usize,
    /// The upper end (exclusive) of the randomized election timeout, in ticks.
    pub election_ticks_max: usize,
    /// The interval of a leader's heartbeats, in ticks.
    pub heartbeat_ticks: usize,
    /// The number of entries applied since the last snapshot that triggers the next one.
    pub snapshot_every: u64,
    /// The size of the log in memory that triggers a snapshot before `snapshot_every` is reached. The log must
    /// also have the size of the previous snapshot.
    pub snapshot_log_bytes: usize,
    /// The number of entries that compaction leaves before a snapshot, so that a slow follower needs no
    /// snapshot.
    pub keep_for_slow_followers: u64,
    /// The size up to which independent changes share an entry, and entries share a message.
    pub batch_bytes_max: usize,
    /// The largest snapshot that a manager accepts from its leader.
    pub snapshot_bytes_max: usize,
    /// The size of one segment of the write-ahead log. The next segment is preallocated.
    pub segment_bytes: usize,
    /// The total time limit of `propose`, elections included.
    pub propose_timeout: Duration,
    /// The time that a call waits for a leader before it reports that there is none.
    pub leader_timeout: Duration,
    /// The total time limit of `Start::Join`.
    pub join_timeout: Duration,
    /// The runtime that sends Raft messages, such as [`raft_runtime`](crate::raft_runtime()); by default the current one.
    pub raft_runtime: Option<tokio::runtime::Handle>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            dir: PathBuf::new(),
            key_store: KeyStore::default(),
            raft_id: 0,
            node_id: String::new(),
            address: String::new(),
            tick: Duration::from_millis(100),
            election_ticks: 10,
            // The range is narrow: since ticks are out of phase between hosts and each election is preceded
            // by a pre-vote, a split vote costs one more round, not an outage.
            election_ticks_max: 16,
            heartbeat_ticks: 1,
            snapshot_every: 10_000,
            snapshot_log_bytes: 16 << 20,
            keep_for_slow_followers: 500,
            batch_bytes_max: 1 << 20,
            snapshot_bytes_max: 1 << 30,
            segment_bytes: 4 << 20,
            propose_timeout: Duration::from_secs(20),
            leader_timeout: Duration::from_secs(5),
            join_timeout: Duration::from_secs(30),
            raft_runtime: None,
        }
    }
}

/// The way in which a manager's consensus starts.
#[derive(Debug, Clone)]
pub enum Start {
    /// Creates a cluster with this manager as its only member. The directory must be unused.
    Bootstrap,
    /// As `Bootstrap`, but the log begins after the state of a backup.
    Restore(InitialState),
    /// Joins a cluster through any of these managers.
    Join {
        /// The addresses of managers, as `host:port`.
        via: Vec<String>,
    },
    /// Restarts a member from its directory.
    Resume,
    /// Restarts from the directory as the only member, with every entry of the log. All other members are
    /// removed.
    ForceNewCluster,
}
