//! Normalization: converts values to the syntax in which they are merged, and reports unknown keys.

mod unknown_key;

use flags::shell_words;

use crate::base_directory::BaseDirectory;
use crate::location::{Diagnostics, Problem};
use crate::schema::route::ROUTE;
use crate::schema::{Table, ValueSyntax};
use crate::yaml::{Entry, Map, Node, Tag, Text, Value};

/// Converts a value to the one syntax in which it is merged and converted. An invalid value is recorded as an error,
/// and left out.
pub(crate) fn normalize(
    node: Node,
    syntax: ValueSyntax,
    base_dir: &BaseDirectory<'_>,
    diagnostics: &mut Diagnostics,
) -> Node {
    let Node { value, at, tag } = node;
    // A value that is reset need not be valid.
    if tag == Tag::Reset || value == Value::Null {
        return Node { value: Value::Null, at, tag };
    }
    let node = Node { value, at: at.clone(), tag: Tag::None };
    let normalized = match syntax {
        ValueSyntax::Any => Ok(node),
        ValueSyntax::Scalar | ValueSyntax::Number | ValueSyntax::Boolean | ValueSyntax::FileMode => {
            single(node)
        }
        ValueSyntax::Path => single(node).map(|node| base_dir.absolute(node)),
        ValueSyntax::PathOrName => single(node).map(|node| match node.as_text() {
            Some(text) if text.starts_with(['.', '/', '~']) => base_dir.absolute(node),
            _ => node,
        }),
        ValueSyntax::Paths => scalar_list(node).map(|node| each(node, |item| base_dir.absolute(item))),
        ValueSyntax::Scalars => scalar_list(node),
        ValueSyntax::Command => command(node, diagnostics),
        ValueSyntax::Test => test(node),
        ValueSyntax::KeyValues => pairs(node, &['=']),
        ValueSyntax::Hosts => hosts(node),
        ValueSyntax::Mapping(table) => match mappings(node, table, diagnostics) {
            Ok(mut nodes) if nodes.len() == 1 => {
                Ok(normalize_fields(nodes.remove(0), table, base_dir, diagnostics))
            }
            Ok(_) => Err(at.problem("expected one mapping")),
            Err(problem) => Err(problem),
        },
        ValueSyntax::NamedMappings(table) => names(node).map(|node| {
            fields(node, |entry| {
                let is_written = entry.node.value != Value::Null;
                if is_written {
                    normalize(entry.node, ValueSyntax::Mapping(table), base_dir, diagnostics)
                } else {
                    entry.node
                }
            })
        }),
        ValueSyntax::MappingList(table) => items(node, table, diagnostics)
            .map(|node| each(node, |item| normalize_fields(item, table, base_dir, diagnostics))),
    };
    let value = diagnostics.record_error(normalized).map_or(Value::Null, |node| node.value);
    Node { value, at, tag }
}

fn expected(node: &Node, what: &str) -> Problem {
    node.problem(format!("expected {what}, found {}", node.kind()))
}

fn single(node: Node) -> Result<Node, Problem> {
    if node.as_text().is_some() { Ok(node) } else { Err(expected(&node, "a single value")) }
}

/// Converts a scalar to a list with one item.
fn scalar_list(node: Node) -> Result<Node, Problem> {
    match &node.value {
        Value::Text(_) => Ok(Node::new(Value::List(vec![node.clone()]), &node.at)),
        Value::List(items) => match items.iter().find(|item| item.as_text().is_none()) {
            Some(item) if matches!(item.value, Value::Map(_)) => {
                Err(item.problem("expected a single value, found a mapping: put text with `: ` in quotes"))
            }
            Some(item) => Err(expected(item, "a single value")),
            None => Ok(node),
        },
        Value::Null | Value::Map(_) => Err(expected(&node, "a list")),
    }
}

