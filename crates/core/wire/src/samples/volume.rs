//! Random volumes and bindings.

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
            })),
            obsolete,
            displaced,
            cutover,
        })
        .boxed()
}
