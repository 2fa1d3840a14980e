//! Binding replicas to a copy before their services exist, as an import does.

use model::{CopyState, NodeId, Replicas, VolumeBinding, VolumeId};
use safety::{check_unused, node_name};
use store::{Change, View};

use crate::volume_bind::refusal;
use crate::{Control, Error, ErrorKind, NodeVolumes, find};

impl Control {
    /// Waits until a node has reported its copy of a volume, and binds replicas to that copy. Other copies that they
    /// were bound to stay on their nodes.
    pub async fn reserve_volume(
        &self,
        nodes: &dyn NodeVolumes,
        name: &str,
        node: &str,
        replicas: &Replicas,
    ) -> Result<(), Error> {
        let target = find::node(&self.linearizable_view().await?, node)?.id;
        let missing = || Error::new(ErrorKind::NotFound, format!("node {node} has no volume {name}"));
        let id = nodes.status(target, name).await?.ok_or_else(missing)?.id;
        self.wait_for_report(name, target, Some(id)).await;
        self.proposer.update(|view: &View| reserve(view, name, target, id, replicas)).await?;
        Ok(())
    }
}

fn reserve(
    view: &View,
    name: &str,
    node: NodeId,
    id: VolumeId,
    replicas: &Replicas,
) -> Result<Vec<Change>, Error> {
    let reported = view.node(node).and_then(|node| node.volume(name)).filter(|volume| volume.id == Some(id));
    let Some(volume) = reported else {
        return Err(refusal(format!(
            "node {} has not reported volume {name} yet: try again",
            node_name(view, node)
        )));
    };
    if replicas.is_empty() || !volume.is_local() {
        return Ok(Vec::new());
    }
    let mut binding =
        view.volume_binding(name).map_or_else(|| VolumeBinding::new(name), |old| (**old).clone());
    binding.rebind(node, node, CopyState::Created(Some(id)));
    for (service, slots) in replicas {
        for &slot in slots {
            if let Some(former) = binding.node_of(service, slot).filter(|former| *former != node) {
                check_unused(view, name, former)?;
                remove(&mut binding.copies.entry(former).or_default().replicas, service, slot);
            }
            remove(&mut binding.displaced, service, slot);
            binding.copies.entry(node).or_default().replicas.entry(service.clone()).or_default().insert(slot);
        }
    }
    binding.copies.retain(|_, copy| !copy.replicas.is_empty());
    Ok(vec![Change::Put(binding.into())])
}

fn remove(replicas: &mut Replicas, service: &str, slot: u32) {
    if replicas.get_mut(service).is_some_and(|slots| slots.remove(&slot) && slots.is_empty()) {
        replicas.remove(service);
    }
}
