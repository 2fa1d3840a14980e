//! The failed requests of a service on all nodes, in words.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, ServiceId, Task, TaskId, Timestamp};
use problem::node_report::Reports;
use problem::node_report::requests::{FailingRequests, RequestFault};
use problem::{Severity, name_some};
use route::AuthServer;
use store::View;

use super::reached_maximum;
use crate::network::route::is_stopped;
use crate::replicas::Replicas;

const FAULTS_MAX: usize = 5;
/// The errors in the streaks of several nodes that are an outage. One node contributes at most half of them.
const STREAK_ERRORS: u64 = 8;
/// The nodes with a streak of unanswered requests that are an outage.
const UNANSWERED_STREAKS: usize = 3;

pub(super) struct Failures<'a> {
    pub replicas: Replicas<'a>,
    /// Not empty.
    pub reports: BTreeMap<NodeId, &'a FailingRequests>,
    /// The most frequent first.
    faults: Vec<(RequestFault, u64)>,
    /// Those that fail every request.
    tasks: Vec<&'a Task>,
}

impl<'a> Failures<'a> {
    pub fn all(view: &'a View, reports: &'a Reports) -> Vec<Self> {
        let mut services = BTreeMap::<ServiceId, BTreeMap<NodeId, &FailingRequests>>::new();
        for (node, report) in reports {
            for (service, failing) in &report.requests {
                if let Ok(service) = service.parse() {
                    services.entry(service).or_default().insert(*node, failing);
                }
            }
        }
        services
            .into_iter()
            .filter_map(|(id, reports)| Self::of(Replicas::of(view, view.service(id)?), reports))
            .collect()
    }

    /// Returns `None` if the versions that have failed run no more, or if there are only a few streaks.
    fn of(replicas: Replicas<'a>, mut reports: BTreeMap<NodeId, &'a FailingRequests>) -> Option<Self> {
        let versions: BTreeSet<u32> = replicas.live().flat_map(|task| [0, task.spec_version.0]).collect();
        reports.retain(|_, it| {
            let lacks_replicas = it.faults.iter().any(|(fault, _)| *fault == RequestFault::NoReplica);
            let is_current = replicas.service.is_updating() || !it.last_versions.is_disjoint(&versions);
            if is_stopped(replicas.service) { lacks_replicas } else { is_current && !lacks_replicas }
        });
        if !are_streaks_an_outage(&reports) {
            reports.retain(|_, it| !is_streak(it));
        }
        let mut sums = BTreeMap::<RequestFault, u64>::new();
        for (fault, count) in reports.values().flat_map(|it| &it.faults) {
            let sum = sums.entry(*fault).or_default();
            *sum = sum.saturating_add(*count);
        }
        let mut faults = Vec::from_iter(sums);
        faults.sort_by_key(|(_, count)| Reverse(*count));
        let named: BTreeSet<TaskId> =
            reports.values().flat_map(|it| &it.tasks).filter_map(|id| id.parse().ok()).collect();
        let tasks = replicas.live().filter(|task| named.contains(&task.id)).collect();
        (!reports.is_empty()).then_some(Self { replicas, reports, faults, tasks })
    }

