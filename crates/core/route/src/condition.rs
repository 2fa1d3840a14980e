//! The parts of a rule of Traefik that the URL of a route cannot express.

use serde::{Deserialize, Serialize};

use crate::{AddressRange, Host, PathMatch, Pattern};

/// A property that the requests of a route must have, or lack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Condition {
    pub matcher: Matcher,
    pub is_negated: bool,
}

/// A property of a request. Conditions are sorted, so that the cheap ones come first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Matcher {
    Method(String),
    Client(AddressRange),
    Host(Host),
    Path(PathMatch),
    HostPattern(Pattern),
    /// `in_any_case` finds the paths that a backend may take for matching ones.
    PathPattern {
        exact: Pattern,
        in_any_case: Pattern,
    },
    /// Any header of this name has the value.
    Header {
        name: String,
        value: ValueMatch,
    },
    /// Any parameter of this name has the value.
    Query {
        name: String,
        value: ValueMatch,
    },
}

/// The values of a header or a parameter that match.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ValueMatch {
    Exact(String),
    Pattern(Pattern),
}

impl Condition {
    /// Returns `true` if it keeps some paths from its route.
    pub fn excludes_paths(&self) -> bool {
        self.is_negated && matches!(self.matcher, Matcher::Path(_) | Matcher::PathPattern { .. })
    }

    /// Returns `true` if it is a pattern for some of these hosts, and not one for all names.
    pub fn selects_host(&self, host: &Host) -> bool {
        let Self { matcher: Matcher::HostPattern(pattern), is_negated: false } = self else { return false };
        pattern.is_match(&host.as_str().replace('*', "any")) && !pattern.is_match("any.invalid")
    }

    /// Returns the memory that it takes.
    pub(crate) fn size_bytes(&self) -> usize {
        let owned = match &self.matcher {
            Matcher::Client(_) => 0,
            Matcher::Method(text)
            | Matcher::Host(Host(text))
            | Matcher::Path(PathMatch { path: text, .. }) => text.len(),
            Matcher::HostPattern(pattern) => pattern.size_bytes(),
            Matcher::PathPattern { exact, in_any_case } => exact.size_bytes() + in_any_case.size_bytes(),
            Matcher::Header { name, value } | Matcher::Query { name, value } => match value {
                ValueMatch::Exact(text) => name.len() + text.len(),
                ValueMatch::Pattern(pattern) => name.len() + pattern.size_bytes(),
            },
        };
        size_of::<Self>() + owned
    }
}
