//! The findings for which `switch` needs the consent of the user.

use crate::edit;
use crate::view::View;
use crate::{Level, Risk, Service};

/// Turns the risks that a refusal would not avert into warnings, so that an interrupted switch can continue.
pub(crate) fn downgrade_unavoidable(service: &mut Service) {
    for finding in &mut service.findings.list {
        let Level::Risk(risk) = finding.level else { continue };
        // Anonymous volumes and the newer spec are lost at the stop in Swarm, which `--overlap` puts after the start in Drover.
        let has_started = service.id.is_some() && !matches!(risk, Risk::AnonymousVolume | Risk::ChangedSpec);
        if has_started || service.is_stopped || service.is_skipped {
            finding.level = Level::Warning;
        }
    }
}

impl Service {
    /// Stores the acceptance of those of the risks that the service has.
    pub fn accept(&mut self, risks: &[Risk]) {
        let own = risks.iter().filter(|risk| self.findings.list.iter().any(|it| it.risk() == Some(**risk)));
        let names = Risk::join(own);
        if !names.is_empty() && self.spec.spec_view().labels()[label::ACCEPT_RISKS.name].is_null() {
            edit::Spec(&mut self.spec).set_label(label::ACCEPT_RISKS.name, &names);
        }
    }
}
