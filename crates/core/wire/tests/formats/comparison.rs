//! Compares declarations by what is on the wire: numbers, types and the names of calls.

use std::collections::{BTreeMap, BTreeSet};

/// The lines without a counterpart. A changed declaration is in both lists.
pub struct Difference<'a> {
    pub added: Vec<&'a str>,
    pub removed: Vec<&'a str>,
}

/// A field, an enum value or a call.
struct Declaration<'a> {
    line: &'a str,
    /// The message, enum or service.
    owner: &'a str,
    name: &'a str,
    /// The number, or the name of a call.
    key: &'a str,
    types: Vec<&'a str>,
    is_repeated: bool,
}

impl<'a> Declaration<'a> {
    fn parse(line: &'a str) -> Self {
        let mut words = line.split([' ', '=', '(', ')', '[', ']']).filter(|word| !word.is_empty());
        let (owner, name) = words.next().unwrap().rsplit_once('.').unwrap();
        let key = if line.contains('=') { words.next().unwrap() } else { name };
        Self { line, owner, name, key, types: words.collect(), is_repeated: line.ends_with("[]") }
    }
}

type Declarations<'a> = BTreeMap<(&'a str, &'a str), Declaration<'a>>;

/// Compares the lines of `proto/formats/` with those of `proto/`.
pub fn compare<'a>(
    recorded: impl Iterator<Item = &'a str>,
    declared: impl Iterator<Item = &'a str>,
) -> Difference<'a> {
    let mut recorded: Vec<_> = recorded.map(Declaration::parse).collect();
    let mut declared: Declarations<'_> =
        declared.map(Declaration::parse).map(|new| ((new.owner, new.key), new)).collect();
    while let Some((from, to)) = find_renamed_type(&recorded, &declared) {
        let names = recorded.iter_mut().flat_map(|old| old.types.iter_mut().chain([&mut old.owner]));
        names.filter(|name| **name == from).for_each(|name| *name = to);
    }
    // Two fields of one type that exchange their numbers would otherwise look like two renames.
    let keys: BTreeMap<_, _> = declared.values().map(|new| ((new.owner, new.name), new.key)).collect();
    let mut removed = Vec::new();
    for old in recorded {
        let keeps_key = keys.get(&(old.owner, old.name)).is_none_or(|key| *key == old.key);
        let new = declared.get(&(old.owner, old.key));
        if keeps_key && new.is_some_and(|new| new.types == old.types && new.is_repeated == old.is_repeated) {
            declared.remove(&(old.owner, old.key));
        } else {
            removed.push(old.line);
        }
    }
    Difference { added: declared.values().map(|new| new.line).collect(), removed }
}

/// Returns the name of a message or enum that no longer exists, and the name that a field or call has in its place.
fn find_renamed_type<'a>(
    recorded: &[Declaration<'a>],
    declared: &Declarations<'a>,
) -> Option<(&'a str, &'a str)> {
    let existing: BTreeSet<_> =
        declared.values().flat_map(|new| new.types.iter().chain([&new.owner])).collect();
    let is_scalar = |name: &str| name.starts_with(char::is_lowercase);
    recorded.iter().find_map(|old| {
        let new = declared.get(&(old.owner, old.key))?;
        let mut types = old.types.iter().copied().zip(new.types.iter().copied());
        types.find(|(from, to)| !existing.contains(from) && !is_scalar(from) && !is_scalar(to))
    })
}

#[test]
fn only_changes_that_are_on_the_wire_count() {
    let recorded = "Store.Get(Query) Reply\nReply.items = 1 Item[]\nItem.low = 1 uint32\nItem.high = 2 uint32\n\
                    Item.kind = 3 Kind\nKind.PLAIN = 0";

    for (edits, is_compatible) in [
        (&[("Reply", "Response"), ("Item", "Entry"), ("Query", "Request")][..], true),
        (&[("low", "min"), ("Kind", "Class"), ("PLAIN", "BASIC")], true),
        (&[("Get", "Read")], false),
        (&[("Store", "Cache")], false),
        (&[("[]", "")], false),
        (&[("= 0", "= 1")], false),
        (&[("3 Kind", "3 Item")], false),
        (&[("Item", "Entry"), ("uint32", "sint32")], false),
        (&[("low = 1", "low = 2"), ("high = 2", "high = 1")], false),
    ] {
        let declared = edits.iter().fold(recorded.to_owned(), |text, (from, to)| text.replace(from, to));

        let Difference { added, removed } = compare(recorded.lines(), declared.lines());

        assert_eq!([added.is_empty(), removed.is_empty()], [is_compatible; 2], "{edits:?}");
    }
}
