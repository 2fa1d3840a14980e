//! Conversion of tasks.

use std::sync::Arc;

use model::{
    CheckFailure, EndCause, ExpectedPorts, Inheritance, Listeners, MountReport, NodeFailures, PortSet,
    RunNumber, SpecVersion, StatusText, StopCause, StopRequest, Task, TaskAddress, TaskStatus, Timestamp,
};

use super::error_detail;
use crate::field::{Choice, convert_enum, convert_list, convert_optional, convert_required, to_messages};
use crate::{Error, pb};

messages! {
    Inheritance { hostname_id, preferred_node as anonymous_node, filled_directories, node_with_files }
    MountReport {
        exclusive, nested_databases, anonymous, written, local_databases, empty, populated, sqlite, has_unchanged_databases,
        written_directories, filled_directories,
    }
    NodeFailures { node, count, last_at }
    TaskAddress { network, address }
}

same!(ContainerStatus { pid, exit_code });

impl From<&Task> for pb::Task {
    fn from(task: &Task) -> Self {
        let Task {
            id,
            meta,
            service,
            spec_version,
            slot,
            desired_state,
            node,
            addresses,
            generic,
            volumes,
            status,
            running_since,
            run,
            expected_ports,
            restarts,
            node_failures,
            is_job,
            stop_request,
            inheritance,
        } = task;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            service: Some((*service).into()),
            spec_version: spec_version.0,
            slot: *slot,
            desired_state: pb::TaskState::from(*desired_state).into(),
            node: node.map(Into::into),
            addresses: to_messages(addresses),
            generic: to_messages(generic),
            volumes: to_messages(volumes),
            status: Some(status.into()),
            running_since: running_since.map(|time| time.0),
            run: run.map_or(0, RunNumber::get),
            ports: expected_ports.as_deref().map(Into::into),
            restarts: restarts.total,
            consecutive_restarts: restarts.consecutive,
            node_failures: to_messages(node_failures),
            is_job: *is_job,
            stop_cause: stop_request.map_or(0, |request| pb::StopCause::from(request.cause).into()),
            is_stop_provisional: stop_request.is_some_and(|request| request.is_provisional),
            protects_volumes: true,
            inheritance: inheritance.as_deref().map(Into::into).map(Box::new),
        }
    }
}

impl TryFrom<pb::Task> for Task {
    type Error = Error;

    fn try_from(task: pb::Task) -> Result<Self, Error> {
        let pb::Task {
            id,
            meta,
            service,
            spec_version,
            slot,
            desired_state,
            node,
            addresses,
            generic,
            volumes,
            status,
            running_since,
            run,
            ports,
            restarts,
            consecutive_restarts,
            node_failures,
            is_job,
            stop_cause,
            is_stop_provisional,
            protects_volumes: _,
            inheritance,
        } = task;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            service: convert_required(service, "service")?,
            spec_version: SpecVersion(spec_version),
            slot,
            desired_state: convert_enum(desired_state, "desired_state")?,
            node: convert_optional(node, "node")?,
            addresses: convert_list(addresses, "addresses")?.into(),
            generic: convert_list(generic, "generic")?.into(),
            volumes: convert_list(volumes, "volumes")?.into(),
            status: convert_required(status, "status")?,
            running_since: running_since.map(Timestamp),
            run: RunNumber::new(run),
            expected_ports: ports.map(|ports| Arc::new(ports.into())),
            restarts: model::Restarts { total: restarts, consecutive: consecutive_restarts },
            node_failures: convert_list(node_failures, "node_failures")?.into(),
            is_job,
            stop_request: StopCause::from_number(stop_cause)
                .map(|cause| StopRequest { cause, is_provisional: is_stop_provisional }),
            inheritance: convert_optional(inheritance.map(|boxed| *boxed), "inheritance")?.map(Arc::new),
        })
    }
}

impl From<&TaskStatus> for pb::TaskStatus {
    fn from(status: &TaskStatus) -> Self {
        let TaskStatus { state, at, message, err, cause, check_failure, container, ports, listeners, mounts } =
            status;
        Self {
            state: pb::TaskState::from(*state).into(),
            at: at.0,
            message: message.to_string(),
            err: err.to_string(),
            error_detail: err.detail().map(error_detail::encode).map(Box::new),
            cause: cause.map_or(0, |cause| pb::EndCause::from(cause).into()),
            check_failure: check_failure.map_or(0, |failure| pb::CheckFailure::from(failure).into()),
            container: container.as_ref().map(Into::into),
            ports: to_messages(ports),
            listeners: listeners.as_deref().map(Into::into),
            mounts: mounts.as_deref().map(Into::into).map(Box::new),
        }
    }
}

impl TryFrom<pb::TaskStatus> for TaskStatus {
    type Error = Error;

    fn try_from(status: pb::TaskStatus) -> Result<Self, Error> {
        let pb::TaskStatus {
            state,
            at,
            message,
            err,
            error_detail,
            cause,
            check_failure,
            container,
            ports,
            listeners,
            mounts,
        } = status;
        Ok(Self {
            state: convert_enum(state, "state")?,
            at: Timestamp(at),
            message: message.into(),
            err: StatusText::with_detail(&err, error_detail.and_then(|detail| error_detail::decode(*detail))),
            cause: EndCause::from_number(cause),
            check_failure: CheckFailure::from_number(check_failure),
            container: convert_optional(container, "container")?,
            ports: convert_list(ports, "ports")?.into(),
            listeners: listeners.map(|listeners| Arc::new(listeners.into())),
            mounts: convert_optional(mounts.map(|mounts| *mounts), "mounts")?.map(Arc::new),
        })
    }
}

impl From<&ExpectedPorts> for pb::ExpectedPorts {
    fn from(ports: &ExpectedPorts) -> Self {
        let ExpectedPorts { targets, required, common, moves } = ports;
        Self {
            moves: moves.iter().map(pb::PortMove::from).collect(),
            targets: port_numbers(targets),
            required: port_numbers(required),
            common: port_numbers(common),
        }
    }
}

impl From<pb::ExpectedPorts> for ExpectedPorts {
    fn from(ports: pb::ExpectedPorts) -> Self {
        let pb::ExpectedPorts { targets, required, common, moves } = ports;
        let moves = moves.into_iter().filter_map(|it| model::PortMove::try_from(it).ok()).collect();
        Self { targets: port_set(targets), required: port_set(required), common: port_set(common), moves }
    }
}

impl From<&Listeners> for pb::Listeners {
    fn from(listeners: &Listeners) -> Self {
        let Listeners { open, closed, loopback } = listeners;
        Self { open: port_numbers(open), closed: port_numbers(closed), loopback: port_numbers(loopback) }
    }
}

impl From<pb::Listeners> for Listeners {
    fn from(listeners: pb::Listeners) -> Self {
        let pb::Listeners { open, closed, loopback } = listeners;
        Self { open: port_set(open), closed: port_set(closed), loopback: port_set(loopback) }
    }
}

pub(super) fn port_numbers(ports: &PortSet) -> Vec<u32> {
    ports.iter().map(u32::from).collect()
}

pub(super) fn port_set(numbers: Vec<u32>) -> PortSet {
    numbers.into_iter().filter_map(|number| u16::try_from(number).ok()).collect()
}
