//! The devices that the specifications of a host declare.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::ContainerEdits;
use crate::specification::{Specification, SpecificationError};

/// The name of the device that stands for all of its kind.
const ALL: &str = "all";
/// The vendors whose GPUs are chosen first.
const PREFERRED_VENDORS: [&str; 2] = ["nvidia.com", "amd.com"];

/// The devices of a host.
#[derive(Debug, Default)]
pub struct Registry {
    dirs: Vec<PathBuf>,
    /// The devices by `VENDOR/CLASS=NAME`.
    devices: BTreeMap<String, Device>,
    problems: Vec<String>,
}

#[derive(Debug)]
struct Device {
    file: PathBuf,
    /// The edits of its specification.
    shared: Arc<ContainerEdits>,
    edits: ContainerEdits,
}

/// The GPUs that a container requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GpuSelection<'a> {
    All,
    Count(usize),
    /// Names of devices, such as indexes and UUIDs.
    Named(&'a [String]),
}

/// An error in requesting devices.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("unresolvable CDI devices {names}: {available}")]
    Unresolvable { names: String, available: String },
    #[error(
        "no CDI device of the class gpu: {available}; for NVIDIA run `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`"
    )]
    NoGpu { available: String },
    #[error("{requested} GPUs are requested, but {kind} has {count}")]
    TooFewGpus { kind: String, requested: usize, count: usize },
    #[error("the CDI device {name} needs {edit}, which is not supported")]
    Unsupported { name: String, edit: String },
}

impl Registry {
    /// Reads the specifications in directories, of which later ones take precedence. Invalid files are skipped.
    pub fn read(dirs: &[PathBuf]) -> Registry {
        let mut registry = Registry { dirs: dirs.to_vec(), ..Registry::default() };
        for dir in dirs {
            let files = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
            let is_specification = |file: &PathBuf| {
                file.extension().is_some_and(|ending| ending == "json" || ending == "yaml" || ending == "yml")
            };
            for file in files.filter(is_specification).collect::<BTreeSet<_>>() {
                let text = text_file::read_text(&file).map_err(SpecificationError::Read);
                match text.and_then(|text| Specification::parse(&text)) {
                    Ok(specification) => registry.add(&file, specification),
                    Err(reason) => registry
                        .problems
                        .push(format!("invalid CDI specification {}: {reason}", file.display())),
                }
            }
        }
        registry
    }

    fn add(&mut self, file: &Path, specification: Specification) {
        let Specification { kind, devices, container_edits } = specification;
        let shared = Arc::new(container_edits);
        for device in devices {
            let name = format!("{kind}={}", device.name);
            let device =
                Device { file: file.to_owned(), shared: shared.clone(), edits: device.container_edits };
            if let Some(other) = self.devices.insert(name.clone(), device)
                && other.file.parent() == file.parent()
            {
                let (used, other) = (file.display(), other.file.display());
                self.problems.push(format!("the CDI device {name} of {used} replaces that of {other}"));
            }
        }
    }

