//! The interface of earlier releases, whose scripts request absolute paths. These would lack the secret, so the proxy
//! makes them relative to the page.

use bytes::Bytes;

/// An expression of a script, and its replacement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replacement {
    path: &'static str,
    absolute: &'static str,
    relative: &'static str,
}

const REPLACEMENTS: [Replacement; 2] = [
    Replacement { path: "/ui/api.js", absolute: "fetch(path, ", relative: "fetch(`..${path}`, " },
    Replacement {
        path: "/ui/terminal_view.js",
        absolute: "${location.host}/containers/",
        relative: "${location.host}${location.pathname}../containers/",
    },
];

impl Replacement {
    /// Returns the replacement for the file at a path of the daemon, if it may need one.
    pub fn find(path: &str) -> Option<Self> {
        REPLACEMENTS.into_iter().find(|replacement| path.ends_with(replacement.path))
    }

    /// Returns the script with relative paths. Those of later releases stay as they are.
    pub fn apply(self, script: &[u8]) -> Bytes {
        String::from_utf8_lossy(script).replace(self.absolute, self.relative).into()
    }
}
