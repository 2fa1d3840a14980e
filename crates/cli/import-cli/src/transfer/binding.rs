//! Whether the copy of a volume that Swarm has used is still the current one in Drover; pure.

use anyhow::{Result, bail, ensure};
use serde_json::Value;
use swarm_import::Volume;

use crate::source::{items, text};

/// Fails if a replica has gone on to another copy. `node` and `host` are the id and the name in Drover of the node of
/// the volume; `copies` are those of all nodes.
pub fn check(volume: &Volume, node: &str, host: &str, copies: &[Value]) -> Result<()> {
    let name = &volume.name;
    let (own, others): (Vec<&Value>, Vec<&Value>) =
        copies.iter().filter(|copy| copy["Name"] == *name).partition(|copy| copy["NodeID"] == node);
    ensure!(
        own.iter().all(|copy| copy["Status"] != "unfinished move"),
        "a move of volume {name} from or to {host} has not ended: repeat `drover volume move`"
    );
    for replica in &volume.replicas {
        let replica = match replica.slot {
            0 => replica.service.clone(),
            slot => format!("{}.{slot}", replica.service),
        };
        let is_used = |copy: &&Value| items(&copy["Replicas"]).iter().any(|user| *user == replica);
        let Some(current) = others.iter().copied().find(is_used) else { continue };
        let current = text(&current["Node"]);
        let problem = format!("{replica} has volume {name} on {current} in Drover, but on {host} in Swarm");
        let remedy = format!("`drover volume move --from {current} {name} {host}`");
        if own.is_empty() {
            bail!("{problem}: scale its services to 0, and run {remedy}");
        }
        ensure!(
            own.iter().any(is_used),
            "{problem}, where the copy may be outdated: scale its services to 0, remove that copy with \
             `drover volume rm {name}` on {host}, and run {remedy}. To use that copy instead, run \
             `drover volume bind --force --from {current} {name} {host}`"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use swarm_import::Replica;

    use super::*;

    /// Returns the refusal for `db.1` on node `a`, given the node, status and replica of each copy.
    fn refusal(copies: &[(&str, &str, &str)]) -> String {
        let replicas = vec![Replica { service: "db".into(), slot: 1 }];
        let volume = Volume { name: "data".into(), replicas, ..Volume::default() };
        let copies = copies.iter().map(|(node, status, replica)| {
            json!({"Name": "data", "NodeID": node, "Node": node, "Status": status, "Replicas": [replica]})
        });
        check(&volume, "a", "a", &Vec::from_iter(copies)).err().map(|it| it.to_string()).unwrap_or_default()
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
