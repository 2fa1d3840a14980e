//! Secrets and configs: small files that the cluster distributes to tasks.

use std::collections::BTreeMap;

use crate::{Invalid, Labels, Meta, SecretId};

/// The maximum length of a name.
const NAME_LENGTH_MAX: usize = 64;

/// A secret or a config of the cluster. They share a type, since they differ only in who may read them, in their
/// maximum size and in the directory of their files. Only the labels can be changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    /// Written by: `control`.
    pub id: SecretId,
    pub meta: Meta,
    /// Written by: `control`.
    pub kind: SecretKind,
    /// Written by: `control`.
    pub spec: SecretSpec,
}

/// The kind of a [`Secret`]. Each kind has its own namespace of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{}", self.as_str())]
pub enum SecretKind {
    /// Readable by tasks only.
    Secret,
    /// Readable by every client.
    Config,
}

/// The specification of a secret or config.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SecretSpec {
    /// Unique among objects of the same kind.
    pub name: String,
    pub labels: Labels,
    pub data: SecretData,
    /// Expands placeholders in the data for each task.
    pub is_template: bool,
}

/// The data of a secret or config, which is never printed.
#[derive(Clone, PartialEq, Eq, Default, derive_more::Debug)]
#[debug("{} bytes", self.0.len())]
pub struct SecretData(pub Vec<u8>);

impl SecretKind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Secret, Self::Config];

    /// Returns the name of the kind, which is also that of the Engine API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Secret => "secret",
            Self::Config => "config",
        }
    }

    /// Returns the size from which on data is refused, as in Swarm.
    pub fn size_limit_bytes(self) -> usize {
        match self {
            Self::Secret => 500 << 10,
            Self::Config => 1000 << 10,
        }
    }

    /// Returns the directory of files whose target is not an absolute path.
    fn directory(self) -> &'static str {
        match self {
            Self::Secret => "/run/secrets/",
            Self::Config => "/",
        }
    }
}

impl SecretSpec {
    /// Validates everything that does not depend on the state of the cluster.
    pub fn validate(&self, kind: SecretKind) -> Result<(), Invalid> {
        let name = &self.name;
        if name.is_empty() {
            return Err(Invalid::because("name must be provided"));
        }
        let edge = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        let is_name = edge(name.bytes().next()) && edge(name.bytes().last()) && name.bytes().all(is_allowed);
        if !is_name || name.len() > NAME_LENGTH_MAX {
            return Err(Invalid::because(format!(
                "invalid name, only {NAME_LENGTH_MAX} [a-zA-Z0-9-_.] characters allowed, and the start and end \
                 character must be [a-zA-Z0-9]"
            )));
        }
        let limit = kind.size_limit_bytes();
        if !(1..limit).contains(&self.data.0.len()) {
            return Err(Invalid::because(format!(
                "{kind} data must be larger than 0 and less than {limit} bytes"
            )));
        }
        Ok(())
    }
}

/// A reference of a container to a secret or config, which is mounted as a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretMount {
    pub kind: SecretKind,
    pub id: SecretId,
    pub name: String,
    /// The path of the file: absolute, or relative to the directory of its kind.
    pub target: String,
    /// The owner of the file.
    pub uid: u32,
    /// The group of the file.
    pub gid: u32,
    /// The permission bits of the file.
    pub mode: u32,
}

impl SecretMount {
    /// The `uid` that stands for the user of the task. It is no valid id, so that `chown` ignores it.
    pub const TASK_USER: u32 = u32::MAX;

    /// Returns the absolute path inside the container.
    pub fn path(&self) -> String {
        if self.target.starts_with('/') {
            return self.target.clone();
        }
        format!("{}{}", self.kind.directory(), self.target)
    }
}

/// Refuses references with the same target.
pub(crate) fn validate(references: &[SecretMount]) -> Result<(), Invalid> {
    let mut targets = BTreeMap::new();
    for reference in references {
        let SecretMount { kind, name, target, .. } = reference;
        if target.is_empty() {
            return Err(Invalid::because(format!(
                "malformed file {kind} reference, invalid target file name provided"
            )));
        }
        if let Some(other) = targets.insert((*kind, target), name) {
            return Err(Invalid::because(format!(
                "{kind} references '{other}' and '{name}' have a conflicting target: '{target}'"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(name: &str, size: usize) -> SecretSpec {
        SecretSpec { name: name.into(), data: SecretData(vec![7; size]), ..SecretSpec::default() }
    }

    #[test]
    fn name_and_size_limits_match_swarm() {
        for name in ["a", "db.password", "a-_.b", &"a".repeat(64)] {
            assert_eq!(spec(name, 1).validate(SecretKind::Secret), Ok(()), "{name}");
        }
        for name in [".a", "a.", "-a", "a b", "ä", "a/b", &"a".repeat(65)] {
            let error = spec(name, 1).validate(SecretKind::Secret).unwrap_err();
            assert!(error.to_string().starts_with("invalid name, only 64 "), "{name}: {error}");
        }
        for (kind, limit) in [(SecretKind::Secret, 512_000), (SecretKind::Config, 1_024_000)] {
            assert_eq!(spec("a", limit - 1).validate(kind), Ok(()));
            for size in [0, limit] {
                let error = spec("a", size).validate(kind).unwrap_err().to_string();
                assert_eq!(error, format!("{kind} data must be larger than 0 and less than {limit} bytes"));
            }
        }
    }

    #[test]
    fn contents_are_never_printed() {
        let output = format!("{:?}", SecretSpec { data: SecretData(b"hunter2".to_vec()), ..spec("a", 1) });

        assert!(
            output.contains("7 bytes") && !output.contains("hunter2") && !output.contains("104"),
            "{output}"
        );
    }

    #[test]
    fn target_paths_match_docker() {
        let path = |kind, target: &str| {
            let (id, name, target) = (SecretId::from_bits(1), "x".to_owned(), target.to_owned());
            SecretMount { kind, id, name, target, uid: 0, gid: 0, mode: 0o444 }.path()
        };

        assert_eq!(path(SecretKind::Secret, "key"), "/run/secrets/key");
        assert_eq!(path(SecretKind::Secret, "/etc/key"), "/etc/key");
        assert_eq!(path(SecretKind::Config, "app.conf"), "/app.conf");
    }
}
