//! The exceptions that administrators make for a user with the role `deploy`.

use std::str::FromStr;

use crate::Invalid;

const VALUE_BYTES_MAX: usize = 255;

/// The permission to use something outside of a user's stacks, written as `KIND=VALUE`.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{}={value}", self.kind.as_str())]
pub struct Grant {
    pub kind: GrantKind,
    /// A path, or a name in which `*` stands for any characters.
    pub value: String,
}

/// What a grant allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum GrantKind {
    /// A bind mount with exactly this source: a path below it could be a symbolic link.
    Path,
    /// A route for a host that a route of another stack matches.
    Host,
    Secret,
    Config,
    Network,
    /// A name that another stack has on a shared network.
    Alias,
    /// Forward authentication by a service of another stack.
    Auth,
}

impl GrantKind {
    const ALL: [Self; 7] =
        [Self::Path, Self::Host, Self::Secret, Self::Config, Self::Network, Self::Alias, Self::Auth];

    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Grant {
    /// The suffix of a path that may only be read.
    pub const READ_ONLY: &str = ":ro";
}

impl FromStr for Grant {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let (name, value) = text.split_once('=').unwrap_or_default();
        let Some(kind) = GrantKind::ALL.into_iter().find(|kind| kind.as_str() == name) else {
            let kinds = GrantKind::ALL.map(GrantKind::as_str).join(", ");
            return Err(Invalid::because(format!("a grant is KIND=VALUE, with one of the kinds {kinds}")));
        };
        if value.is_empty() || value.len() > VALUE_BYTES_MAX || value.contains(char::is_control) {
            return Err(Invalid::because(format!(
                "the value of a grant has 1 to {VALUE_BYTES_MAX} printable bytes"
            )));
        }
        if kind == GrantKind::Path {
            check_path(value.strip_suffix(Self::READ_ONLY).unwrap_or(value))?;
        } else if value.contains([',', ' ', '/', ':']) {
            return Err(Invalid::because(format!("the grant {text} must have a single name")));
        }
        let ignores_case = matches!(kind, GrantKind::Host | GrantKind::Alias);
        Ok(Self { kind, value: if ignores_case { value.to_ascii_lowercase() } else { value.to_owned() } })
    }
}

fn check_path(path: &str) -> Result<(), Invalid> {
    // A user can choose the values of some placeholders.
    if path.starts_with('/') && !path.contains(['*', '{', ':']) {
        return Ok(());
    }
    Err(Invalid::because("a granted path is absolute, has neither * nor placeholders, and may end with :ro"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grant_has_a_kind_and_one_short_value() {
        let long = format!("secret={}", "a".repeat(VALUE_BYTES_MAX + 1));

        for text in ["path=/a", "path=/a b:ro", "host=*.a.test", "secret=A*"] {
            assert_eq!(text.parse::<Grant>().unwrap().to_string(), text);
        }
        for text in
            ["a", "a=b", "host=", "host=a,b", "path=a", "path=/*", "path=/{{.A}}", "path=/a:rw", &long]
        {
            assert!(text.parse::<Grant>().is_err(), "{text}");
        }
    }
}
