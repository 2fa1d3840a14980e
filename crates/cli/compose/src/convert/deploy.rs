//! Conversion of `deploy`: mode, resources, placement, restarts and updates.

use engine_json::{
    DiscreteResource, EmptyObject, GenericResource, Limits, Mode, Placement, Platform, Preference,
    Replicated, ReplicatedJob, Reservations, Resources, RestartPolicy, SpreadOver, UpdateConfig,
};

use super::{device, swap};
use crate::location::Problem;
use crate::yaml::Node;

/// Returns the mode of a service; `default` applies if the file does not specify it.
pub(super) fn mode(node: &Node, deploy: &Node, default: &str) -> Result<Mode, Problem> {
    let replicas: Option<u64> = match deploy.read("replicas", Node::number)? {
        Some(replicas) => Some(replicas),
        None => node.read("scale", Node::number)?,
    };
    let mode_node = deploy.get("mode");
    let modes = ["replicated", "global", "replicated-job", "global-job"];
    let name = mode_node.map(|mode| mode.choice(&modes)).transpose()?.unwrap_or_else(|| default.to_owned());
    let mut mode = Mode::default();
    if name.starts_with("global") && replicas.is_some() {
        return Err(mode_node
            .unwrap_or(deploy)
            .problem("`replicas` is for replicated services: a global one runs on every node"));
    }
    match name.as_str() {
        "global" => mode.global = Some(EmptyObject {}),
        "global-job" => mode.global_job = Some(EmptyObject {}),
        "replicated-job" => {
            mode.replicated_job =
                Some(ReplicatedJob { max_concurrent: replicas, total_completions: replicas });
        }
        _ => mode.replicated = Some(Replicated { replicas }),
    }
    Ok(mode)
}

pub(super) fn resources(node: &Node, deploy: &Node) -> Result<Resources, Problem> {
    let none = Node::map([], &node.at);
    let resource_node = deploy.get("resources").unwrap_or(&none);
    let read_limit = |table: &str, key: &str, short: &str, read: fn(&Node) -> Result<i64, Problem>| {
        let table_value = resource_node.get(table).map(|table| table.read(key, read)).transpose()?.flatten();
        Ok::<_, Problem>(table_value.or(node.read(short, read)?).unwrap_or(0))
    };
    // Docker writes -1 for no limit.
    let count = |node: &Node| node.number::<i64>().map(|count| count.max(0));
    let limits = Limits {
        nano_cpus: read_limit("limits", "cpus", "cpus", Node::nano_cpus)?,
        memory_bytes: read_limit("limits", "memory", "mem_limit", Node::byte_size)?,
        pids: read_limit("limits", "pids", "pids_limit", count)?,
    };
    let reservation_node = resource_node.get("reservations").unwrap_or(&none);
    let mut generic_resources = Vec::new();
    for item in reservation_node.items_of("generic_resources") {
        let Some(discrete) = item.get("discrete_resource_spec") else {
            return Err(item.problem("a generic resource needs its `discrete_resource_spec`"));
        };
        generic_resources
            .push(generic(discrete.text_of("kind"), discrete.read("value", Node::number)?.unwrap_or(1)));
    }
    generic_resources.extend(device::reservations(node)?);
    let reservations = Reservations {
        nano_cpus: reservation_node.read("cpus", Node::nano_cpus)?.unwrap_or(0),
        memory_bytes: read_limit("reservations", "memory", "mem_reservation", Node::byte_size)?,
        generic_resources,
    };
    Ok(Resources {
        swap_bytes: swap::limit(node, limits.memory_bytes)?,
        memory_swappiness: swap::swappiness(node)?,
        limits: (limits != Limits::default()).then_some(limits),
        reservations: (reservations != Reservations::default()).then_some(reservations),
    })
}

fn generic(kind: String, value: i64) -> GenericResource {
    GenericResource {
        discrete_resource_spec: Some(DiscreteResource { kind, value }),
        named_resource_spec: None,
    }
}

pub(super) fn placement(node: &Node, deploy: &Node) -> Result<Placement, Problem> {
    let none = Node::map([], &node.at);
    let placement_node = deploy.get("placement").unwrap_or(&none);
    let preference = |item: &Node| match item.text_of("spread") {
        label if label.is_empty() => {
            Err(item.problem("a preference needs its `spread`, such as node.labels.rack"))
        }
        label => Ok(Preference { spread: Some(SpreadOver { spread_descriptor: label }) }),
    };
    let platform = |text: &Node| {
        let text = text.as_text().unwrap_or_default();
        let (os, architecture) = text.split_once('/').unwrap_or((text, ""));
        Platform {
            os: os.to_owned(),
            architecture: architecture.split('/').next().unwrap_or_default().to_owned(),
        }
    };
    Ok(Placement {
        constraints: placement_node
            .items_of("constraints")
            .iter()
            .map(constraint)
            .collect::<Result<_, _>>()?,
        preferences: placement_node
            .items_of("preferences")
            .iter()
            .map(preference)
            .collect::<Result<_, _>>()?,
        max_replicas: placement_node.read("max_replicas_per_node", Node::number)?.unwrap_or(0),
        platforms: node.get("platform").map(platform).into_iter().collect(),
    })
}