    /// Returns the names of all devices.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.devices.keys().map(String::as_str)
    }

    /// Returns what is wrong with the files.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Returns the names of requested GPUs, which are devices of the class `gpu` of one vendor.
    pub fn gpus(&self, vendor: Option<&str>, selection: GpuSelection<'_>) -> Result<Vec<String>, Error> {
        let vendors = self.names().filter_map(|name| Some(name.split_once("/gpu=")?.0));
        let vendors = vendors.filter(|found| vendor.is_none_or(|vendor| vendor == *found));
        let rank =
            |vendor: &&str| PREFERRED_VENDORS.iter().position(|known| known == vendor).unwrap_or(usize::MAX);
        let kind =
            vendors.min_by_key(rank).ok_or_else(|| Error::NoGpu { available: self.describe() })?.to_owned()
                + "/gpu";
        let prefix = format!("{kind}=");
        let names: Vec<&str> = self.names().filter_map(|name| name.strip_prefix(&prefix)).collect();
        // NVIDIA lists each GPU by its index and by its UUID.
        let mut single: Vec<&str> =
            names.iter().copied().filter(|name| name.parse::<u32>().is_ok()).collect();
        single.sort_by_key(|index| index.len());
        if single.is_empty() {
            single = names.iter().copied().filter(|name| *name != ALL).collect();
        }
        let chosen = match selection {
            GpuSelection::All if names.contains(&ALL) => vec![ALL],
            GpuSelection::All => single,
            GpuSelection::Count(requested) if requested > single.len() => {
                return Err(Error::TooFewGpus { kind, requested, count: single.len() });
            }
            GpuSelection::Count(requested) => single[..requested].to_vec(),
            GpuSelection::Named(names) => names.iter().map(String::as_str).collect(),
        };
        let qualified =
            |name: &str| if name.contains('=') { name.to_owned() } else { format!("{prefix}{name}") };
        Ok(chosen.into_iter().map(qualified).collect())
    }

    /// Returns the edits of a container with these devices.
    pub fn edits(&self, names: &[String]) -> Result<ContainerEdits, Error> {
        let unknown: Vec<&str> =
            names.iter().map(String::as_str).filter(|name| !self.devices.contains_key(*name)).collect();
        if !unknown.is_empty() {
            return Err(Error::Unresolvable { names: unknown.join(", "), available: self.describe() });
        }
        let mut edits = ContainerEdits::default();
        for name in names {
            edits.merge(&self.devices[name].shared);
            edits.merge(&self.devices[name].edits);
            if let Some(edit) = edits.unsupported() {
                return Err(Error::Unsupported { name: name.clone(), edit });
            }
        }
        Ok(edits)
    }

    /// Describes what the host has, for a request that it cannot satisfy.
    fn describe(&self) -> String {
        let dirs: Vec<String> = self.dirs.iter().map(|dir| dir.display().to_string()).collect();
        let available = match (self.devices.is_empty(), dirs.is_empty()) {
            (_, true) => "cdi-spec-dirs of the daemon is empty".to_owned(),
            (true, false) => format!("no specification in {} declares a device", dirs.join(" or ")),
            (false, false) => format!("this host has {}", self.names().collect::<Vec<_>>().join(", ")),
        };
        [&[available][..], &self.problems].concat().join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GPUS: &str = "---
cdiVersion: 0.7.0
kind: nvidia.com/gpu
devices:
- {name: 0, containerEdits: {deviceNodes: [{path: /dev/gpu0, fileMode: 0660}]}}
- {name: '1', containerEdits: {deviceNodes: [{path: /dev/gpu1, fileMode: 438}], additionalGids: [44]}}
- {name: GPU-5a1, containerEdits: {deviceNodes: [{path: /dev/gpu0}]}}
- {name: all, containerEdits: {env: [ALL=1], mounts: null}}
containerEdits:
  hooks:
  - {hookName: createContainer, path: /usr/bin/hook, args: [hook, --mode, 755]}
";

    fn registry(files: &[(&str, &str)]) -> Registry {
        let root = tempfile::tempdir().unwrap();
        let dirs = ["etc", "run"].map(|name| root.path().join(name));
        dirs.iter().for_each(|dir| fs::create_dir(dir).unwrap());
        files.iter().for_each(|(name, text)| fs::write(root.path().join(name), text).unwrap());
        Registry::read(&dirs)
    }

    fn with_edits(kind: &str, edits: &str) -> String {
        format!(r#"{{"kind": "{kind}", "devices": [{{"name": "a", "containerEdits": {edits}}}]}}"#)
    }

    #[test]
    fn gpus_are_chosen_by_vendor_number_or_name() {
        let registry = registry(&[("etc/n.yaml", GPUS), ("etc/i.json", &with_edits("intel.com/gpu", "{}"))]);
        let named = ["GPU-5a1".to_owned()];
        for (vendor, selection, expected) in [
            (None, GpuSelection::All, "nvidia.com/gpu=all"),
            (None, GpuSelection::Count(2), "nvidia.com/gpu=0 nvidia.com/gpu=1"),
            (None, GpuSelection::Named(&named), "nvidia.com/gpu=GPU-5a1"),
            (None, GpuSelection::Count(3), "3 GPUs are requested, but nvidia.com/gpu has 2"),
            (Some("intel.com"), GpuSelection::All, "intel.com/gpu=a"),
            (
                Some("amd.com"),
                GpuSelection::All,
                "no CDI device of the class gpu: this host has intel.com/gpu=a, ",
            ),
        ] {
            let chosen = registry
                .gpus(vendor, selection)
                .map_or_else(|error| error.to_string(), |names| names.join(" "));

            assert!(chosen.starts_with(expected), "{selection:?}: {chosen}");
        }
    }

    #[test]
    fn shared_edits_are_applied_once() {
        let names = ["nvidia.com/gpu=0", "nvidia.com/gpu=1"].map(String::from);

        let edits = registry(&[("etc/n.yaml", GPUS)]).edits(&names).unwrap();

        let modes: Vec<_> = edits.device_nodes.iter().map(|node| node.file_mode).collect();
        assert_eq!((modes, edits.additional_gids), (vec![Some(0o660), Some(0o666)], vec![44]));
        assert!(matches!(&edits.hooks[..], [hook] if hook.args == ["hook", "--mode", "755"]));
    }

    #[test]
    fn later_directories_take_precedence() {
        let [first, second] =
            ["1", "2"].map(|value| with_edits("x.org/c", &format!(r#"{{"env": ["A={value}"]}}"#)));

        let registry = registry(&[("etc/x.json", &first), ("run/x.json", &second)]);

        assert_eq!(registry.edits(&["x.org/c=a".into()]).unwrap().env, ["A=2"]);
        assert!(registry.problems().is_empty());
    }

    #[test]
    fn errors_name_their_cause() {
        for (text, expected) in [
            ("kind: [".to_owned(), "x.json: while parsing"),
            (with_edits("x.org", "{}"), "is not VENDOR/CLASS"),
            (with_edits("x.org/d", "{}"), "unresolvable CDI devices x.org/c=a: this host has x.org/d=a"),
            (with_edits("x.org/c", r#"{"intelRdt": {}}"#), "needs intelRdt, which is not supported"),
            (
                with_edits("x.org/c", r#"{"hooks": [{"hookName": "poststop", "path": "/a"}]}"#),
                "needs a poststop hook",
            ),
        ] {
            let error =
                registry(&[("etc/x.json", &text)]).edits(&["x.org/c=a".into()]).unwrap_err().to_string();

            assert!(error.contains(expected), "{error}");
        }
    }
}