fn command(node: Node, diagnostics: &mut Diagnostics) -> Result<Node, Problem> {
    let Some(text) = node.as_text() else { return scalar_list(node) };
    let shell_words::Command { words, operator, escaped_letter } =
        shell_words::parse(text).map_err(|invalid| node.problem(invalid.to_string()))?;
    if let Some(operator) = operator {
        diagnostics.warn(node.problem(format!("no shell runs this command, so the program gets `{operator}` as text: use `sh -c '…'`, or quote it")));
    }
    if let Some(letter) = escaped_letter {
        diagnostics.warn(
            node.problem(format!("the program gets `\\{letter}` as `{letter}`: write the command as a list")),
        );
    }
    Ok(Node::new(Value::List(words.into_iter().map(|word| Node::text(word, &node.at)).collect()), &node.at))
}

fn test(node: Node) -> Result<Node, Problem> {
    let Some(text) = node.as_text() else { return scalar_list(node) };
    let words = ["CMD-SHELL", text].map(|word| Node::text(word, &node.at));
    Ok(Node::new(Value::List(words.into()), &node.at))
}

/// Converts a list of `KEY` and `KEY=VALUE` to a mapping of scalars.
fn pairs(node: Node, separators: &[char]) -> Result<Node, Problem> {
    let at = node.at.clone();
    let quoted = |node: Node| match node.value {
        Value::Null => Ok(node),
        Value::Text(Text { text, is_quoted: false }) if is_capitalized_boolean(&text) => {
            Ok(Node::text(text.to_ascii_lowercase(), &node.at))
        }
        Value::Text(Text { text, is_quoted: _ }) => Ok(Node::text(text, &node.at)),
        Value::List(_) | Value::Map(_) => Err(expected(&node, "a single value")),
    };
    let mut map = Map::new();
    match node.value {
        Value::Map(fields) => {
            for (name, Entry { at, node }) in fields {
                map.insert(name, Entry { at, node: Node { tag: node.tag, ..quoted(node)? } });
            }
        }
        Value::List(items) => {
            for item in items {
                let Some(text) = item.as_text() else { return Err(expected(&item, "KEY=VALUE")) };
                let (name, value) = match text.split_once(separators) {
                    Some((name, value)) => (name, Node::text(value, &item.at)),
                    None => (text, Node::new(Value::Null, &item.at)),
                };
                map.insert(name.to_owned(), Entry { at: item.at.clone(), node: value });
            }
        }
        Value::Null | Value::Text(_) => return Err(expected(&node, "a mapping or a list of KEY=VALUE")),
    }
    Ok(Node::new(Value::Map(map), &at))
}

/// Returns `true` for the booleans of YAML that Compose passes on in lower case.
pub(crate) fn is_capitalized_boolean(text: &str) -> bool {
    matches!(text, "True" | "TRUE" | "False" | "FALSE")
}

/// Converts host entries to a mapping of host names to lists of addresses.
fn hosts(node: Node) -> Result<Node, Problem> {
    if let Value::Map(_) = &node.value {
        let mut last_problem = None;
        let node = fields(node, |entry| {
            scalar_list(entry.node.clone()).unwrap_or_else(|problem| {
                last_problem = Some(problem);
                entry.node
            })
        });
        return last_problem.map_or(Ok(node), Err);
    }
    let Value::List(items) = &node.value else { return Err(expected(&node, "a list of HOST:ADDRESS")) };
    let mut map = Map::new();
    for item in items {
        let Some(text) = item.as_text() else { return Err(expected(item, "HOST:ADDRESS")) };
        // IPv6 addresses contain colons, so that the first separator counts.
        let Some((name, address)) = text.split_once(['=', ':']) else {
            return Err(item.problem(format!("{text:?} has no address: write HOST:ADDRESS")));
        };
        let no_addresses =
            || Entry { at: item.at.clone(), node: Node::new(Value::List(Vec::new()), &item.at) };
        if let Value::List(addresses) =
            &mut map.entry(name.to_owned()).or_insert_with(no_addresses).node.value
        {
            addresses.push(Node::text(address.trim_matches(['[', ']']), &item.at));
        }
    }
    Ok(Node::new(Value::Map(map), &node.at))
}

