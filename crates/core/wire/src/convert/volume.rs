//! Conversion of volumes and their bindings.

use model::{
    Adoption, BoundCopy, BoundDatabase, CopyState, Cutover, CutoverPhase, FormerCopy, NodeId, NodeVolume,
    PastRestore, Replicas, TaskVolume, Timestamp, VolumeBinding, VolumeContent, VolumeId,
};

use crate::field::{convert_list, convert_required, to_messages};
use crate::{Error, pb};

messages! {
    BoundDatabase { slot, location, target, hostname_id, is_nested }
    TaskVolume { name, id }
    PastRestore { at, saved_at, former_copy }
}

impl From<Adoption> for pb::Adoption {
    fn from(Adoption { stack, path, is_file, completed_at }: Adoption) -> Self {
        Self { stack, path, is_file, completed_at: completed_at.map(|time| time.0) }
    }
}

impl From<pb::Adoption> for Adoption {
    fn from(pb::Adoption { stack, path, is_file, completed_at }: pb::Adoption) -> Self {
        Self { stack, path, is_file, completed_at: completed_at.map(Timestamp) }
    }
}

impl From<&NodeVolume> for pb::NodeVolume {
    fn from(volume: &NodeVolume) -> Self {
        let NodeVolume { name, id, content, stack_length } = volume;
        let content = match content {
            VolumeContent::Empty => pb::VolumeContent::Empty,
            VolumeContent::Files => pb::VolumeContent::Files,
            VolumeContent::Mounted => pb::VolumeContent::Mounted,
        };
        Self {
            name: name.clone(),
            id: id.map(Into::into),
            content: content.into(),
            stack_length: *stack_length,
        }
    }
}

impl From<pb::NodeVolume> for NodeVolume {
    fn from(volume: pb::NodeVolume) -> Self {
        // A kind of content that a later release adds counts as files, which is the safe assumption.
        let content = match volume.content() {
            pb::VolumeContent::Empty => VolumeContent::Empty,
            pb::VolumeContent::Files => VolumeContent::Files,
            pb::VolumeContent::Mounted => VolumeContent::Mounted,
        };
        let pb::NodeVolume { name, id, content: _, stack_length } = volume;
        Self { name, id: id.map(Into::into), content, stack_length }
    }
}

impl From<&VolumeBinding> for pb::VolumeBinding {
    fn from(binding: &VolumeBinding) -> Self {
        let VolumeBinding {
            id,
            meta,
            name,
            copies,
            last_task,
            obsolete,
            displaced,
            cutover,
            databases,
            adoption,
            is_written,
            restores,
            no_standby_reason,
            was_protected,
        } = binding;
        let obsolete = obsolete
            .iter()
            .map(|(node, id)| pb::ObsoleteCopy { node: Some((*node).into()), id: Some((*id).into()) });
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            name: name.clone(),
            copies: copies.iter().map(copy_to_message).collect(),
            last_task: last_task.map(Into::into),
            databases: to_messages(databases),
            obsolete: obsolete.collect(),
            displaced: replicas_to_messages(displaced),
            cutover: cutover.map(cutover_to_message),
            adoption: adoption.clone().map(Into::into),
            is_written: *is_written,
            restores: to_messages(restores),
            no_standby_reason: no_standby_reason.clone(),
            was_protected: *was_protected,
        }
    }
}

impl TryFrom<pb::VolumeBinding> for VolumeBinding {
    type Error = Error;

    fn try_from(binding: pb::VolumeBinding) -> Result<Self, Error> {
        let pb::VolumeBinding {
            id,
            meta,
            name,
            copies,
            last_task,
            obsolete,
            displaced,
            cutover,
            databases,
            adoption,
            is_written,
            restores,
            no_standby_reason,
            was_protected,
        } = binding;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            name,
            copies: copies.into_iter().map(convert_copy).collect::<Result<_, _>>()?,
            last_task: last_task.map(Into::into),
            databases: convert_list(databases, "databases")?,
            obsolete: obsolete.into_iter().map(convert_obsolete).collect::<Result<_, _>>()?,
            displaced: convert_replicas(displaced),
            cutover: cutover.map(convert_cutover).transpose()?,
            adoption: adoption.map(Into::into),
            is_written,
            restores: convert_list(restores, "restores")?,
            no_standby_reason,
            was_protected,
        })
    }
}

fn cutover_to_message(cutover: Cutover) -> pb::Cutover {
    let Cutover { id, node, deadline, phase } = cutover;
    let (former, is_reverting) = match phase {
        CutoverPhase::Stopping => (None, false),
        CutoverPhase::Loading(former) => (Some(former), false),
        CutoverPhase::Reverting(former) => (Some(former), true),
    };
    let former = former
        .map(|FormerCopy { node, id }| pb::ObsoleteCopy { node: Some(node.into()), id: Some(id.into()) });
    pb::Cutover { id: Some(id.into()), node: Some(node.into()), deadline: deadline.0, former, is_reverting }
}

fn convert_cutover(cutover: pb::Cutover) -> Result<Cutover, Error> {
    let pb::Cutover { id, node, deadline, former, is_reverting } = cutover;
    let phase = match former.map(convert_obsolete).transpose()? {
        None => CutoverPhase::Stopping,
        Some((node, id)) if is_reverting => CutoverPhase::Reverting(FormerCopy { node, id }),
        Some((node, id)) => CutoverPhase::Loading(FormerCopy { node, id }),
    };
    Ok(Cutover {
        id: convert_required(id, "cutover.id")?,
        node: convert_required(node, "cutover.node")?,
        deadline: Timestamp(deadline),
        phase,
    })
}

fn copy_to_message((node, copy): (&NodeId, &BoundCopy)) -> pb::BoundCopy {
    let BoundCopy { state, replicas } = copy;
    pb::BoundCopy {
        node: Some((*node).into()),
        is_created: *state != CopyState::Pending,
        id: state.id().map(Into::into),
        replicas: replicas_to_messages(replicas),
    }
}

fn convert_copy(copy: pb::BoundCopy) -> Result<(NodeId, BoundCopy), Error> {
    let pb::BoundCopy { node, is_created, id, replicas } = copy;
    let state = if is_created { CopyState::Created(id.map(Into::into)) } else { CopyState::Pending };
    Ok((convert_required(node, "copies.node")?, BoundCopy { state, replicas: convert_replicas(replicas) }))
}

fn convert_obsolete(copy: pb::ObsoleteCopy) -> Result<(NodeId, VolumeId), Error> {
    let pb::ObsoleteCopy { node, id } = copy;
    Ok((convert_required(node, "obsolete.node")?, convert_required(id, "obsolete.id")?))
}

pub(super) fn replicas_to_messages(replicas: &Replicas) -> Vec<pb::BoundReplicas> {
    let slots = replicas.iter().map(|(service, slots)| (service.clone(), slots.iter().copied().collect()));
    slots.map(|(service, slots)| pb::BoundReplicas { service, slots }).collect()
}

pub(super) fn convert_replicas(messages: Vec<pb::BoundReplicas>) -> Replicas {
    messages
        .into_iter()
        .map(|pb::BoundReplicas { service, slots }| (service, slots.into_iter().collect()))
        .collect()
}
