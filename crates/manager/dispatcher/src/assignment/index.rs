//! The users of networks and secrets, which views do not index.

use std::collections::BTreeMap;

use model::{NetworkId, SecretId, ServiceId};
use store::{Difference, Object};

#[derive(Default)]
pub(super) struct Index {
    /// Counts the addresses of tasks.
    pub networks: Users<NetworkId>,
    /// Counts the mounts of task templates.
    pub secrets: Users<SecretId>,
}

/// The number of references from each service to an object.
pub(super) struct Users<Id>(BTreeMap<(Id, ServiceId), i64>);

impl Index {
    /// Adds the later side of each difference.
    pub fn insert_new(&mut self, differences: &[Difference]) {
        relevant(differences).filter_map(|it| it.sides().1).for_each(|object| self.count(object, 1));
    }

    /// Removes the earlier side of each difference.
    pub fn remove_old(&mut self, differences: &[Difference]) {
        relevant(differences).filter_map(|it| it.sides().0).for_each(|object| self.count(object, -1));
    }

    fn count(&mut self, object: &Object, delta: i64) {
        if let Object::Task(task) = object {
            task.addresses
                .iter()
                .for_each(|address| self.networks.count(address.network, task.service, delta));
        } else if let Object::TaskTemplate(template) = object {
            let mounts = template.task.container.secrets.iter();
            mounts.for_each(|mount| self.secrets.count(mount.id, template.id.service, delta));
        }
    }
}

fn relevant(differences: &[Difference]) -> impl Iterator<Item = &Difference> {
    differences.iter().filter(|difference| {
        !matches!(difference.sides(), (Some(Object::Task(old)), Some(Object::Task(new)))
            if old.service == new.service && old.addresses == new.addresses)
    })
}

impl<Id> Default for Users<Id> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<Id: Copy + Ord> Users<Id> {
    pub fn of(&self, id: Id) -> impl Iterator<Item = ServiceId> {
        let key = |bits| (id, ServiceId::from_bits(bits));
        self.0.range(key(0)..=key(u128::MAX)).map(|((_, service), _)| *service)
    }

    fn count(&mut self, id: Id, service: ServiceId, delta: i64) {
        let count = self.0.entry((id, service)).or_default();
        *count += delta;
        if *count == 0 {
            self.0.remove(&(id, service));
        }
    }
}
