//! The bind mounts whose sources are files of the project.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use engine_json::ProjectMount;

use crate::convert::object_name;
use crate::host::HostEnvironment;
use crate::location::{Diagnostics, Location};
use crate::project::Project;
use crate::yaml::Node;

/// The key of `bind` by which a file chooses. Compose ignores keys with this prefix.
pub(crate) const UPLOAD_KEY: &str = "x-ship";

/// Directories whose content the operating system provides.
const SYSTEM_DIRECTORIES: [&str; 9] =
    ["/dev", "/etc", "/lib", "/proc", "/run", "/sys", "/usr", "/var/log", "/var/run"];

/// The bind mounts for which a deployment decides where their files come from. Specs have them as host paths.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProjectMounts {
    /// The directory of the first compose file.
    pub dir: PathBuf,
    /// The compose files of the command.
    pub compose_files: Vec<PathBuf>,
    /// The paths whose content may be sent to the cluster, with symbolic links resolved.
    pub allowed: Vec<PathBuf>,
    pub mounts: Vec<ProjectMount>,
    /// The other bind mounts whose sources the nodes must have.
    pub host_paths: Vec<ProjectMount>,
}

/// What identifies the sources of the project once all paths are absolute.
#[derive(Debug, Clone, Default)]
pub(crate) struct ProjectSources {
    /// The mounts that are written with a relative source.
    relative: BTreeSet<Location>,
    /// Those of them that are relative to `home`.
    in_home: BTreeSet<Location>,
    home: Option<PathBuf>,
    /// The directory in which absolute sources count too, since a stack may have them in project volumes already.
    dir: Option<PathBuf>,
}

impl ProjectSources {
    pub(crate) fn new(dir: &Path, home: Option<&str>) -> Self {
        let contains_home = Path::new(home.unwrap_or("/")).starts_with(dir);
        Self {
            relative: BTreeSet::new(),
            in_home: BTreeSet::new(),
            home: home.map(PathBuf::from),
            dir: (dir.parent().is_some() && !contains_home).then(|| dir.to_owned()),
        }
    }

    /// Records the relative sources of a file that is not normalized yet.
    pub(crate) fn record(&mut self, file: &Node) {
        for (_, mount) in mounts_of(file) {
            let source = mount.get("source").unwrap_or(mount).as_text().unwrap_or_default();
            if source.starts_with("~/") {
                self.in_home.insert(mount.at.clone());
            }
            let prefixes = [".", "~/", "$PWD/", "$PWD:", "${PWD}", "${PWD:"];
            // In the long syntax, a relative path needs no dot.
            let is_plain = mount.text_of("type") == "bind" && !source.starts_with(['/', '$', '~']);
            if is_plain || source == "$PWD" || prefixes.iter().any(|prefix| source.starts_with(prefix)) {
                self.relative.insert(mount.at.clone());
            }
        }
    }

    /// Returns `true` if a normalized mount is a [`ProjectMount`]. Only nodes know the value of a template.
    pub(crate) fn contains(&self, mount: &Node) -> bool {
        let source = mount.text_of("source");
        let path = Path::new(&source);
        let is_of_system = SYSTEM_DIRECTORIES.iter().any(|dir| path.starts_with(dir));
        let is_inside = self.dir.as_ref().is_some_and(|dir| path.starts_with(dir)) && !is_of_system;
        let has_choice = mount.get("bind").is_some_and(|bind| bind.get(UPLOAD_KEY).is_some());
        mount.text_of("type") == "bind"
            && !source.contains("{{")
            && (is_inside || has_choice || self.relative.contains(&mount.at))
    }
}

/// Returns the items of `volumes` of all services, with the keys of the services.
pub(crate) fn mounts_of(file: &Node) -> impl Iterator<Item = (&String, &Node)> {
    let services = file.get("services").and_then(Node::fields).into_iter().flatten();
    services.flat_map(|(key, service)| service.node.items_of("volumes").iter().map(move |mount| (key, mount)))
}

