//! The dry run of a deployment, which finds conflicts with the cluster before anything is written.

use control::{DryRun, Error};
use engine_json::ObjectKind;
use model::{NetworkSpec, Secret, ServiceSpec};
use release_planner::order_by_dry_run;
use safety::{RiskFacts, TriedWrite};
use store::View;

use crate::compose_keys::replace_flags;
use crate::planner::Planner;
use crate::secrets::first_name;
use crate::services::ServiceChange;

/// More refusals usually have the same cause.
const REFUSALS_MAX: usize = 20;

/// The writes of the services of a deployment, on a copy of the state.
pub(crate) struct Trial {
    /// The changed services in an order in which they are accepted, then the refused ones, and the unchanged ones.
    pub writes: Vec<TriedWrite>,
    pub view: View,
    /// By the names of services.
    refusals: Vec<(String, Error)>,
}

impl Planner<'_> {
    /// Applies what precedes the writes of services.
    pub(crate) fn try_objects(
        &mut self,
        dry_run: &mut DryRun,
        removed: &[String],
        networks: &[NetworkSpec],
        secrets: &[Secret],
    ) {
        let mut check = |kind: ObjectKind, name: &str, result: Result<(), Error>| {
            if let Err(error) = result {
                self.refuse(kind, name, &format!("{}: {error}", kind.key(name)));
            }
        };
        for name in removed {
            check(ObjectKind::Service, name, dry_run.remove_service(name));
        }
        for network in networks {
            check(ObjectKind::Network, &network.name, dry_run.create_network(network.clone()));
        }
        for secret in secrets {
            check(secret.kind.into(), first_name(secret), dry_run.put_secret(secret.clone()));
        }
    }

    pub(crate) fn refuse_services(&mut self, trial: &Trial) {
        for (name, error) in trial.refusals.iter().take(REFUSALS_MAX) {
            let message = replace_flags(&error.clone().of_service(name).message);
            self.refuse(ObjectKind::Service, name, &message);
        }
    }
}

/// Tries the writes as their release will, beginning with this order.
pub(crate) fn try_services(
    mut dry_run: DryRun,
    changes: &[ServiceChange<'_>],
    order: &[usize],
    facts: &RiskFacts,
) -> Trial {
    let (mut remaining, mut unchanged, mut refusals) = (Vec::new(), Vec::new(), Vec::new());
    for change in order.iter().map(|index| &changes[*index]) {
        match ServiceSpec::try_from(change.spec.clone()) {
            Ok(spec) if change.is_written() => remaining.push(spec),
            Ok(spec) => unchanged.push(spec),
            Err(invalid) => refusals.push((change.spec.name.clone(), invalid.into())),
        }
    }
    let has_updates = changes.iter().any(|change| change.current.is_some() && change.is_written());
    let mut writes = Vec::new();
    let attempt = |spec: &ServiceSpec| -> Result<(), Error> {
        let before = dry_run.view().clone();
        dry_run.put_service(spec.clone())?;
        writes.push(TriedWrite { before, spec: spec.clone(), facts: facts.clone() });
        Ok(())
    };
    let refused = order_by_dry_run(remaining, |spec| has_updates.then_some(spec), attempt).refused;
    let view = dry_run.into_view();
    refusals.extend(refused.iter().map(|(spec, error)| (spec.name.clone(), error.clone())));
    for spec in refused.into_iter().map(|(spec, _)| spec).chain(unchanged) {
        writes.push(TriedWrite { before: view.clone(), spec, facts: facts.clone() });
    }
    Trial { writes, view, refusals }
}
