//! Access of a service's containers to the host beyond what Swarm's service spec can express. It is stored in
//! container labels, so that any client can set it.

use std::str::FromStr;

use crate::{Invalid, Labels};

/// The label that is `true` for privileged containers.
pub const PRIVILEGED_LABEL: &str = "drover.privileged";
/// The label that lists devices, separated by commas, each a [`HostDevice`] or the name of a CDI device.
pub const DEVICES_LABEL: &str = "drover.devices";

/// A host device that is available in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostDevice {
    /// The path on the host, of a device or of a directory of devices.
    pub host: String,
    /// The path inside the container.
    pub target: String,
    /// The allowed accesses: a combination of `r`, `w` and `m`.
    pub access: String,
}

impl FromStr for HostDevice {
    type Err = Invalid;

    /// Parses `DEVICE[:INSIDE][:rwm]`. The error messages are Docker's.
    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parts: Vec<&str> = text.split(':').collect();
        let (host, target, access) = match parts.as_slice() {
            [host] if !host.is_empty() => (*host, *host, "rwm"),
            [host, access] if is_access(access) => (*host, *host, *access),
            [host, target] => (*host, *target, "rwm"),
            [host, target, access] if is_access(access) => (*host, *target, *access),
            [_, _, access] => return Err(Invalid::because(format!("bad mode specified: {access}"))),
            _ => return Err(Invalid::because(format!("bad format for path: {text}"))),
        };
        if let Some(path) = [host, target].into_iter().find(|path| !path.starts_with('/')) {
            return Err(Invalid::because(format!("{path} is not an absolute path")));
        }
        Ok(Self { host: host.to_owned(), target: target.to_owned(), access: access.to_owned() })
    }
}

fn is_access(text: &str) -> bool {
    let is_first = |(at, c): (usize, char)| "rwm".contains(c) && text.find(c) == Some(at);
    !text.is_empty() && text.char_indices().all(is_first)
}

/// Returns `true` if containers with these labels are privileged.
pub fn is_privileged(labels: &Labels) -> bool {
    labels.get(PRIVILEGED_LABEL).is_some_and(|value| value == "true")
}

/// Returns `true` for a name of the Container Device Interface, `VENDOR/CLASS=NAME`, and `false` for a path.
pub fn is_cdi_name(text: &str) -> bool {
    let parts = text.split_once('/').and_then(|(vendor, rest)| Some((vendor, rest.split_once('=')?)));
    parts.is_some_and(|(vendor, (class, name))| ![vendor, class, name].contains(&""))
}

/// Returns the host devices of containers with these labels.
pub fn host_devices(labels: &Labels) -> Result<Vec<HostDevice>, Invalid> {
    listed_devices(labels).filter(|device| !is_cdi_name(device)).map(str::parse).collect()
}

/// Returns the names of the CDI devices of containers with these labels.
pub fn cdi_devices(labels: &Labels) -> Vec<String> {
    listed_devices(labels).filter(|device| is_cdi_name(device)).map(str::to_owned).collect()
}

fn listed_devices(labels: &Labels) -> impl Iterator<Item = &str> {
    let device_list = labels.get(DEVICES_LABEL).map(String::as_str).unwrap_or_default();
    device_list.split(',').filter(|device| !device.is_empty())
}

/// Validates the labels.
pub(crate) fn validate(labels: &Labels) -> Result<(), Invalid> {
    if let Some(value) =
        labels.get(PRIVILEGED_LABEL).filter(|value| !matches!(value.as_str(), "true" | "false"))
    {
        return Err(Invalid::because(format!(
            "invalid value {value:?} of the container label {PRIVILEGED_LABEL}: use true or false"
        )));
    }
    host_devices(labels).map(drop).map_err(|error| {
        Invalid::because(format!("invalid value of the container label {DEVICES_LABEL}: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_read_as_in_docker() {
        for (text, expected) in [
            ("/dev/a", Ok("/dev/a /dev/a rwm")),
            ("/dev/a:r", Ok("/dev/a /dev/a r")),
            ("/dev/a:/dev/b", Ok("/dev/a /dev/b rwm")),
            ("/dev/a:/dev/b:rm", Ok("/dev/a /dev/b rm")),
            ("/dev/a:/dev/b:rr", Err("bad mode specified: rr")),
            ("/dev/a:x", Err("x is not an absolute path")),
            ("dev/a", Err("dev/a is not an absolute path")),
            ("", Err("bad format for path: ")),
            ("a:b:c:d", Err("bad format for path: a:b:c:d")),
        ] {
            let read =
                text.parse().map(|HostDevice { host, target, access }| format!("{host} {target} {access}"));

            assert_eq!(
                read.map_err(|error| error.to_string()).as_deref(),
                expected.map_err(str::to_owned).as_deref()
            );
        }
    }

    #[test]
    fn labels_that_make_no_sense_are_named() {
        for (label, value, expected_error) in [
            (PRIVILEGED_LABEL, "true", None),
            (PRIVILEGED_LABEL, "false", None),
            (PRIVILEGED_LABEL, "yes", Some("drover.privileged: use true or false")),
            (DEVICES_LABEL, "/dev/fuse,/dev/kvm:rw", None),
            (DEVICES_LABEL, "", None),
            (DEVICES_LABEL, "nvidia.com/gpu=0:1,/dev/fuse", None),
            (DEVICES_LABEL, "nvidia.com/gpu=", Some("nvidia.com/gpu= is not an absolute path")),
            (DEVICES_LABEL, "/dev/fuse,kvm", Some("drover.devices: kvm is not an absolute path")),
        ] {
            let labels: Labels = [(label.to_owned(), value.to_owned())].into();

            let refused = validate(&labels).err().map(|error| error.to_string());

            assert_eq!(refused.is_some(), expected_error.is_some(), "{label}={value}: {refused:?}");
            assert!(
                expected_error.is_none_or(|expected_error| refused.unwrap().ends_with(expected_error)),
                "{label}={value}"
            );
            assert_eq!(is_privileged(&labels), value == "true");
        }
    }
}
