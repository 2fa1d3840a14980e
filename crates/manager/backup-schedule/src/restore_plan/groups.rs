//! Which backups `backup restore` uses for which copies.

use std::collections::{BTreeMap, BTreeSet};

use control::PlacedCopy;
use engine_json::{RestoreReport, Time};
use model::{BackupSubject, BoundCopy, NodeId, Replicas, RestoredVolume, VolumeRestore};
use store::View;

use super::RemovedStack;
use crate::{BackupSelector, Content, Manifest, SavedMode, SavedVolume, choose};

/// The copies that are restored.
#[derive(Debug, PartialEq, Eq)]
pub enum Scope {
    /// Those that replicas wait for, so that a repetition replaces no data.
    Unavailable,
    Stack(String),
}

/// The copies of one node that one backup has.
pub struct Group {
    pub copies: Vec<PlacedCopy>,
    /// Without the volumes of other copies.
    pub manifest: Manifest,
}

impl Group {
    fn has_dump(&self) -> bool {
        self.manifest.volumes().iter().any(|saved| matches!(saved.mode, SavedMode::Command { .. }))
    }

    pub fn names(&self) -> String {
        self.copies.iter().map(|copy| copy.name.as_str()).collect::<Vec<_>>().join(", ")
    }
}

/// Returns the backup with the images of this state. During a rehearsal, production adds newer ones.
pub fn state_manifest<'a>(view: &View, manifests: &'a [Manifest]) -> Option<&'a Manifest> {
    let own = view.backup_record(&BackupSubject::State).and_then(|record| record.newest.as_ref());
    let states = manifests.iter().filter(|manifest| manifest.state().is_some());
    states.max_by_key(|manifest| (own.is_some_and(|own| own.id == manifest.id), manifest.instant))
}

/// Returns what can be restored, and reports the rest.
pub fn groups(
    view: &View,
    manifests: &[Manifest],
    (scope, at): (&Scope, &BackupSelector),
    removed: Option<&RemovedStack>,
    report: &mut RestoreReport,
) -> Vec<Group> {
    let mut copies = PlacedCopy::all(view);
    match scope {
        Scope::Unavailable => {
            copies.retain(|copy| copy.is_unavailable(view));
            report.notes.extend(later_volumes(view, manifests));
            for binding in view.volume_bindings().filter(|binding| binding.cutover.is_some()) {
                report
                    .remaining
                    .push(format!("wait until the move or restore of volume {} has ended", binding.name));
            }
        }
        Scope::Stack(stack) => {
            copies = stack_copies(view, manifests, stack, removed);
            copies.retain(|copy| {
                let refusal = describe_shared(view, stack, copy);
                report.remaining.extend(refusal.clone());
                refusal.is_none()
            });
        }
    }
    let mut groups = BTreeMap::<(&str, NodeId), Group>::new();
    for copy in copies {
        let own = || {
            manifests
                .iter()
                .filter(|manifest| manifest.volumes().iter().any(|saved| is_of(view, saved, &copy)))
        };
        if let Some(manifest) = choose(own(), at) {
            let new = || Group { copies: Vec::new(), manifest: manifest.clone() };
            groups.entry((manifest.id.as_str(), copy.node)).or_insert_with(new).copies.push(copy);
        } else if own().next().is_some() {
            report
                .remaining
                .push(format!("volume {} has only later backups: see `drover backup ls --all`", copy.name));
        } else if !copy.is_unavailable(view) {
            report
                .notes
                .push(format!("{} has no backup, and stays as it is", model::describe_binding(&copy.name)));
        } else if !copy.services(view).is_empty() {
            report.remaining.push(describe_missing(view, &copy));
        }
    }
    for Group { copies, manifest } in groups.values_mut() {
        if let Content::Volumes(volumes) = &mut manifest.content {
            volumes.retain(|saved| copies.iter().any(|copy| is_of(view, saved, copy)));
        }
    }
    let mut groups: Vec<Group> = groups.into_values().collect();
    // A dump needs its service to run, which may depend on other services.
    groups.sort_by_key(Group::has_dump);
    groups
}

/// Describes a copy whose restore would also replace the data of another stack.
fn describe_shared(view: &View, stack: &str, copy: &PlacedCopy) -> Option<String> {
    let other = view.stacks_of_copy(&copy.name, &copy.bound.replicas).into_iter().find(|it| *it != stack)?;
    if copy.is_unavailable(view) {
        return None;
    }
    Some(format!(
        "{} stays as it is, since stack {other} uses it: to restore it anyway, run `drover volume restore --only {}`",
        model::describe_binding(&copy.name),
        copy.name
    ))
}

/// Describes a stack that has no volumes to restore.
pub fn describe_unsaved_stack(view: &View, manifests: &[Manifest], scope: &Scope) -> Option<String> {
    let Scope::Stack(stack) = scope else { return None };
    stack_copies(view, manifests, stack, None)
        .is_empty()
        .then(|| format!("stack {stack} has no backup: see `drover backup ls`"))
}

