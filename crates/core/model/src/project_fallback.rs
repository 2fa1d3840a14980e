//! Project archives that take the place of read-only host paths on the nodes that lack them.

use std::collections::BTreeMap;

use crate::{Mount, MountKind, ProjectArchive, ProjectPaths, ServiceSpec, TaskTemplate};

/// The names of project archives, by the targets of read-only bind mounts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProjectFallbacks(pub BTreeMap<String, String>);

impl ProjectFallbacks {
    /// Returns the text of the label.
    pub fn label_text(&self) -> String {
        ProjectPaths(self.0.clone()).label_text()
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let ProjectPaths(archives) = ProjectPaths::parse(text)?;
        archives.values().all(|name| ProjectArchive::parse(name).is_some()).then_some(Self(archives))
    }

    /// Returns the mount that replaces another one on a node without its source. Only a read-only bind mount can have one.
    pub fn replacement(&self, mount: &Mount) -> Option<Mount> {
        let is_replaceable = mount.read_only && matches!(mount.kind, MountKind::Bind(_));
        let archive = self.0.get(&mount.target).filter(|_| is_replaceable)?;
        let kind = MountKind::Image { subpath: ProjectArchive::CONTENT.to_owned() };
        Some(Mount { kind, source: archive.clone(), ..mount.clone() })
    }

    fn archives(&self) -> impl Iterator<Item = &str> {
        self.0.values().map(String::as_str)
    }
}

impl ServiceSpec {
    /// Returns the [images that every task needs](crate::TaskSpec::images), and the fallback archives.
    pub fn images_with_fallbacks(&self) -> impl Iterator<Item = &str> {
        self.task.images().chain(self.labels.extensions().task.project_fallbacks.archives())
    }
}

impl TaskTemplate {
    /// Returns the [images that every task needs](crate::TaskSpec::images), and the fallback archives.
    pub fn images_with_fallbacks(&self) -> impl Iterator<Item = &str> {
        self.task.images().chain(self.service_labels.extensions().project_fallbacks.archives())
    }
}

#[cfg(test)]
mod tests {
    use image_reference::Digest;

    use super::*;
    use crate::{BindOptions, VolumeOptions};

    #[test]
    fn only_a_read_only_bind_mount_is_replaced_and_only_by_a_project_archive() {
        let archive = ProjectArchive::new("shop", Digest::of(b"")).to_string();
        let text = ProjectFallbacks([("/a,b".into(), archive.clone())].into()).label_text();
        let fallbacks = ProjectFallbacks::parse(&text).unwrap();
        let bind = MountKind::Bind(BindOptions::default());

        for (kind, target, read_only, expected) in [
            (bind.clone(), "/a,b", true, Some(archive)),
            (bind.clone(), "/a,b", false, None),
            (bind, "/a", true, None),
            (MountKind::Volume(VolumeOptions::default()), "/a,b", true, None),
        ] {
            let (source, target) = ("/srv".to_owned(), target.to_owned());
            let mount = Mount { kind, source, target, read_only, consistency: String::new() };

            assert_eq!(fallbacks.replacement(&mount).map(|it| it.source), expected, "{mount:?}");
        }
        assert_eq!(ProjectFallbacks::parse("/a=localhost:5000/image"), None);
    }
}
