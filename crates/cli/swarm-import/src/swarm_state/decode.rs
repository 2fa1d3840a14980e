//! Converts messages to JSON, as their schema describes. No message contains itself, which bounds the recursion.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value};

use crate::swarm_state::budget::Budget;
use crate::swarm_state::protobuf::{Fields, Wire, first_fields};
use crate::swarm_state::schema::{Field, Kind, Presence, Schema};
use crate::swarm_state::{Corruption, Error, Object};
use crate::view::View;

/// The approximate memory of a JSON object, and of any value with its key.
const MAP_BYTES: usize = 640;
const VALUE_BYTES: usize = 128;
const MAX_UNKNOWN_FIELDS: usize = 100;

pub fn id(object: &[u8]) -> Result<&str, Corruption> {
    let [id, ..] = first_fields(object)?;
    Some(id.text()?).filter(|id| !id.is_empty()).ok_or(Corruption::Malformed)
}

pub fn object(message: &[u8], schema: Schema, budget: &mut Budget) -> Result<Object, Error> {
    let mut decoder =
        Decoder { budget, path: Vec::new(), is_in_spec: false, unknown: Vec::new(), registry_auth: None };
    let mut json = Value::Null;
    decoder.message(message, schema, &mut json)?;
    move_pids_limit(&mut json);
    let version = json.object_view().version().index();
    Ok(Object {
        id: id(message)?.to_owned(),
        version,
        json,
        unknown: decoder.unknown,
        registry_auth: decoder.registry_auth,
    })
}

/// The store has this limit in the container's spec, the API among the resources.
fn move_pids_limit(service: &mut Value) {
    let container = service.pointer_mut("/Spec/TaskTemplate/ContainerSpec");
    if let Some(limit) = container.and_then(|container| container.as_object_mut()?.remove("Pids")) {
        *member(service, "Spec.TaskTemplate.Resources.Limits.Pids") = limit;
    }
}

struct Decoder<'a> {
    budget: &'a mut Budget,
    path: Vec<&'static str>,
    is_in_spec: bool,
    unknown: Vec<String>,
    registry_auth: Option<String>,
}

