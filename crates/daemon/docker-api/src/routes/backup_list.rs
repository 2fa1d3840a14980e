//! Routes that list backups: the newest ones from the cluster state, and all from the target.

use std::collections::BTreeSet;

use backup_schedule::Manifest;
use engine_json::{BackupEntry, BackupOverview, Time};
use model::{BackupSchedule, BackupSubject, NodeId, Timestamp};
use store::{Coverage, CoveredCopy, Uncovered, UncoveredReason, View};

use super::backup_target::{configured, current_view};
use super::route_table::Routes;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::{ApiError, respond};

const DAMAGED: &str = "damaged";
const FOREIGN: &str = "other cluster";

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Public), "/drover/backups", overview).get(
        Permission::Inspect,
        "/drover/backups/history",
        history,
    )
}

async fn overview(app: App, query: Query) -> RouteResult {
    let view = current_view(&app).await?;
    let mut subjects = subjects(&view, Time::now().into());
    subjects.extend(image_volumes(&app, &view));
    let subjects = of_stack(&view, subjects, query.text("stack"))?;
    Ok(respond::ok(&BackupOverview { target: view.backup_target().map(Into::into), subjects }))
}

async fn history(app: App, query: Query) -> RouteResult {
    let view = current_view(&app).await?;
    let (backups, target) = (app.backend.backups()?, configured(&view)?);
    let (mut manifests, unreadable) = backups.list_all(target).await?;
    let mut entries = of_stack(
        &view,
        manifests.iter().rev().flat_map(|it| contents(&view, it)).collect(),
        query.text("stack"),
    )?;
    let listed: BTreeSet<String> = entries.iter().map(|entry| entry.id.clone()).collect();
    manifests.retain(|manifest| listed.contains(&manifest.id));
    let incomplete = backups.incomplete(target, &manifests).await?;
    for entry in entries.iter_mut().filter(|entry| incomplete.contains(&entry.id)) {
        entry.status = DAMAGED.into();
    }
    let unknown = unreadable.into_iter().map(|it| BackupEntry {
        name: format!("(manifest {:.8})", it.snapshot),
        time: it.time,
        status: DAMAGED.into(),
        ..BackupEntry::default()
    });
    Ok(respond::ok(&Vec::from_iter(unknown.chain(entries))))
}

/// A removed stack is known for as long as it has entries.
fn of_stack(view: &View, mut entries: Vec<BackupEntry>, stack: &str) -> Result<Vec<BackupEntry>, ApiError> {
    if !stack.is_empty() {
        entries.retain(|entry| entry.stack.split(',').any(|own| own == stack));
        if entries.is_empty() && view.services_of_stack(stack).next().is_none() {
            return Err(ApiError::not_found(format!(
                "stack {stack} not found: `drover backup ls --all` also lists the backups of removed stacks"
            )));
        }
    }
    Ok(entries)
}

/// Returns the anonymous volumes that only images declare: those of the images of this host, and those that tasks
/// have written to. No registry is asked, since they limit requests.
fn image_volumes(app: &App, view: &View) -> Vec<BackupEntry> {
    let mut entries = Vec::new();
    for service in view.services() {
        let spec = &service.spec;
        if !spec.may_lose_anonymous_data() || view.has_implicit_slot_volume(spec) {
            continue;
        }
        let mut paths = app.backend.image_volumes(&spec.task.container.image).unwrap_or_default();
        let live = view.tasks_of_service(service.id).filter(|task| task.is_live());
        paths.extend(live.flat_map(|task| task.written_anonymous_targets()).cloned());
        let of_mounts = spec.anonymous_targets(&[]);
        for name in spec.anonymous_targets(&paths).into_iter().filter(|path| !of_mounts.contains(path)) {
            let (service, stack) = (Some(spec.name.clone()), spec.labels.get(model::STACK_LABEL).cloned());
            let mount = Uncovered { name, service, node: None, stack, reason: UncoveredReason::Anonymous };
            entries.push(uncovered(view, &mount));
        }
    }
    entries
}

fn contents(view: &View, manifest: &Manifest) -> Vec<BackupEntry> {
    let entry = |name: &str, size_bytes: u64| BackupEntry {
        name: name.to_owned(),
        id: manifest.id.clone(),
        run: manifest.run.clone(),
        status: if manifest.is_foreign { FOREIGN } else { "" }.to_owned(),
        time: Some(manifest.instant),
        size_bytes,
        ..BackupEntry::default()
    };
    let volumes = manifest.volumes().iter().map(|volume| BackupEntry {
        stack: Vec::from_iter(volume.stacks(view)).join(","),
        node: volume.host.clone(),
        ..entry(&volume.name, volume.size_bytes)
    });
    volumes.chain(manifest.state().map(|_| entry(BackupEntry::STATE, manifest.size_bytes()))).collect()
}