/// Converts a list of names to a mapping without values.
fn names(node: Node) -> Result<Node, Problem> {
    match &node.value {
        Value::Map(_) => Ok(node),
        _ => pairs(scalar_list(node)?, &[]),
    }
}

/// Converts a list of mappings; an item in short syntax may stand for several.
fn items(node: Node, table: &Table, diagnostics: &mut Diagnostics) -> Result<Node, Problem> {
    let at = node.at.clone();
    let items = match node.value {
        Value::List(items) => items,
        _ => vec![node],
    };
    let mut long_items = Vec::new();
    for item in items {
        long_items.extend(mappings(item, table, diagnostics)?);
    }
    Ok(Node::new(Value::List(long_items), &at))
}

/// Returns the mappings that a value is, or is the short syntax of.
fn mappings(node: Node, table: &Table, diagnostics: &mut Diagnostics) -> Result<Vec<Node>, Problem> {
    match (&node.value, table.parse_short) {
        (Value::Map(_), _) => Ok(vec![node]),
        (Value::Text(text), Some(parse_short)) => parse_short(&text.text, &node.at, diagnostics),
        _ => Err(expected(&node, "a mapping")),
    }
}

/// Normalizes the fields of a mapping, and reports unknown keys.
fn normalize_fields(
    node: Node,
    table: &'static Table,
    base_dir: &BaseDirectory<'_>,
    diagnostics: &mut Diagnostics,
) -> Node {
    let has_path_source = is_bind_of_path(&node);
    let Value::Map(map) = node.value else { return node };
    let mut known_fields = Map::new();
    for (name, Entry { at, node }) in map {
        let Some(key) = table.find(&name) else {
            unknown_key::report(&name, table, &at, diagnostics);
            continue;
        };
        if node.value == Value::Null && node.tag != Tag::Reset && needs_value(key.name, table) {
            diagnostics
                .errors
                .push(at.problem(format!("`{name}` has no value: give it one, or remove the key")));
        } else if known_fields.contains_key(key.name) {
            diagnostics
                .errors
                .push(at.problem(format!("`{}` is set in two forms: remove one of them", key.name)));
        } else {
            let syntax = match key.syntax {
                ValueSyntax::PathOrName if has_path_source => ValueSyntax::Path,
                other => other,
            };
            let node = normalize(node, syntax, base_dir, diagnostics);
            if name != key.name {
                diagnostics.prefixed_keys.insert(at.clone(), name);
            }
            known_fields.insert(key.name.to_owned(), Entry { at, node });
        }
    }
    Node { value: Value::Map(known_fields), ..node }
}

/// Returns `true` for a bind mount whose source is a path even without a leading dot. A variable that is kept, a template
/// or a drive of Windows may stand for an absolute path.
fn is_bind_of_path(mount: &Node) -> bool {
    let source = mount.text_of("source");
    let may_be_absolute = source.starts_with(['$', '{']) || source.contains([':', '\\']);
    mount.text_of("type") == "bind" && !source.is_empty() && !may_be_absolute
}

/// Returns `true` for a key that restricts who has access, or when a service runs. Its last value may have been
/// commented out, which must not lift the restriction.
fn needs_value(name: &str, table: &Table) -> bool {
    const OF_ROUTES: [&str; 8] = [
        "allow",
        "basic_auth",
        "body_limit",
        "deny",
        "forward_auth",
        "forward_auth_headers",
        "rate_limit",
        "use",
    ];
    matches!(name, "schedule" | "host_ip") || std::ptr::eq(table, &ROUTE) && OF_ROUTES.contains(&name)
}

fn each(node: Node, change: impl FnMut(Node) -> Node) -> Node {
    match node.value {
        Value::List(items) => Node { value: Value::List(items.into_iter().map(change).collect()), ..node },
        _ => node,
    }
}

fn fields(node: Node, mut change: impl FnMut(Entry) -> Node) -> Node {
    let Value::Map(map) = node.value else { return node };
    let changed = map.into_iter().map(|(name, entry)| {
        let at = entry.at.clone();
        (name, Entry { at, node: change(entry) })
    });
    Node { value: Value::Map(changed.collect()), ..node }
}
