//! The paths to which the services of a stack write or have written, and its removed services.
//!
//! A *source* is a path of the project, such as `./data`. A *location* is an absolute host path, or the name of a volume
//! followed by a subpath.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::{DeploymentRecord, Invalid, Meta, Mount, MountKind, ServiceSpec, StackRecordId, StackVariables};

/// The maximum length of a stack name, which leaves room for the names of services.
const NAME_CHARACTERS_MAX: usize = 50;

/// What the cluster knows about a stack, also after its removal. Written by: `control`, with the services.
#[derive(Debug, Clone, PartialEq)]
pub struct StackRecord {
    pub id: StackRecordId,
    pub meta: Meta,
    /// The oldest is first.
    pub paths: Vec<WrittenPath>,
    /// The last specs of removed services with data or routes, without their variables and commands. The oldest is first.
    pub removed_services: Vec<ServiceSpec>,
    pub deployments: DeploymentRecord,
    /// Never empty. Written by: administrators.
    pub variables: Option<StackVariables>,
}

/// A present or former writable mount of a host path or a project volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenPath {
    pub service: String,
    pub target: String,
    pub location: String,
    /// Empty if no client has named it: docker sends only absolute paths.
    pub source: String,
    /// Set once a change has left the data behind. The removal of a service does not.
    pub is_abandoned: bool,
}

/// The sources of the mounts of a service, by their targets.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProjectPaths(pub BTreeMap<String, String>);

/// A mount with its source and location.
#[derive(Debug, Clone)]
pub struct PathMount<'a> {
    pub mount: &'a Mount,
    pub source: Option<&'a str>,
    /// `None` for uploaded files, and for others that do not outlive a task.
    pub location: Option<String>,
}

/// Refuses a name under which no compose file can be deployed.
pub fn check_stack_name(name: &str) -> Result<(), Invalid> {
    let is_valid = name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
        && name.contains(|c: char| c.is_ascii_alphanumeric())
        && name.len() <= NAME_CHARACTERS_MAX;
    if is_valid {
        return Ok(());
    }
    Err(Invalid::because(format!(
        "invalid stack name {name:?}: use letters, digits, - and _, at most {NAME_CHARACTERS_MAX} of them"
    )))
}

impl StackRecordId {
    pub fn of_stack(name: &str) -> Self {
        Self::from_bits(crate::id::bits_of_name(name))
    }
}

impl StackRecord {
    /// The maximum size of the paths of a record.
    pub const BYTES_MAX: usize = 64 << 10;
    const REMOVED_SERVICES_MAX: usize = 32;

    pub fn new(stack: &str) -> Self {
        Self {
            id: StackRecordId::of_stack(stack),
            meta: Meta::default(),
            paths: Vec::new(),
            removed_services: Vec::new(),
            deployments: DeploymentRecord::default(),
            variables: None,
        }
    }

    /// Keeps what the risks of a successor are compared with. Only the last removal of a name counts.
    pub fn add_removed(&mut self, spec: &ServiceSpec) {
        let mut spec = spec.clone();
        let container = &mut spec.task.container;
        (container.env, container.command, container.args) = Default::default();
        self.removed_services.retain(|earlier| earlier.name != spec.name);
        self.removed_services.push(spec);
        if self.removed_services.len() > Self::REMOVED_SERVICES_MAX {
            self.removed_services.remove(0);
        }
    }

    /// Records that the stack has exactly these services.
    pub fn update(&mut self, specs: &[&ServiceSpec]) {
        let written: Vec<WrittenPath> = specs.iter().flat_map(|spec| spec.written_paths()).collect();
        let by_name: BTreeMap<&String, &ServiceSpec> = specs.iter().map(|spec| (&spec.name, *spec)).collect();
        let mut left = BTreeSet::new();
        for path in self.paths.iter_mut().filter(|path| !path.is_abandoned) {
            let is_unmounted = by_name.get(&path.service).is_some_and(|spec| !spec.shows(path));
            let has_moved = !path.source.is_empty()
                && written.iter().any(|it| it.source == path.source)
                && written.iter().all(|it| it.location != path.location);
            if is_unmounted || has_moved {
                path.is_abandoned = true;
                left.insert(path.location.clone());
            }
        }
        // Removed services may have written there too.
        self.abandon(&Vec::from_iter(left));
        let mut by_location: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, path) in self.paths.iter().enumerate() {
            by_location.entry(path.location.clone()).or_default().push(index);
        }
        for path in written {
            let indexes = by_location.entry(path.location.clone()).or_default();
            self.insert(path, indexes);
        }
    }

    pub fn abandon(&mut self, locations: &[String]) {
        for path in &mut self.paths {
            path.is_abandoned |= locations.contains(&path.location);
        }
    }

    /// Removes the oldest paths above the limit, abandoned ones first.
    pub fn truncate(&mut self) {
        let mut bytes: usize = self.paths.iter().map(WrittenPath::bytes).sum();
        for is_abandoned in [true, false] {
            self.paths.retain(|path| {
                let is_removed = bytes > Self::BYTES_MAX && path.is_abandoned == is_abandoned;
                if is_removed {
                    bytes -= path.bytes();
                }
                !is_removed
            });
        }
    }

    /// Adds a path unless it is known. `indexes` are those of the paths with its location.
    fn insert(&mut self, mut new: WrittenPath, indexes: &mut Vec<usize>) {
        let mut is_known = false;
        for index in indexes.iter() {
            let old = &mut self.paths[*index];
            if new.source.is_empty() {
                new.source.clone_from(&old.source);
            }
            old.source.clone_from(&new.source);
            if (&old.service, &old.target) == (&new.service, &new.target) {
                old.is_abandoned = false;
                is_known = true;
            }
        }
        if !is_known {
            indexes.push(self.paths.len());
            self.paths.push(new);
        }
    }
}

