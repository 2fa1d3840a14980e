//! The kinds of objects that the role `deploy` may write.

use model::{Secret, SecretSpec};
use store::{Change, Object};

use crate::scope::Scope;
use crate::{Denied, middlewares, network, refuse, service};

/// Refuses a change unless both the present object and the new one are the user's.
pub(crate) fn check(scope: Scope<'_>, change: &Change) -> Result<(), Denied> {
    let current = scope.view.get(change.key());
    // The cluster is written unchanged in order to detect concurrent changes.
    if matches!((change, &current), (Change::Put(new @ Object::Cluster(_)), Some(current)) if new == current)
    {
        return Ok(());
    }
    current.as_ref().map_or(Ok(()), |current| check_owner(scope, current))?;
    if let (Change::Delete(..), Some(Object::Service(removed))) = (change, &current) {
        removed.active_specs().try_for_each(|spec| middlewares::check_removal(scope, spec))?;
    }
    let Change::Put(object) = change else { return Ok(()) };
    check_owner(scope, object)?;
    match object {
        Object::Service(new) => service::check_service(scope, new),
        Object::TaskTemplate(template) => service::check_template(scope, template),
        Object::Network(new) => network::check_new(scope, &new.spec),
        Object::Secret(secret) if current.is_none() => check_new_secret(scope, secret),
        // Each step of a release is authorized when it is executed.
        Object::Secret(_) | Object::Release(_) => Ok(()),
        Object::Cluster(_)
        | Object::Node(_)
        | Object::Task(_)
        | Object::ManifestReference(_)
        | Object::ImageTag(_)
        | Object::StackRecord(_)
        | Object::BackupRecord(_)
        | Object::Standby(_)
        | Object::VolumeOperation(_)
        | Object::Certificate(_)
        | Object::Revision(_)
        | Object::KeptImage(_)
        | Object::VolumeBinding(_) => refuse_kind(object),
    }
}

/// Refuses an object that is not in one of the user's stacks.
pub(crate) fn check_owner(scope: Scope<'_>, object: &Object) -> Result<(), Denied> {
    match object {
        Object::Service(service) => {
            service.active_specs().try_for_each(|spec| scope.check_labels(&spec.labels))
        }
        Object::Release(release) => {
            scope.check_labels(&[(model::STACK_LABEL.to_owned(), release.stack.clone())].into())
        }
        Object::Revision(revision) => scope.check_labels(&revision.spec.labels),
        // A template keeps the labels that its service had at first.
        Object::TaskTemplate(template) => match scope.view.service(template.id.service) {
            Some(service) => scope.check_labels(&service.spec.labels),
            None => scope.check_labels(&template.service_labels),
        },
        Object::Network(network) if network.spec.ingress => refuse("changes the ingress network"),
        Object::Network(network) => scope.check_labels(&network.spec.labels),
        Object::Secret(secret) => scope.check_secret(secret),
        Object::Cluster(_)
        | Object::Node(_)
        | Object::Task(_)
        | Object::ManifestReference(_)
        | Object::ImageTag(_)
        | Object::StackRecord(_)
        | Object::BackupRecord(_)
        | Object::Standby(_)
        | Object::VolumeOperation(_)
        | Object::Certificate(_)
        | Object::KeptImage(_)
        | Object::VolumeBinding(_) => refuse_kind(object),
    }
}

fn check_new_secret(scope: Scope<'_>, secret: &Secret) -> Result<(), Denied> {
    // A template reads only what its container has anyway.
    let SecretSpec { name, labels, data: _, is_template: _ } = &secret.spec;
    scope.check_name(secret.kind.as_str(), name, labels)
}

fn refuse_kind(object: &Object) -> Result<(), Denied> {
    refuse(format!("changes the {}", object.key()))
}