/// Replicas identify a copy, since a move or a restore changes its node and its id.
fn is_of(view: &View, saved: &SavedVolume, copy: &PlacedCopy) -> bool {
    saved.name == copy.name
        && (copy.is_used_by(&saved.replicas)
            || copy.bound.state.id().is_some_and(|id| id.to_string() == saved.copy)
            || has_renamed_replicas(view, saved, copy))
}

/// Returns `true` if the services of a backup are gone, and others of their stack use the copy in the same slots.
fn has_renamed_replicas(view: &View, saved: &SavedVolume, copy: &PlacedCopy) -> bool {
    let is_bound = |slot: &u32| copy.bound.replicas.values().any(|slots| slots.contains(slot));
    saved.replicas.keys().all(|service| view.service_by_name(service).is_none())
        && saved.replicas.values().flatten().any(is_bound)
        && copy.services(view).iter().any(|service| service.spec.stack() == saved.stack.as_deref())
}

/// Returns the bound copies that a stack mounts, and the saved ones of its volumes that were removed.
///
/// A removed stack has the mounts of its saved services. Without those, only the manifests know its volumes.
fn stack_copies(
    view: &View,
    manifests: &[Manifest],
    stack: &str,
    removed: Option<&RemovedStack>,
) -> Vec<PlacedCopy> {
    let state = removed.map_or(view, |removed| &removed.state);
    let has_services = state.services_of_stack(stack).next().is_some();
    let is_mounted = |name: &str, replicas: &Replicas| state.stacks_of_copy(name, replicas).contains(stack);
    let mut volumes = Vec::from_iter(manifests.iter().rev().flat_map(Manifest::volumes));
    volumes.retain(|saved| {
        if has_services {
            is_mounted(&saved.name, &saved.replicas)
        } else {
            saved.stacks(view).contains(stack)
        }
    });
    let mut copies = PlacedCopy::all(view);
    copies.retain(|copy| {
        is_mounted(&copy.name, &copy.bound.replicas) || volumes.iter().any(|saved| is_of(view, saved, copy))
    });
    for saved in volumes.into_iter().filter(|saved| view.volume_binding(&saved.name).is_none()) {
        if let Ok(node) = saved.node.parse::<NodeId>()
            && !copies
                .iter()
                .any(|copy| is_of(view, saved, copy) || (copy.name == saved.name && copy.node == node))
        {
            let bound = BoundCopy { replicas: saved.replicas.clone(), ..BoundCopy::default() };
            copies.push(PlacedCopy { name: saved.name.clone(), node, bound });
        }
    }
    copies
}

/// Describes the volumes that were created after a restored state was saved.
fn later_volumes(view: &View, manifests: &[Manifest]) -> BTreeSet<String> {
    let state = state_manifest(view, manifests).filter(|_| view.is_rehearsal());
    let later =
        manifests.iter().filter(|manifest| state.is_some_and(|state| manifest.instant > state.instant));
    let names = later.flat_map(Manifest::volumes).map(|saved| &saved.name);
    names
        .filter(|name| view.volume_binding(name).is_none())
        .map(|name| format!("volume {name} is newer than the cluster state: run `drover volume restore {name}` before you deploy its stack"))
        .collect()
}

