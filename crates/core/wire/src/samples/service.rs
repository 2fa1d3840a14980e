//! Random services.

use super::*;

pub(super) fn host_ips(seed: u16) -> Vec<IpAddr> {
    [IpAddr::from([127, 0, 0, 1]), IpAddr::from([seed; 8])][..usize::from(seed % 3)].to_vec()
}

pub(super) fn port() -> BoxedStrategy<PortSpec> {
    let protocol = select(vec![Protocol::Tcp, Protocol::Udp, Protocol::Sctp]);
    let mode = select(vec![PublishMode::Ingress, PublishMode::Host]);
    (text(), protocol, any::<u16>(), any::<u16>(), mode)
        .prop_map(|(name, protocol, target, published, mode)| PortSpec {
            name,
            protocol,
            target,
            published,
            host_ips: host_ips(published),
            mode,
        })
        .boxed()
}

pub(super) fn endpoint_spec() -> BoxedStrategy<EndpointSpec> {
    (
        select(vec![EndpointMode::Vip, EndpointMode::Dnsrr]),
        vec(port(), 0..3),
        maybe(routes::format()),
        any::<bool>(),
    )
        .prop_map(|(mode, ports, route_format, is_shared)| EndpointSpec {
            mode,
            ports,
            route_format,
            shares_middlewares: is_shared && route_format == Some(model::LabelFormat::Traefik),
        })
        .boxed()
}

fn endpoint() -> BoxedStrategy<Endpoint> {
    let vip = (network_id(), address()).prop_map(|(network, address)| VirtualIp { network, address });
    (maybe(endpoint_spec()), vec(port(), 0..3), vec(vip, 0..3))
        .prop_map(|(spec, ports, virtual_ips)| Endpoint { spec, ports, virtual_ips })
        .boxed()
}

fn update_config() -> BoxedStrategy<UpdateConfig> {
    let action = select(vec![FailureAction::Pause, FailureAction::Continue, FailureAction::Rollback]);
    let order = select(vec![UpdateOrder::StopFirst, UpdateOrder::StartFirst]);
    (maybe(any::<u64>()), span(), maybe(action), maybe(span()), any::<f32>(), maybe(order))
        .prop_map(|(parallelism, delay, failure_action, monitor, max_failure_ratio, order)| UpdateConfig {
            parallelism,
            delay,
            failure_action,
            monitor,
            max_failure_ratio,
            order,
        })
        .boxed()
}

fn mode() -> impl Strategy<Value = Mode> {
    prop_oneof![
        any::<u64>().prop_map(|replicas| Mode::Replicated { replicas }),
        Just(Mode::Global),
        any::<(u64, u64)>().prop_map(|(max_concurrent, total_completions)| Mode::ReplicatedJob {
            max_concurrent,
            total_completions
        }),
        Just(Mode::GlobalJob),
    ]
}

fn service_spec() -> BoxedStrategy<ServiceSpec> {
    let rollouts = (maybe(update_config()), maybe(update_config()));
    (text(), labels(), mode(), task_spec(), rollouts, endpoint_spec())
        .prop_map(|(name, labels, mode, task, (update, rollback), endpoint)| ServiceSpec {
            name,
            labels: labels.into(),
            mode,
            task,
            update,
            rollback,
            endpoint,
        })
        .boxed()
}

fn update_status() -> impl Strategy<Value = UpdateStatus> {
    use UpdateState::*;
    let state = select(vec![Updating, Paused, Completed, RollbackStarted, RollbackPaused, RollbackCompleted]);
    (state, maybe(time()), maybe(time()), text()).prop_map(|(state, started_at, completed_at, message)| {
        let image_error = (state == Paused).then(|| format!("{message}!"));
        let defaults =
            model::UpdateDefaults { failure_action: FailureAction::Rollback, order: UpdateOrder::StartFirst };
        let defaults = started_at.map(|_| defaults);
        UpdateStatus { state, started_at, completed_at, message, image_error, defaults }
    })
}

fn scaling_decision() -> BoxedStrategy<model::ScalingDecision> {
    (version(), any::<(i64, u64, u64)>(), text())
        .prop_map(|(based_on, (at, from, to), reason)| model::ScalingDecision {
            based_on,
            at: Timestamp(at),
            from,
            to,
            reason,
            idle_slots: [from as u32, to as u32].into(),
        })
        .boxed()
}

