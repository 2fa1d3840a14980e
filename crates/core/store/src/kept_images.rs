//! The images that services need, and the table of their keepers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{
    KeeperState, KeptImage, KeptImageId, Node, NodeId, ReleaseState, Revision, RevisionOutcome, ServiceId,
    SpecVersion, TaskSpec, TaskTemplate, TaskTemplateId, VerdictState,
};

use crate::table::{RowDifference, Set, Table};
use crate::{NodeGroup, View};

/// The reason why a service needs an image, weakest first. Pruning keeps the image for each of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ImageNeed {
    /// Only an old revision has it, or a task of a removed service; or a good revision and an outside registry have it.
    /// It is not copied, and is evicted from a nearly full disk.
    History,
    /// One of the last good revisions has it, and it exists only in the cluster.
    Revision,
    /// A task that has not ended uses it.
    Task,
    /// A rollback would return to it.
    Rollback,
    /// The running or the requested spec has it.
    Spec,
}

/// An object of a service that names an image, by its number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Referrer {
    Template(u32),
    /// A template in [`KeptImage::expanded_from`].
    Expansion(u32),
    Revision(u32),
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct KeptImages {
    pub(crate) table: Table<KeptImageId, KeptImage>,
    by_keeper: Set<(NodeId, KeptImageId)>,
    by_service: Set<(ServiceId, KeptImageId)>,
    referrers: Set<(KeptImageId, ServiceId, Referrer)>,
    expansions: Set<(ServiceId, SpecVersion, KeptImageId)>,
}

impl KeptImages {
    pub(crate) fn insert(&mut self, image: Arc<KeptImage>) {
        self.remove(image.id);
        image.keepers.keys().for_each(|node| self.by_keeper.insert((*node, image.id)));
        self.by_service.insert((image.service, image.id));
        for template in &image.expanded_from {
            self.referrers.insert((image.id, template.service, Referrer::Expansion(template.version.0)));
            self.expansions.insert((template.service, template.version, image.id));
        }
        self.table.insert(image.id, image);
    }

    pub(crate) fn remove(&mut self, id: KeptImageId) {
        let Some(image) = self.table.remove(&id) else { return };
        image.keepers.keys().for_each(|node| _ = self.by_keeper.remove(&(*node, id)));
        self.by_service.remove(&(image.service, id));
        for template in &image.expanded_from {
            self.referrers.remove(&(id, template.service, Referrer::Expansion(template.version.0)));
            self.expansions.remove(&(template.service, template.version, id));
        }
    }

    pub(crate) fn update_template(&mut self, before: Option<&TaskTemplate>, after: Option<&TaskTemplate>) {
        let Some(id) = before.or(after).map(|template| template.id) else { return };
        let sides = [before, after].map(|side| side.into_iter().flat_map(|it| it.task.images()));
        self.update_referrer(id.service, Referrer::Template(id.version.0), sides);
    }

    pub(crate) fn update_revision(&mut self, before: Option<&Arc<Revision>>, after: Option<&Arc<Revision>>) {
        let Some(id) = before.or(after).map(|revision| revision.id) else { return };
        let sides = [before, after].map(|side| side.into_iter().flat_map(|it| it.spec.task.images()));
        self.update_referrer(id.service, Referrer::Revision(id.number), sides);
    }

    fn update_referrer<'a>(
        &mut self,
        service: ServiceId,
        referrer: Referrer,
        sides: [impl Iterator<Item = &'a str>; 2],
    ) {
        let [before, after] = sides.map(|side| side.filter_map(KeptImageId::of_image));
        before.for_each(|id| _ = self.referrers.remove(&(id, service, referrer)));
        after.for_each(|id| self.referrers.insert((id, service, referrer)));
    }
}

fn all_of<K: Copy>(key: K) -> RangeInclusive<(K, KeptImageId)> {
    (key, KeptImageId::from_bits(0))..=(key, KeptImageId::from_bits(u128::MAX))
}

/// Returns the images of the first revision, and those of the next one with other images.
fn first_two_versions<'a>(
    revisions: impl Iterator<Item = &'a Arc<Revision>>,
) -> impl Iterator<Item = &'a str> {
    let mut versions = revisions.map(|revision| Vec::from_iter(revision.spec.task.images()));
    let first = versions.next().unwrap_or_default();
    let second = versions.find(|images| *images != first).unwrap_or_default();
    first.into_iter().chain(second)
}

