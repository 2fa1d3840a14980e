//! The visitors of an application, who load its page and write to its stores through all hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use super::cluster::{Cluster, DnsRecords};
use super::project::{Project, Stack};
use super::violation::Violation;

/// Short enough to notice the restart of a replica. Unoptimized proxies need much CPU time for a higher rate.
pub const INTERVAL: Duration = Duration::from_millis(300);
/// Half the time that the stand-in needs for its expensive page.
const SPIKE_INTERVAL: Duration = Duration::from_millis(100);
/// A slow response is no lost request: the machine may be busy, and a backup pauses the writers.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The time after a command within which all hosts and replicas have to answer.
const PROPAGATION_MAX: Duration = Duration::from_secs(30);

/// The data of the database, of the web servers, or of the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Store {
    Rows,
    Uploads,
    Keys,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    pub store: Store,
    pub id: u32,
}

/// A request, which writes an item or loads the page.
pub struct Visit {
    pub time: Instant,
    pub item: Option<Item>,
    pub error: Option<String>,
}

/// Returns the longest time in which all of these visits have failed.
pub fn longest_gap(visits: &[&Visit]) -> Option<Duration> {
    let gaps = visits.split(|visit| visit.error.is_none());
    gaps.filter_map(|gap| Some(gap.last()?.time - gap.first()?.time)).max()
}

/// The files and the data that a replica sees, as lines of `name: value`.
pub struct ReplicaState(String);

#[derive(Clone)]
pub struct Visitors {
    dns_records: DnsRecords,
    port: u16,
    domain: String,
    stores: Vec<Store>,
    request_count: u32,
}

impl Store {
    pub fn all_of(project: &Project) -> Vec<Self> {
        let stores = [
            project.database.map(|_| Self::Rows),
            project.uploads.map(|_| Self::Uploads),
            project.has_cache.then_some(Self::Keys),
        ];
        stores.into_iter().flatten().collect()
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Rows => "rows",
            Self::Uploads => "uploads",
            Self::Keys => "keys",
        }
    }
}

impl ReplicaState {
    pub fn field(&self, name: &str) -> &str {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    /// Returns the files in a list that have a number as their name.
    pub fn numbers(&self, field: &str) -> BTreeSet<u32> {
        self.field(field).split(' ').filter_map(|file| file.parse().ok()).collect()
    }

    pub fn items(&self, field: &str, store: Store) -> BTreeSet<Item> {
        self.numbers(field).into_iter().map(|id| Item { store, id }).collect()
    }
}

impl Visitors {
    pub fn new(cluster: &Cluster, project: &Project, stack: &Stack) -> Self {
        Self {
            dns_records: cluster.dns_records.clone(),
            port: if project.has_route { 80 } else { stack.port },
            domain: format!("{}.test", stack.name),
            stores: Store::all_of(project),
            request_count: 0,
        }
    }

    /// Sends requests while an action runs, and returns its result with them.
    pub fn during<T: Send>(&mut self, action: impl FnOnce() -> T + Send) -> (T, Vec<Visit>) {
        thread::scope(|scope| {
            let action = scope.spawn(action);
            let mut visits = Vec::new();
            while !action.is_finished() {
                visits.push(self.visit());
                thread::sleep(INTERVAL);
            }
            (action.join().unwrap(), visits)
        })
    }

    /// Requests the expensive page while an action runs, whether or not the earlier requests have ended.
    pub fn during_spike<T: Send>(mut self, action: impl FnOnce() -> T + Send) -> T {
        thread::scope(|scope| {
            let action = scope.spawn(action);
            while !action.is_finished() {
                let mut visitor = self.clone();
                self.request_count += 1;
                scope.spawn(move || visitor.send("GET /report"));
                thread::sleep(SPIKE_INTERVAL);
            }
            action.join().unwrap()
        })
    }

    /// Sends requests until each kind has succeeded through each host, without an error in between.
    pub fn until_served(&mut self) -> Result<Vec<Visit>, Violation> {
        let started = Instant::now();
        let round = self.dns_records.addresses().len() * (self.stores.len() + 1);
        let mut visits: Vec<Visit> = Vec::new();
        while visits.iter().rev().take_while(|visit| visit.error.is_none()).count() < round {
            let visit = self.visit();
            if let Some(error) = &visit.error {
                if started.elapsed() > PROPAGATION_MAX {
                    return Err(Violation::NotServed(error.clone()));
                }
                thread::sleep(INTERVAL);
            }
            visits.push(visit);
        }
        Ok(visits)
    }

    /// Waits until a server serves the page, as a team does before it creates the DNS record.
    pub fn wait_for_page(mut self, address: Ipv4Addr) -> Result<(), Violation> {
        self.dns_records = DnsRecords::default();
        self.dns_records.insert(address);
        self.stores.clear();
        self.until_served().map(drop)
    }

    /// Asks through all hosts until a number of replicas have answered, and returns the first answer of each.
    pub fn read_replicas(&mut self, count: usize) -> Result<Vec<ReplicaState>, Violation> {
        let started = Instant::now();
        let mut states = BTreeMap::new();
        while started.elapsed() < PROPAGATION_MAX {
            for _ in 0..self.dns_records.addresses().len().max(count) {
                let state = ReplicaState(self.send("GET /state").map_err(Violation::NotServed)?);
                states.entry(state.field("replica").to_owned()).or_insert(state);
            }
            if states.len() >= count {
                return Ok(states.into_values().collect());
            }
            thread::sleep(INTERVAL);
        }
        Err(Violation::MissingReplicas { expected: count, serving: states.len() })
    }

    /// Returns the items of one store, which may answer while the others do not.
    pub fn read_store(&mut self, store: Store) -> Result<ReplicaState, String> {
        self.send(&format!("GET /{}", store.name())).map(ReplicaState)
    }

    fn visit(&mut self) -> Visit {
        let id = self.request_count;
        let kind = id as usize / self.dns_records.addresses().len() % (self.stores.len() + 1);
        let item = self.stores.get(kind).map(|&store| Item { store, id });
        let request = item.map_or("GET /".to_owned(), |item| format!("POST /{}/{id}", item.store.name()));
        Visit { time: Instant::now(), item, error: self.send(&request).err() }
    }

    /// Sends a request to the next host, and returns the body of a successful response.
    fn send(&mut self, request: &str) -> Result<String, String> {
        let addresses = self.dns_records.addresses();
        let address = SocketAddr::from((addresses[self.request_count as usize % addresses.len()], self.port));
        self.request_count += 1;
        let headers = format!("Host: {}\r\nConnection: close\r\nContent-Length: 0", self.domain);
        let response = TcpStream::connect_timeout(&address, TIMEOUT).and_then(|mut stream| {
            stream.set_read_timeout(Some(TIMEOUT))?;
            stream.write_all(format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes())?;
            io::read_to_string(stream)
        });
        let response = response.map_err(|error| format!("{request} at {address}: {error}"))?;
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        match head.split(' ').nth(1) {
            Some("200") => Ok(body.to_owned()),
            status => {
                Err(format!("{request} at {address}: {} {}", status.unwrap_or("no response"), body.trim()))
            }
        }
    }
}
