//! The failed requests of a service on all nodes, in words.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, ServiceId, Task, TaskId, Timestamp};
use problem::node_report::Reports;
use problem::node_report::requests::RequestFault::{self, *};
use problem::node_report::requests::{FailingRequests, sum_faults};
use problem::{Severity, name_some};
use store::View;

use super::reached_maximum;
use crate::network::route::is_stopped;
use crate::replicas::Replicas;

const FAULTS_MAX: usize = 5;

pub(super) struct Failures<'a> {
    pub replicas: Replicas<'a>,
    /// Not empty.
    pub reports: BTreeMap<NodeId, &'a FailingRequests>,
    /// The most frequent first. There are none if no replica answers.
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

    /// Returns `None` if the versions that have failed run no more.
    fn of(replicas: Replicas<'a>, mut reports: BTreeMap<NodeId, &'a FailingRequests>) -> Option<Self> {
        let versions: BTreeSet<u32> = replicas.live().flat_map(|task| [0, task.spec_version.0]).collect();
        let has_ready_replica = replicas.live().any(Task::is_ready);
        reports.retain(|_, it| {
            let lacks_replicas = it.faults.iter().any(|(fault, _)| *fault == NoReplica);
            let is_current = replicas.service.is_updating() || !it.last_versions.is_disjoint(&versions);
            if lacks_replicas { !has_ready_replica } else { is_current && !is_stopped(replicas.service) }
        });
        let faults = sum_faults(reports.values().flat_map(|it| &it.faults));
        let named: BTreeSet<TaskId> =
            reports.values().flat_map(|it| &it.tasks).filter_map(|id| id.parse().ok()).collect();
        let tasks = replicas.live().filter(|task| named.contains(&task.id)).collect();
        (!reports.is_empty()).then_some(Self { replicas, reports, faults, tasks })
    }

    /// Returns the task whose log most probably shows the cause.
    pub fn example(&self) -> Option<&'a Task> {
        if matches!(self.main_fault(), Some(Authentication | RouteReply(_))) {
            return None;
        }
        let ready = self.replicas.live().filter(|task| task.is_ready());
        self.tasks.first().copied().or_else(|| ready.max_by_key(|task| task.spec_version))
    }

    pub fn since(&self) -> Timestamp {
        Timestamp(self.reports.values().map(|it| it.since).min().unwrap_or(0).saturating_mul(1_000_000))
    }

    pub fn severity(&self) -> Severity {
        let may_be_intended = matches!(self.main_fault(), Some(ClientError(400..499) | RouteReply(400..)))
            || is_stopped(self.replicas.service);
        if self.is_outage() && !may_be_intended { Severity::Critical } else { Severity::Warning }
    }

    /// Returns `true` if most are responses of the application or of its route.
    pub fn are_responses(&self) -> bool {
        matches!(
            self.main_fault(),
            Some(Status(_) | Grpc | ClientError(..499) | RouteReply(_) | Authentication)
        )
    }

    /// Returns `true` if most have found all replicas busy.
    pub fn are_rejections(&self) -> bool {
        matches!(self.main_fault(), Some(QueueFull | QueueTimeout))
    }

    pub fn cause(&self) -> String {
        let (fault, count) = (describe(self.main_fault()), self.replicas.live().count());
        match reached_maximum(&self.replicas).filter(|_| self.are_rejections()) {
            Some(max) => format!("{fault}, and the autoscaler is at its maximum of {max}"),
            None if self.is_partial() => format!("{fault}, on {} of {count} replicas", self.tasks.len()),
            None => fault,
        }
    }

    pub fn evidence(&self) -> Vec<String> {
        let errors = self.reports.values().map(|it| it.errors()).fold(0, u64::saturating_add);
        let all = self.reports.values().map(|it| it.successes).fold(errors, u64::saturating_add);
        let mut facts = vec![match errors {
            0 if !self.is_partial() => {
                "requests keep arriving, and no replica has begun a response".to_owned()
            }
            _ => format!("{errors} of the last {all} requests failed"),
        }];
        let faults = self.faults.iter().take(FAULTS_MAX).filter(|_| self.faults.len() > 1);
        facts.extend(faults.map(|(fault, count)| format!("{count}: {}", describe(Some(*fault)))));
        facts.extend(self.is_partial().then(|| self.replicas.affected(&self.tasks)));
        facts.extend(self.stopped_services());
        let nodes = self.reports.keys().filter_map(|id| Some(self.replicas.view.node(*id)?.name()));
        facts.push(format!("observed by the proxy of {}", name_some(nodes)));
        facts
    }

    pub fn advice(&self) -> String {
        let step = match self.main_fault() {
            Some(QueueFull | QueueTimeout) if reached_maximum(&self.replicas).is_some() => {
                "raise the maximum of --autoscale, or --max-concurrency if a replica can take more"
            }
            Some(QueueFull | QueueTimeout) => {
                "raise --replicas, or --max-concurrency if a replica can take more"
            }
            Some(NotHttp | Refused) => "check that the program serves HTTP without TLS on the target port",
            Some(NoReplica) if is_stopped(self.replicas.service) => {
                "scale it up; if it is stopped on purpose, silence this problem"
            }
            Some(NoReplica) => {
                &format!("`drover service why {}` says what its replicas wait for", self.replicas.name())
            }
            Some(Authentication) => "check the log and the replicas of the service that forward_auth names",
            Some(RouteReply(..400)) => {
                "name the addresses of that proxy in --trusted-proxies (docs/repair/requests.md)"
            }
            Some(RouteReply(404)) => {
                "check the hosts and options of its routes; if this is intended, silence this problem"
            }
            Some(RouteReply(_)) => {
                "check allow, deny, rate_limit and forward_auth of the route, and behind a load balancer \
                 --trusted-proxies; if this is intended, silence this problem"
            }
            Some(ClientError(..400)) => "let the program trust X-Forwarded-Proto (docs/repair/requests.md)",
            Some(ClientError(400)) => {
                "check that the program accepts the host name, and expects no TLS on the target port"
            }
            Some(ClientError(..499)) => {
                "check the paths of its routes, its files, and the origins that it accepts"
            }
            Some(Closed) => {
                "check its log for workers that crash, and that the target port serves HTTP without TLS"
            }
            Some(TimedOut | ClientError(_)) | None => {
                "check whether it waits for another service; a health check replaces a replica that hangs"
            }
            Some(Status(_) | Grpc) => "the errors come from the program, or from a service that it calls",
        };
        match self.example() {
            Some(_) => format!("{step}; `drover service logs {}` has its whole log", self.replicas.name()),
            None => step.to_owned(),
        }
    }

    /// Names the services of its stack that are scaled to 0, which makes no revision.
    fn stopped_services(&self) -> Option<String> {
        let Replicas { view, service, .. } = self.replicas;
        let stopped =
            view.services_of_stack(service.spec.stack()?).filter(|it| it.id != service.id && is_stopped(it));
        let names = name_some(stopped.map(|it| &it.spec.name));
        (!names.is_empty()).then(|| format!("scaled to 0 in its stack: {names}"))
    }

    fn main_fault(&self) -> Option<RequestFault> {
        self.faults.first().map(|(fault, _)| *fault)
    }

    fn is_outage(&self) -> bool {
        self.reports.values().any(|it| it.is_outage)
    }

    fn is_partial(&self) -> bool {
        !self.is_outage() && (1..self.replicas.live().count()).contains(&self.tasks.len())
    }
}

