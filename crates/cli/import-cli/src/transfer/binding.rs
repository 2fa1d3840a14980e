//! Whether the copy of a volume that Swarm has used is still the current one in Drover; pure.

use anyhow::{Context as _, Result, bail, ensure};
use swarm_import::{Node, Replica, Volume};

use crate::response::VolumeCopy;

/// Fails if a replica has gone on to another copy. `node` and `host` are the id and the name in Drover of the node of
/// the volume; `copies` are those of all nodes.
pub fn check(volume: &Volume, node: &str, host: &str, copies: &[VolumeCopy]) -> Result<()> {
    let name = &volume.name;
    let (own, others): (Vec<&VolumeCopy>, Vec<&VolumeCopy>) = copies
        .iter()
        .filter(|copy| copy.name == *name)
        .partition(|copy| copy.node_id.as_deref() == Some(node));
    ensure!(
        own.iter().all(|copy| copy.status != "unfinished move"),
        "a move of volume {name} from or to {host} has not ended: repeat `drover volume move`"
    );
    for replica in &volume.replicas {
        let replica = replica_name(replica);
        let is_used = |copy: &&VolumeCopy| copy.replicas.contains(&replica);
        let Some(current) = others.iter().copied().find(is_used) else { continue };
        let current = current.node.as_str();
        let problem = format!("{replica} has volume {name} on {current} in Drover, but on {host} in Swarm");
        let remedy = format!("`drover volume move --from {current} {name} {host}`");
        if own.is_empty() {
            bail!("{problem}: scale its services to 0, and run {remedy}");
        }
        ensure!(
            own.iter().any(is_used),
            "{problem}, where the copy may be outdated: scale its services to 0, remove that copy with \
             `drover volume rm --node {host} {name}`, and run {remedy}. To use that copy instead, run \
             `drover volume bind --force --from {current} {name} {host}`"
        );
    }
    Ok(())
}

fn replica_name(replica: &Replica) -> String {
    match replica.slot {
        0 => replica.service.clone(),
        slot => format!("{}.{slot}", replica.service),
    }
}

/// Gives the replicas of some services the copies to which Drover has bound them.
pub fn apply(
    volumes: &[Volume],
    services: &[&str],
    nodes: &[Node],
    copies: &[VolumeCopy],
) -> Result<Vec<Volume>> {
    let mut applied: Vec<Volume> =
        volumes.iter().filter(|volume| volume.replicas.is_empty()).cloned().collect();
    for Volume { name, node, replicas } in volumes {
        for replica in replicas {
            let (user, mut node) = (replica_name(replica), node);
            let is_bound = |copy: &&VolumeCopy| copy.name == *name && copy.replicas.contains(&user);
            if services.contains(&replica.service.as_str())
                && let Some(copy) = copies.iter().find(is_bound)
            {
                let bound = nodes.iter().find(|node| node.id == copy.node_id);
                let problem = || {
                    format!("{user} has volume {name} outside of the swarm: remove its service from Swarm")
                };
                node = &bound.with_context(problem)?.swarm_id;
            }
            match applied.iter_mut().find(|volume| volume.name == *name && volume.node == *node) {
                Some(volume) => volume.replicas.push(replica.clone()),
                None => applied.push(Volume {
                    name: name.clone(),
                    node: node.clone(),
                    replicas: vec![replica.clone()],
                }),
            }
        }
    }
    Ok(applied)
}

#[cfg(test)]
mod tests {
    use engine_json::import::Location;
    use serde_json::json;
    use swarm_import::find_stray_copy;

    use super::*;
    use crate::response::decode;

    /// Returns the refusal for `db.1` on node `a`, given the node, status and replica of each copy.
    fn refusal(copies: &[(&str, &str, &str)]) -> String {
        let replicas = vec![Replica { service: "db".into(), slot: 1 }];
        let volume = Volume { name: "data".into(), replicas, ..Volume::default() };
        let copies = copies.iter().map(|(node, status, replica)| {
            json!({"Name": "data", "NodeID": node, "Node": node, "Status": status, "Replicas": [replica]})
        });
        check(&volume, "a", "a", &Vec::from_iter(copies.map(decode::<VolumeCopy>)))
            .err()
            .map(|it| it.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn copy_of_a_later_deployment_is_replaced_by_the_bound_one_or_refused() {
        let nodes = [("a", Location::Drover), ("b", Location::Docker)].map(|(id, location)| {
            let (name, options, reason) = ("data".into(), [].into(), String::new());
            let volumes =
                vec![engine_json::import::Volume { name, location, options, needs_copy: false, reason }];
            let mut node = Node::default();
            (node.swarm_id, node.id) = (id.into(), Some(format!("new-{id}")));
            node.dockerd = Some(engine_json::import::Dockerd { volumes, ..Default::default() });
            node
        });
        let on = |node: &str, service: &str| {
            let replicas = vec![Replica { service: service.into(), slot: 1 }];
            Volume { name: "data".into(), node: node.into(), replicas }
        };
        let copies =
            [json!({"Name": "data", "NodeID": "new-a", "Replicas": ["db.1"]})].map(decode::<VolumeCopy>);
        let (stray, both) = ([on("b", "db")], [on("a", "backup"), on("b", "db")]);

        assert_eq!(apply(&stray, &["db"], &nodes, &copies).unwrap(), [on("a", "db")]);
        assert_eq!(apply(&stray, &[], &nodes, &copies).unwrap(), stray);
        assert!(apply(&stray, &["db"], &nodes[1..], &copies).is_err());
        assert!(find_stray_copy(&[on("a", "db")], &[], &nodes).is_none());
        assert!(find_stray_copy(&stray, &[], &nodes).is_some());
        assert!(find_stray_copy(&both, &[&both[0]], &nodes).is_some());
        assert!(find_stray_copy(&both, &[&both[0], &both[1]], &nodes).is_none());
    }

    #[test]
    fn copy_that_its_replica_has_left_is_refused() {
        let current = ("b", "bound", "db.1");

        assert!(refusal(&[current]).ends_with("run `drover volume move --from b data a`"));
        assert!(refusal(&[("a", "unbound", ""), current]).contains("outdated"));
        assert!(refusal(&[("a", "bound", "db.2"), current]).contains("outdated"));
        assert!(refusal(&[("a", "unfinished move", ""), current]).contains("has not ended"));
    }

    #[test]
    fn further_replicas_and_interrupted_switches_are_accepted() {
        assert_eq!(refusal(&[("a", "bound", "db.1"), ("b", "bound", "db.2")]), "");
        assert_eq!(refusal(&[("a", "unbound", "")]), "");
        assert_eq!(refusal(&[]), "");
    }
}
