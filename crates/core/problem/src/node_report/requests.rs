//! Observations of the HTTP requests that the proxy of a node forwards.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The reason for which a request has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RequestFault {
    /// The application has answered with this status.
    Status(u16),
    /// The application has answered with a gRPC status that corresponds to 5xx.
    Grpc,
    NotHttp,
    Closed,
    Refused,
    TimedOut,
    QueueFull,
    QueueTimeout,
    /// The application has answered with this 4xx status, or with a redirect to the same URL. 499 stands for a client that
    /// had given up.
    ClientError(u16),
    /// An option of the route has refused the request with this status. 404 also stands for a removed host, and 308
    /// for a redirect to HTTPS that the client has followed already.
    RouteReply(u16),
    /// The authentication server of the route has failed, or has not answered.
    Authentication,
    /// The service has no replica.
    NoReplica,
}

impl RequestFault {
    /// Returns `true` for a 4xx, unless it asks for credentials or for a pause, or the client has left.
    pub fn is_refusal(self) -> bool {
        matches!(self, Self::ClientError(status @ 400..499) | Self::RouteReply(status @ 400..499) if status != 401 && status != 429)
    }

    /// Returns `true` if a replica has reacted to the request.
    pub fn is_answer(self) -> bool {
        !matches!(self, Self::TimedOut | Self::QueueFull | Self::QueueTimeout | Self::NoReplica)
    }
}

/// Adds up the counts of each fault. The most frequent comes first.
pub fn sum_faults<'a>(faults: impl Iterator<Item = &'a (RequestFault, u64)>) -> Vec<(RequestFault, u64)> {
    let mut sums = BTreeMap::<RequestFault, u64>::new();
    for (fault, count) in faults {
        let sum = sums.entry(*fault).or_default();
        *sum = sum.saturating_add(*count);
    }
    let mut sums = Vec::from_iter(sums);
    sums.sort_by_key(|(_, count)| Reverse(*count));
    sums
}

/// What has become of the requests to a service between two readings of the proxy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestOutcomes {
    /// Set if a request has arrived while the service had a replica.
    pub has_arrivals: bool,
    /// Set if a request has ended in a way that says nothing about the replicas.
    pub has_ignored: bool,
    /// Set if a response had a status below 400.
    pub has_served: bool,
    /// The [refusals](RequestFault::is_refusal) for a path that was refused just before. Scanners ask for each path once.
    pub repeated_refusals: u64,
    /// The answers that are no errors by themselves: the successes with 4xx, and the refusals of route options.
    pub refusals: Vec<(RequestFault, u64)>,
    /// The requests that were refused while the service had no replica.
    pub without_replica: u64,
    pub successes: u64,
    pub faults: Vec<(RequestFault, u64)>,
    /// The consecutive failed attempts of the replicas that have any, by the ids of tasks.
    pub consecutive_failures: BTreeMap<String, u32>,
    /// The versions of the replicas.
    pub versions: BTreeSet<u32>,
    /// The versions of the replicas that have answered with an error, or whose last attempt has failed.
    pub failed_versions: BTreeSet<u32>,
}

impl RequestOutcomes {
    /// Returns the number of failed requests.
    pub fn errors(&self) -> u64 {
        self.faults.iter().map(|(_, count)| count).sum()
    }
}

/// The latest requests to a service whose requests fail.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FailingRequests {
    /// The first failure, in milliseconds since 1970-01-01 UTC.
    pub since: i64,
    pub successes: u64,
    pub faults: Vec<(RequestFault, u64)>,
    /// Set if requests keep arriving, and no replica answers.
    pub is_unanswered: bool,
    /// Set if most requests fail.
    pub is_outage: bool,
    /// The ids of tasks that fail every request.
    pub tasks: BTreeSet<String>,
    /// The versions of the replicas at the first failure; 0 is an unknown one.
    pub first_versions: BTreeSet<u32>,
    /// The versions to which the last failure is attributed.
    pub last_versions: BTreeSet<u32>,
}

impl FailingRequests {
    /// Returns the number of failed requests.
    pub fn errors(&self) -> u64 {
        self.faults.iter().map(|(_, count)| *count).fold(0, u64::saturating_add)
    }

    /// Attributes the failures to the failed versions of a reading, if it has any.
    pub fn attribute(&mut self, versions: &BTreeSet<u32>) {
        if !versions.is_empty() {
            self.last_versions.clone_from(versions);
        }
    }
}

/// The latest requests to a service whose responses take far longer than before. Rates are per second, on one node.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SlowRequests {
    /// The first slow interval, in milliseconds since 1970-01-01 UTC.
    pub since: i64,
    /// The duration that most requests exceed now.
    pub seconds: f64,
    /// The duration that the fast requests did not exceed before.
    pub usual_seconds: f64,
    pub arrival_rate: f64,
    pub usual_rate: f64,
    /// The highest recent rate of successful responses of one replica.
    pub replica_capacity: f64,
    /// Set if each replica got clearly more requests when the slowdown began.
    pub has_load_risen: bool,
    /// Set if each replica serves clearly more requests than before.
    pub has_throughput_risen: bool,
    /// The number of replicas before the slowdown, and at its start.
    pub usual_replicas: u64,
    pub first_replicas: u64,
}
