//! Requests for GPUs and other devices, which the Container Device Interface (CDI) satisfies.

use cdi::{ContainerEdits, GpuSelection, Registry};
use container::{Mount, MountKind, MountRestriction, Propagation, Spec, Submounts};
use engine_json::container::DeviceRequest;

use crate::Error;

/// The capabilities that GPUs have. A CDI specification provides the libraries for all of them.
const GPU_CAPABILITIES: [&str; 7] = ["gpu", "compute", "compat32", "graphics", "utility", "video", "display"];
/// The names of GPU drivers, which are capabilities too, with their vendors.
const VENDORS: [(&str, &str); 2] = [("nvidia", "nvidia.com"), ("amd", "amd.com")];

/// A valid request for devices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestedDevices {
    /// Devices by their CDI names.
    Named(Vec<String>),
    /// GPUs by their names, or else a number of them, where `None` means all.
    Gpus { vendor: Option<&'static str>, names: Vec<String>, count: Option<usize> },
}

impl RequestedDevices {
    /// Validates a request of the Engine API.
    pub fn parse(request: &DeviceRequest) -> Result<RequestedDevices, Error> {
        let DeviceRequest { driver, count, device_ids, capabilities, options } = request;
        if let Some(key) = options.keys().next() {
            return Err(Error::invalid(format!("not supported: the option {key} of a device request")));
        }
        if *count != 0 && !device_ids.is_empty() {
            return Err(Error::invalid("cannot set both Count and DeviceIDs on device request"));
        }
        if driver == "cdi" {
            return match (count, device_ids.iter().find(|name| !model::is_cdi_name(name))) {
                (0, None) => Ok(RequestedDevices::Named(device_ids.clone())),
                (_, None) => Err(Error::invalid("the device driver cdi needs DeviceIDs instead of a Count")),
                (_, Some(name)) => {
                    Err(Error::invalid(format!("invalid CDI device {name}: use VENDOR/CLASS=NAME")))
                }
            };
        }
        let vendor =
            |name: &String| VENDORS.iter().find(|(driver, _)| driver == name).map(|(_, vendor)| *vendor);
        let is_of_gpu = |name: &String| GPU_CAPABILITIES.contains(&name.as_str()) || vendor(name).is_some();
        let satisfied = capabilities.iter().find(|all| all.iter().all(is_of_gpu));
        let is_for_gpus = match vendor(driver) {
            Some(_) => satisfied.is_some() || capabilities.is_empty(),
            None => satisfied.is_some() && driver.is_empty(),
        };
        if !is_for_gpus {
            return Err(Error::invalid(format!(
                "could not select device driver {driver:?} with capabilities: {capabilities:?}"
            )));
        }
        let vendor = [driver].into_iter().chain(satisfied.into_iter().flatten()).find_map(vendor);
        Ok(RequestedDevices::Gpus { vendor, names: device_ids.clone(), count: usize::try_from(*count).ok() })
    }

    /// Returns the edits for all requests of a container.
    pub fn resolve(requests: &[RequestedDevices], registry: &Registry) -> Result<ContainerEdits, Error> {
        let names = requests.iter().map(|request| request.names(registry)).collect::<Result<Vec<_>, _>>();
        names.and_then(|names| registry.edits(&names.concat())).map_err(|error| match error {
            // Tools recognize a host without GPUs by these words of Docker.
            cdi::Error::NoGpu { .. } => Error::invalid(format!(
                "could not select device driver \"\" with capabilities: [[gpu]]: {error}"
            )),
            _ => Error::invalid(error.to_string()),
        })
    }

    fn names(&self, registry: &Registry) -> Result<Vec<String>, cdi::Error> {
        match self {
            RequestedDevices::Named(names) => Ok(names.clone()),
            RequestedDevices::Gpus { vendor, names, .. } if !names.is_empty() => {
                registry.gpus(*vendor, GpuSelection::Named(names))
            }
            RequestedDevices::Gpus { vendor, count, .. } => {
                registry.gpus(*vendor, count.map_or(GpuSelection::All, GpuSelection::Count))
            }
        }
    }
}

