//! The dry run that each command which changes the cluster has to pass, before a remedy shows it.

use std::collections::BTreeSet;

use model::{Mode, RevisionId, RevisionState, Risk, Service};
use problem::{Command, Detected, Kind};
use safety::RiskFacts;
use store::View;

use crate::rollback;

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

/// Replaces each proposal by its command, or by the objection to it. The problems include the open risks.
pub(crate) fn apply(view: &View, found: &mut [Detected]) {
    let open: BTreeSet<String> =
        found.iter().filter(|it| it.problem.is(Kind::Risk)).map(|it| it.problem.id.clone()).collect();
    for Detected { problem, .. } in found {
        let Some(command) = problem.remedy.proposal.take() else { continue };
        let name = match &command {
            Command::Rollback { service, .. } | Command::Scale { service, .. } => service,
            _ => &problem.object.name,
        };
        let Some(service) = view.service_by_name(name) else { continue };
        match dry_run(view, service, &command).or_else(|| open_risk(service, &open)) {
            Some(objection) => problem.remedy.risk = Some(objection),
            None => problem.remedy.command = Some(command.line()),
        }
    }
}

/// Returns what the command would do to the data of the service, or to its restrictions.
fn dry_run(view: &View, service: &Service, command: &Command) -> Option<String> {
    match *command {
        Command::Rollback { revision, .. } => {
            let stored =
                |number| Some(view.revision(RevisionId { service: service.id, number })?.spec.clone());
            match revision.map_or_else(|| Some(service.rollback_target()?.0), stored) {
                Some(spec) => rollback::risk(view, service, &spec),
                None => Some("the previous version is no longer stored".to_owned()),
            }
        }
        Command::Scale { .. } if service.spec.replicas() == Some(0) && !has_run(view, service) => {
            Some(format!(
                "{} is not known to have run with its present settings and data: finish an upgrade, move or restore first",
                service.spec.name
            ))
        }
        Command::Scale { replicas, .. } => {
            let scaled = model::ServiceSpec { mode: Mode::Replicated { replicas }, ..service.spec.clone() };
            let risk =
                safety::risks(view, &scaled, &RiskFacts::default()).into_iter().find(|it| it.is_new)?;
            Some(format!("with {replicas} replicas, {}", risk.finding.text))
        }
        // The others leave its spec as it is, and only let its tasks start.
        _ => None,
    }
}

fn has_run(view: &View, service: &Service) -> bool {
    let last_run = view.revisions_of_service(service.id).rfind(|it| it.spec.replicas() > Some(0));
    last_run.is_some_and(|it| it.state == RevisionState::Succeeded && it.spec.task == service.spec.task)
}

fn open_risk(service: &Service, open: &BTreeSet<String>) -> Option<String> {
    let is_open = |risk: &Risk| open.contains(&format!("{}/{}/{risk}", Kind::Risk.as_str(), service.id));
    let risk = RISKS.into_iter().find(is_open)?;
    Some(format!("{0} has the open risk {risk}: see `drover why {0}` first", service.spec.name))
}

#[cfg(test)]
mod tests {
    use problem::{Object, Remedy, Severity};

    use super::*;

    #[test]
    fn command_is_withheld_while_data_or_exposure_is_at_risk() {
        let view = testkit::notation::parse("node a | db x0 volume=data | web after=db");
        let web = Object::service(view.service_by_name("web").unwrap());
        let scale = |service: &str| Command::Scale { service: service.to_owned(), replicas: 2 };
        for (command, risk, expected) in [
            (scale("web"), Risk::OutdatedImage, true),
            (scale("web"), Risk::OpenEntryPoint, false),
            (Command::ActivateNode(model::NodeId::from_bits(1)), Risk::AbandonedData, false),
            (scale("db"), Risk::OutdatedImage, false),
            (scale("removed"), Risk::OutdatedImage, false),
        ] {
            let detected = |kind, remedy| Detected::new(kind, Severity::Warning, web.clone(), "", remedy);
            let mut found = [
                detected(Kind::Overloaded, Remedy::default().command(command.clone())),
                detected(Kind::Risk, Remedy::default()).key(risk),
            ];

            apply(&view, &mut found);

            assert_eq!(found[0].problem.remedy.command.is_some(), expected, "{command:?} {risk}");
        }
    }
}
