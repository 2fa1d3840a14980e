//! The owner of copied files (`--chown`).

use std::io::Read;
use std::path::Path;

use archive::{Owner, Root};

/// Limit for `/etc/passwd` and `/etc/group` of an image.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// An error of resolving the name of a user or group.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OwnerError {
    #[error("unable to find {name} in {path} of the image")]
    NotFound { name: String, path: &'static str },
    #[error("/etc/passwd of the image has an invalid line for {0}")]
    InvalidUser(String),
    #[error("/etc/group of the image has an invalid line for {0}")]
    InvalidGroup(String),
    #[error("read {path}")]
    Read { path: &'static str, source: std::io::Error },
}

/// Resolves `user[:group]` with the files of the image. Without a group, it is that of the user.
pub(crate) fn resolve(text: &str, root: &Root) -> Result<Owner, OwnerError> {
    let (user, group) = text.split_once(':').unwrap_or((text, ""));
    let (uid, primary_gid) = match user.parse::<u32>() {
        _ if user.is_empty() => (0, 0),
        Ok(uid) => (uid, uid),
        Err(_name) => {
            let entry = find(root, "/etc/passwd", user)?;
            let number = |index: usize| entry.get(index).and_then(|field| field.parse::<u32>().ok());
            match (number(2), number(3)) {
                (Some(uid), Some(gid)) => (uid, gid),
                _ => return Err(OwnerError::InvalidUser(user.to_owned())),
            }
        }
    };
    let gid = match group.parse::<u32>() {
        _ if group.is_empty() => primary_gid,
        Ok(gid) => gid,
        Err(_name) => {
            let entry = find(root, "/etc/group", group)?;
            let gid = entry.get(2).and_then(|field| field.parse().ok());
            gid.ok_or_else(|| OwnerError::InvalidGroup(group.to_owned()))?
        }
    };
    Ok(Owner::Fixed { uid, gid })
}

/// Returns the fields of the line that begins with a name.
fn find(root: &Root, path: &'static str, name: &str) -> Result<Vec<String>, OwnerError> {
    let missing = || OwnerError::NotFound { name: name.to_owned(), path };
    let file = root.open_file(Path::new(path)).map_err(|_error| missing())?;
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map_err(|source| OwnerError::Read { path, source })?;
    let text = String::from_utf8_lossy(&bytes);
    let line = text.lines().find(|line| line.split(':').next() == Some(name)).ok_or_else(missing)?;
    Ok(line.split(':').map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_names_are_resolved_in_the_image() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("etc")).unwrap();
        std::fs::write(dir.path().join("etc/passwd"), "root:x:0:0::/:\nweb:x:33:34::/:\nbad:x\n").unwrap();
        std::fs::write(dir.path().join("etc/group"), "staff:x:50:\n").unwrap();
        let root = Root::open(dir.path()).unwrap();
        let owner = |uid, gid| Ok(Owner::Fixed { uid, gid });

        for (text, expected) in [
            ("7", owner(7, 7)),
            ("7:8", owner(7, 8)),
            ("web", owner(33, 34)),
            ("web:staff", owner(33, 50)),
            (":staff", owner(0, 50)),
            ("0:staff", owner(0, 50)),
            ("nobody", Err("unable to find nobody in /etc/passwd of the image".to_owned())),
            ("bad", Err("/etc/passwd of the image has an invalid line for bad".to_owned())),
        ] {
            assert_eq!(resolve(text, &root).map_err(|error| error.to_string()), expected, "{text}");
        }
    }
}