fn describe(fault: Option<RequestFault>) -> String {
    let text = match fault {
        Some(Status(status)) => &format!("the application answers with status {status}"),
        Some(ClientError(499)) => "clients give up before the response (499)",
        Some(ClientError(..400)) => "the application redirects them to the same URL, in a loop",
        Some(ClientError(status)) => &format!("the application refuses them with status {status}"),
        Some(RouteReply(..400)) => {
            "they are redirected to HTTPS in a loop, since TLS ends at a proxy that is not trusted"
        }
        Some(RouteReply(404)) => "clients ask for a removed host, or the route refuses them (404)",
        Some(RouteReply(status)) => &format!("the route refuses them with status {status}"),
        Some(Authentication) => "the authentication service fails or does not answer",
        Some(NoReplica) => "no replica is ready (503)",
        Some(Grpc) => "the application answers with a gRPC error",
        Some(NotHttp) => "the response is not valid HTTP (502)",
        Some(Closed) => "replicas close or reset the connection without a response (502)",
        Some(Refused) => "replicas refuse connections (502)",
        Some(TimedOut) => "replicas do not answer in time (504)",
        Some(QueueFull) => "the queue is full (503)",
        Some(QueueTimeout) => "the wait in the queue times out (503)",
        None => "replicas do not answer",
    };
    text.to_owned()
}
