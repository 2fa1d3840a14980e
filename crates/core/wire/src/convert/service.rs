//! Conversion of services and task templates.

use model::{
    MiddlewareOrigin, MiddlewareUse, Mode, RecordedRisk, RiskFinding, ScalingDecision, Service, ServiceSpec,
    SpecVersion, TaskSpec, Tuning, Version,
};

use super::service_revisions::RevisionFields;
use crate::field::{
    convert_list, convert_optional, convert_required, required, to_messages, to_optional_message,
};
use crate::{Error, pb};

messages! {
    TaskSpec { container, resources, restart, placement, networks, log_driver, force_update }
    ScalingDecision { based_on, at, from, to, reason, idle_slots }
}

same!(NetworkAttachment { target, aliases, driver_opts });

nested!(ServiceSpec as pb::ServiceSpec);

impl From<&Service> for pb::Service {
    fn from(service: &Service) -> Self {
        let Service {
            id,
            meta,
            spec,
            spec_based_on,
            spec_version,
            revisions,
            tuning,
            spec_version_max,
            endpoint,
            update_status,
            scaling_decisions,
            created_by,
            request_check,
            rebalance,
            schedule_status,
            middleware_bindings,
            recorded_risks,
        } = service;
        let RevisionFields { numbers, previous, fallback, pending, hold, is_awaiting_dependencies } =
            revisions.into();
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            spec: Some(spec.into()),
            spec_based_on: spec_based_on.0,
            spec_version: spec_version.0,
            previous,
            fallback,
            pending,
            revisions: numbers,
            hold,
            tuning: (*tuning != Tuning::default()).then(|| tuning.into()),
            spec_version_max: spec_version_max.0,
            endpoint: Some(endpoint.into()),
            update_status: to_optional_message(update_status),
            is_awaiting_dependencies,
            created_by: created_by.clone(),
            recorded_risks: to_messages(recorded_risks),
            scaling_decisions: to_messages(scaling_decisions),
            request_check: (*request_check != model::RequestCheck::default()).then(|| request_check.into()),
            rebalance: rebalance.as_deref().map(Into::into),
            schedule_status: schedule_status.as_deref().map(Into::into),
            middleware_bindings: middleware_bindings.iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<pb::Service> for Service {
    type Error = Error;

    fn try_from(service: pb::Service) -> Result<Self, Error> {
        let pb::Service {
            id,
            meta,
            spec,
            spec_based_on,
            spec_version,
            previous,
            fallback,
            pending,
            revisions: numbers,
            hold,
            tuning,
            spec_version_max,
            endpoint,
            update_status,
            is_awaiting_dependencies,
            scaling_decisions,
            created_by,
            request_check,
            rebalance,
            schedule_status,
            middleware_bindings,
            recorded_risks,
        } = service;
        let spec = convert_required(spec, "spec")?;
        let fields = RevisionFields { numbers, previous, fallback, pending, hold, is_awaiting_dependencies };
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            revisions: fields.decode(&spec)?,
            tuning: tuning.unwrap_or_default().into(),
            spec,
            spec_based_on: Version(spec_based_on),
            spec_version: SpecVersion(spec_version),
            spec_version_max: SpecVersion(spec_version_max),
            endpoint: convert_required(endpoint, "endpoint")?,
            update_status: convert_optional(update_status, "update_status")?,
            request_check: convert_optional(request_check, "request_check")?.unwrap_or_default(),
            rebalance: convert_optional(rebalance, "rebalance")?.map(Box::new),
            schedule_status: convert_optional(schedule_status, "schedule_status")?.map(Box::new),
            middleware_bindings: convert_list(middleware_bindings, "middleware_bindings")?
                .into_iter()
                .collect(),
            created_by,
            recorded_risks: recorded_risks.into_iter().filter_map(known_risk).collect(),
            scaling_decisions: convert_list(scaling_decisions, "scaling_decisions")?,
        })
    }
}

impl From<&RecordedRisk> for pb::RecordedRisk {
    fn from(recorded: &RecordedRisk) -> Self {
        let RecordedRisk { finding: RiskFinding { risk, text, remedy }, settings } = recorded.clone();
        Self { name: risk.to_string(), text, remedy, settings }
    }
}