    /// Returns the task whose log most probably shows the cause.
    pub fn example(&self) -> Option<&'a Task> {
        if matches!(self.main_fault(), Some(RequestFault::Authentication | RequestFault::RouteReply(_))) {
            return None;
        }
        let ready = self.replicas.live().filter(|task| task.is_ready());
        self.tasks.first().copied().or_else(|| ready.max_by_key(|task| task.spec_version))
    }

    pub fn since(&self) -> Timestamp {
        Timestamp(self.reports.values().map(|it| it.since).min().unwrap_or(0).saturating_mul(1_000_000))
    }

    pub fn severity(&self) -> Severity {
        let may_be_intended = matches!(
            self.main_fault(),
            Some(
                RequestFault::ClientError(_)
                    | RequestFault::NotFound
                    | RequestFault::RouteReply(_)
                    | RequestFault::NoReplica
            )
        );
        if self.is_outage() && !may_be_intended { Severity::Critical } else { Severity::Warning }
    }

    /// Returns `true` if most are responses of the application or of its route.
    pub fn are_responses(&self) -> bool {
        matches!(
            self.main_fault(),
            Some(
                RequestFault::Status(_)
                    | RequestFault::Grpc
                    | RequestFault::NotFound
                    | RequestFault::ClientError(_)
                    | RequestFault::RouteReply(_)
                    | RequestFault::Authentication
            )
        )
    }

    /// Returns `true` if most have found all replicas busy.
    pub fn are_rejections(&self) -> bool {
        matches!(self.main_fault(), Some(RequestFault::QueueFull | RequestFault::QueueTimeout))
    }

    pub fn cause(&self) -> String {
        let fault = self.main_fault().map_or_else(|| "replicas do not answer".to_owned(), describe);
        match reached_maximum(&self.replicas).filter(|_| self.are_rejections()) {
            Some(max) => format!("{fault}, and the autoscaler is at its maximum of {max}"),
            None if self.main_fault() == Some(RequestFault::Authentication) => {
                self.with_authentication_servers(fault)
            }
            None if self.is_partial() => {
                format!("{fault}, on {} of {} replicas", self.tasks.len(), self.replicas.live().count())
            }
            None => fault,
        }
    }

    pub fn evidence(&self) -> Vec<String> {
        let errors = self.faults.iter().map(|(_, count)| *count).fold(0, u64::saturating_add);
        let all = self.reports.values().map(|it| it.successes).fold(errors, u64::saturating_add);
        let mut facts =
            Vec::from_iter((errors > 0).then(|| format!("{errors} of the last {all} requests failed")));
        let faults = self
            .faults
            .iter()
            .take(FAULTS_MAX)
            .filter(|_| self.faults.len() > 1 || self.main_fault().is_none());
        facts.extend(faults.map(|(fault, count)| format!("{count}: {}", describe(*fault))));
        if self.is_unanswered() {
            facts.push("requests keep arriving, and no replica has begun a response".to_owned());
        }
        if self.is_partial() {
            facts.push(self.replicas.affected(&self.tasks));
        }
        let nodes = self.reports.keys().filter_map(|id| Some(self.replicas.view.node(*id)?.name()));
        facts.push(format!("observed by the proxy of {}", name_some(nodes)));
        facts
    }

    pub fn advice(&self) -> String {
        let step = match self.main_fault() {
            Some(RequestFault::QueueFull | RequestFault::QueueTimeout) => {
                let limit =
                    reached_maximum(&self.replicas).map_or("--replicas", |_| "the maximum of --autoscale");
                return format!("raise {limit}, or --max-concurrency if a replica can take more");
            }
            Some(RequestFault::NotHttp | RequestFault::Refused) => {
                "check that the program serves HTTP without TLS on the target port"
            }
            Some(RequestFault::NoReplica) => {
                return "scale it up; if it is stopped on purpose, silence this problem".to_owned();
            }
            Some(RequestFault::Authentication) => {
                return "check the log and the replicas of the authentication service".to_owned();
            }
            Some(RequestFault::NotFound) => "check whether its files or data are missing",
            Some(RequestFault::RouteReply(404)) => {
                return format!(
                    "check the hosts and options of its routes, or {}; if this is intended, silence this problem",
                    self.undo_change()
                );
            }
            Some(RequestFault::RouteReply(_)) => {
                return "check allow, deny, rate_limit and forward_auth of the route and its sets; if this is intended, \
                        silence this problem".to_owned();
            }
            Some(RequestFault::ClientError(_)) => &format!(
                "{}, or check its effect on paths, route options, files and credentials",
                self.undo_change()
            ),
            Some(RequestFault::Closed) => {
                "check whether its workers crash or reach --limit-pids, and that the target port serves HTTP without TLS"
            }
            Some(RequestFault::TimedOut) | None => {
                "check whether it waits for another service; a health check replaces a replica that hangs"
            }
            Some(RequestFault::Status(_) | RequestFault::Grpc) => &format!(
                "the errors come from the program, or from a service that it calls{}",
                self.stopped_services().unwrap_or_default()
            ),
        };
        format!("{step}; `drover service logs {}` has its whole log", self.replicas.name())
    }

    /// Advises the revision before the one under which the failures began.
    fn undo_change(&self) -> String {
        let revisions = self.replicas.view.revisions_of_service(self.replicas.service.id);
        let mut earlier = revisions.rev().filter(|it| it.at <= self.since()).skip(1);
        let name = self.replicas.name();
        match earlier.find(|it| it.state == model::RevisionState::Succeeded) {
            Some(it) => {
                format!("undo the change with `drover service rollback {name} --to {}`", it.id.number)
            }
            None => "roll back the change".to_owned(),
        }
    }

    /// Names the services of its stack that are scaled to 0, which makes no revision.
    fn stopped_services(&self) -> Option<String> {
        let stack = self.replicas.service.spec.stack()?;
        let stopped =
            self.replicas.view.services().filter(|it| it.spec.stack() == Some(stack) && is_stopped(it));
        let names: BTreeSet<&str> = stopped.map(|it| it.spec.name.as_str()).collect();
        (!names.is_empty()).then(|| format!(" (scaled to 0 in its stack: {})", name_some(names)))
    }

    /// Returns `true` if all are refused connections.
    pub fn are_refused_connections(&self) -> bool {
        !self.is_unanswered() && matches!(self.faults[..], [(RequestFault::Refused, _)])
    }

    fn with_authentication_servers(&self, fault: String) -> String {
        let mut names = BTreeSet::new();
        for route in route_resolution::routes(self.replicas.view, &self.replicas.service.spec).iter() {
            let bound = route.distinct_hosts().into_iter().map(|host| route.on_host(host));
            for route in bound.chain([route.clone()]) {
                names.extend(route.policy.auth_servers().map(server_name));
            }
        }
        if names.is_empty() {
            fault
        } else {
            format!("{fault} ({})", name_some(names.iter().map(ToString::to_string)))
        }
    }

    /// Errors from before a server froze are not the cause.
    fn main_fault(&self) -> Option<RequestFault> {
        let mut faults = self.faults.iter().map(|(fault, _)| *fault);
        faults.find(|fault| !(self.is_unanswered() && fault.is_answer()))
    }

    fn is_unanswered(&self) -> bool {
        self.reports.values().any(|it| it.is_unanswered || (is_streak(it) && self.faults.is_empty()))
    }

    fn is_outage(&self) -> bool {
        self.reports.values().any(|it| it.is_outage || is_streak(it))
    }

    fn is_partial(&self) -> bool {
        !self.is_outage() && (1..self.replicas.live().count()).contains(&self.tasks.len())
    }
}

