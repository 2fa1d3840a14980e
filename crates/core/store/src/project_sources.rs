//! Decides which project archive a project volume is to have.
//!
//! Each mount names an archive, but the volume exists only once. It gets the one that a service has changed to last, unless an
//! update with that archive has failed. A mount of a path in the volume keeps its archive until that path changes, so that a
//! database is not restarted for an edit of the code. Such a mount therefore does not choose the archive.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Mount, Revision, RevisionAction, RevisionState, Risk, Service, ServiceSpec};

use crate::View;

impl View {
    /// Returns the sources of the project volumes of some services, by the names of the volumes. The services have to
    /// include all users of these.
    pub fn project_sources<'a>(
        &'a self,
        services: impl Iterator<Item = &'a Arc<Service>>,
    ) -> BTreeMap<&'a str, &'a str> {
        let mut users: BTreeMap<&str, Vec<&Service>> = BTreeMap::new();
        for service in services {
            let mounts = service
                .active_specs()
                .flat_map(project_mounts)
                .filter(|(mount, _)| belongs_to_stack(mount, &service.spec));
            for volume in mounts.map(|(mount, _)| mount.source.as_str()).collect::<BTreeSet<_>>() {
                users.entry(volume).or_default().push(service);
            }
        }
        users
            .into_iter()
            .filter_map(|(volume, users)| Some((volume, self.choose_source(volume, &users)?)))
            .collect()
    }

    /// Returns the project volumes to which an unproven update brings files, and whether the user has accepted conflicts there.
    ///
    /// Other deliveries return to files that have worked, as after a rollback or a restore, so that no conflict stops them.
    pub fn accepted_conflicts(&self) -> BTreeMap<&str, bool> {
        let (sources, mut volumes) = (self.project_sources(self.services()), BTreeMap::<&str, bool>::new());
        for service in self.services() {
            let mut mounts = project_mounts(&service.spec)
                .filter(|(mount, _)| belongs_to_stack(mount, &service.spec))
                .peekable();
            let Some(latest) = mounts.peek().and_then(|_| self.latest_revision(service.id)) else { continue };
            let is_accepted = self.accepts_conflicts(latest);
            for (mount, source) in mounts {
                let is_assigned = sources.get(mount.source.as_str()) == Some(&source);
                if is_accepted || (is_assigned && self.is_unproven(latest, source)) {
                    *volumes.entry(mount.source.as_str()).or_default() |= is_accepted;
                }
            }
        }
        volumes
    }

    /// Returns `true` if a revision has yet to succeed with the archive that it brings.
    fn is_unproven(&self, latest: &Revision, source: &str) -> bool {
        let good =
            self.revisions_of_service(latest.id.service).rfind(|it| it.state == RevisionState::Succeeded);
        matches!(latest.action, RevisionAction::Create | RevisionAction::Update)
            && latest.state != RevisionState::Succeeded
            && good.is_none_or(|good| !has_source(&good.spec, source))
    }

    /// A release that only repeats a delivery has no revision of its own.
    fn accepts_conflicts(&self, latest: &Revision) -> bool {
        let stack = latest.spec.stack().unwrap_or_default();
        let unfinished = self.releases_of_stack(stack).filter(|release| !release.state.has_ended());
        let own = self.release_of(latest).filter(|_| latest.state != RevisionState::Succeeded);
        Risk::accepted_in(&latest.spec.labels).contains(&Risk::FileConflict)
            || unfinished.chain(own).any(|release| release.accepted_risks.contains(&Risk::FileConflict))
    }

    /// Returns the archives that failed updates have brought since the last successful one, unless the service tries them
    /// again. The failure of a job counts through the updates that wait for it.
    pub fn failed_project_sources<'a>(&'a self, service: &Service) -> BTreeSet<&'a str> {
        let revisions = || self.revisions_of_service(service.id).rev();
        let is_rollback = |revision: &Revision| {
            matches!(revision.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback)
        };
        let updates = || revisions().filter(|it| !is_rollback(it) && !service.spec.mode.is_job());
        let is_paused = service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
        let is_tried_again = |source: &str| {
            if updates().next().is_some_and(|latest| latest.state.is_failure()) {
                !is_paused && has_source(&service.spec, source)
            } else {
                has_source(service.requested_spec(), source)
            }
        };
        let mut failed = BTreeSet::new();
        for update in updates().take_while(|it| it.state != RevisionState::Succeeded) {
            let good = revisions().find(|it| it.id < update.id && it.state == RevisionState::Succeeded);
            let Some(good) = good.filter(|_| update.state.is_failure()) else { continue };
            for (mount, source) in project_mounts(&update.spec) {
                let had_volume = project_mounts(&good.spec).any(|(old, _)| old.source == mount.source);
                if had_volume && !has_source(&good.spec, source) && !is_tried_again(source) {
                    failed.insert(source);
                }
            }
        }
        failed
    }

    fn choose_source<'a>(&'a self, volume: &str, users: &[&'a Service]) -> Option<&'a str> {
        let mounts_top = |service: &&Service| {
            outermost_mount(service.requested_spec(), volume)
                .is_some_and(|(mount, _)| subpath(mount).is_empty())
        };
        let mut owners: Vec<&Service> = users.iter().copied().filter(mounts_top).collect();
        if owners.is_empty() {
            owners = users.to_vec();
        }
        let source_in = |spec: &'a ServiceSpec| outermost_mount(spec, volume).map(|(_, source)| source);
        let changed_at = |service: &'a Service| {
            let revisions = self.revisions_of_service(service.id).rev();
            let with_source =
                revisions.take_while(|it| source_in(&it.spec) == source_in(service.requested_spec()));
            with_source.last().map(|revision| revision.at)
        };
        owners.sort_by_cached_key(|service| Reverse(changed_at(service)));
        let mut candidates = Vec::new();
        for owner in owners {
            // The files of a waiting update are due once the release has reached another service with them.
            let is_due = |source: &&str| users.iter().any(|user| has_source(&user.spec, source));
            candidates.extend(source_in(owner.requested_spec()).filter(is_due));
            candidates.extend(source_in(&owner.spec));
            let earlier =
                self.revisions_of_service(owner.id).rev().filter(|it| it.state == RevisionState::Succeeded);
            candidates.extend(earlier.filter_map(|revision| source_in(&revision.spec)));
        }
        let failed: BTreeSet<&str> =
            users.iter().flat_map(|user| self.failed_project_sources(user)).collect();
        candidates.iter().find(|source| !failed.contains(**source)).or(candidates.first()).copied()
    }
}

/// A service may be allowed to read the volume of another stack, but must not decide on its files.
fn belongs_to_stack(mount: &Mount, spec: &ServiceSpec) -> bool {
    mount.source.starts_with(&format!("{}_", spec.stack().unwrap_or_default()))
}

/// Returns the mounts of project volumes with their sources.
fn project_mounts(spec: &ServiceSpec) -> impl Iterator<Item = (&Mount, &str)> {
    spec.task.container.mounts.iter().filter_map(|mount| Some((mount, mount.project_source()?)))
}

fn has_source(spec: &ServiceSpec, source: &str) -> bool {
    project_mounts(spec).any(|(_, own)| own == source)
}

fn outermost_mount<'a>(spec: &'a ServiceSpec, volume: &str) -> Option<(&'a Mount, &'a str)> {
    project_mounts(spec)
        .filter(|(mount, _)| mount.source == volume)
        .min_by_key(|(mount, _)| subpath(mount).len())
}

fn subpath(mount: &Mount) -> &str {
    mount.named_volume().map_or("", |options| &options.subpath)
}
