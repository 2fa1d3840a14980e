//! The backup policies of volumes, as labels of the services that mount them.

use engine_json::Labels;

use super::Namespace;
use crate::location::Problem;
use crate::yaml::Node;

/// Adds the policies of the volumes of a service.
pub(super) fn add_labels(
    labels: &mut Labels,
    key: &str,
    service: &Node,
    namespace: &Namespace<'_>,
) -> Result<(), Problem> {
    let volumes = std::collections::BTreeSet::from_iter(mounts(service).map(|item| item.text_of("source")));
    for volume in volumes {
        let Some(definition) = namespace.find("volumes", &volume) else { continue };
        let Some(policy) = definition.get("backup") else { continue };
        for label in label::BACKUP_OPTIONS {
            let Some(value) = policy.get(label.option()) else { continue };
            let is_command = [&label::BACKUP_COMMAND, &label::BACKUP_RESTORE_COMMAND].contains(&label);
            if is_command && command_service(&volume, policy, namespace)? != key {
                continue;
            }
            let name = label.for_volume(&namespace.name_of("volumes", &volume));
            let text = policy.text_of(label.option());
            let parsed = model::ServiceLabels::from_iter([(name.clone(), text.clone())]);
            parsed.validate().map_err(|error| value.problem(error.to_string()))?;
            if labels.insert(name.clone(), text).is_some() {
                return Err(value.problem(format!("the label {name} sets this too: remove one of them")));
            }
        }
    }
    Ok(())
}

fn mounts(service: &Node) -> impl Iterator<Item = &Node> {
    service.items_of("volumes").iter().filter(|item| matches!(item.text_of("type").as_str(), "" | "volume"))
}

/// Returns the service in whose task the commands of a volume run.
fn command_service(volume: &str, policy: &Node, namespace: &Namespace<'_>) -> Result<String, Problem> {
    let named = policy.get("service").and_then(Node::as_text);
    let mut users = Vec::new();
    for (key, entry) in namespace.project.get("services").and_then(Node::fields).into_iter().flatten() {
        let is_user = mounts(&entry.node).any(|item| item.text_of("source") == volume);
        if is_user && named.is_none_or(|named| named == key.as_str()) {
            users.push(key.clone());
        }
    }
    users.pop().filter(|_| users.is_empty()).ok_or_else(|| {
        policy.problem(format!(
            "set `service` to the service that runs the backup command; it has to mount `{volume}`"
        ))
    })
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    fn convert(volume: &str) -> Result<Vec<engine_json::ServiceSpec>, crate::Problems> {
        let service = "{image: a, volumes: ['data:/d']}";
        let file = format!("services: {{db: {service}, web: {service}}}\nvolumes: {{data: {{{volume}}}}}");
        Ok(stack(&[("compose.yaml", &file)])?.services.into_iter().map(|it| it.spec).collect())
    }

    #[test]
    fn policy_of_a_volume_changes_only_labels_of_its_services() {
        for (volume, option, expected) in [
            ("backup: false", "enabled", [Some("false"); 2]),
            ("x-drover-backup: {keep: 24h 14d}", "keep", [Some("24h 14d"); 2]),
            ("backup: {command: dump, service: db}", "command", [Some("dump"), None]),
        ] {
            let specs = convert(volume).unwrap().into_iter().zip(convert("").unwrap());

            for ((mut spec, plain), expected) in specs.zip(expected) {
                assert_eq!(
                    spec.labels.remove(&format!("drover.backups.s_data.{option}")).as_deref(),
                    expected
                );
                assert_eq!(spec, plain);
            }
        }
    }

    #[test]
    fn invalid_and_ambiguous_policies_are_refused() {
        for (volume, expected) in [
            ("backup: daily", "neither true nor false"),
            ("backup: {keep: 0}", "use counts"),
            ("backup: {command: dump}", "set `service`"),
            ("backup: {command: dump, service: other}", "set `service`"),
            ("backup: {command: dump, service: db, mode: live}", "either a mode or a command"),
            ("backup: true, x-drover-backup: false", "remove one"),
        ] {
            let error = convert(volume).unwrap_err().to_string();

            assert!(error.contains(expected), "{error}");
        }
    }
}