fn subjects(view: &View, now: Timestamp) -> Vec<BackupEntry> {
    let coverage = Coverage::of(view);
    let copies = coverage.groups.iter().flat_map(|group| &group.copies);
    let mut entries: Vec<BackupEntry> = copies.map(|copy| covered(view, copy, now)).collect();
    entries.sort_by(|a, b| (&a.name, &a.node).cmp(&(&b.name, &b.node)));
    let target = view.backup_target();
    entries.push(BackupEntry {
        keep: target.map(|target| target.keep.to_string()).unwrap_or_default(),
        ..recorded(view, &BackupSubject::State, target.map(|target| &target.schedule), now)
    });
    entries.extend(target.map(|_| recorded(view, &BackupSubject::Verification, None, now)));
    entries.extend(
        coverage
            .uncovered
            .iter()
            .filter(|mount| !is_replaced(view, mount))
            .map(|mount| uncovered(view, mount)),
    );
    entries
}

/// Returns `true` for the former copy of a restored volume, on a node that cannot return.
fn is_replaced(view: &View, mount: &Uncovered) -> bool {
    mount.node.is_some_and(|node| {
        view.cluster().is_some_and(|cluster| cluster.removed_nodes.contains_key(&node))
            && view.volume_binding(&mount.name).is_some_and(|binding| !binding.copies.contains_key(&node))
    })
}

fn covered(view: &View, copy: &CoveredCopy, now: Timestamp) -> BackupEntry {
    let mut entry = BackupEntry {
        stack: Vec::from_iter(copy.stacks.iter().map(String::as_str)).join(","),
        node: node_name(view, copy.node),
        mode: copy.policy.mode.as_str().to_owned(),
        keep: copy.policy.keep.to_string(),
        ..recorded(view, &copy.subject(), Some(&copy.policy.schedule), now)
    };
    if copy.is_lost {
        entry.status = "lost".into();
        entry.details = "no node has this copy: see `drover why`".into();
    }
    entry
}

fn uncovered(view: &View, mount: &Uncovered) -> BackupEntry {
    let service = mount.service.as_ref().map(|service| format!("{service}: ")).unwrap_or_default();
    BackupEntry {
        name: mount.name.clone(),
        stack: mount.stack.clone().unwrap_or_default(),
        node: mount.node.map(|node| node_name(view, node)).unwrap_or_default(),
        status: "not covered".to_owned(),
        details: format!("{service}{}", mount.reason),
        ..BackupEntry::default()
    }
}

/// Returns what the record of a subject says.
fn recorded(
    view: &View,
    subject: &BackupSubject,
    schedule: Option<&BackupSchedule>,
    now: Timestamp,
) -> BackupEntry {
    let record = view.backup_record(subject).filter(|_| view.backup_target().is_some());
    let newest = record.and_then(|record| record.newest.as_ref());
    let error = record.and_then(|record| record.error.clone());
    let request = record
        .and_then(|record| record.requested_at)
        .filter(|_| view.backup_target().is_some_and(|it| !it.is_read_only()));
    let unfinished =
        request.map(|time| format!("waiting or running since {:.19}Z", Time::from(time).to_fixed_width()));
    let is_overdue =
        schedule.is_some_and(|schedule| view.backup_overdue_since(subject, schedule, now).is_some());
    let status = match view.backup_target() {
        None => "no target",
        Some(target) if target.is_read_only() => "read-only",
        Some(_) if error.is_some() => "failed",
        Some(_) if is_overdue => "overdue",
        Some(_) if newest.is_none() => "pending",
        Some(_) => "ok",
    };
    BackupEntry {
        name: match subject {
            BackupSubject::Volume { name, node: _ } => name.clone(),
            BackupSubject::State => BackupEntry::STATE.to_owned(),
            BackupSubject::Verification => BackupEntry::VERIFICATION.to_owned(),
        },
        id: newest.map(|newest| newest.id.clone()).unwrap_or_default(),
        time: newest.map(|newest| newest.instant.into()),
        size_bytes: newest.map_or(0, |newest| newest.size_bytes),
        status: status.to_owned(),
        details: error.or(unfinished).unwrap_or_default(),
        schedule: schedule.map(ToString::to_string).unwrap_or_default(),
        ..BackupEntry::default()
    }
}

fn node_name(view: &View, id: NodeId) -> String {
    view.node(id).map_or_else(|| id.to_string(), |node| node.name())
}
