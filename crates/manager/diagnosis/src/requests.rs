//! Requests that fail since an update.

use model::VerdictState;
use problem::{Detected, Kind, Remedy, Severity};

use crate::replicas::Replicas;

pub(crate) fn problem(replicas: &Replicas<'_>) -> Option<Detected> {
    let service = replicas.service;
    let verdict = service.request_check.of_version(service.spec_version).filter(|it| it.is_failing)?;
    let (revision, counts) = (verdict.revision, verdict.new.compared_with(verdict.old));
    let (severity, cause, advice) = match verdict.state == VerdictState::Worse {
        true => (
            Severity::Critical,
            format!("revision {revision} answers worse: {counts}"),
            "roll back, or deploy a fix",
        ),
        false => (
            Severity::Warning,
            format!("requests fail after the update to revision {revision}: {counts}"),
            "read its log, and roll back unless a service that it uses has failed",
        ),
    };
    let (name, risk) =
        (replicas.name(), "the previous version runs on the data that the new one has written");
    // After a further change, a plain rollback would keep the failing version.
    let remedy = match service.previous_spec().is_some_and(|(_, version)| version == verdict.baseline) {
        true => Remedy::new(advice, risk).command(replicas.command("rollback", &[])),
        false => Remedy::new(
            format!(
                "{advice}; `drover service history {name}` lists the revisions for `drover service rollback --to`"
            ),
            risk,
        ),
    };
    Some(replicas.problem(Kind::RequestsFailing, severity, cause, remedy))
}
