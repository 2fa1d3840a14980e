//! The services that define a middleware, and those that refer to one or to an option set.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{MiddlewareOrigin, Service, ServiceId, ServiceSpec};
use route::Reference;

use crate::View;
use crate::table::Set;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    Defines,
    DefinesIn(MiddlewareOrigin),
    /// The definition is in a pending update.
    WillDefineIn(MiddlewareOrigin),
    RefersTo,
}

type Entry = (Relation, Reference, ServiceId);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ReferenceIndex(Set<Entry>);

impl ReferenceIndex {
    pub(crate) fn update(&mut self, before: Option<&Service>, after: Option<&Service>) {
        let [before, after] = [before, after].map(|service| service.map(entries).unwrap_or_default());
        for entry in before.difference(&after) {
            self.0.remove(entry);
        }
        for entry in after.difference(&before) {
            self.0.insert(entry.clone());
        }
    }

    fn services(&self, relation: Relation, reference: Reference) -> impl Iterator<Item = ServiceId> {
        let entry = |bits| (relation.clone(), reference.clone(), ServiceId::from_bits(bits));
        self.0.range(entry(0)..=entry(u128::MAX)).map(|(.., id)| *id)
    }
}

fn entries(Service { id, spec, revisions, .. }: &Service) -> BTreeSet<Entry> {
    let defined = spec.middlewares().keys().flat_map(|name| {
        [Relation::Defines, Relation::DefinesIn(MiddlewareOrigin::of(spec))]
            .map(|relation| (relation, name.clone(), *id))
    });
    let pending = revisions.pending().into_iter().flat_map(|update| {
        let names = update.spec.middlewares().keys();
        names.map(|name| (Relation::WillDefineIn(MiddlewareOrigin::of(&update.spec)), name.clone(), *id))
    });
    defined
        .chain(pending)
        .chain(spec.references().into_iter().map(|name| (Relation::RefersTo, name, *id)))
        .collect()
}

impl View {
    /// Returns the services that define the middleware of a reference.
    pub fn services_defining<'a>(
        &'a self,
        reference: &Reference,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.indexes
            .references
            .services(Relation::Defines, reference.clone())
            .filter_map(|id| self.service(id))
    }

    /// Returns the services of one origin that define the middleware of a reference.
    pub fn services_defining_in<'a>(
        &'a self,
        origin: &MiddlewareOrigin,
        reference: &Reference,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.indexes
            .references
            .services(Relation::DefinesIn(origin.clone()), reference.clone())
            .filter_map(|id| self.service(id))
    }

    /// Returns the specs of one origin's pending updates that define the middleware of a reference.
    pub fn pending_specs_defining_in<'a>(
        &'a self,
        origin: &MiddlewareOrigin,
        reference: &Reference,
    ) -> impl Iterator<Item = &'a ServiceSpec> + use<'a> {
        let ids = self.indexes.references.services(Relation::WillDefineIn(origin.clone()), reference.clone());
        ids.filter_map(|id| Some(self.service(id)?.requested_spec()))
    }

    /// Returns the services whose routes or middlewares have a reference.
    pub fn services_referring_to<'a>(
        &'a self,
        reference: &Reference,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.indexes
            .references
            .services(Relation::RefersTo, reference.clone())
            .filter_map(|id| self.service(id))
    }
}