/// Returns `None` for a name that this release does not have.
pub(super) fn known_risk(recorded: pb::RecordedRisk) -> Option<RecordedRisk> {
    let pb::RecordedRisk { name, text, remedy, settings } = recorded;
    Some(RecordedRisk { finding: RiskFinding { risk: name.parse().ok()?, text, remedy }, settings })
}

impl From<(&MiddlewareUse, &MiddlewareOrigin)> for pb::MiddlewareBinding {
    fn from((MiddlewareUse { referrer, name }, origin): (&MiddlewareUse, &MiddlewareOrigin)) -> Self {
        Self { referrer: Some(referrer.into()), name: name.clone(), origin: Some(origin.into()) }
    }
}

impl TryFrom<pb::MiddlewareBinding> for (MiddlewareUse, MiddlewareOrigin) {
    type Error = Error;

    fn try_from(binding: pb::MiddlewareBinding) -> Result<Self, Error> {
        let pb::MiddlewareBinding { referrer, name, origin } = binding;
        Ok((
            MiddlewareUse { referrer: required(referrer, "referrer")?.into(), name },
            required(origin, "origin")?.into(),
        ))
    }
}

impl From<&MiddlewareOrigin> for pb::MiddlewareOrigin {
    fn from(origin: &MiddlewareOrigin) -> Self {
        match origin {
            MiddlewareOrigin::Stack(name) => Self { name: name.clone(), is_stack: true },
            MiddlewareOrigin::Service(name) => Self { name: name.clone(), is_stack: false },
        }
    }
}

impl From<pb::MiddlewareOrigin> for MiddlewareOrigin {
    fn from(pb::MiddlewareOrigin { name, is_stack }: pb::MiddlewareOrigin) -> Self {
        if is_stack { Self::Stack(name) } else { Self::Service(name) }
    }
}

impl From<&ServiceSpec> for pb::ServiceSpec {
    fn from(spec: &ServiceSpec) -> Self {
        let ServiceSpec { name, labels, mode, task, update, rollback, endpoint } = spec;
        Self {
            name: name.clone(),
            labels: labels.to_map(),
            mode: Some(mode.into()),
            task: Some(task.into()),
            update: update.as_ref().map(super::update::encode_for_updates),
            rollback: to_optional_message(rollback),
            reference: None,
            endpoint: Some(endpoint.into()),
        }
    }
}

impl TryFrom<pb::ServiceSpec> for ServiceSpec {
    type Error = Error;

    fn try_from(spec: pb::ServiceSpec) -> Result<Self, Error> {
        let pb::ServiceSpec { name, labels, mode, task, update, rollback, endpoint, reference } = spec;
        if reference.is_some() {
            return Err(Error::field("reference", "names no revision"));
        }
        Ok(Self {
            name,
            labels: labels.into(),
            mode: convert_required(mode, "mode")?,
            task: convert_required(task, "task")?,
            update: update.map(super::update::decode_for_updates).transpose()?,
            rollback: convert_optional(rollback, "rollback")?,
            endpoint: convert_required(endpoint, "endpoint")?,
        })
    }
}

impl From<&Mode> for pb::Mode {
    fn from(mode: &Mode) -> Self {
        use pb::mode::{Global, GlobalJob, Kind, Replicated, ReplicatedJob};
        let kind = match mode {
            Mode::Replicated { replicas } => Kind::Replicated(Replicated { replicas: *replicas }),
            Mode::Global => Kind::Global(Global {}),
            Mode::ReplicatedJob { max_concurrent, total_completions } => Kind::ReplicatedJob(ReplicatedJob {
                max_concurrent: *max_concurrent,
                total_completions: *total_completions,
            }),
            Mode::GlobalJob => Kind::GlobalJob(GlobalJob {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<pb::Mode> for Mode {
    type Error = Error;

    fn try_from(mode: pb::Mode) -> Result<Self, Error> {
        use pb::mode::{Global, GlobalJob, Kind, Replicated, ReplicatedJob};
        let pb::Mode { kind } = mode;
        Ok(match required(kind, "kind")? {
            Kind::Replicated(Replicated { replicas }) => Self::Replicated { replicas },
            Kind::Global(Global {}) => Self::Global,
            Kind::ReplicatedJob(ReplicatedJob { max_concurrent, total_completions }) => {
                Self::ReplicatedJob { max_concurrent, total_completions }
            }
            Kind::GlobalJob(GlobalJob {}) => Self::GlobalJob,
        })
    }
}
