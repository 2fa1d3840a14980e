//! Referential integrity between services and the networks, secrets and configs that they refer to.

use model::{FormatVersion, PredefinedNetwork, Service, ServiceSpec, Version};

use crate::{Change, Conflict, Key, Object, View};

/// Refuses a service that newly refers to a removed object, and the removal of an object that a service refers to. In
/// both cases the change was decided on an outdated state and must be decided again.
///
/// References that the service already had, in its present or previous spec, are not checked: a stage that rewrites
/// the service must not be refused for a reference that it did not choose.
pub(crate) fn check(view: &View, change: &Change) -> Result<(), Conflict> {
    match change {
        Change::Put(Object::Service(service)) => {
            let before = view.service(service.id);
            let is_new = |key: &Key| before.is_none_or(|before| !was_referenced(before, *key));
            match service
                .active_specs()
                .flat_map(referenced_keys)
                .filter(is_new)
                .find(|key| view.get(*key).is_none())
            {
                Some(deleted) => Err(stale(deleted, None)),
                None => Ok(()),
            }
        }
        // Entries refer to the spec of a revision by its id and time. Those of format 4 do not, and their replay must apply
        // them as their writer did.
        Change::Put(Object::Revision(revision))
            if view.format() >= FormatVersion::V5
                && view
                    .revision(revision.id)
                    .is_some_and(|it| it.at == revision.at && it.spec != revision.spec) =>
        {
            Err(Conflict::AlreadyExists(change.key()))
        }
        Change::Delete(key @ (Key::Network(_) | Key::Secret(_)), based_on) => {
            let is_ingress = view.ingress_network().is_some_and(|network| Key::Network(network.id) == *key);
            let uses = |service: &Service| {
                service.active_specs().flat_map(referenced_keys).any(|named| named == *key)
                    || (is_ingress
                        && service.active_specs().any(|spec| spec.endpoint.needs_ingress_network()))
            };
            match view.services().any(|service| uses(service)) {
                true => Err(stale(*key, Some(*based_on))),
                false => Ok(()),
            }
        }
        Change::Put(_) | Change::Delete(..) => Ok(()),
    }
}

fn stale(key: Key, version: Option<Version>) -> Conflict {
    Conflict::Stale { key, based_on: version.unwrap_or_default(), current: version }
}

/// Returns the keys that a spec refers to by id, without predefined networks.
fn referenced_keys(spec: &ServiceSpec) -> impl Iterator<Item = Key> {
    let attachments =
        spec.task.networks.iter().filter(|attachment| PredefinedNetwork::find(&attachment.target).is_none());
    let networks = attachments.filter_map(|attachment| attachment.target.parse().ok()).map(Key::Network);
    networks.chain(spec.task.container.secrets.iter().map(|reference| Key::Secret(reference.id)))
}

fn was_referenced(service: &Service, key: Key) -> bool {
    service.stored_specs().any(|spec| referenced_keys(spec).any(|named| named == key))
}

#[cfg(test)]
mod tests {
    use model::{
        Labels, NetworkAttachment, NetworkId, SecretId, SecretKind, SecretMount, ServiceId, SpecVersion,
        Timestamp,
    };

    use super::*;
    use crate::samples::{network, secret, service};

    fn on(networks: &[u128]) -> Service {
        let mut service = service(1, "web");
        service.spec.task.networks = networks
            .iter()
            .map(|id| NetworkAttachment {
                target: NetworkId::from_bits(*id).to_string(),
                aliases: Vec::new(),
                driver_opts: Labels::new(),
            })
            .collect();
        service
    }

    fn view_of_objects(objects: Vec<Object>) -> View {
        let mut view = View::default();
        view.apply(5, Timestamp(50), objects.into_iter().map(Change::Put)).unwrap();
        view
    }

    fn remove(id: u128) -> Change {
        Change::Delete(Key::Network(NetworkId::from_bits(id)), Version(5))
    }

    #[test]
    fn service_cannot_add_a_reference_to_a_deleted_network() {
        let mut view = view_of_objects(vec![network(7, "a").into()]);

        let refused = view.apply(6, Timestamp(60), [Change::Put(on(&[7, 8]).into())]).unwrap_err();
        view.apply(6, Timestamp(60), [Change::Put(on(&[7]).into())]).unwrap();

        assert_eq!(refused, stale(NetworkId::from_bits(8).into(), None));
    }

    #[test]
    fn network_referenced_by_a_service_cannot_be_deleted() {
        let mut view = view_of_objects(vec![network(7, "a").into(), network(8, "b").into(), on(&[7]).into()]);

        let refused = view.apply(6, Timestamp(60), [remove(7)]).unwrap_err();
        view.apply(6, Timestamp(60), [remove(8)]).unwrap();
        let delete_service = Change::Delete(Key::Service(ServiceId::from_bits(1)), Version(5));
        view.apply(7, Timestamp(70), [delete_service, remove(7)]).unwrap();

        assert_eq!(refused, stale(NetworkId::from_bits(7).into(), Some(Version(5))));
    }

    #[test]
    fn secret_is_deleted_only_after_the_service_that_references_it() {
        let mut web = service(1, "web");
        web.spec.task.container.secrets = vec![SecretMount {
            kind: SecretKind::Secret,
            id: SecretId::from_bits(7),
            name: "key".into(),
            target: "key".into(),
            uid: 0,
            gid: 0,
            mode: 0o444,
        }];
        let key = Key::Secret(SecretId::from_bits(7));

        let early = View::default().apply(5, Timestamp(50), [Change::Put(web.clone().into())]);
        let mut view = view_of_objects(vec![secret(7, "key").into(), web.into()]);
        let late = view.apply(6, Timestamp(60), [Change::Delete(key, Version(5))]);

        assert_eq!((early, late), (Err(stale(key, None)), Err(stale(key, Some(Version(5))))));
    }

    #[test]
    fn dangling_reference_from_the_previous_spec_does_not_block_a_write() {
        let mut before = on(&[]);
        before.revisions.previous = Some(model::RevisionRef::new(on(&[9]).spec, SpecVersion(1)));
        let mut view = view_of_objects(vec![before.into()]);
        let mut back = on(&[9]);
        back.meta.version = Version(5);

        view.apply(6, Timestamp(60), [Change::Put(back.into())]).unwrap();
    }

    #[test]
    fn predefined_networks_can_always_be_referenced() {
        let mut web = on(&[]);
        let targets = ["host".to_owned(), PredefinedNetwork::Bridge.id().to_string()];
        web.spec.task.networks = targets
            .map(|target| NetworkAttachment { target, aliases: Vec::new(), driver_opts: Labels::new() })
            .into();

        view_of_objects(vec![web.into()]);
    }
}