impl View {
    /// Returns the images that a service needs, as its specs name them, even if it was removed. Copying, pruning,
    /// garbage collection and the retention of the registry have no other input.
    pub fn needed_images(&self, id: ServiceId) -> BTreeMap<&str, ImageNeed> {
        let service = self.service(id);
        // Stronger reasons overwrite weaker ones.
        let mut needed = BTreeMap::new();
        for image in self.revisions_of_service(id).flat_map(|revision| revision.spec.task.images()) {
            needed.insert(image, ImageNeed::History);
        }
        let good = self.last_good_images(id).into_iter().filter(|image| self.is_only_in_cluster(image));
        needed.extend(good.map(|image| (image, ImageNeed::Revision)));
        let stored: BTreeSet<_> = service.into_iter().flat_map(|service| service.stored_versions()).collect();
        for template in self.templates_of_service(id).filter(|it| !stored.contains(&it.id.version)) {
            let mut tasks = self.tasks_of_service(id);
            if tasks.any(|task| task.spec_version == template.id.version && !task.status.state.is_terminal())
            {
                // The tasks of a removed service get no replacements.
                let need = if service.is_some() { ImageNeed::Task } else { ImageNeed::History };
                for image in template.task.images() {
                    needed.entry(image).and_modify(|other| *other = need.max(*other)).or_insert(need);
                }
            }
        }
        if let Some(service) = service {
            needed.extend(service.images().map(|image| (image, ImageNeed::Rollback)));
            let active = service.active_specs().flat_map(|spec| spec.task.images());
            needed.extend(active.map(|image| (image, ImageNeed::Spec)));
            for (version, image) in self.expanded_images(id) {
                let need = match service.stored_versions().position(|stored| stored == version) {
                    Some(position) if position < service.active_specs().count() => ImageNeed::Spec,
                    Some(_) => ImageNeed::Rollback,
                    None => ImageNeed::Task,
                };
                needed
                    .entry(image.name.as_str())
                    .and_modify(|other| *other = need.max(*other))
                    .or_insert(need);
            }
        }
        needed
    }

    /// Returns the images of the last two versions that have worked, and of the last two whose whole release has. The
    /// rollback of a service returns to one of the former, and that of its stack to one of the latter.
    fn last_good_images(&self, id: ServiceId) -> BTreeSet<&str> {
        let verdicts = || self.service(id).into_iter().flat_map(|service| &service.request_check.verdicts);
        let is_worse = |number| verdicts().any(|it| it.revision == number && it.state == VerdictState::Worse);
        let good = || {
            let newest_first = self.revisions_of_service(id).rev();
            newest_first.filter(|it| it.outcome() == RevisionOutcome::Succeeded && !is_worse(it.id.number))
        };
        let released = good()
            .filter(|it| self.release_of(it).is_none_or(|release| release.state == ReleaseState::Succeeded));
        first_two_versions(good()).chain(first_two_versions(released)).collect()
    }

    /// Returns the images to which the mount sources of a service expand, with the versions of their templates.
    pub fn expanded_images(&self, id: ServiceId) -> impl Iterator<Item = (SpecVersion, &Arc<KeptImage>)> {
        let entries =
            self.kept_images.expansions.starting_at((id, SpecVersion(0), KeptImageId::from_bits(0)));
        entries
            .take_while(move |entry| entry.0 == id)
            .filter_map(|entry| Some((entry.1, self.kept_image_by_id(entry.2)?)))
    }

