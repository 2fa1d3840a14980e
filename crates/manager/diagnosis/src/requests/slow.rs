//! Requests that are far slower than before: what has changed, and whether more replicas help.

use std::collections::BTreeMap;
use std::time::Duration;

use engine_json::extension::INTERVAL_SECONDS;
use model::{NodeId, Service, Task, Timestamp};
use problem::node_report::requests::SlowRequests;
use problem::{Command, Detected, Kind, Object, Remedy, Severity};

use super::{concerns, reached_maximum};
use crate::capacity::placement_limit;
use crate::replicas::Replicas;
use crate::{Input, change, rollback};

/// The capacity beyond the measured load, with which the queues shrink.
const HEADROOM: f64 = 1.25;
/// One advice multiplies the replicas by at most this, since the capacity is an estimate.
const GROWTH_MAX: u64 = 10;

/// The reports of all nodes on a service.
struct Slowdown<'a> {
    replicas: Replicas<'a>,
    total: SlowRequests,
    reporters: Vec<NodeId>,
    /// The service, or one behind it, whose replicas leave connections waiting.
    bottleneck: Option<&'a Service>,
}

/// Adds a problem for each slow service. Overload replaces the problems that it causes.
pub(super) fn merge(input: &Input<'_>, found: &mut Vec<Detected>) {
    for slowdown in Slowdown::all(input) {
        let (id, mut detected) = (slowdown.replicas.service.id.to_string(), slowdown.problem(input.now));
        let is_symptom = |it: &Detected| {
            (it.problem.is(Kind::RequestsFailing) || it.problem.is(Kind::Overloaded))
                && concerns(&it.problem, &id)
        };
        if slowdown.is_overload() {
            for Detected { problem: symptom, .. } in found.extract_if(.., |it| is_symptom(it)) {
                detected.problem.severity = detected.problem.severity.min(symptom.severity);
                detected.problem.evidence.push(symptom.cause);
            }
        } else if found.iter().any(is_symptom) {
            continue;
        }
        found.push(detected);
    }
}

/// Returns the service, or else one of its stack, that has a replica with an accept queue.
fn bottleneck<'a>(input: &Input<'a>, service: &'a Service) -> Option<&'a Service> {
    let has_queue = |task: &Task| {
        let sockets =
            task.node.and_then(|node| input.reports.get(&node)?.tasks.sockets.get(&task.id.to_string()));
        task.is_live() && sockets.is_some_and(|it| it.has_accept_queue)
    };
    let of_stack = service.spec.stack().into_iter().flat_map(|stack| input.view.services_of_stack(stack));
    let mut candidates = [service].into_iter().chain(of_stack.map(|it| &**it));
    candidates.find(|it| input.view.tasks_of_service(it.id).any(|task| has_queue(task)))
}

impl<'a> Slowdown<'a> {
    fn all(input: &Input<'a>) -> Vec<Self> {
        let mut all = BTreeMap::<&str, Self>::new();
        for (node, report) in input.reports {
            for (name, slow) in &report.slow_requests {
                let Some(service) = input.view.service_by_name(name) else { continue };
                match all.get_mut(name.as_str()) {
                    Some(known) => known.add(*node, slow),
                    None => {
                        let replicas = Replicas::of(input.view, service);
                        let bottleneck = bottleneck(input, service);
                        all.insert(name, Self { replicas, total: *slow, reporters: vec![*node], bottleneck });
                    }
                }
            }
        }
        all.into_values().filter(|it| it.replicas.live().next().is_some()).collect()
    }

    /// Each node sees its share of the requests to all replicas.
    fn add(&mut self, node: NodeId, other: &SlowRequests) {
        let total = &mut self.total;
        total.since = total.since.min(other.since);
        total.seconds = total.seconds.max(other.seconds);
        total.arrival_rate += other.arrival_rate;
        total.usual_rate += other.usual_rate;
        total.has_throughput_risen |= other.has_throughput_risen;
        total.replica_capacity += other.replica_capacity;
        total.has_load_risen |= other.has_load_risen;
        self.reporters.push(node);
    }

    /// A fixed number of clients cannot raise the rate beyond the capacity. Their load shows only in a queue.
    fn is_overload(&self) -> bool {
        self.total.has_load_risen || (self.total.has_throughput_risen && self.bottleneck.is_some())
    }

