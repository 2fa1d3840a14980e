//! Decides for all remedies whether a command that starts or moves tasks is printed.

use std::collections::BTreeSet;

use model::{RevisionState, Risk, Service};
use problem::{Detected, Kind, ObjectKind, Problem};
use store::View;

/// The risks with which a new task may get other data, or admit other clients.
const RISKS: [Risk; 8] = [
    Risk::AbandonedData,
    Risk::AnonymousVolume,
    Risk::MissingVolume,
    Risk::OpenEntryPoint,
    Risk::RemovedRestriction,
    Risk::SeparateCopies,
    Risk::SplitDirectory,
    Risk::TwoWriters,
];

/// Replaces each unsafe command by the reason. The problems include the open risks.
pub(crate) fn apply(view: &View, found: &mut [Detected]) {
    let open: BTreeSet<String> =
        found.iter().filter(|it| it.problem.is(Kind::Risk)).map(|it| it.problem.id.clone()).collect();
    for Detected { problem, .. } in found {
        // Each other command for a service starts tasks.
        let starts_tasks = problem.remedy.command.is_some()
            && problem.object.kind == ObjectKind::Service
            && !problem.is(Kind::ContainerPaused);
        if starts_tasks && let Some(reason) = reason_to_omit_command(view, problem, &open) {
            (problem.remedy.command, problem.remedy.risk) = (None, Some(reason));
        }
    }
}

fn reason_to_omit_command(view: &View, problem: &Problem, open: &BTreeSet<String>) -> Option<String> {
    let mut service: &Service = view.service(problem.object.id.parse().ok()?)?;
    if problem.is(Kind::DependencyStopped) {
        service = crate::dependency::stopped(view, service)?;
        let last_run = view.revisions_of_service(service.id).rfind(|it| it.spec.replicas() > Some(0));
        if !last_run
            .is_some_and(|it| it.state == RevisionState::Succeeded && it.spec.task == service.spec.task)
        {
            return Some(format!(
                "{} is not known to have run with its present settings and data: finish an upgrade, move or restore first",
                service.spec.name
            ));
        }
    }
    let risk = RISKS
        .into_iter()
        .find(|risk| open.contains(&format!("{}/{}/{risk}", Kind::Risk.as_str(), service.id)))?;
    Some(format!("{0} has the open risk {risk}: see `drover why {0}` first", service.spec.name))
}

#[cfg(test)]
mod tests {
    use problem::{Object, Remedy, Severity};

    use super::*;

    #[test]
    fn command_is_withheld_while_data_or_exposure_is_at_risk() {
        let view = testkit::notation::parse("db x0 volume=data | web after=db");
        let web = Object::service(view.service_by_name("web").unwrap());
        let detected =
            |kind| Detected::new(kind, Severity::Warning, web.clone(), "", Remedy::default().command(["a"]));
        for (kind, risk, expected) in [
            (Kind::UpdatePaused, Risk::OutdatedImage, true),
            (Kind::UpdatePaused, Risk::OpenEntryPoint, false),
            (Kind::Unschedulable, Risk::AbandonedData, false),
            (Kind::DependencyStopped, Risk::OutdatedImage, false),
        ] {
            let mut found = [detected(kind), detected(Kind::Risk).key(risk)];

            apply(&view, &mut found);

            assert_eq!(found[0].problem.remedy.command.is_some(), expected, "{kind:?} {risk}");
        }
    }
}
