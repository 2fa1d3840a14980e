//! A plan as text and as JSON. Neither has specs, which may contain secrets.

use engine_json::import::Location;
use serde_json::{Value, json};

use crate::{Finding, Group, Kind, Node, Object, Plan, Risk, Volume};

impl Plan {
    pub fn to_text(&self) -> String {
        let mut lines = vec!["Nodes".to_owned()];
        lines.extend(sorted(
            &mut self.nodes.iter().map(|node| format!("  {:8} {}", node_action(node), node.hostname)),
        ));
        lines.extend([String::new(), "Networks, secrets and configs".into()]);
        for kind in [Kind::Network, Kind::Secret, Kind::Config] {
            let objects = self.objects.iter().filter(|object| object.kind == kind);
            lines.extend(sorted(
                &mut objects.map(|it| format!("  {:8} {} {}", action(it), kind.as_str(), it.name)),
            ));
        }
        if self.general_findings().next().is_some() {
            lines.extend([String::new(), "Cluster".into()]);
            lines.extend(self.general_findings().map(finding_line));
        }
        for group in &self.groups {
            lines.extend([String::new(), format!("Group {}: {}", group.name, status(group))]);
            if group.stacks.len() > 1 {
                lines.push(format!("  stacks   {}", group.stacks.join(", ")));
            }
            lines.push(format!("  services {}", service_names(group).join(", ")));
            for volume in &group.volumes {
                let (node, replicas) = (self.hostname(&volume.node), replica_names(volume).join(", "));
                let separator = if replicas.is_empty() { "" } else { ", for " };
                let note = if self.stays_in_docker(volume, group) { " (stays in Docker)" } else { "" };
                lines.push(format!("  volume   {} on {node}{separator}{replicas}{note}", volume.name));
            }
            lines.extend(group.findings().map(finding_line));
            if let risks @ [_, ..] = &group.risks()[..]
                && group.refusals().is_empty()
            {
                lines.push(format!("  Resolve the risks in Swarm, or switch with {}", Risk::flag(risks)));
            }
        }
        let count = |wanted| self.groups.iter().filter(|group| status(group) == wanted).count();
        let (ready, refused, switched) = (count("ready"), count("refused"), count("switched"));
        let mut totals = vec![format!("Groups: {ready} ready, {refused} refused, {switched} switched")];
        for (status, remedy) in [
            ("blocked", "resolve or accept the risks"),
            ("partial", "see the warnings; switch or revert continues"),
        ] {
            if let count @ 1.. = count(status) {
                totals.push(format!("{count} {status} ({remedy})"));
            }
        }
        lines.extend([String::new(), totals.join(", ")]);
        lines.iter().map(|line| format::escape::line(line).into_owned() + "\n").collect()
    }

    pub fn to_json(&self) -> Value {
        let node = |node: &Node| json!({"Hostname": node.hostname, "SwarmID": node.swarm_id, "ID": node.id, "Action": node_action(node)});
        let object = |object: &Object| json!({"Kind": object.kind.as_str(), "Name": object.name, "Action": action(object)});
        let volume = |it: &Volume| json!({"Name": it.name, "Node": self.hostname(&it.node), "Replicas": replica_names(it)});
        let finding = |it: &Finding| {
            json!({"Level": it.level.as_str(), "Risk": it.risk().map(Risk::as_str),
                "Object": it.object, "Message": it.message})
        };
        let group = |group: &Group| {
            json!({
                "Name": group.name,
                "Status": status(group),
                "Stacks": group.stacks,
                "Services": service_names(group),
                "HasStorage": group.has_storage,
                "Volumes": Value::from_iter(group.volumes.iter().map(volume)),
                "Findings": Value::from_iter(group.findings().map(finding)),
            })
        };
        json!({
            "Nodes": Value::from_iter(self.nodes.iter().map(node)),
            "Objects": Value::from_iter(self.objects.iter().map(object)),
            "Findings": Value::from_iter(self.general_findings().map(finding)),
            "Groups": Value::from_iter(self.groups.iter().map(group)),
        })
    }

    /// Returns `true` for Docker's copy of a replica that Drover already has, as after a later deployment.
    fn stays_in_docker(&self, volume: &Volume, group: &Group) -> bool {
        let is_imported = |name: &str| group.services.iter().any(|it| it.name == name && it.id.is_some());
        let copy = self.node(&volume.node).and_then(|node| node.volume(&volume.name));
        copy.is_some_and(|it| it.location == Location::Docker)
            && volume.replicas.iter().any(|replica| is_imported(&replica.service))
    }

    fn general_findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().chain(self.objects.iter().flat_map(Object::findings))
    }
}

fn sorted(lines: &mut dyn Iterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> = lines.collect();
    lines.sort();
    lines
}

fn finding_line(finding: &Finding) -> String {
    format!("  {:8} {finding}", finding.level.as_str())
}

fn node_action(node: &Node) -> &'static str {
    match (&node.id, &node.update) {
        (None, _) => "missing",
        (Some(_), Some(_)) => "update",
        (Some(_), None) => "keep",
    }
}

fn action(object: &Object) -> &'static str {
    if object.is_refused() { "refused" } else { object.action.as_str() }
}

fn status(group: &Group) -> &'static str {
    match (group.is_switched(), group.refusals().is_empty()) {
        _ if group.services.iter().any(|service| service.is_partial) => "partial",
        (true, _) => "switched",
        (false, true) if group.risks().is_empty() => "ready",
        (false, true) => "blocked",
        (false, false) => "refused",
    }
}

fn service_names(group: &Group) -> Vec<&str> {
    group.services.iter().map(|service| service.name.as_str()).collect()
}

fn replica_names(volume: &Volume) -> Vec<String> {
    volume.replicas.iter().map(|replica| format!("{}.{}", replica.service, replica.slot)).collect()
}
