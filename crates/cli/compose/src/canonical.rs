//! The canonical form of a project, for `stack config`.
//!
//! Values have the types of the specification's schema. Where the specification has several forms, the one that
//! `docker stack deploy` reads too is chosen. A value that cannot be parsed, such as a variable, stays as it is.

use std::collections::BTreeSet;

use engine_json::Condition;

use crate::convert::{device_text, limits_of, ports_of};
use crate::project::Project;
use crate::schema::{FILE, Table, ValueSyntax};
use crate::yaml::{self, DollarEscaping, Entry, Map, Node, Value};

impl Project {
    /// Returns the project as one equivalent compose file.
    pub fn to_yaml(&self) -> String {
        let escaping =
            if self.request.keeps_variables { DollarEscaping::Unescaped } else { DollarEscaping::Escaped };
        let mut node = canonical(&self.node);
        self.restore_prefixes(&mut node);
        yaml::write(&node, escaping)
    }

    /// Gives extensions the form in which they are written, so that Docker reads the result if it reads the files.
    fn restore_prefixes(&self, node: &mut Node) {
        let Value::Map(map) = &mut node.value else { return };
        for (name, mut entry) in std::mem::take(map) {
            self.restore_prefixes(&mut entry.node);
            let written =
                self.prefixed_keys.get(&entry.at).filter(|it| it.replace('-', "_").ends_with(&name));
            map.insert(written.cloned().unwrap_or(name), entry);
        }
    }
}

/// Returns a project in its canonical form.
fn canonical(project: &Node) -> Node {
    let mut project = mapping(project.clone(), &FILE);
    // A version would restrict Docker to the syntax of that version.
    project.take("version");
    crate::jobs::restore_section(&mut project);
    project
}

fn mapping(node: Node, table: &'static Table) -> Node {
    let Value::Map(map) = node.value else { return node };
    let fields = map.into_iter().filter(|(_, entry)| entry.node.value != Value::Null);
    let fields = fields.map(|(name, Entry { at, node })| {
        let syntax = table.find(&name).map_or(ValueSyntax::Any, |key| key.syntax);
        let node = preferred_form(&name, typed(node, syntax));
        (name, Entry { at, node })
    });
    Node { value: Value::Map(fields.collect()), ..node }
}

/// Gives a value the type of its key.
fn typed(node: Node, syntax: ValueSyntax) -> Node {
    let at = node.at.clone();
    let string = |node: &Node| node.as_text().map_or_else(|| node.clone(), |text| Node::text(text, &at));
    let list = |items: Vec<Node>| Node::new(Value::List(items), &at);
    match syntax {
        ValueSyntax::Scalar | ValueSyntax::Path | ValueSyntax::PathOrName => string(&node),
        ValueSyntax::Number => match (node.number::<i64>(), node.number::<f64>()) {
            (Ok(integer), _) => Node::unquoted(integer, &at),
            (_, Ok(float)) => Node::unquoted(float, &at),
            _ => node,
        },
        ValueSyntax::Boolean => node.boolean().map_or(node, |boolean| Node::unquoted(boolean, &at)),
        ValueSyntax::FileMode => node.mode().map_or(node, |mode| Node::unquoted(format!("0{mode:o}"), &at)),
        ValueSyntax::Command | ValueSyntax::Test => list(node.items().iter().map(string).collect()),
        ValueSyntax::Scalars | ValueSyntax::Paths => {
            let mut seen = BTreeSet::new();
            list(node.items().iter().filter(|item| seen.insert(item.as_text())).map(string).collect())
        }
        ValueSyntax::Mapping(table) => mapping(node, table),
        ValueSyntax::NamedMappings(table) => map_values(node, |node| mapping(node, table)),
        ValueSyntax::MappingList(table) => {
            list(node.items().iter().map(|item| mapping(item.clone(), table)).collect())
        }
        ValueSyntax::KeyValues | ValueSyntax::Hosts | ValueSyntax::Any => node,
    }
}

