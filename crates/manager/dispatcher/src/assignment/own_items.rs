//! The items that are computed for a single node.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Attachment, NetworkId, NodeId, SecretId, Task, TaskTemplate, TaskTemplateId};
use store::View;
use wire::assignment::{AssignedNetwork, AssignedNode, AssignmentItem, ItemKey};

use super::snapshot::{Snapshot, is_active, is_assigned};
use super::topic::Topic;
use super::{data_path, routes, volumes};

/// From the minimum MTU of IPv4 to the largest one that devices support.
const MTU_RANGE: std::ops::RangeInclusive<u32> = 576..=65_000;
/// The tasks of a service that are visited before those of a node, each of which takes a lookup.
const SERVICE_SCAN_MAX: usize = 128;

pub(super) struct OwnItems<'a> {
    snapshot: &'a Snapshot,
    node: NodeId,
    topics: &'a BTreeSet<Topic>,
    secrets: OnceCell<BTreeSet<SecretId>>,
    /// The templates of the tasks returned so far, which need no search for a task that uses them.
    used_templates: RefCell<BTreeSet<TaskTemplateId>>,
}

impl<'a> OwnItems<'a> {
    pub fn new(snapshot: &'a Snapshot, node: NodeId, topics: &'a BTreeSet<Topic>) -> Self {
        Self { snapshot, node, topics, secrets: OnceCell::new(), used_templates: RefCell::default() }
    }

    pub fn all(&self) -> Vec<AssignmentItem> {
        let view = &self.snapshot.view;
        let mut keys: BTreeSet<_> =
            view.tasks_on_node(self.node).flat_map(|task| task_keys(view, task)).collect();
        keys.extend(self.topics.iter().filter_map(|topic| topic.network()).map(ItemKey::Network));
        keys.extend(view.images_kept_by(self.node).map(|image| ItemKey::Image(image.id)));
        keys.insert(ItemKey::Node(self.node));
        keys.into_iter().filter_map(|key| self.item(key)).collect()
    }

    /// Returns the item with this key, if it is assigned to the node.
    pub fn item(&self, key: ItemKey) -> Option<AssignmentItem> {
        let view = &self.snapshot.view;
        match key {
            ItemKey::Task(id) => {
                let task = view.task(id).filter(|task| self.has_task(task))?;
                self.used_templates.borrow_mut().insert(task.template_id());
                Some(AssignmentItem::Task(without_provisional_stop(task)))
            }
            ItemKey::TaskTemplate(id) => view
                .template(id)
                .filter(|_| self.used_templates.borrow().contains(&id) || self.uses_template(id, is_assigned))
                .map(|template| {
                    AssignmentItem::TaskTemplate(with_node_networks(view, self.with_logins(template)))
                }),
            ItemKey::Image(id) => crate::keepers::assignment(view, id, self.node)
                .map(|image| AssignmentItem::Image(image.into())),
            ItemKey::Network(id) => self.network(id),
            ItemKey::Node(id) => view.node(id).filter(|_| id == self.node).map(|node| {
                AssignmentItem::Node(AssignedNode {
                    bound_volumes: volumes::bound_on(view, node),
                    max_pause_ms: volumes::max_pause_ms(view, node),
                    project_sources: self.snapshot.project_sources_on(node),
                    accepted_conflicts: self.snapshot.accepted_conflicts_on(node),
                    data_path: data_path::of_receiver(view),
                    trusted_proxies: routes::trusted_proxies(view),
                    proxy_subnet: view.cluster().and_then(|it| it.spec.labels.extensions().proxy_subnet),
                    health: routes::health(view, node),
                    ..self.snapshot.peer(node)
                })
            }),
            ItemKey::Secret(id) => {
                let is_used = self.secrets().contains(&id);
                is_used.then(|| view.secret(id).cloned().map(AssignmentItem::Secret))?
            }
            ItemKey::Endpoint(..)
            | ItemKey::Port(..)
            | ItemKey::Service(..)
            | ItemKey::Policy(_)
            | ItemKey::Routes(_)
            | ItemKey::Certificate(_) => None,
        }
    }

    fn has_task(&self, task: &Task) -> bool {
        task.node == Some(self.node) && is_assigned(task)
    }

    fn network(&self, id: NetworkId) -> Option<AssignmentItem> {
        let network = self.snapshot.view.network(id).filter(|_| self.topics.contains(&Topic::Network(id)))?;
        let (subnet, vni) = (network.subnet?, network.vni?);
        let (spec, cluster) = (&network.spec, self.snapshot.view.cluster());
        let (internal, ingress, name) = (spec.internal, spec.ingress, spec.name.clone());
        let mtu = spec.driver_opts.get(model::NetworkSpec::MTU_OPTION).and_then(|mtu| mtu.parse().ok());
        let mtu = mtu.filter(|mtu| MTU_RANGE.contains(mtu));
        let is_known =
            |attachment: &&Attachment| attachment.node == self.node || self.snapshot.is_live(attachment.node);
        Some(AssignmentItem::Network(AssignedNetwork {
            id,
            vni,
            data_path_port: cluster
                .map_or(model::Cluster::DATA_PATH_PORT_DEFAULT, |cluster| cluster.data_path_port),
            subnet,
            additional_subnets: spec.additional_subnets().collect(),
            internal,
            ingress,
            name,
            mtu,
            attachments: network.attachments.iter().filter(is_known).cloned().collect(),
            attachable: spec.attachable,
            created_at: network.meta.created_at,
            labels: spec.labels.clone(),
            options: spec.driver_opts.clone(),
        }))
    }

