//! A YAML value with its location.

use std::collections::BTreeMap;

use crate::syntax::location::{Location, Problem};

/// A value and its location, which does not matter when values are compared.
#[derive(Debug, Clone)]
pub struct Node {
    pub value: Value,
    pub at: Location,
    pub tag: Tag,
}

/// The value of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    Null,
    Text(Text),
    List(Vec<Node>),
    Map(Map),
}

/// The fields of a mapping, by name.
pub type Map = BTreeMap<String, Entry>;

/// A scalar as it was written. Its type depends on its key.
#[derive(Debug, Clone)]
pub struct Text {
    pub text: String,
    /// `true` if it was quoted, which makes it a string even if it looks like a number.
    pub is_quoted: bool,
}

/// A field of a mapping.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The location of its key.
    pub at: Location,
    pub node: Node,
}

/// The way in which a value is merged with that of an earlier file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Tag {
    /// The values are merged.
    #[default]
    None,
    /// `!reset`: the earlier value is removed.
    Reset,
    /// `!override`: this value replaces the earlier one.
    Override,
}

/// The approximate memory size of a node without its text.
const NODE_BYTES: usize = 64;

impl Node {
    pub fn new(value: Value, at: &Location) -> Self {
        Self { value, at: at.clone(), tag: Tag::None }
    }

    /// Returns a string that is not written in the file in this form.
    pub fn text(text: impl Into<String>, at: &Location) -> Self {
        Self::new(Value::Text(Text { text: text.into(), is_quoted: true }), at)
    }

    /// Returns a number or a boolean that is not written in the file in this form.
    pub fn unquoted(value: impl ToString, at: &Location) -> Self {
        Self::new(Value::Text(Text { text: value.to_string(), is_quoted: false }), at)
    }

    /// Returns a mapping that is not written in the file in this form.
    pub fn map<const N: usize>(fields: [(&str, Node); N], at: &Location) -> Self {
        let entry = |(name, node): (&str, Node)| (name.to_owned(), Entry { at: node.at.clone(), node });
        Self::new(Value::Map(fields.into_iter().map(entry).collect()), at)
    }

    /// Returns the value of a field, unless it is null.
    pub fn get(&self, name: &str) -> Option<&Node> {
        let node = &self.fields()?.get(name)?.node;
        (node.value != Value::Null).then_some(node)
    }

    /// Returns a mutable reference to a field, even if it is null.
    pub fn field_mut(&mut self, name: &str) -> Option<&mut Node> {
        let Value::Map(map) = &mut self.value else { return None };
        map.get_mut(name).map(|entry| &mut entry.node)
    }

    /// Removes a field, and returns it.
    pub fn take(&mut self, name: &str) -> Option<Node> {
        let Value::Map(map) = &mut self.value else { return None };
        map.remove(name).map(|entry| entry.node)
    }

    pub fn fields(&self) -> Option<&Map> {
        match &self.value {
            Value::Map(map) => Some(map),
            Value::Null | Value::Text(_) | Value::List(_) => None,
        }
    }

    /// Sets a field of a mapping. Other values are not changed.
    pub fn set(&mut self, name: &str, node: Node) {
        if let Value::Map(map) = &mut self.value {
            map.insert(name.to_owned(), Entry { at: node.at.clone(), node });
        }
    }

    /// Returns the items of a list. Other values have none.
    pub fn items(&self) -> &[Node] {
        match &self.value {
            Value::List(items) => items,
            Value::Null | Value::Text(_) | Value::Map(_) => &[],
        }
    }

    pub fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(&text.text),
            Value::Null | Value::List(_) | Value::Map(_) => None,
        }
    }

    /// Returns an error or a warning at the location of this node.
    pub fn problem(&self, what: impl Into<String>) -> Problem {
        self.at.problem(what)
    }

    /// Returns the approximate memory size of a copy.
    pub fn memory_size(&self) -> usize {
        let content_size = match &self.value {
            Value::Null => 0,
            Value::Text(text) => text.text.len(),
            Value::List(items) => items.iter().map(Node::memory_size).sum(),
            Value::Map(map) => {
                map.iter().map(|(name, entry)| NODE_BYTES + name.len() + entry.node.memory_size()).sum()
            }
        };
        NODE_BYTES + content_size
    }

    /// Returns the kind of value, for error messages.
    pub fn kind(&self) -> &'static str {
        match &self.value {
            Value::Null => "nothing",
            Value::Text(_) => "a single value",
            Value::List(_) => "a list",
            Value::Map(_) => "a mapping",
        }
    }
}

impl PartialEq for Node {
    fn eq(&self, other: &Self) -> bool {
        let Self { value, at: _, tag } = self;
        (value, tag) == (&other.value, &other.tag)
    }
}

impl Eq for Node {}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.node == other.node
    }
}

impl Eq for Entry {}

impl PartialEq for Text {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Text {}