    /// Returns the kept images of the spec of a template, with their names in that spec or after its expansion. Archives
    /// that have filled their volumes are left out.
    pub fn kept_images_of<'a>(
        &'a self,
        id: TaskTemplateId,
        spec: &'a TaskSpec,
    ) -> impl Iterator<Item = (&'a str, &'a Arc<KeptImage>)> {
        let named = spec
            .images()
            .filter(move |name| !self.has_filled_volumes(spec, name))
            .filter_map(move |name| Some((name, self.kept_image(name)?)));
        let expanded = self.expanded_images(id.service).filter(move |(version, _)| *version == id.version);
        named.chain(expanded.map(|(_, image)| (image.name.as_str(), image)))
    }

    /// Returns `true` if a spec names an archive only for project volumes that exist, so that its loss affects no task.
    pub fn has_filled_volumes(&self, spec: &TaskSpec, archive: &str) -> bool {
        let mounts = spec.container.mounts.iter().filter(|mount| mount.initial_archive() == Some(archive));
        let filled =
            mounts.filter(|mount| self.nodes().any(|node| node.volume(&mount.source).is_some())).count();
        filled > 0 && filled == spec.images().filter(|name| *name == archive).count()
    }

    fn is_only_in_cluster(&self, image: &str) -> bool {
        self.kept_image(image).is_some_and(|kept| {
            let may_exist = !kept.last_holders.is_empty() || !kept.has_failed();
            may_exist && !kept.is_in_registry
        })
    }

    /// Returns the object of an image as a spec names it.
    pub fn kept_image(&self, image: &str) -> Option<&Arc<KeptImage>> {
        self.kept_image_by_id(KeptImageId::of_image(image)?)
    }

    /// Returns the kept image with this id.
    pub fn kept_image_by_id(&self, id: KeptImageId) -> Option<&Arc<KeptImage>> {
        self.kept_images.table.get(&id)
    }

    /// Returns all kept images, ordered by id.
    pub fn kept_images(&self) -> impl Iterator<Item = &Arc<KeptImage>> {
        self.kept_images.table.rows()
    }

    /// Returns the names of all kept images without their digests. These tags outlive their removal from all nodes.
    pub fn needed_tags(&self) -> BTreeSet<&str> {
        self.kept_images().filter_map(|image| image.name.split('@').next()).collect()
    }

    /// Returns the kept images that an earlier view lacks.
    pub fn kept_images_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a Arc<KeptImage>> {
        let differences = earlier.kept_images.table.differences(&self.kept_images.table);
        differences.filter_map(|it| if let RowDifference::Added(image) = it { Some(image) } else { None })
    }

    /// Returns the images of which a node is a keeper, in any state.
    pub fn images_kept_by(&self, node: NodeId) -> impl Iterator<Item = &Arc<KeptImage>> {
        self.kept_images.by_keeper.range(all_of(node)).filter_map(|(_, id)| self.kept_image_by_id(*id))
    }

    /// Returns the images with this [`KeptImage::service`].
    pub fn images_kept_for(&self, service: ServiceId) -> impl Iterator<Item = &Arc<KeptImage>> {
        self.kept_images.by_service.range(all_of(service)).filter_map(|(_, id)| self.kept_image_by_id(*id))
    }

    /// Returns the services of which a template or a revision names an image, including removed ones.
    pub fn services_with_image(&self, id: KeptImageId) -> impl Iterator<Item = ServiceId> {
        let entries =
            self.kept_images.referrers.starting_at((id, ServiceId::from_bits(0), Referrer::Template(0)));
        let services = entries.take_while(move |entry| entry.0 == id).map(|entry| entry.1);
        let mut last = None;
        services.filter(move |service| last.replace(*service) != Some(*service))
    }

    /// Returns `true` unless a node is drained, or excluded by the constraints under which a service uses an image.
    pub fn may_run_image(&self, node: &Node, service: ServiceId, id: KeptImageId) -> bool {
        let placement = self.template_with_image(service, id).and_then(|it| it.task.placement.as_ref());
        node.spec.availability != model::Availability::Drain
            && placement.is_none_or(|placement| {
                placement.parse_constraints().is_ok_and(|all| all.iter().all(|it| it.matches(node)))
            })
    }

    /// Returns `true` if the spec of a task names this image with its digest.
    pub fn is_pinned_to(&self, task: &model::Task, image: &KeptImage) -> bool {
        image.is_pinned()
            && self.template(task.template_id()).is_some_and(|template| {
                image.expanded_from.contains(&template.id)
                    || template.task.images().any(|name| KeptImageId::of_image(name) == Some(image.id))
            })
    }

    /// Returns the best state among the keepers of each group, which decide whether updates wait.
    pub(crate) fn best_keeper_states(&self, id: KeptImageId) -> BTreeMap<NodeGroup, KeeperState> {
        let Some(image) = self.kept_image_by_id(id) else { return BTreeMap::new() };
        let best = self.image_by_group(image).into_iter().filter_map(|(group, part)| {
            let (_, state) = part.keepers.into_iter().max_by_key(|(node, state)| {
                let is_usable = *state == KeeperState::Held && !image.foreign_holders.contains(node);
                (is_usable, *state == KeeperState::Wanted, !state.is_failed())
            })?;
            Some((group, state))
        });
        best.collect()
    }

    /// Returns the template of a service that names an image and was written last.
    pub fn template_with_image(&self, service: ServiceId, id: KeptImageId) -> Option<&Arc<TaskTemplate>> {
        let templates = self.templates_of_service(service).filter(|template| {
            let version = template.id.version.0;
            [Referrer::Template(version), Referrer::Expansion(version)].into_iter().any(|referrer| {
                let entry = (id, service, referrer);
                self.kept_images.referrers.range(entry..=entry).next().is_some()
            })
        });
        templates.max_by_key(|template| template.meta.version)
    }
}