impl WrittenPath {
    /// Returns the name of the volume, or `None` for a host path.
    pub fn volume(&self) -> Option<&str> {
        self.location.split('/').next().filter(|name| !name.is_empty())
    }

    /// Returns `true` if a location contains this one. The whole host, as for monitoring, does not count.
    pub fn is_in(&self, location: &str) -> bool {
        self.location == location || location != "/" && Path::new(&self.location).starts_with(location)
    }

    fn bytes(&self) -> usize {
        const OVERHEAD: usize = 16;
        self.service.len() + self.target.len() + self.location.len() + self.source.len() + OVERHEAD
    }
}

impl ProjectPaths {
    /// Returns the text of the label.
    pub fn label_text(&self) -> String {
        let escape = |text: &str| text.replace('%', "%25").replace(',', "%2C").replace('=', "%3D");
        let items = self.0.iter().map(|(target, source)| format!("{}={}", escape(target), escape(source)));
        Vec::from_iter(items).join(",")
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let unescape = |text: &str| text.replace("%3D", "=").replace("%2C", ",").replace("%25", "%");
        let item =
            |item: &str| item.split_once('=').map(|(target, source)| (unescape(target), unescape(source)));
        text.split(',').map(item).collect::<Option<_>>().map(Self)
    }
}

impl Mount {
    /// Returns the host path, or the name of the volume followed by the subpath.
    pub fn location(&self) -> Option<String> {
        match self.named_volume() {
            Some(volume) if volume.subpath.is_empty() => Some(self.source.clone()),
            Some(volume) => Some(format!("{}/{}", self.source, volume.subpath)),
            None => matches!(self.kind, MountKind::Bind(_)).then(|| self.source.clone()),
        }
    }
}

impl ServiceSpec {
    pub fn path_mounts(&self) -> impl Iterator<Item = PathMount<'_>> {
        let sources = &self.labels.extensions().project_paths.0;
        self.task.container.mounts.iter().map(move |mount| PathMount {
            mount,
            source: sources.get(&mount.target).map(String::as_str),
            location: mount.location(),
        })
    }

    /// Returns its writable mounts of host paths and project volumes.
    pub fn written_paths(&self) -> impl Iterator<Item = WrittenPath> {
        self.path_mounts().filter_map(move |PathMount { mount, source, location }| {
            let location = location.filter(|it| it.starts_with('/') || mount.project_source().is_some())?;
            (!mount.read_only).then(|| WrittenPath {
                service: self.name.clone(),
                target: mount.target.clone(),
                location,
                source: source.unwrap_or_default().to_owned(),
                is_abandoned: false,
            })
        })
    }

    /// Returns `true` if it mounts a path, or writes to a directory around it.
    pub fn shows(&self, path: &WrittenPath) -> bool {
        self.task.container.mounts.iter().any(|mount| {
            mount.location().is_some_and(|it| it == path.location || !mount.read_only && path.is_in(&it))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_path_survives_the_label() {
        let paths = ProjectPaths([("/a=b".into(), "./a,b".into()), ("/%3D".into(), "~/%".into())].into());

        assert_eq!(ProjectPaths::parse(&paths.label_text()), Some(paths));
    }

    #[test]
    fn full_record_drops_abandoned_paths_first() {
        let path = |service: &str| WrittenPath {
            service: service.into(),
            target: "/t".into(),
            location: "/".repeat(StackRecord::BYTES_MAX / 3),
            source: String::new(),
            is_abandoned: service == "c",
        };
        let mut record =
            StackRecord { paths: ["a", "b", "c", "d"].map(path).into(), ..StackRecord::new("s") };

        record.truncate();

        assert_eq!(record.paths, ["b", "d"].map(path));
    }
}