fn rebalance() -> BoxedStrategy<model::Rebalance> {
    use model::RebalanceState::{Completed, Failed, Running};
    let task_move =
        any::<(u32, [u128; 4], Option<i64>)>().prop_map(|(slot, [old, new, from, to], ready_at)| {
            model::TaskMove {
                slot,
                old: model::TaskId::from_bits(old),
                new: model::TaskId::from_bits(new),
                from: model::NodeId::from_bits(from),
                to: model::NodeId::from_bits(to),
                ready_at: ready_at.map(Timestamp),
            }
        });
    let moves = vec(task_move, 0..3).boxed();
    (0..3usize, any::<(i64, i64, Option<u64>, u64)>(), moves.clone(), moves, text())
        .prop_map(|(state, (started_at, resume_at, nodes_hash, moved_count), moving, moved, message)| {
            model::Rebalance {
                state: [Running, Completed, Failed][state],
                started_at: Timestamp(started_at),
                resume_at: Timestamp(resume_at),
                nodes_hash,
                moving,
                moved,
                moved_count,
                message,
            }
        })
        .boxed()
}

fn pending_update() -> BoxedStrategy<Wait> {
    use model::BlockReason::*;
    let reason = proptest::sample::select(vec![
        NotStarted,
        NotHealthy,
        NotCompleted,
        NotUpdated,
        Failed,
        Paused,
        RolledBack,
        Missing,
        Cancelled,
        NotDeployed,
        StillRunning,
    ]);
    let blocker = ("[a-z]{1,8}", reason, any::<Option<u32>>())
        .prop_map(|(service, reason, revision)| model::Blocker { service, reason, revision, deadline: None });
    (service_spec(), spec_version(), any::<i64>().prop_map(model::Timestamp), vec(blocker, 0..3))
        .prop_map(|(spec, spec_version, since, blockers)| Wait {
            revision: Some(RevisionRef::new(spec, spec_version)),
            deployment: None,
            since,
            blockers,
        })
        .boxed()
}

pub(super) fn service() -> BoxedStrategy<Service> {
    let target = || {
        maybe((service_spec(), spec_version()).prop_map(|(spec, version)| RevisionRef::new(spec, version)))
    };
    let versions = (spec_version(), spec_version());
    (
        service_id(),
        meta(),
        (service_spec(), version()),
        versions,
        (target(), target(), maybe(pending_update())),
        endpoint(),
        (
            maybe(update_status()),
            any::<bool>(),
            vec(scaling_decision(), 0..3),
            maybe(rebalance()),
            maybe(super::run::schedule_status()),
        ),
    )
        .prop_map(
            |(
                id,
                meta,
                (spec, spec_based_on),
                (spec_version, spec_version_max),
                (previous, last_good, pending),
                endpoint,
                (update_status, held, scaling_decisions, rebalance, schedule_status),
            )| {
                Service {
                    revisions: ServiceRevisions {
                        active: held.then_some(2),
                        wait: if held { Some(with_client(pending)) } else { pending },
                        previous,
                        last_good,
                    },
                    tuning: Tuning::default(),
                    created_by: spec.name.to_uppercase(),
                    middleware_bindings: middleware_bindings(&spec),
                    id,
                    meta,
                    spec,
                    spec_based_on,
                    spec_version,
                    spec_version_max,
                    endpoint,
                    update_status,
                    recorded_risks: Vec::from_iter(held.then(recorded_risk)),
                    scaling_decisions,
                    request_check: if held { request_check() } else { model::RequestCheck::default() },
                    rebalance: rebalance.map(Box::new),
                    schedule_status,
                }
            },
        )
        .boxed()
}

/// Lets a pending update also wait for its client. Without one, returns the wait of a first start.
fn with_client(pending: Option<Wait>) -> Wait {
    let Some(mut wait) = pending else { return Wait::default() };
    wait.deployment = Some("7".into());
    for blocker in wait.blockers.iter_mut().filter(|blocker| blocker.reason == BlockReason::NotDeployed) {
        blocker.deadline = Some(wait.since);
    }
    wait
}