    fn problem(&self, now: Timestamp) -> Detected {
        let SlowRequests { seconds, usual_seconds, arrival_rate, usual_rate, replica_capacity, .. } =
            self.total;
        let SlowRequests { usual_replicas, first_replicas, .. } = self.total;
        // The slowdown is dated to the start of its first interval.
        let since = self.since().plus(Duration::from_secs(INTERVAL_SECONDS));
        let mut changes = Vec::from_iter(change::before(&self.replicas, since));
        let (kind, remedy) = if self.is_overload() {
            changes.push(if first_replicas < usual_replicas {
                format!("{first_replicas} replicas serve instead of {usual_replicas}")
            } else {
                "the load has risen".to_owned()
            });
            (Kind::Overloaded, self.scaling(now))
        } else if change::recent_revision(self.replicas.view, self.replicas.service, since).is_some() {
            (Kind::RequestsSlow, rollback::remedy(&self.replicas, "deploy a fix"))
        } else {
            let text = "its replicas serve no more requests than before, so check the services that it calls, and its \
                        nodes in `drover top`";
            (Kind::RequestsSlow, Remedy::advice(text))
        };
        let change =
            if changes.is_empty() { String::new() } else { format!(" since {}", changes.join(", and ")) };
        let cause = format!(
            "requests are slow{change}: most take over {seconds} s, instead of up to {usual_seconds} s"
        );
        let rates = format!("{arrival_rate:.1} requests arrive per second, and {usual_rate:.1} did before");
        let capacity = format!("a replica has served up to {replica_capacity:.1} per second");
        let queue = self.bottleneck.map(|it| format!("connections wait until {} accepts them", it.spec.name));
        self.replicas
            .problem(kind, Severity::Warning, cause, remedy)
            .since(self.since())
            .evidence([rates, capacity])
            .evidence(queue)
            .related(self.bottleneck.filter(|it| it.id != self.replicas.service.id).map(Object::service))
            .reported_by(self.reporters.iter().copied())
    }

    fn since(&self) -> Timestamp {
        Timestamp(self.total.since.saturating_mul(1_000_000))
    }

    /// Returns the command that adds the replicas for the measured load, or what prevents that.
    fn scaling(&self, now: Timestamp) -> Remedy {
        let (view, service) = (self.replicas.view, self.bottleneck.unwrap_or(self.replicas.service));
        let (replicas, name) = (Replicas::of(view, service), &service.spec.name);
        let Some(present) = service.spec.replicas() else {
            return Remedy::advice(
                "a global service has one replica on each node: add nodes, or more workers to a replica",
            );
        };
        let mut capacity = self.total.replica_capacity;
        if service.id != self.replicas.service.id {
            let dependencies = &self.replicas.service.spec.labels.extensions().dependencies;
            if !dependencies.iter().any(|dependency| dependency.service == *name) {
                return Remedy::advice(format!("if it passes its requests on to {name}, scale that service"));
            }
            // The proxies have measured the replicas in front of it.
            let first_count =
                replicas.live().filter(|task| task.meta.created_at <= self.since()).count().max(1);
            capacity *= self.total.first_replicas as f64 / first_count as f64;
        }
        let measured = (self.total.arrival_rate * HEADROOM / capacity).ceil() as u64;
        let needed = measured.min(present.saturating_mul(GROWTH_MAX));
        if needed <= present {
            return Remedy::advice(format!(
                "{present} replicas of {name} are enough for this load. Unless they have just started, more do not help: check the \
                 services that it calls, such as its database, and its nodes in `drover top`"
            ));
        }
        let need = format!("the load needs {needed} replicas of {name}");
        if service.spec.autoscale_bounds().is_some() {
            return Remedy::advice(match reached_maximum(&replicas) {
                Some(max) => format!("{need}: raise the maximum of --autoscale, which is {max}"),
                None => format!("{need}: unless the autoscaler adds them, lower its target"),
            });
        }
        let limit = placement_limit(view, service, needed, now);
        let (fitting, reason) = limit.map_or((needed, String::new()), |it| (it.replicas, it.reason));
        let text = if fitting < needed {
            format!("{need}, and the cluster has room for {fitting}: {reason}")
        } else {
            need
        };
        let command = Command::Scale { service: name.to_owned(), replicas: fitting };
        if fitting > present { Remedy::advice(text).command(command) } else { Remedy::advice(text) }
    }
}

#[cfg(test)]
mod tests {
    use problem::Problem;
    use problem::node_report::requests::FailingRequests;
    use problem::node_report::task::Sockets;
    use problem::node_report::{NodeReport, Reports};
    use testkit::notation::{NOW, parse};

    use super::*;

