//! The remedies for constraints, which may be all that keeps a replica with its data.

use std::collections::BTreeSet;

use model::node_attribute::attribute_value;
use model::{Constraint, Node, NodeId, Operator, Task, TaskSpec};
use problem::{Command, Remedy};
use scheduler::NodeRefusal;

use crate::replicas::{Replicas, has_writable_mount};

/// Returns the remedy for a constraint that no node fulfils.
pub(crate) fn remedy(replicas: &Replicas<'_>) -> Option<Remedy> {
    let (text, constraint) =
        replicas.constraints().find(|(_, it)| !replicas.view.nodes().any(|node| it.matches(node)))?;
    let Some(node) = last_node(replicas, &constraint) else {
        return Some(Remedy::advice(match has_writable_mount(replicas.service) {
            true => format!(
                "make the node that has its data fulfil {text}, or correct the constraint to that node"
            ),
            false => format!("label or add a node so that it fulfils {text}, or remove the constraint"),
        }));
    };
    let remedy = Remedy::advice(format!("it has run on {}: make that node fulfil {text} again", node.name()));
    Some(match lost_label(replicas, &constraint, node) {
        Some(label) => remedy.command(Command::AddNodeLabel { node: node.id, label }),
        None => remedy,
    })
}

/// Replaces the advice to label any node or to remove the constraint, if a replica would start without its data.
pub(crate) fn protect_data(replicas: &Replicas<'_>, refusals: &mut [NodeRefusal]) {
    if !has_writable_mount(replicas.service) {
        return;
    }
    let help = remedy(replicas).map_or_else(
        || "the constraints should admit only nodes that have its data".to_owned(),
        |it| it.text,
    );
    for refusal in refusals {
        if replicas
            .view
            .node(refusal.node)
            .is_some_and(|it| scheduler::is_available(it) && !replicas.may_run_on(it))
        {
            refusal.help.clone_from(&help);
        }
    }
}

/// Returns the node on which all replicas have run last, if they had this constraint then.
fn last_node<'a>(replicas: &Replicas<'a>, constraint: &Constraint) -> Option<&'a Node> {
    let has_run = |task: &&Task| task.running_since.is_some() || task.status.container.is_some();
    let had_constraint = |task: &Task| {
        replicas
            .view
            .template(task.template_id())
            .is_some_and(|it| constraints(&it.task).contains(constraint))
    };
    let last = replicas.all_slots().filter_map(|slot| slot.iter().copied().find(has_run));
    let nodes: BTreeSet<NodeId> =
        last.map(|task| task.node.filter(|_| had_constraint(task))).collect::<Option<_>>()?;
    replicas.view.node(*nodes.first().filter(|_| nodes.len() == 1)?).map(|node| &**node)
}

/// Returns the label that returns the replicas to their node, unless it would also move another service.
fn lost_label(replicas: &Replicas<'_>, constraint: &Constraint, node: &Node) -> Option<String> {
    let (view, Constraint { key, operator, value }) = (replicas.view, constraint);
    let name = key.strip_prefix("node.labels.").filter(|_| *operator == Operator::Equal)?;
    let mut users =
        view.services().filter(|service| constraints(&service.spec.task).iter().any(|it| it.key == *key));
    let is_safe = scheduler::is_available(node)
        && attribute_value(key, node)?.is_empty()
        && replicas.constraints().all(|(_, other)| other == *constraint || other.matches(node))
        && users
            .all(|user| last_node(&Replicas::of(view, user), constraint).is_some_and(|it| it.id == node.id));
    is_safe.then(|| format!("{name}={value}"))
}

fn constraints(spec: &TaskSpec) -> Vec<Constraint> {
    spec.placement.as_ref().and_then(|it| it.parse_constraints().ok()).unwrap_or_default()
}