fn describe_missing(view: &View, copy: &PlacedCopy) -> String {
    let name = &copy.name;
    let volume =
        RestoredVolume { name: name.clone(), replicas: copy.bound.replicas.clone(), ..Default::default() };
    let host = view.node(copy.node).map(|node| node.name()).unwrap_or_default();
    let request = VolumeRestore { volumes: vec![volume], host, ..Default::default() };
    let node = control::restore_destination(view, &request, Time::now().into()).ok();
    let node = node.and_then(|id| view.node(id)).map_or_else(|| "NODE".to_owned(), |node| node.name());
    let has_several = view.volume_binding(name).is_some_and(|binding| binding.copies.len() > 1);
    let from = if has_several { format!(" --from {}", copy.node) } else { String::new() };
    let advice = if model::is_host_directory(name) {
        format!("put its files on {node}, and run")
    } else {
        "to start with an empty one, run".to_owned()
    };
    format!(
        "{} of {} has no backup: {advice} `drover volume bind {name} {node}{from} --force`",
        model::describe_binding(name),
        copy.bound.replica_names().collect::<Vec<_>>().join(", ")
    )
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use testkit::notation::{id_bits, parse};

    use super::*;

    /// Returns a backup of volumes of `db.1` in the stack `shop`.
    fn manifest(seconds: i64, names: &[&str]) -> Manifest {
        let volumes = names.iter().map(|name| SavedVolume {
            name: (*name).to_owned(),
            stack: Some("shop".to_owned()),
            replicas: [("db".to_owned(), [1].into())].into(),
            node: NodeId::from_bits(id_bits("old")).to_string(),
            ..SavedVolume::default()
        });
        Manifest {
            version: Manifest::VERSION,
            id: format!("a{seconds}"),
            instant: Timestamp::from_seconds(seconds).into(),
            run: String::new(),
            cluster: String::new(),
            writer: String::new(),
            is_foreign: false,
            content: Content::Volumes(volumes.collect()),
        }
    }

    #[test]
    fn restored_copies_stay_and_those_without_a_backup_are_named() {
        let manifests = [manifest(1, &["data", "log"]), manifest(2, &["data", "log"])];
        let (all, shop) = (&Scope::Unavailable, &Scope::Stack("shop".to_owned()));
        for (bindings, scope, seconds, expected, remaining) in [
            ("bound data old:x=db.1 | bound log old:y=db.1", all, 9, "a2: data, log", ""),
            ("bound data old:x=db.1", all, 1, "a1: data", ""),
            ("bound data old:x=db.1", all, 0, "", "only later backups"),
            ("bound data new:z=db.1 | bound log old:y=db.1", all, 9, "a2: log", ""),
            ("bound data new:z=db.1", all, 9, "", ""),
            ("bound data old:x=db.2", all, 9, "", "`drover volume bind data new --force`"),
            ("bound cache old:x=gone.1", all, 9, "", ""),
            ("bound data new:z=db.1 | bound log new:w=db.1", shop, 9, "a2: data, log", ""),
            ("", shop, 9, "a2: data, log", ""),
        ] {
            let view =
                parse(&format!("node old down | node new volume=data:z | db x2 volume=data | {bindings}"));
            let (at, mut report) =
                (BackupSelector::Time(Timestamp::from_seconds(seconds).into()), RestoreReport::default());

            let groups = groups(&view, &manifests, (scope, &at), None, &mut report);

            let texts: Vec<_> =
                groups.iter().map(|it| format!("{}: {}", it.manifest.id, it.names())).collect();
            assert_eq!(texts.concat(), expected, "{bindings}");
            assert!(groups.iter().all(|it| it.manifest.volumes().len() == it.copies.len()), "{bindings}");
            let text = report.remaining.concat();
            assert!(
                text.contains(remaining) && text.is_empty() == remaining.is_empty(),
                "{bindings}: {text}"
            );
        }
    }

    #[test]
    fn stack_gets_the_copies_that_it_mounts_whichever_stack_the_manifest_names() {
        let (of_shop, of_staging) = ("db stack=shop volume=data", "db stack=shop_staging volume=data");
        for (services, saved_services, stack, expected, remaining) in [
            (of_staging, "", "shop_staging", "data", ""),
            (of_staging, "", "shop", "", ""),
            ("db stack=shop_staging volume=data | app stack=shop", "", "shop", "", ""),
            ("db stack=shop", "", "shop", "", ""),
            ("db stack=shop volume=data | web stack=blog volume=data", "", "shop", "", "stack blog uses it"),
            ("db stack=shop volume=data | web stack=blog volume-ro=data", "", "shop", "data", ""),
            ("db stack=shop volume=data | web stack=blog volume-ro=data", "", "blog", "", ""),
            ("", of_shop, "shop", "data", ""),
            ("", of_staging, "shop_staging", "data", ""),
            ("", "db stack=shop_staging volume=data | app stack=shop", "shop", "", ""),
            ("web stack=blog volume=data", of_shop, "shop", "", "stack blog uses it"),
        ] {
            let view = parse(&format!("node a volume=data:x | bound data a:x=db.1+web.1 | {services}"));
            let removed = (!saved_services.is_empty()).then(|| RemovedStack {
                name: stack.to_owned(),
                manifest: manifest(1, &[]),
                state: parse(saved_services),
            });
            let (scope, mut report) = (Scope::Stack(stack.to_owned()), RestoreReport::default());
            let (manifests, at) = ([manifest(1, &["data"])], BackupSelector::Newest);

            let groups = groups(&view, &manifests, (&scope, &at), removed.as_ref(), &mut report);

            let (names, text) =
                (String::from_iter(groups.iter().map(Group::names)), report.remaining.concat());
            assert_eq!(names, expected, "{stack}: {services} / {saved_services}");
            assert!(
                text.contains(remaining) && text.is_empty() == remaining.is_empty(),
                "{services}: {text}"
            );
        }
    }

    #[test]
    fn backup_applies_to_a_renamed_service_whose_copy_has_another_id() {
        for (stack, slot, expected) in [("shop", 1, 1), ("shop", 2, 0), ("blog", 1, 0)] {
            let view = parse(&format!(
                "node new volume=data:z | pg x2 stack={stack} volume=data | bound data new:z=pg.{slot}"
            ));
            let (scope, at) =
                (Scope::Stack("shop".to_owned()), BackupSelector::Time(Timestamp::from_seconds(9).into()));

            let groups =
                groups(&view, &[manifest(1, &["data"])], (&scope, &at), None, &mut RestoreReport::default());

            assert_eq!(groups.len(), expected, "{stack} {slot}");
        }
    }
}
