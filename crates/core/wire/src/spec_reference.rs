//! References from an encoded service to the revisions that have its specs.
//!
//! A reference replaces a spec only if it resolves to exactly that spec. A service without such a revision, as one of an
//! earlier format, has the spec itself. No order of changes, and no split of a plan, can therefore lose a spec.

use model::{Revision, RevisionId, ServiceId};
use prost::Message;

use crate::{Error, pb};

/// Replaces the specs of a service by references to the revisions that `find` returns.
pub(crate) fn insert<'a>(object: &mut pb::Object, find: impl Fn(RevisionId) -> Option<&'a Revision>) {
    for (id, spec) in specs(object) {
        let Some(revision) = find(id) else { continue };
        let reference = difference(revision, spec);
        if apply(revision, reference.clone()) != *spec {
            continue;
        }
        let replacement = pb::ServiceSpec { reference: Some(reference), ..pb::ServiceSpec::default() };
        // The sizes of entries are computed without references.
        if replacement.encoded_len() <= spec.encoded_len() {
            *spec = replacement;
        }
    }
}

/// Replaces the references of a service by specs.
pub(crate) fn resolve<'a>(
    object: &mut pb::Object,
    find: impl Fn(RevisionId) -> Option<&'a Revision>,
) -> Result<(), Error> {
    for (id, spec) in specs(object) {
        let Some(reference) = spec.reference.take() else { continue };
        let revision = find(id).filter(|revision| revision.at.0 == reference.revision_at);
        *spec = apply(revision.ok_or(Error::MissingRevision(id))?, reference);
    }
    Ok(())
}

/// Returns the specs for which a service names a revision; none for other objects.
fn specs(object: &mut pb::Object) -> Vec<(RevisionId, &mut pb::ServiceSpec)> {
    let Some(pb::object::Kind::Service(service)) = &mut object.kind else { return Vec::new() };
    let service = &mut **service;
    let Some((id, numbers)) = service.id.map(ServiceId::from).zip(service.revisions) else {
        return Vec::new();
    };
    let pb::RevisionNumbers { active, pending, previous, fallback } = numbers;
    let specs = [
        active.zip(service.spec.as_mut()),
        pending.zip(service.pending.as_mut().and_then(|it| it.spec.as_mut())),
        previous.zip(service.previous.as_mut().and_then(|it| it.spec.as_mut())),
        fallback.zip(service.fallback.as_mut().and_then(|it| it.spec.as_mut())),
    ];
    specs.into_iter().flatten().map(|(number, spec)| (RevisionId { service: id, number }, spec)).collect()
}

fn difference(revision: &Revision, spec: &pb::ServiceSpec) -> pb::SpecReference {
    let (task, endpoint) = (spec.task.as_ref(), spec.endpoint.as_ref());
    let recorded = revision.spec.labels.to_map();
    let mut changed_labels = spec.labels.clone();
    changed_labels.retain(|name, value| recorded.get(name) != Some(&*value));
    pb::SpecReference {
        revision_at: revision.at.0,
        mode: spec.mode,
        force_update: task.map_or(0, |task| task.force_update),
        restart: task.and_then(|task| task.restart),
        route_format: endpoint.map_or(0, |endpoint| endpoint.route_format),
        is_strict: endpoint.is_some_and(|endpoint| endpoint.is_strict),
        shares_middlewares: endpoint.is_some_and(|endpoint| endpoint.shares_middlewares),
        changed_labels,
        removed_labels: recorded.into_keys().filter(|name| !spec.labels.contains_key(name)).collect(),
    }
}

fn apply(revision: &Revision, reference: pb::SpecReference) -> pb::ServiceSpec {
    let pb::SpecReference {
        revision_at: _,
        mode,
        force_update,
        restart,
        route_format,
        is_strict,
        shares_middlewares,
        changed_labels,
        removed_labels,
    } = reference;
    let mut spec = pb::ServiceSpec::from(&revision.spec);
    spec.mode = mode;
    spec.task = spec.task.map(|task| pb::TaskSpec { force_update, restart, ..task });
    spec.endpoint =
        spec.endpoint.map(|it| pb::EndpointSpec { route_format, is_strict, shares_middlewares, ..it });
    spec.labels.extend(changed_labels);
    for name in removed_labels {
        spec.labels.remove(&name);
    }
    spec
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{FormatVersion, Timestamp};
    use proptest::prelude::*;
    use store::{Change, Object, View};

    use crate::entry::{self, LogEntry};
    use crate::{Error, samples, snapshot};

    fn spec_count(bytes: &[u8]) -> usize {
        String::from_utf8_lossy(bytes).matches(&"long-name-of-an-image".repeat(50)).count()
    }

    fn entry_of(objects: &[Object]) -> LogEntry {
        let format = FormatVersion::CURRENT;
        LogEntry { at: Timestamp(1), format, changes: objects.iter().cloned().map(Change::Put).collect() }
    }

    fn with_changed_revision(mut objects: Vec<Object>, change: fn(&mut model::Revision)) -> View {
        if let Object::Revision(revision) = &mut objects[1] {
            change(Arc::make_mut(revision));
        }
        View::restore(1, objects).expect("the keys differ")
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn each_spec_is_encoded_once(objects in samples::service_with_revisions()) {
            let view = View::restore(1, objects.iter().cloned()).unwrap();

            let bytes = snapshot::encode(&view);

            prop_assert_eq!(spec_count(&bytes), 4);
            prop_assert_eq!(&snapshot::decode(&bytes).unwrap(), &view);
            for (revisions, view) in [(4, View::default()), (0, view)] {
                let entry = entry_of(&objects[..=revisions]);
                let bytes = entry::encode(&entry, &view);
                prop_assert_eq!(spec_count(&bytes), revisions);
                prop_assert_eq!(entry::decode(&bytes, &view).unwrap(), entry);
            }
        }

        #[test]
        fn spec_without_an_equal_revision_is_kept(objects in samples::service_with_revisions()) {
            let entry = entry_of(&objects[..1]);

            for view in [View::default(), with_changed_revision(objects, |it| it.spec.name.push('x'))] {
                prop_assert_eq!(&entry::decode(&entry::encode(&entry, &view), &view).unwrap(), &entry);
            }
        }

        #[test]
        fn reference_to_a_deleted_or_replaced_revision_is_refused(objects in samples::service_with_revisions()) {
            let view = View::restore(1, objects.clone()).unwrap();
            let bytes = entry::encode(&entry_of(&objects[..1]), &view);

            for later in [View::default(), with_changed_revision(objects, |it| it.at.0 ^= 1)] {
                prop_assert!(matches!(entry::decode(&bytes, &later), Err(Error::MissingRevision(_))));
            }
        }
    }
}
