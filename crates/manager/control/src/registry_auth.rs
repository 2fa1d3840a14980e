//! The registry credentials of services that are unchanged or restored.

use std::collections::BTreeSet;
use std::sync::Arc;

use authorization::Operation;
use image_reference::Reference;
use model::{ProjectArchive, RegistryAuth, Revision, Service, TaskSpec, TaskTemplate, TaskTemplateId};
use store::{Change, View};

use crate::{Control, Error, find};

impl Control {
    /// Gives the future tasks of a service the credentials of the client, if it has any. This is no update of the service.
    pub async fn renew_registry_auth(&self, name: &str) -> Result<(), Error> {
        let renewed = self.proposer.update(|view| {
            let service = find::service(view, name)?;
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(service).into()))?;
            Ok::<_, Error>(self.renewal_changes(view, service))
        });
        renewed.await.map(drop)
    }

    /// Returns the writes of the templates that lack the credentials of the client.
    pub(crate) fn renewal_changes(&self, view: &View, service: &Service) -> Vec<Change> {
        let versions = BTreeSet::from([service.spec_version, service.requested_version()]);
        let templates = versions
            .into_iter()
            .filter_map(|version| view.template(TaskTemplateId { service: service.id, version }));
        let outdated = templates.filter(|template| {
            self.registry_auth.is_some()
                && template.registry_auth != self.registry_auth
                && may_share(&service.requested_spec().task, &template.task)
        });
        let renew = |template: &Arc<TaskTemplate>| {
            Change::Put(
                TaskTemplate { registry_auth: self.registry_auth.clone(), ..(**template).clone() }.into(),
            )
        };
        outdated.map(renew).collect()
    }
}

/// Returns the newest credentials that the service has had for the registries of a revision.
pub fn for_revision(view: &View, target: &Revision) -> Option<RegistryAuth> {
    let service = view.service_by_name(&target.spec.name);
    let template = service.and_then(|it| view.template(it.requested_template_id()));
    let present = template.map(|template| (&template.task, &template.registry_auth));
    let earlier =
        view.revisions_of_service(target.id.service).rev().map(|it| (&it.spec.task, &it.registry_auth));
    let candidates = present.into_iter().chain(earlier);
    candidates.filter(|(task, _)| may_share(task, &target.spec.task)).find_map(|(_, auth)| auth.clone())
}

/// Returns `true` if the credentials for `owner` reach no further registry through `other`. Nodes before format version
/// 4 send them to the registry of each image.
pub(crate) fn may_share(owner: &TaskSpec, other: &TaskSpec) -> bool {
    let registries = |task: &TaskSpec| {
        task.images()
            .filter(|image| ProjectArchive::parse(image).is_none())
            .map(registry_of)
            .collect::<BTreeSet<_>>()
    };
    registry_of(&other.container.image) == registry_of(&owner.container.image)
        && registries(other).is_subset(&registries(owner))
}

fn registry_of(image: &str) -> Option<String> {
    Some(Reference::parse_normalized(image).ok()?.registry().to_owned())
}