/// Returns `true` if no recent request of a node has succeeded, and they are too few for its own decision.
fn is_streak(report: &FailingRequests) -> bool {
    report.successes == 0 && !report.is_outage && !report.is_unanswered && report.tasks.is_empty()
}

fn are_streaks_an_outage(reports: &BTreeMap<NodeId, &FailingRequests>) -> bool {
    let (mut errors, mut unanswered) = (0, 0);
    for streak in reports.values().filter(|it| is_streak(it)) {
        errors += streak.faults.iter().map(|it| it.1).fold(0, u64::saturating_add).min(STREAK_ERRORS / 2);
        unanswered += usize::from(streak.faults.is_empty());
    }
    errors >= STREAK_ERRORS || unanswered >= UNANSWERED_STREAKS
}

/// Of a URL, only the host is shown, since the rest may have credentials.
fn server_name(server: &AuthServer) -> String {
    match server {
        AuthServer::Service { name, .. } => name.clone(),
        AuthServer::External { url } => {
            let authority = url.split(['/', '?']).nth(2).unwrap_or_default();
            authority.rsplit('@').next().unwrap_or_default().to_owned()
        }
    }
}

fn describe(fault: RequestFault) -> String {
    let text = match fault {
        RequestFault::Status(status) => return format!("the application answers with status {status}"),
        RequestFault::ClientError(status) => {
            return format!("the application answers only with 4xx ({status}) after a change");
        }
        RequestFault::NotFound => "the application answers only with status 404",
        RequestFault::RouteReply(404) => "clients ask for a removed host, or the route refuses them (404)",
        RequestFault::RouteReply(status) => {
            return format!("the route refuses requests with status {status} after a change");
        }
        RequestFault::Authentication => "the authentication service fails or does not answer",
        RequestFault::NoReplica => "it is scaled to 0 (503)",
        RequestFault::Grpc => "the application answers with a gRPC error",
        RequestFault::NotHttp => "the response is not valid HTTP (502)",
        RequestFault::Closed => "replicas close or reset the connection without a response (502)",
        RequestFault::Refused => "replicas refuse connections (502)",
        RequestFault::TimedOut => "replicas do not answer in time (504)",
        RequestFault::QueueFull => "the queue is full (503)",
        RequestFault::QueueTimeout => "the wait in the queue times out (503)",
    };
    text.to_owned()
}