/// Parses a placement constraint.
fn constraint(item: &Node) -> Result<String, Problem> {
    let text = item.as_text().unwrap_or_default();
    if text.contains("==") || text.contains("!=") {
        return Ok(text.to_owned());
    }
    Err(item.problem(format!("{text:?} is not a constraint: use == or !=, such as node.role==manager")))
}

/// Returns the restart policy: that of `deploy` or, if it has none, that of `restart`.
pub(super) fn restart(node: &Node, deploy: &Node) -> Result<Option<RestartPolicy>, Problem> {
    if let Some(policy_node) = deploy.get("restart_policy") {
        let condition = |node: &Node| match node.as_text() {
            // Compose accepts the words of `restart` here too.
            Some("always" | "unless-stopped") => Ok("any".to_owned()),
            Some("no") => Ok("none".to_owned()),
            _ => node.choice(&["any", "on-failure", "none"]),
        };
        return Ok(Some(RestartPolicy {
            condition: policy_node.read("condition", condition)?.unwrap_or_default(),
            delay: policy_node.read("delay", Node::duration)?,
            max_attempts: policy_node.read("max_attempts", Node::number)?,
            window: policy_node.read("window", Node::duration)?,
        }));
    }
    let Some(restart_node) = node.get("restart") else { return Ok(None) };
    let text = restart_node.as_text().unwrap_or_default();
    let (condition, attempts) = match text.split_once(':').unwrap_or((text, "")) {
        ("no" | "false", "") => ("none", None),
        ("always" | "unless-stopped", "") => ("any", None),
        ("on-failure", "") => ("on-failure", None),
        ("on-failure", attempts) => ("on-failure", Some(Node::text(attempts, &restart_node.at).number()?)),
        _ => {
            return Err(restart_node.problem(format!(
                "{text:?} is not one of no, always, unless-stopped, on-failure and on-failure:3"
            )));
        }
    };
    Ok(Some(RestartPolicy {
        condition: condition.into(),
        max_attempts: attempts,
        ..RestartPolicy::default()
    }))
}

pub(super) fn rollout(config_node: Option<&Node>) -> Result<Option<UpdateConfig>, Problem> {
    let Some(config_node) = config_node else { return Ok(None) };
    let actions = ["pause", "continue", "rollback"];
    let orders = ["stop-first", "start-first"];
    let ratio = |node: &Node| match node.number::<f32>()? {
        ratio if (0.0..=1.0).contains(&ratio) => Ok(ratio),
        _ => Err(node.problem("expected a ratio from 0 to 1")),
    };
    let parallelism: Option<u64> = config_node.read("parallelism", Node::number)?;
    Ok(Some(UpdateConfig {
        parallelism: parallelism.unwrap_or(1),
        default_parallelism: parallelism.is_none().then_some(true),
        delay: config_node.read("delay", Node::duration)?.unwrap_or(0),
        failure_action: config_node.read("failure_action", |node| node.choice(&actions))?.unwrap_or_default(),
        monitor: config_node.read("monitor", Node::duration)?.unwrap_or(0),
        max_failure_ratio: config_node.read("max_failure_ratio", ratio)?.unwrap_or(0.0),
        order: config_node.read("order", |node| node.choice(&orders))?.unwrap_or_default(),
    }))
}

#[cfg(test)]
mod tests {
    use engine_json::ServiceSpec;

    use crate::fixture::stack;

    fn convert(deploy: &str) -> ServiceSpec {
        let file = format!("services: {{a: {{image: x, deploy: {deploy}}}}}");
        stack(&[("compose.yaml", &file)]).unwrap().services.remove(0).spec
    }

    #[test]
    fn rollback_may_have_the_failure_action_rollback() {
        let spec = convert("{rollback_config: {failure_action: rollback}}");

        assert_eq!(spec.rollback_config.unwrap().failure_action, "rollback");
    }

    #[test]
    fn restart_policy_condition_accepts_container_restart_values() {
        for (written, expected) in [("always", "any"), ("unless-stopped", "any"), ("no", "none")] {
            let spec = convert(&format!("{{restart_policy: {{condition: {written}}}}}"));

            assert_eq!(spec.task_template.restart_policy.unwrap().condition, expected);
        }
    }
}
