//! The project volumes in which the application has written nothing. A deployment that leaves one abandons no data.

use std::collections::BTreeSet;

use engine_json::{Risk, RiskAssessment, ServiceRisk};
use model::{Node, VolumeContent};
use store::{Change, View};

use crate::planner::Planner;
use crate::services::ServiceChange;
use crate::trial::Trial;

impl Planner<'_> {
    /// Returns the risks of a deployment. Nodes are asked about their volumes only if it would abandon data.
    pub(crate) fn assess(
        &mut self,
        initial: &View,
        removed: &[String],
        trial: &mut Trial,
        changes: &mut [ServiceChange<'_>],
    ) -> RiskAssessment {
        let mut assessment = safety::assess(initial, removed, &trial.writes, &trial.view);
        let abandons_data = |risk: &ServiceRisk| risk.name == Risk::AbandonedData.as_str();
        if !assessment.risks.iter().any(|risk| risk.is_new && abandons_data(risk)) {
            return assessment;
        }
        let volumes = self.unwritten_volumes();
        trial.writes.iter_mut().for_each(|write| mark_as_empty(&mut write.before, &volumes));
        let remaining = safety::assess(initial, removed, &trial.writes, &trial.view).risks;
        for change in changes {
            let is_own = |risk: &ServiceRisk| abandons_data(risk) && risk.service == change.spec.name;
            if assessment.risks.iter().any(is_own) && !remaining.iter().any(is_own) {
                assessment.risks.retain(|risk| !is_own(risk));
                // The release checks each write again, without the answers of the nodes.
                Risk::AbandonedData.accept_by_flag(&mut change.spec.labels);
            }
        }
        assessment
    }

    /// A copy whose node does not answer may have data.
    fn unwritten_volumes(&mut self) -> BTreeSet<String> {
        let (paths, mut volumes) = (safety::stack_record(self.view, self.stack).paths, BTreeSet::new());
        let of_project = paths.iter().filter(|path| !path.is_abandoned && !path.source.is_empty());
        for volume in of_project.filter_map(model::WrittenPath::volume) {
            let Some(plans) = self.observed.deliveries.get(volume) else {
                self.queries.nodes.deliveries.insert(volume.to_owned(), Vec::new());
                continue;
            };
            if !plans.is_empty() && plans.iter().all(|plan| plan.is_as_delivered) {
                volumes.insert(volume.to_owned());
            }
        }
        volumes
    }
}

/// Lets the rules for risks see these volumes as empty.
fn mark_as_empty(view: &mut View, volumes: &BTreeSet<String>) {
    let owners = view.nodes().filter(|node| volumes.iter().any(|name| node.has_volume(name)));
    for mut node in Vec::from_iter(owners.map(|node| Node::clone(node))) {
        let copies = node.description.iter_mut().flat_map(|it| &mut it.volumes.volumes);
        copies.filter(|it| volumes.contains(&it.name)).for_each(|it| it.content = VolumeContent::Empty);
        view.apply_unchecked(&Change::Put(node.into()));
    }
}