impl Project {
    pub(crate) fn mounts(
        &self,
        stack: &str,
        host: &dyn HostEnvironment,
        diagnostics: &mut Diagnostics,
    ) -> ProjectMounts {
        let (mut mounts, mut host_paths) = (Vec::new(), Vec::new());
        for (key, mount) in mounts_of(&self.node).filter(|(_, mount)| mount.text_of("type") == "bind") {
            let option = |name: &str| mount.get("bind")?.get(name);
            let is_created = matches!(option("create_host_path").map(Node::boolean), Some(Ok(true)));
            let list = if self.sources.contains(mount) {
                &mut mounts
            } else if is_created || mount.text_of("source").contains("{{") || self.is_exported(key, mount) {
                continue;
            } else {
                &mut host_paths
            };
            let upload = option(UPLOAD_KEY).and_then(|upload| diagnostics.record_error(upload.boolean()));
            // Only a host path can share mounts with the node.
            let propagates =
                option("propagation").and_then(Node::as_text).is_some_and(|it| !it.ends_with("private"));
            list.push(ProjectMount {
                service: object_name(stack, key),
                source: mount.text_of("source").into(),
                target: mount.text_of("target"),
                is_read_only: matches!(mount.read("read_only", Node::boolean), Ok(Some(true))),
                is_relative: self.sources.relative.contains(&mount.at),
                home: self.sources.home.clone().filter(|_| self.sources.in_home.contains(&mount.at)),
                upload: upload.or(propagates.then_some(false)),
                location: mount.at.to_string(),
            });
        }
        let mut boundary = self.boundary.resolved(host);
        boundary.allowed.push(boundary.root);
        ProjectMounts {
            dir: self.scope.dir.clone(),
            compose_files: self
                .request
                .files
                .iter()
                .map(|file| crate::base_directory::normalize_path(&self.request.dir.join(file)))
                .collect(),
            allowed: boundary.allowed,
            mounts,
            host_paths,
        }
    }

    /// Returns `true` for the host path that a deployment has chosen for a path of the project, as an export has it.
    fn is_exported(&self, service: &str, mount: &Node) -> bool {
        let deploy = ["services", service, "deploy"].iter().try_fold(&self.node, |node, key| node.get(key));
        let labels = model::ServiceLabels::from(deploy.map(|it| it.labels_of("labels")).unwrap_or_default());
        labels.extensions().project_paths.0.contains_key(&mount.text_of("target"))
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn sources_of_the_project_are_recognized() {
        let file = "include: [sub/included.yaml]
services:
  a:
    extends: {file: sub/base.yaml, service: base}
    volumes:
      - ../out:/1
      - ${PWD:-/p}/pwd:/2
      - ${UNSET:-./default}:/3
      - /p/absolute:/4
      - /srv:/5
      - ./{{.Task.Slot}}:/6
      - {type: bind, source: /chosen, target: /7, bind: {x-ship: true}}
      - {type: bind, source: plain, target: /8}
      - ./fuse:/9:rshared";
        let base = "services: {base: {image: x, volumes: ['./base:/0']}}";
        let included = "services: {b: {image: x, volumes: ['./b:/0']}}";

        let stack =
            stack(&[("compose.yaml", file), ("sub/base.yaml", base), ("sub/included.yaml", included)])
                .unwrap();

        let mounts = stack.project_mounts.mounts.iter();
        let found: Vec<_> =
            mounts.map(|it| (it.source.to_str().unwrap(), it.is_relative, it.upload)).collect();
        let expected = [
            ("/p/sub/base", true, None),
            ("/out", true, None),
            ("/p/pwd", true, None),
            ("/p/default", true, None),
            ("/p/absolute", false, None),
            ("/chosen", false, Some(true)),
            ("/p/plain", true, None),
            ("/p/fuse", true, Some(false)),
            ("/p/sub/b", true, None),
        ];
        assert_eq!(found, expected);
    }
}