fn middleware_bindings(spec: &ServiceSpec) -> model::MiddlewareBindings {
    let referrer = model::MiddlewareOrigin::Service(spec.name.clone());
    let binding = (
        model::MiddlewareUse { referrer, name: "auth".into() },
        model::MiddlewareOrigin::Stack("sso".into()),
    );
    spec.endpoint.shares_middlewares.then_some(binding).into_iter().collect()
}

pub(super) fn revision_id() -> impl Strategy<Value = RevisionId> {
    (service_id(), any::<u32>()).prop_map(|(service, number)| RevisionId { service, number })
}

pub(super) fn revision() -> BoxedStrategy<Revision> {
    use RevisionAction::{AutomaticRollback, Create, Prune, Remove, Rollback, Update};
    use RevisionState::{Cancelled, Failed, RollingOut, Succeeded, Superseded, Waiting};
    let action = select(vec![Create, Update, Rollback, AutomaticRollback, Remove, Prune]);
    let paused = Failed(Failure {
        cause: FailureCause::Paused,
        message: "reason".into(),
        task: Some(model::TaskId::from_bits(7)),
    });
    let state = select(vec![
        Waiting,
        RollingOut,
        Succeeded,
        paused,
        RevisionOutcome::Failed.into(),
        Superseded,
        Cancelled,
    ]);
    let numbers = (any::<u32>(), any::<Option<u32>>(), super::port_set());
    (revision_id(), meta(), numbers, time(), text(), text(), action, state, service_spec(), maybe(text()))
        .prop_map(|(id, meta, numbers, at, user, deployment, action, state, spec, auth)| Revision {
            id,
            meta,
            stack_number: numbers.0,
            restored_stack_number: numbers.1,
            at,
            user,
            deployment,
            action,
            state,
            spec,
            registry_auth: auth.map(RegistryAuth),
            served_ports: numbers.2,
        })
        .boxed()
}

fn request_check() -> model::RequestCheck {
    let verdict = model::Verdict {
        started_at: model::Timestamp(1),
        revision: 2,
        version: model::SpecVersion(4),
        baseline: model::SpecVersion(3),
        state: model::VerdictState::Worse,
        fails_update: true,
        is_failing: false,
        new: model::RequestCounts { requests: 6, errors: 5 },
        old: model::RequestCounts { requests: 80, errors: 7 },
    };
    model::RequestCheck { skipped_version: Some(model::SpecVersion(9)), verdicts: vec![verdict] }
}

fn recorded_risk() -> model::RecordedRisk {
    let finding = model::RiskFinding::new(model::Risk::MissingVolume, "text", "remedy");
    model::RecordedRisk { finding, settings: "data:/data".into() }
}

/// Returns a service with four specs, and after it their revisions, which differ in the values of a reference.
pub(crate) fn service_with_revisions() -> BoxedStrategy<Vec<store::Object>> {
    let related = |(mut service, wait, mut revisions): (Service, Wait, Vec<Revision>)| {
        let pending = wait.revision.clone().expect("it is that of an update");
        let id = service.id;
        let [active, waiting, previous, last_good] = [1, 2, 3, 4].map(|number| {
            let revision = &mut revisions[number as usize - 1];
            revision.id = RevisionId { service: id, number };
            revision.spec.task.container.image = "long-name-of-an-image".repeat(50);
            let mut spec = revision.spec.clone();
            (spec.mode, spec.labels) = (pending.spec.mode.clone(), pending.spec.labels.clone());
            spec.task.force_update = pending.spec.task.force_update;
            spec.endpoint.route_format = pending.spec.endpoint.route_format;
            spec.endpoint.shares_middlewares = pending.spec.endpoint.shares_middlewares;
            RevisionRef { number: Some(number), ..RevisionRef::new(spec, pending.version) }
        });
        service.spec = ServiceSpec::clone(&active.spec);
        service.revisions = ServiceRevisions {
            active: active.number,
            wait: Some(Wait { revision: Some(waiting), ..wait }),
            previous: Some(previous),
            last_good: Some(last_good),
        };
        std::iter::once(store::Object::from(service))
            .chain(revisions.into_iter().map(store::Object::from))
            .collect::<Vec<_>>()
    };
    (service(), pending_update(), vec(revision(), 4)).prop_map(related).boxed()
}