/// Applies the edits of CDI devices. Their variables replace those of the container, but its mounts take precedence.
pub(super) fn apply(mut spec: Spec, edits: &ContainerEdits) -> Result<Spec, Error> {
    spec.env.extend(edits.env.iter().cloned());
    spec.groups.extend(edits.additional_gids.iter().filter(|gid| **gid != 0).map(u32::to_string));
    spec.cdi_nodes.clone_from(&edits.device_nodes);
    spec.hooks.clone_from(&edits.hooks);
    for mount in &edits.mounts {
        if spec.mounts.iter().all(|own| own.target != mount.container_path) {
            spec.mounts.push(convert_mount(mount)?);
        }
    }
    Ok(spec)
}

fn convert_mount(
    cdi::Mount { host_path, container_path, kind, options }: &cdi::Mount,
) -> Result<Mount, Error> {
    let unsupported = |what: String| {
        Error::invalid(format!("not supported: {what} of the CDI mount {}", container_path.display()))
    };
    let (target, read_only) = (container_path.clone(), options.iter().any(|option| option == "ro"));
    match kind.as_str() {
        "" | "bind" | "none" => {}
        "tmpfs" => {
            return Ok(Mount {
                target,
                kind: MountKind::Tmpfs { size_bytes: None, mode: None, options: options.clone() },
                read_only,
            });
        }
        other => return Err(unsupported(format!("the type {other}"))),
    }
    let (mut propagation, mut submounts, mut restrictions) =
        (Propagation::Private, Submounts::Excluded, Vec::new());
    for option in options {
        match option.as_str() {
            "ro" | "rw" | "bind" | "private" | "rprivate" => {}
            "rbind" => submounts = Submounts::Included,
            "slave" | "rslave" => propagation = Propagation::Slave,
            "shared" | "rshared" => propagation = Propagation::Shared,
            "nosuid" => restrictions.push(MountRestriction::NoSuid),
            "nodev" => restrictions.push(MountRestriction::NoDev),
            "noexec" => restrictions.push(MountRestriction::NoExec),
            other => return Err(unsupported(format!("the option {other}"))),
        }
    }
    let kind =
        MountKind::Bind { source: host_path.clone(), subpath: None, propagation, submounts, restrictions };
    Ok(Mount { target, kind, read_only })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_for_gpus_or_cdi_devices_or_refused() {
        for (json, expected) in [
            (r#"{"Count": -1, "Capabilities": [["gpu"]]}"#, "Gpus { vendor: None, names: [], count: None }"),
            (
                r#"{"Count": 2, "Capabilities": [["tpu"], ["nvidia", "compute"]]}"#,
                r#"Some("nvidia.com"), names: [], count: Some(2)"#,
            ),
            (r#"{"Driver": "amd", "DeviceIDs": ["1"]}"#, r#"Some("amd.com"), names: ["1"]"#),
            (r#"{"Driver": "cdi", "DeviceIDs": ["a.org/b=c"]}"#, r#"Named(["a.org/b=c"])"#),
            (r#"{"Driver": "cdi", "DeviceIDs": ["c"]}"#, "invalid CDI device c"),
            (r#"{"Driver": "cdi", "Count": 1}"#, "needs DeviceIDs"),
            (r#"{"Count": 1, "DeviceIDs": ["0"], "Capabilities": [["gpu"]]}"#, "cannot set both"),
            (r#"{"Driver": "nvidia", "Options": {"mig": "on"}}"#, "the option mig"),
            (r#"{"Capabilities": [["tpu"]]}"#, "could not select device driver"),
            (r#"{"Driver": "other", "Capabilities": [["gpu"]]}"#, "could not select device driver"),
        ] {
            let parsed =
                format!("{:?}", RequestedDevices::parse(&engine_json::decode(json.as_bytes()).unwrap()));

            assert!(parsed.contains(expected), "{json}: {parsed}");
        }
    }
}
