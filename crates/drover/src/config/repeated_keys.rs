//! The keys that occur more than once in a JSON object, of which `serde_json` silently keeps the last value.

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, Visitor};

/// Returns the repeated keys at the top level; none if the text is no object.
pub(super) fn find(json: &str) -> BTreeSet<String> {
    serde_json::Deserializer::from_str(json).deserialize_map(RepeatedKeys).unwrap_or_default()
}

struct RepeatedKeys;

impl<'de> Visitor<'de> for RepeatedKeys {
    type Value = BTreeSet<String>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut seen, mut repeated) = (BTreeSet::<String>::new(), BTreeSet::<String>::new());
        while let Some((key, _)) = map.next_entry::<String, IgnoredAny>()? {
            repeated.extend(seen.replace(key));
        }
        Ok(repeated)
    }
}