/// Rewrites the values of keys whose normalized form is not valid for Compose, or not for Docker.
fn preferred_form(key: &str, mut node: Node) -> Node {
    let at = node.at.clone();
    let list = |items: Vec<Node>| Node::new(Value::List(items), &at);
    let is_list = matches!(node.value, Value::List(_));
    match key {
        "depends_on" => dependencies(node),
        "extra_hosts" => {
            let hosts = node.fields().into_iter().flatten().flat_map(|(name, entry)| {
                entry.node.words().into_iter().map(move |address| format!("{name}:{address}"))
            });
            let mut seen = BTreeSet::new();
            list(hosts.filter(|host| seen.insert(host.clone())).map(|host| Node::text(host, &at)).collect())
        }
        // Requests under `reservations` have no source, and stay mappings.
        "devices" => {
            let device =
                |item: &Node| device_text(item).map_or_else(|_| item.clone(), |text| Node::text(text, &at));
            list(node.items().iter().map(device).collect())
        }
        "ports" => list(node.items().iter().flat_map(single_ports).collect()),
        "volumes" if is_list => list(node.items().iter().cloned().map(mount).collect()),
        "tmpfs" if !is_list => {
            if let Ok(Some(bytes)) = node.read("size", Node::byte_size) {
                node.set("size", Node::unquoted(bytes, &at));
            }
            node
        }
        "ulimits" => map_values(node, |limit| match limits_of(&limit) {
            Ok((soft, hard)) if soft == hard => Node::unquoted(soft, &at),
            Ok((soft, hard)) => {
                Node::map([("soft", Node::unquoted(soft, &at)), ("hard", Node::unquoted(hard, &at))], &at)
            }
            Err(_) => limit,
        }),
        "driver_opts" | "aux_addresses" | "options" => {
            map_values(node, |value| if value.value == Value::Null { Node::text("", &at) } else { value })
        }
        _ => node,
    }
}

/// Returns a list of names if that says everything, since Docker reads no other form.
fn dependencies(node: Node) -> Node {
    let at = node.at.clone();
    let started = Node::map([("condition", Node::text(Condition::Started.as_str(), &at))], &at);
    let node = map_values(node, |mut dependency| {
        if dependency.fields().is_none() {
            return started.clone();
        }
        if dependency.get("condition").is_none() {
            dependency.set("condition", Node::text(Condition::Started.as_str(), &at));
        }
        dependency
    });
    match node.fields() {
        Some(map) if map.values().all(|entry| entry.node == started) => {
            Node::new(Value::List(map.keys().map(|name| Node::text(name, &at)).collect()), &at)
        }
        _ => node,
    }
}

/// Expands the ranges of a port, and adds its mode, which Docker sets for the short syntax only.
fn single_ports(item: &Node) -> Vec<Node> {
    let Ok(ports) = ports_of(item) else { return vec![item.clone()] };
    let single = |(target, published)| {
        let mut port = item.clone();
        port.set("mode", item.get("mode").cloned().unwrap_or_else(|| Node::text("ingress", &item.at)));
        port.set("target", Node::unquoted(target, &item.at));
        match published {
            0 => drop(port.take("published")),
            _ => port.set("published", Node::unquoted(published, &item.at)),
        }
        port
    };
    ports.iter().map(|port| (port.target_port, port.published_port)).map(single).collect()
}

fn mount(mut item: Node) -> Node {
    if item.get("type").is_none() {
        item.set("type", Node::text("volume", &item.at));
    }
    item
}

fn map_values(node: Node, change: impl Fn(Node) -> Node) -> Node {
    let Value::Map(map) = node.value else { return node };
    let map: Map =
        map.into_iter().map(|(name, Entry { at, node })| (name, Entry { at, node: change(node) })).collect();
    Node { value: Value::Map(map), ..node }
}
