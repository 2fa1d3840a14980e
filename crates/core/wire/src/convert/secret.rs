//! Conversion of secrets, configs and their mounts.

use model::{Secret, SecretMount, SecretSpec};

messages! {
    Secret {
        id, meta, kind;
        spec: SecretSpec { name, labels, data as content, is_template }
    }
    SecretMount { kind, id, name, target, uid, gid, mode }
}