impl Decoder<'_> {
    fn message(&mut self, message: &[u8], schema: Schema, json: &mut Value) -> Result<(), Error> {
        if json.is_null() {
            self.budget.deduct(MAP_BYTES)?;
            *json = Map::new().into();
        }
        for field in schema.iter().filter(|field| field.presence == Presence::Always) {
            self.field(field, Wire::Absent, json)?;
        }
        let mut fields = Fields(message);
        while let Some((number, wire)) = fields.read()? {
            match schema.iter().find(|field| u64::from(field.number) == number) {
                Some(field) => self.field(field, wire, json)?,
                None => self.report("field", number)?,
            }
        }
        Ok(())
    }

    fn field(&mut self, field: &Field, wire: Wire, parent: &mut Value) -> Result<(), Error> {
        self.budget.deduct(VALUE_BYTES)?;
        self.path.push(field.name);
        let mut value = Value::Null;
        // Inlined messages and the entries of a map add to an existing object.
        let is_merged = field.name.is_empty() || matches!(field.kind, Kind::TextMap);
        self.value(field.kind, wire, if is_merged { member(parent, field.name) } else { &mut value })?;
        self.path.pop();
        if value.is_null() || (field.presence == Presence::NonZero && value == 0) {
            return Ok(());
        }
        match (member(parent, field.name), field.presence == Presence::Repeated) {
            (Value::Array(list), true) => list.push(value),
            (member, true) => *member = Value::Array(vec![value]),
            (member, false) => *member = value,
        }
        Ok(())
    }

    fn value(&mut self, kind: Kind, wire: Wire, json: &mut Value) -> Result<(), Error> {
        match kind {
            Kind::Ignored => {}
            Kind::Bool => *json = (wire.number()? != 0).into(),
            Kind::Unsigned => *json = wire.number()?.into(),
            Kind::Signed => *json = wire.number()?.cast_signed().into(),
            // Widening 0.1 would give 0.10000000149.
            Kind::Float => *json = wire.float()?.to_string().parse().map_err(|_| Corruption::Malformed)?,
            Kind::Text => *json = self.text(wire)?.into(),
            Kind::Base64 => {
                self.budget.deduct(wire.bytes()?.len() / 3 * 4)?;
                *json = BASE64_STANDARD.encode(wire.bytes()?).into();
            }
            Kind::Json => {
                self.budget.deduct(wire.bytes()?.len().saturating_mul(VALUE_BYTES))?;
                let text = self.text(wire)?;
                *json = text.parse().unwrap_or(Value::String(text));
            }
            Kind::TextMap => {
                let [key, value, ..] = first_fields(wire.bytes()?)?;
                self.budget.deduct(if json.is_null() { MAP_BYTES } else { 0 })?;
                json[self.text(key)?.as_str()] = self.text(value)?.into();
            }
            Kind::Duration => *json = nanoseconds(wire)?.into(),
            Kind::Time => *json = timestamp(nanoseconds(wire)?)?.into(),
            Kind::Enum(names) => *json = self.variant(names, wire.number()?)?.into(),
            Kind::Wrapper(kind) => self.value(*kind, first_fields(wire.bytes()?)?[0], json)?,
            Kind::Message(schema) => self.message(wire.bytes()?, schema, json)?,
            Kind::Spec(schema) => {
                self.is_in_spec = true;
                self.message(wire.bytes()?, schema, json)?;
                self.is_in_spec = false;
            }
            Kind::Runtime(runtime, field) => {
                json["Runtime"] = runtime.into();
                self.field(field, wire, json)?;
            }
            Kind::RegistryAuth => self.registry_auth = Some(self.text(wire)?),
        }
        Ok(())
    }

    /// Replaces invalid UTF-8 as the API does. Go permits it, for example in the error of a task.
    fn text(&mut self, wire: Wire) -> Result<String, Error> {
        let bytes = wire.bytes()?;
        self.budget.deduct(bytes.len() * if wire.text().is_ok() { 1 } else { 3 })?;
        Ok(String::from_utf8_lossy(bytes).into_owned())
    }

    /// Returns the name of an enum's value. An unknown value stays a number, so that it is not taken for the default.
    fn variant(&mut self, names: &[(u16, &str)], number: u64) -> Result<String, Error> {
        match names.iter().find(|(known, _)| u64::from(*known) == number) {
            Some((_, name)) => Ok((*name).to_owned()),
            None => self.report("value", number).map(|()| number.to_string()),
        }
    }

    fn report(&mut self, what: &str, number: u64) -> Result<(), Error> {
        if !self.is_in_spec || self.unknown.len() == MAX_UNKNOWN_FIELDS {
            return Ok(());
        }
        self.budget.deduct(VALUE_BYTES)?;
        let path = self.path.iter().copied().filter(|name| !name.is_empty()).collect::<Vec<_>>().join(".");
        let unknown = format!("{}: {what} {number}", if path.is_empty() { "Spec" } else { &path });
        if !self.unknown.contains(&unknown) {
            self.unknown.push(unknown);
        }
        Ok(())
    }
}

/// Returns the member at a dotted path, which is created as needed.
fn member<'a>(json: &'a mut Value, path: &str) -> &'a mut Value {
    path.split_terminator('.').fold(json, |json, name| &mut json[name])
}

/// Converts a `Duration` or `Timestamp`.
fn nanoseconds(wire: Wire) -> Result<i64, Corruption> {
    let [seconds, nanoseconds, ..] = first_fields(wire.bytes()?)?;
    Ok(seconds
        .number()?
        .cast_signed()
        .saturating_mul(1_000_000_000)
        .saturating_add(nanoseconds.number()?.cast_signed()))
}

fn timestamp(nanoseconds: i64) -> Result<String, Corruption> {
    let time = jiff::Timestamp::from_nanosecond(nanoseconds.into()).map_err(|_| Corruption::Malformed)?;
    Ok(format!("{time:.9}"))
}
