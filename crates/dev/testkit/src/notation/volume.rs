//! The notation of volumes and their bindings.

use model::{
    BoundCopy, CopyState, Mount, MountKind, NodeId, NodeVolume, VolumeBinding, VolumeContent, VolumeId,
    VolumeInventory, VolumeOptions,
};

use super::{id_bits, name_from_id_bits, number, old_meta};

/// Applies a word such as `volume=data:x`.
pub(super) fn add_to_inventory(inventory: &mut VolumeInventory, key: &str, value: &str) {
    let content = match key {
        "removed" => return inventory.removed.push(VolumeId::from_bits(id_bits(value))),
        "empty" => VolumeContent::Empty,
        "mounted" => VolumeContent::Mounted,
        _ => VolumeContent::Files,
    };
    let (name, id) = split_id(value);
    inventory.volumes.push(NodeVolume { name: name.into(), id, content, stack_length: 0 });
    inventory.volumes.sort_by(|a, b| a.name.cmp(&b.name));
}

/// Parses a binding from the words after `bound`.
pub(super) fn binding(words: &str) -> VolumeBinding {
    let mut words = words.split_whitespace();
    let name = words.next().expect("a binding has a name");
    let mut binding = VolumeBinding { meta: old_meta(), ..VolumeBinding::new(name) };
    for word in words {
        let (copy, replicas) = word.split_once('=').expect("NODE[:ID]=REPLICAS");
        let (node, id) = split_id(copy.trim_end_matches(":?"));
        let state = if copy.contains(':') { CopyState::Created(id) } else { CopyState::Pending };
        let mut copy = BoundCopy { state, ..BoundCopy::default() };
        for (service, slot) in replicas.split('+').filter_map(|replica| replica.split_once('.')) {
            copy.replicas.entry(service.into()).or_default().insert(number(slot));
        }
        binding.copies.insert(NodeId::from_bits(id_bits(node)), copy);
    }
    binding
}

/// Writes a binding. A copy that is created has `:ID`, or `:?` if its id is not known.
pub(crate) fn describe(binding: &VolumeBinding) -> String {
    let mut line = format!("bound {}", binding.name);
    for (node, copy) in &binding.copies {
        let id = match copy.state {
            CopyState::Pending => String::new(),
            CopyState::Created(None) => ":?".into(),
            CopyState::Created(Some(id)) => format!(":{}", name_from_id_bits(id.bits())),
        };
        let replicas: Vec<String> = copy.replica_names().collect();
        line += &format!(" {}{id}={}", name_from_id_bits(node.bits()), replicas.join("+"));
    }
    line
}

fn split_id(text: &str) -> (&str, Option<VolumeId>) {
    text.split_once(':').map_or((text, None), |(name, id)| (name, Some(VolumeId::from_bits(id_bits(id)))))
}

/// Returns the mount of a volume that stands for a host directory.
pub(super) fn bind_volume(device: &str) -> Mount {
    let options = [("type", "none"), ("o", "bind"), ("device", device)];
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Mount {
        kind: MountKind::Volume(VolumeOptions {
            driver: Some(("local".to_owned(), options.into())),
            ..VolumeOptions::default()
        }),
        source: "data".into(),
        target: "/data".into(),
        read_only: false,
        consistency: String::new(),
    }
}
