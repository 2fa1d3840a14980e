//! Extended attributes: filtering, reading and writing.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use xattr::FileExt;

/// Limit for all attributes of a file together. Readers of archives, including [`TarReader`](crate::TarReader), reject
/// longer extension headers.
const XATTR_BYTES_MAX: usize = 900 << 10;
#[cfg(target_os = "linux")]
const NO_ATTRIBUTE: i32 = libc::ENODATA;
#[cfg(not(target_os = "linux"))]
const NO_ATTRIBUTE: i32 = libc::ENOATTR;
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// The treatment of the attributes of overlayfs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OverlayAttributes {
    Drop,
    /// For a tree that never becomes a layer of this host, but may hold those of a program in a container.
    Keep,
}

/// Returns `true` if an attribute is kept when a file is copied to another machine.
///
/// Labels of security modules are only valid on this machine. The `overlay` attributes are instructions to overlayfs: a
/// redirect from a foreign archive could show one file under another's name.
fn is_portable(name: &[u8], overlay: OverlayAttributes) -> bool {
    let is_overlay = name.starts_with(b"trusted.overlay.") || name.starts_with(b"user.overlay.");
    let is_label = name.starts_with(b"security.") && name != b"security.capability";
    // In a PAX record the first `=` ends the name.
    (!is_overlay || overlay == OverlayAttributes::Keep)
        && !is_label
        && !name.is_empty()
        && !name.contains(&b'=')
}

/// Returns `true` if a directory of an overlayfs layer hides the same directory of lower layers.
pub(crate) fn is_opaque(directory: &File) -> bool {
    directory.get_xattr("trusted.overlay.opaque").is_ok_and(|value| value.as_deref() == Some(b"y"))
}

pub(crate) fn read(file: &File, overlay: OverlayAttributes) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let names = match file.list_xattr() {
        Ok(names) => names,
        Err(error) if is_unsupported(&error) => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut names: Vec<_> = names.filter(|name| is_portable(name.as_bytes(), overlay)).collect();
    names.sort();
    let (mut attributes, mut bytes) = (Vec::new(), 0);
    for name in names {
        match file.get_xattr(&name) {
            Ok(Some(value)) => {
                bytes += name.len() + value.len();
                if bytes > XATTR_BYTES_MAX {
                    tracing::debug!(?name, "skipping attributes above the size limit");
                    break;
                }
                attributes.push((name.into_vec(), value));
            }
            Ok(None) => {}
            Err(error) if is_unsupported(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(attributes)
}

/// Sets a file's extended attributes. Those that the file system does not support are skipped.
pub(crate) fn write(
    file: &File,
    attributes: &[(Vec<u8>, Vec<u8>)],
    overlay: OverlayAttributes,
) -> io::Result<()> {
    for (name, value) in attributes.iter().filter(|(name, _)| is_portable(name, overlay)) {
        match file.set_xattr(OsStr::from_bytes(name), value) {
            Err(error) if is_unsupported(&error) => {
                tracing::debug!(name = %String::from_utf8_lossy(name), %error, "skipping unsupported attribute");
            }
            result => result?,
        }
    }
    Ok(())
}

/// Returns `true` if files that are created in a directory with these attributes inherit an ACL.
pub(crate) fn has_default_acl(attributes: &[(Vec<u8>, Vec<u8>)]) -> bool {
    attributes.iter().any(|(name, _)| name == DEFAULT_ACL.as_bytes())
}

/// Removes the attributes that a copy would get.
#[cfg(target_os = "linux")]
pub(crate) fn clear(file: &File, overlay: OverlayAttributes) -> io::Result<()> {
    read(file, overlay)?.iter().try_for_each(|(name, _)| {
        let removed = file.remove_xattr(OsStr::from_bytes(name));
        removed.or_else(|error| if is_unsupported(&error) { Ok(()) } else { Err(error) })
    })
}

/// Removes the ACLs of a file.
pub(crate) fn remove_acls(file: &File) -> io::Result<()> {
    ["system.posix_acl_access", DEFAULT_ACL].into_iter().try_for_each(|name| {
        file.remove_xattr(name).or_else(|error| if is_unsupported(&error) { Ok(()) } else { Err(error) })
    })
}

fn is_unsupported(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::ENOTSUP | libc::EPERM | libc::EINVAL | NO_ATTRIBUTE | libc::ERANGE)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_portable_attributes_are_kept() {
        let cases = [
            ("user.mime", true),
            ("security.capability", true),
            ("system.posix_acl_access", true),
            ("trusted.own", true),
            ("trusted.overlay.redirect", false),
            ("user.overlay.opaque", false),
            ("security.selinux", false),
            ("user.a=b", false),
            ("", false),
        ];
        for (name, expected) in cases {
            assert_eq!(is_portable(name.as_bytes(), OverlayAttributes::Drop), expected, "{name}");
        }
    }
}
