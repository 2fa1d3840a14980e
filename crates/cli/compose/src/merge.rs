//! Merging of files: later files take precedence over earlier ones.

use std::collections::BTreeMap;

use crate::schema::{Table, ValueSyntax};
use crate::yaml::{Entry, Map, Node, Tag, Value};

/// Merges a value over the value of the same key in an earlier file.
pub(crate) fn merge(base: Node, overriding: Node, syntax: ValueSyntax) -> Node {
    if overriding.tag != Tag::None {
        return overriding;
    }
    let at = overriding.at.clone();
    let value = match (base.value, overriding.value, syntax) {
        // A key without a value overrides nothing.
        (base, Value::Null, _) => base,
        (Value::Map(base), Value::Map(overriding), ValueSyntax::Mapping(table)) => {
            Value::Map(tables(base, overriding, table))
        }
        (Value::Map(base), Value::Map(overriding), ValueSyntax::NamedMappings(table)) => {
            Value::Map(entries(base, overriding, |_| ValueSyntax::Mapping(table)))
        }
        (Value::Map(base), Value::Map(overriding), ValueSyntax::KeyValues | ValueSyntax::Hosts) => {
            let mut pairs = base;
            pairs.extend(overriding);
            Value::Map(pairs)
        }
        (Value::List(base), Value::List(overriding), ValueSyntax::Scalars | ValueSyntax::Paths) => {
            Value::List(merge_lists(
                base,
                overriding,
                |item| Some(vec![item.as_text()?.to_owned()]),
                ValueSyntax::Any,
            ))
        }
        (Value::List(base), Value::List(overriding), ValueSyntax::MappingList(table)) => {
            // As in Compose, pools with the same subnet are merged, and other items are replaced.
            let item_syntax =
                if table.identity == ["subnet"] { ValueSyntax::Mapping(table) } else { ValueSyntax::Any };
            Value::List(merge_lists(base, overriding, |item| identity(item, table), item_syntax))
        }
        (_, overriding, _) => overriding,
    };
    Node { value, at, tag: Tag::None }
}

/// Returns the values that identify an item of a list, unless items of this kind have no identity.
pub(crate) fn identity(item: &Node, table: &Table) -> Option<Vec<String>> {
    let value = |key: &&str| {
        let text = match (*key, item.text_of(key)) {
            ("target", text) if text.is_empty() => item.text_of("source"),
            ("protocol", text) if text.is_empty() => "tcp".to_owned(),
            (_, text) => text,
        };
        // The target of a secret is relative to this directory; that of a mount, which has a type, is not.
        let relative = text.strip_prefix("/run/secrets/").filter(|_| table.find("type").is_none());
        relative.unwrap_or(&text).trim_end_matches('/').to_owned()
    };
    (!table.identity.is_empty()).then(|| table.identity.iter().map(value).collect())
}

fn tables(mut base: Map, overriding: Map, table: &'static Table) -> Map {
    // Options belong to a driver: another driver does not inherit them.
    let driver = |map: &Map| map.get("driver").and_then(|entry| entry.node.as_text().map(str::to_owned));
    if driver(&overriding).is_some_and(|overriding| driver(&base).is_some_and(|base| base != overriding)) {
        base.remove("options");
        base.remove("driver_opts");
    }
    entries(base, overriding, |name| match table.find(name) {
        // The soft and the hard value of a limit are replaced together.
        Some(_) if name == "ulimits" => ValueSyntax::KeyValues,
        Some(key) => key.syntax,
        None => ValueSyntax::Any,
    })
}

fn entries(mut base: Map, overriding: Map, syntax_of: impl Fn(&str) -> ValueSyntax) -> Map {
    for (name, Entry { at, node }) in overriding {
        let node = match base.remove(&name) {
            Some(existing) => merge(existing.node, node, syntax_of(&name)),
            None => node,
        };
        base.insert(name, Entry { at, node });
    }
    base
}

/// Merges items that have the same identity, and appends the others.
fn merge_lists(
    mut base: Vec<Node>,
    overriding: Vec<Node>,
    identity: impl Fn(&Node) -> Option<Vec<String>>,
    item_syntax: ValueSyntax,
) -> Vec<Node> {
    let positions: BTreeMap<Vec<String>, usize> =
        base.iter().enumerate().filter_map(|(at, item)| Some((identity(item)?, at))).collect();
    for item in overriding {
        match identity(&item).and_then(|identity| positions.get(&identity)) {
            Some(at) => base[*at] = merge(base[*at].clone(), item, item_syntax),
            None => base.push(item),
        }
    }
    base
}

/// Removes values with the tag `!reset`, once all files have been merged.
pub(crate) fn apply_resets(node: &mut Node) {
    node.tag = Tag::None;
    match &mut node.value {
        Value::Map(map) => {
            map.retain(|_, entry| entry.node.tag != Tag::Reset);
            map.values_mut().for_each(|entry| apply_resets(&mut entry.node));
        }
        Value::List(items) => {
            items.retain(|item| item.tag != Tag::Reset);
            items.iter_mut().for_each(apply_resets);
        }
        Value::Null | Value::Text(_) => {}
    }
}
