//! The groups of nodes that need their own copies of an image, since the copy of another node is of no use to them.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    EndCause, KeeperState, KeptImage, KeptImageId, Node, NodeId, NodeState, Platform, TaskSpec, TaskTemplate,
};

use crate::View;

/// The nodes that get the same image for a name, and can copy it from each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeGroup {
    /// For a project archive, and for an expanded mount source, whose placeholders may already have selected the architecture.
    All,
    /// The nodes with this canonical architecture.
    Architecture(String),
    /// For a short id.
    Node(NodeId),
}

impl NodeGroup {
    /// Returns the group of a node for an image.
    pub fn of(image: &KeptImage, node: &Node) -> Self {
        if !image.can_be_copied() {
            Self::Node(node.id)
        } else if image.expanded_from.is_empty() && model::ProjectArchive::parse(&image.name).is_none() {
            Self::architecture_of(node)
        } else {
            Self::All
        }
    }

    /// Returns the group of the nodes with the architecture of this one.
    pub fn architecture_of(node: &Node) -> Self {
        let architecture = node.description.as_ref().map_or("", |it| it.platform.architecture.as_str());
        Self::Architecture(Platform::canonical_architecture(architecture))
    }
}

impl View {
    /// Returns the active nodes that are up, and match the constraints and platforms of a spec.
    pub fn nodes_for_spec<'a>(&'a self, spec: &TaskSpec) -> impl Iterator<Item = &'a Node> + use<'a> {
        let placement = spec.placement.clone().unwrap_or_default();
        let (constraints, platforms) = (placement.parse_constraints().ok(), placement.platforms);
        self.nodes().map(|node| &**node).filter(move |node| {
            node.status.state != NodeState::Down
                && node.spec.availability == model::Availability::Active
                && constraints.as_ref().is_some_and(|all| all.iter().all(|it| it.matches(node)))
                && node.description.as_ref().is_some_and(|description| {
                    platforms.is_empty() || platforms.iter().any(|it| it.runs_on(&description.platform))
                })
        })
    }

    /// Returns the groups in which a task of this spec may start.
    pub fn groups_for_spec(&self, spec: &TaskSpec, image: &KeptImage) -> BTreeSet<NodeGroup> {
        self.nodes_for_spec(spec).map(|node| NodeGroup::of(image, node)).collect()
    }

    /// Splits an image into one for each group, with the keepers of that group that are up.
    pub fn image_by_group(&self, image: &KeptImage) -> BTreeMap<NodeGroup, KeptImage> {
        let empty = image.without_keepers();
        let mut parts = BTreeMap::new();
        for (id, state) in &image.keepers {
            let Some(node) = self.node(*id).filter(|_| self.is_node_up(*id)) else { continue };
            let part = parts.entry(NodeGroup::of(image, node)).or_insert_with(|| empty.clone());
            part.keepers.insert(*id, state.clone());
        }
        parts
    }

    /// Returns [`Self::image_by_group`] for the tasks of a spec: a holder that cannot run their container has failed.
    pub fn usable_image_by_group(
        &self,
        spec: &TaskSpec,
        image: &KeptImage,
    ) -> BTreeMap<NodeGroup, KeptImage> {
        let mut parts = self.image_by_group(image);
        for (node, state) in parts.values_mut().flat_map(|part| &mut part.keepers) {
            if *state == KeeperState::Held
                && image.foreign_holders.contains(node)
                && KeptImageId::of_image(&spec.container.image) == Some(image.id)
            {
                let message =
                    "unsupported platform: it is not built for the architecture of that node".into();
                *state = KeeperState::Failed { message, cause: EndCause::ImageUnavailable };
            }
        }
        parts
    }

    /// Returns the nodes that an update to this template avoids: their group cannot get an image that another one has.
    pub fn nodes_without_image(&self, template: &TaskTemplate) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::new();
        if !self.service(template.id.service).is_some_and(|service| service.has_update_in_progress()) {
            return nodes;
        }
        for (_, image) in self.kept_images_of(template.id, &template.task) {
            let parts = self.usable_image_by_group(&template.task, image);
            if !parts.values().any(KeptImage::has_failed) {
                continue;
            }
            let part_of = |node: &Node| parts.get(&NodeGroup::of(image, node));
            let eligible = || self.nodes_for_spec(&template.task);
            if eligible().filter_map(part_of).any(|part| part.holders().next().is_some()) {
                let failed = eligible().filter(|node| part_of(node).is_some_and(KeptImage::has_failed));
                nodes.extend(failed.map(|node| node.id));
            }
        }
        nodes
    }
}
