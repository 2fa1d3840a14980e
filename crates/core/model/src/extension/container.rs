//! Settings of a service's containers that Swarm's service spec cannot express. They are stored in
//! container labels, so that any client can set them.

use std::str::FromStr;

use super::{Extensions, ParsedLabels, Reader};
use crate::LabelError;

/// The labels of the containers of a service.
pub type ContainerLabels = ParsedLabels<ContainerExtensions>;

/// The typed values of the labels of a service's containers.
#[derive(Debug)]
pub struct ContainerExtensions {
    pub is_privileged: bool,
    pub host_devices: Vec<HostDevice>,
    /// Names of the Container Device Interface.
    pub cdi_devices: Vec<String>,
    pub umask: Option<u32>,
}

impl Extensions for ContainerExtensions {
    const OBJECT: label::Object = label::Object::Container;

    fn read(reader: &mut Reader<'_>) -> Self {
        let is_privileged = reader.boolean(&label::PRIVILEGED);
        let (host_devices, cdi_devices) = reader.parse(&label::DEVICES, parse_devices).unwrap_or_default();
        let umask = reader
            .value(&label::UMASK, |text| u32::from_str_radix(text, 8).ok().filter(|mask| *mask <= 0o777));
        Self { is_privileged, host_devices, cdi_devices, umask }
    }
}

/// An error in parsing a [`HostDevice`]. The texts are Docker's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeviceError {
    #[error("bad mode specified: {0}")]
    Access(String),
    #[error("bad format for path: {0}")]
    Syntax(String),
    #[error("{0} is not an absolute path")]
    RelativePath(String),
}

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
    type Err = DeviceError;

    /// Parses `DEVICE[:INSIDE][:rwm]`.
    fn from_str(text: &str) -> Result<Self, DeviceError> {
        let parts: Vec<&str> = text.split(':').collect();
        let (host, target, access) = match parts.as_slice() {
            [host] if !host.is_empty() => (*host, *host, "rwm"),
            [host, access] if is_access(access) => (*host, *host, *access),
            [host, target] => (*host, *target, "rwm"),
            [host, target, access] if is_access(access) => (*host, *target, *access),
            [_, _, access] => return Err(DeviceError::Access((*access).to_owned())),
            _ => return Err(DeviceError::Syntax(text.to_owned())),
        };
        if let Some(path) = [host, target].into_iter().find(|path| !path.starts_with('/')) {
            return Err(DeviceError::RelativePath(path.to_owned()));
        }
        Ok(Self { host: host.to_owned(), target: target.to_owned(), access: access.to_owned() })
    }
}

fn is_access(text: &str) -> bool {
    let is_first = |(at, c): (usize, char)| "rwm".contains(c) && text.find(c) == Some(at);
    !text.is_empty() && text.char_indices().all(is_first)
}

/// Returns `true` for a name of the Container Device Interface, `VENDOR/CLASS=NAME`, and `false` for a path.
pub fn is_cdi_name(text: &str) -> bool {
    let parts = text.split_once('/').and_then(|(vendor, rest)| Some((vendor, rest.split_once('=')?)));
    parts.is_some_and(|(vendor, (class, name))| ![vendor, class, name].contains(&""))
}

/// Parses a list of host devices and CDI names.
fn parse_devices(text: &str) -> Result<(Vec<HostDevice>, Vec<String>), LabelError> {
    let items = text.split(',').filter(|item| !item.is_empty()).map(str::to_owned);
    let (names, paths): (Vec<_>, Vec<_>) = items.partition(|item| is_cdi_name(item));
    let devices: Result<_, _> = paths.iter().map(|path| path.parse()).collect();
    Ok((devices.map_err(|reason| LabelError::Device { reason })?, names))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_parsing_matches_docker() {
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
    fn invalid_labels_are_named_in_the_error() {
        for (label, value, expected_error) in [
            (label::PRIVILEGED, "true", None),
            (label::PRIVILEGED, "false", None),
            (label::PRIVILEGED, "yes", None),
            (label::PRIVILEGED, "maybe", Some("drover.privileged: use true or false")),
            (label::DEVICES, "/dev/fuse,/dev/kvm:rw", None),
            (label::DEVICES, "", None),
            (label::UMASK, "0027", None),
            (label::UMASK, "1000", Some("up to 0777")),
            (label::DEVICES, "nvidia.com/gpu=0:1,/dev/fuse", None),
            (label::DEVICES, "nvidia.com/gpu=", Some("nvidia.com/gpu= is not an absolute path")),
            (label::DEVICES, "/dev/fuse,kvm", Some("drover.devices: kvm is not an absolute path")),
        ] {
            let label = label.name;
            let labels = ContainerLabels::from_iter([(label.to_owned(), value.to_owned())]);

            let refused = labels.validate().err().map(|error| error.to_string());

            assert_eq!(refused.is_some(), expected_error.is_some(), "{label}={value}: {refused:?}");
            assert!(
                expected_error.is_none_or(|expected_error| refused.unwrap().ends_with(expected_error)),
                "{label}={value}"
            );
            assert_eq!(labels.extensions().is_privileged, matches!(value, "true" | "yes"));
        }
    }
}
