//! Swarm's state machine. Each change has the whole object, so only the last version of an object is decoded.

use std::collections::BTreeMap;

use crate::swarm_state::budget::Budget;
use crate::swarm_state::protobuf::{Fields, first_fields};
use crate::swarm_state::schema::{TABLES, Table};
use crate::swarm_state::{Corruption, Error, Object, State, decode};

/// The memory of an object besides its content.
const OBJECT_BYTES: usize = 256;

/// The encoded objects by id, in the order of [`TABLES`].
#[derive(Default)]
pub struct Store {
    tables: [BTreeMap<String, Vec<u8>>; TABLES.len()],
    has_unknown_objects: bool,
}

impl Store {
    /// Adds the objects of a decrypted snapshot.
    pub fn restore(&mut self, snapshot: &[u8], budget: &mut Budget) -> Result<(), Error> {
        let [version, _members, objects, _] = first_fields(snapshot)?;
        if let number @ 1.. = version.number()? {
            return Err(Error::Unsupported { what: "snapshot version", number });
        }
        let mut objects = Fields(objects.bytes()?);
        while let Some((number, object)) = objects.read()? {
            match TABLES.iter().position(|table| table.snapshot_field == number) {
                Some(table) => self.put(table, object.bytes()?, budget)?,
                None => self.has_unknown_objects = true,
            }
        }
        Ok(())
    }

    /// Applies a decrypted log entry, and describes its changes in `changes`.
    pub fn apply(
        &mut self,
        entry: &[u8],
        mut changes: Option<&mut Vec<String>>,
        budget: &mut Budget,
    ) -> Result<(), Error> {
        let mut fields = Fields(entry);
        while let Some(field) = fields.read()? {
            let (2, action) = field else { continue };
            let mut action = Fields(action.bytes()?);
            let (Some((1, kind)), Some((number, object))) = (action.read()?, action.read()?) else {
                return Err(Corruption::Malformed.into());
            };
            let Some(table) = TABLES.iter().position(|table| table.action_field == number) else {
                self.has_unknown_objects = true;
                continue;
            };
            let object = object.bytes()?;
            let verb = match kind.number()? {
                1 => self.put(table, object, budget).map(|()| "create"),
                2 => self.put(table, object, budget).map(|()| "update"),
                3 => self.remove(table, object).map(|()| "remove"),
                number => Err(Error::Unsupported { what: "action", number }),
            }?;
            let Table { name, schema, .. } = TABLES[table];
            if let Some(changes) = changes.as_mut().filter(|_| name != "task") {
                changes.push(format!("{verb} {name} {}", decode::object(object, schema, budget)?.name()));
            }
        }
        Ok(())
    }

    fn put(&mut self, table: usize, object: &[u8], budget: &mut Budget) -> Result<(), Error> {
        let id = decode::id(object)?;
        budget.deduct(OBJECT_BYTES + id.len())?;
        self.tables[table].insert(id.to_owned(), object.to_vec());
        Ok(())
    }

    fn remove(&mut self, table: usize, object: &[u8]) -> Result<(), Error> {
        self.tables[table].remove(decode::id(object)?);
        Ok(())
    }

    pub fn decode(self, unconfirmed: Vec<String>, budget: &mut Budget) -> Result<State, Error> {
        let mut lists: [Vec<Object>; TABLES.len()] = Default::default();
        for (table, objects) in self.tables.into_iter().enumerate() {
            for object in objects.into_values() {
                lists[table].push(decode::object(&object, TABLES[table].schema, budget)?);
            }
        }
        let [nodes, services, tasks, networks, mut clusters, secrets, configs, volumes] = lists;
        if let Some(cluster) = clusters.first_mut().filter(|_| self.has_unknown_objects) {
            cluster.unknown.push("objects of an unknown type".to_owned());
        }
        Ok(State { nodes, services, tasks, networks, clusters, secrets, configs, volumes, unconfirmed })
    }
}