    /// Adds the granted logins for the registries of a template, until its tasks on the node have ended.
    fn with_logins(&self, template: &Arc<TaskTemplate>) -> Arc<TaskTemplate> {
        let view = &self.snapshot.view;
        // The labels of the template may name a former stack.
        let granted = view.registry_logins().iter().filter(|login| {
            view.service(template.source_service())
                .is_some_and(|service| login.is_granted_to(service.requested_spec().stack()))
                && template.task.images().any(|image| login.is_for(image))
        });
        let registry_logins: Vec<_> = granted.cloned().collect();
        if registry_logins.is_empty() || !self.uses_template(template.id, is_active) {
            return Arc::clone(template);
        }
        Arc::new(TaskTemplate { registry_logins, ..TaskTemplate::clone(template) })
    }

    fn uses_template(&self, id: TaskTemplateId, counts: fn(&Task) -> bool) -> bool {
        let view = &self.snapshot.view;
        let is_user = |task: &Task| task.template_id() == id && task.node == Some(self.node) && counts(task);
        let mut of_service = view.tasks_of_service(id.service);
        // Such a task is in both lists, so the search can end with the shorter one.
        of_service.by_ref().take(SERVICE_SCAN_MAX).any(|task| is_user(task))
            || of_service
                .zip(view.tasks_on_node(self.node))
                .any(|(of_service, on_node)| is_user(of_service) || is_user(on_node))
    }

    /// Returns the secrets and configs of the node's tasks, except ended ones.
    fn secrets(&self) -> &BTreeSet<SecretId> {
        self.secrets.get_or_init(|| {
            let view = &self.snapshot.view;
            let own_tasks = view.tasks_on_node(self.node).filter(|task| is_active(task));
            own_tasks.flat_map(|task| secrets_of(view, task)).collect()
        })
    }
}

/// Adds the networks of a template that each node creates for itself. They never change.
fn with_node_networks(view: &View, mut template: Arc<TaskTemplate>) -> Arc<TaskTemplate> {
    let all = template.task.networks.iter().filter_map(|it| view.network(it.target.parse().ok()?));
    let networks: Vec<_> = all.filter(|it| !it.spec.is_overlay()).map(|it| (**it).clone()).collect();
    if !networks.is_empty() {
        Arc::make_mut(&mut template).node_networks = networks;
    }
    template
}

/// Returns a task as its node gets it. A job that has not started yet waits for the decision on its stop.
fn without_provisional_stop(task: &Arc<Task>) -> Arc<Task> {
    match task.has_provisional_stop() {
        true if task.is_job => Task { desired_state: model::TaskState::Ready, ..task.without_stop() }.into(),
        true => task.without_stop().into(),
        false => Arc::clone(task),
    }
}

/// Returns the keys of a task, its template and its secrets.
pub(super) fn task_keys<'a>(view: &'a View, task: &Task) -> impl Iterator<Item = ItemKey> + use<'a> {
    let secrets = secrets_of(view, task).map(ItemKey::Secret);
    [ItemKey::Task(task.id), ItemKey::TaskTemplate(task.template_id())].into_iter().chain(secrets)
}

fn secrets_of<'a>(view: &'a View, task: &Task) -> impl Iterator<Item = SecretId> + use<'a> {
    let spec = view.template(task.template_id());
    spec.into_iter().flat_map(|spec| spec.task.container.secrets.iter().map(|reference| reference.id))
}

/// Returns `true` if two versions of a task are equal for its node, which has reported the status itself.
pub(super) fn is_equivalent(before: &Task, after: &Task) -> bool {
    let Task {
        id,
        meta: _,
        service,
        spec_version,
        slot,
        desired_state: desired,
        node,
        addresses,
        generic,
        volumes,
        status: _,
        running_since: _,
        run: _,
        restarts: _,
        node_failures: _,
        is_job: _,
        inheritance: _,
        stop_request,
        // The node reads only the targets and the common ports, which never change.
        expected_ports: _,
    } = after;
    before.id == *id
        && before.service == *service
        && before.spec_version == *spec_version
        && before.slot == *slot
        && before.desired_state == *desired
        && before.stop_request == *stop_request
        && before.has_provisional_stop() == after.has_provisional_stop()
        // The node waits for the verdict of managers before it stops a task for its health check.
        && before.status.check_failure == after.status.check_failure
        && before.node == *node
        && before.addresses == *addresses
        && before.generic == *generic
        && before.volumes == *volumes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_has_the_networks_that_its_node_creates() {
        let view = testkit::notation::parse("node a | net lan | web : 1→a running");
        for (driver, expected) in
            [("overlay", vec![]), ("bridge", vec!["bridge"]), ("macvlan", vec!["macvlan"])]
        {
            let mut network = (**view.networks().next().unwrap()).clone();
            network.spec.driver = driver.into();
            let mut template = Arc::clone(view.template(view.tasks().next().unwrap().template_id()).unwrap());
            Arc::make_mut(&mut template).task.networks.push(model::NetworkAttachment {
                target: network.id.to_string(),
                aliases: Vec::new(),
                driver_opts: model::Labels::new(),
            });
            let mut draft = store::Draft::new(view.clone());
            draft.put(network);

            let assigned = with_node_networks(draft.view(), template);

            let drivers: Vec<&str> =
                assigned.node_networks.iter().map(|it| it.spec.driver.as_str()).collect();
            assert_eq!(drivers, expected);
        }
    }
}
