//! Random volumes and bindings.

use model::{
    AttemptPhase, CutoverAttempt, CutoverStep, FailureKind, OperationFailure, OperationOutcome, ReplacedCopy,
    RestoreKind, RestoredVolume, Standby, StandbyCopy, StandbyFailure, StandbyId, VolumeAction,
    VolumeOperation, VolumeOperationId, VolumeRestore,
};
use proptest::collection::btree_set;

use super::*;

fn volume_id() -> impl Strategy<Value = VolumeId> {
    any::<u128>().prop_map(VolumeId::from_bits)
}

pub(super) fn inventory() -> BoxedStrategy<VolumeInventory> {
    let content = select(vec![VolumeContent::Empty, VolumeContent::Files, VolumeContent::Mounted]);
    let volume = (text(), maybe(volume_id()), content, any::<u32>())
        .prop_map(|(name, id, content, stack_length)| NodeVolume { stack_length, name, id, content });
    (vec(volume, 0..3), vec(volume_id(), 0..3))
        .prop_map(|(volumes, removed)| VolumeInventory { volumes, removed })
        .boxed()
}

pub(super) fn task_volume() -> impl Strategy<Value = TaskVolume> {
    (text(), maybe(volume_id())).prop_map(|(name, id)| TaskVolume { name, id })
}

fn cutover() -> BoxedStrategy<Cutover> {
    let former = || (node_id(), volume_id()).prop_map(|(node, id)| FormerCopy { node, id });
    let phase = prop_oneof![
        Just(CutoverPhase::Stopping),
        former().prop_map(CutoverPhase::Loading),
        former().prop_map(CutoverPhase::Reverting)
    ];
    (volume_id(), node_id(), time(), phase)
        .prop_map(|(id, node, deadline, phase)| Cutover { id, node, deadline, phase })
        .boxed()
}

pub(super) fn binding() -> BoxedStrategy<VolumeBinding> {
    let state = prop_oneof![Just(CopyState::Pending), maybe(volume_id()).prop_map(CopyState::Created)];
    let replicas = || btree_map(text(), btree_set(any::<u32>(), 0..3), 0..3);
    let copy = (state, replicas()).prop_map(|(state, replicas)| BoundCopy { state, replicas });
    let (copies, obsolete) = (btree_map(node_id(), copy, 0..3), btree_map(node_id(), volume_id(), 0..3));
    (text(), meta(), copies, maybe(task_id()), obsolete, replicas(), maybe(cutover()))
        .prop_map(|(name, meta, copies, last_task, obsolete, displaced, cutover)| VolumeBinding {
            id: VolumeBindingId::of_name(&name),
            meta,
            name,
            copies,
            last_task,
            databases: Vec::from_iter(last_task.map(|hostname_id| model::BoundDatabase {
                slot: 1,
                location: "data/db".into(),
                target: "/db".into(),
                hostname_id,
                is_nested: true,
            })),
            adoption: last_task.map(|_| adoption()),
            is_written: last_task.is_some(),
            restores: Vec::from_iter(last_task.map(|_| model::PastRestore {
                at: model::Timestamp(2),
                saved_at: model::Timestamp(1),
                former_copy: "data.copy-1".into(),
            })),
            no_standby_reason: last_task.map(|_| "no room".into()),
            was_protected: last_task.is_some(),
            obsolete,
            displaced,
            cutover,
        })
        .boxed()
}

fn adoption() -> model::Adoption {
    let completed_at = Some(model::Timestamp(1));
    model::Adoption { stack: "shop".into(), path: "/data".into(), is_file: true, completed_at }
}

fn action() -> BoxedStrategy<VolumeAction> {
    use RestoreKind::{Create, Replace, ReplaceUnavailable, Revert};
    let replicas = btree_map(text(), btree_set(any::<u32>(), 0..3), 0..3);
    let volume =
        (text(), text(), replicas, maybe(text())).prop_map(|(name, source, replicas, dump_service)| {
            let adoption = dump_service.is_none().then(adoption);
            RestoredVolume { name, source, replicas, dump_service, adoption }
        });
    let kind = select(vec![Replace, ReplaceUnavailable, Create, Revert]);
    prop_oneof![
        (text(), node_id(), node_id()).prop_map(|(name, source, target)| VolumeAction::Move {
            name,
            source,
            target
        }),
        (kind, text(), vec(volume, 0..3), text(), text()).prop_map(|(kind, backup, volumes, host, node)| {
            let saved_at = (kind != Revert).then_some(model::Timestamp(1));
            VolumeAction::Restore(VolumeRestore { kind, backup, saved_at, volumes, host, node })
        }),
        text().prop_map(|backup| VolumeAction::RestoreImages { backup }),
        (text(), text(), vec(text(), 0..3)).prop_map(|(backup, name, dump_services)| {
            VolumeAction::RestoreStack { backup, name, dump_services }
        }),
        Just(VolumeAction::RemoveReplacedNodes),
    ]
    .boxed()
}

fn attempt() -> BoxedStrategy<CutoverAttempt> {
    use AttemptPhase::{Committed, Loading, Preparing, Switching};
    let copy = (text(), node_id(), volume_id(), text(), any::<bool>()).prop_map(
        |(name, node, id, generation, was_bound)| ReplacedCopy { name, node, id, generation, was_bound },
    );
    let phase = select(vec![Preparing, Switching, Loading, Committed]);
    (volume_id(), phase, node_id(), btree_map(text(), volume_id(), 0..3), vec(copy, 0..3))
        .prop_map(|(id, phase, destination, new_ids, replaced)| CutoverAttempt {
            id,
            phase,
            destination,
            new_ids,
            replaced,
        })
        .boxed()
}

pub(super) fn operation() -> BoxedStrategy<VolumeOperation> {
    let ids = any::<[u128; 2]>().prop_map(|bits| bits.map(VolumeOperationId::from_bits));
    let progress = (text(), text(), any::<u64>(), any::<u64>()).prop_map(
        |(subject, action, done_bytes, total_bytes)| CutoverStep { subject, action, done_bytes, total_bytes },
    );
    let kind = select(vec![FailureKind::Refused, FailureKind::NotFound, FailureKind::Unavailable]);
    let failure = (kind, text()).prop_map(|(kind, message)| OperationFailure { kind, message });
    let outcome = (time(), maybe(failure), any::<bool>())
        .prop_map(|(ended_at, failure, is_reported)| OperationOutcome { ended_at, failure, is_reported });
    (ids, meta(), action(), any::<bool>(), maybe(attempt()), progress, vec(text(), 0..3), maybe(outcome))
        .prop_map(|([id, batch], meta, action, is_cancelled, attempt, progress, notes, outcome)| {
            VolumeOperation { id, meta, batch, action, is_cancelled, attempt, progress, notes, outcome }
        })
        .boxed()
}

pub(super) fn standby() -> BoxedStrategy<Standby> {
    let id = any::<u128>().prop_map(StandbyId::from_bits);
    let copy = (volume_id(), volume_id()).prop_map(|(source_id, id)| StandbyCopy { source_id, id });
    let volumes = proptest::collection::btree_map(text(), copy, 0..3);
    let failure = (time(), text()).prop_map(|(since, message)| StandbyFailure { since, message });
    (id, meta(), node_id(), node_id(), volumes, maybe(time()), any::<bool>(), maybe(failure))
        .prop_map(|(id, meta, source, node, volumes, completed_at, is_diverged, failure)| Standby {
            id,
            meta,
            source,
            node,
            volumes,
            completed_at,
            is_diverged,
            failure,
        })
        .boxed()
}