    const SPIKE: SlowRequests = SlowRequests {
        since: 0,
        seconds: 10.0,
        usual_seconds: 1.0,
        arrival_rate: 3.0,
        usual_rate: 1.0,
        has_throughput_risen: true,
        replica_capacity: 1.5,
        has_load_risen: true,
        usual_replicas: 1,
        first_replicas: 1,
    };

    /// Returns the problems of `web`, about which all nodes make the same report.
    fn problems(cluster: &str, slow: SlowRequests, failing: Option<FailingRequests>) -> Vec<Problem> {
        let view = parse(cluster);
        let id = view.service_by_name("web").unwrap().id.to_string();
        let requests = failing.map(|failing| (id, failing)).into_iter().collect();
        let report = NodeReport {
            slow_requests: [("web".to_owned(), slow)].into(),
            requests,
            ..NodeReport::default()
        };
        let reports: Reports = view.nodes().map(|node| (node.id, report.clone())).collect();
        let found = crate::problems(&view, &reports, NOW).into_iter().map(|detected| detected.problem);
        found.filter(|problem| problem.kind.starts_with("requests") || problem.is(Kind::Overloaded)).collect()
    }

    #[test]
    fn scaling_is_advised_only_if_it_helps_and_is_safe() {
        let steady = SlowRequests { has_load_risen: false, ..SPIKE };
        for (cluster, slow, command, text) in [
            ("node a | web x1 : 1→a running", SPIKE, Some("web=3"), "needs 3 replicas"),
            ("node a | node b | web x1 : 1→a running", SPIKE, Some("web=3"), "needs 3 replicas"),
            ("node a cpu=2 | web x1 cpu=1 : 1→a running", SPIKE, Some("web=2"), "has room for 2"),
            ("node a cpu=1 | web x1 cpu=1 : 1→a running", SPIKE, None, "has room for 1"),
            ("node a | web x3 : 1→a running, 2→a running, 3→a running", SPIKE, None, "more do not help"),
            ("node a | web x1 : 1→a running", steady, None, "no more requests than before"),
            ("node a | web x1 drover.autoscale=1..2 : 1→a running", SPIKE, None, "autoscaler"),
            ("node a | web x1 volume=data : 1→a running exclusive=/data", SPIKE, None, "needs 3 replicas"),
        ] {
            let found = problems(cluster, slow, None);

            let [Problem { remedy, .. }] = &found[..] else { panic!("{cluster}: {found:?}") };
            assert_eq!(remedy.command, command.map(|it| format!("drover service scale {it}")), "{cluster}");
            assert!(remedy.text.contains(text), "{cluster}: {}", remedy.text);
        }
    }

    #[test]
    fn service_whose_connections_wait_is_scaled_also_behind_a_proxy() {
        let view = parse(
            "node a | web x1 stack=s after=app : 1→a running | app x1 stack=s : 1→a running \
             | cache x1 stack=s : 1→a running | other x1 : 1→a running",
        );
        for (queued, has_load_risen, has_throughput_risen, expected) in [
            ("app", true, true, Some("app=3")),
            ("app web", true, true, Some("web=3")),
            ("app", false, true, Some("app=3")),
            ("app", false, false, None),
            ("cache", true, true, None),
            ("other", false, true, None),
        ] {
            let mut report = NodeReport::default();
            report
                .slow_requests
                .insert("web".to_owned(), SlowRequests { has_load_risen, has_throughput_risen, ..SPIKE });
            for name in queued.split(' ') {
                let task = view.tasks_of_service(view.service_by_name(name).unwrap().id).next().unwrap();
                let sockets = Sockets { has_accept_queue: true, ..Sockets::default() };
                report.tasks.sockets.insert(task.id.to_string(), sockets);
            }
            let reports: Reports = view.nodes().map(|node| (node.id, report.clone())).collect();

            let found = crate::problems(&view, &reports, NOW);

            let command = found.into_iter().find_map(|detected| detected.problem.remedy.command);
            assert_eq!(command, expected.map(|it| format!("drover service scale {it}")), "{queued}");
        }
    }

    #[test]
    fn overload_replaces_the_failures_that_it_causes() {
        for (has_load_risen, expected) in [(true, Kind::Overloaded), (false, Kind::RequestsFailing)] {
            let failing = FailingRequests {
                is_unanswered: true,
                is_outage: true,
                last_versions: [0].into(),
                ..Default::default()
            };

            let found = problems(
                "node a | web x1 : 1→a running",
                SlowRequests { has_load_risen, ..SPIKE },
                Some(failing),
            );

            assert!(found.len() == 1 && found[0].is(expected), "{found:?}");
            assert_eq!(found[0].severity, Severity::Critical);
        }
    }
}
