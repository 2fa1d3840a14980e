//! The registry credentials of the cluster in assignments.

use model::{RegistryAuth, RegistryLogin};

use super::*;

const CLUSTER: &str = "cluster | node a | node b | node c | web stack=shop : 1→a running, 2→b failed | db stack=bank : 1→c running";

fn with_logins(view: &View, password: Option<&str>) -> View {
    let login = |registry: &str| {
        Some(RegistryLogin {
            registry: registry.into(),
            stack: Some("shop".into()),
            username: "ci".into(),
            auth: RegistryAuth(password?.into()),
            updated_at: Timestamp(0),
        })
    };
    let mut cluster = (**view.cluster().unwrap()).clone();
    cluster.registry_logins = ["docker.io", "unused.test"].into_iter().filter_map(login).collect();
    let mut view = view.clone();
    view.apply_unchecked(&Change::Put(cluster.into()));
    view
}

fn passwords(items: &AssignmentItems) -> String {
    let templates = items.values().filter_map(|item| {
        if let AssignmentItem::TaskTemplate(template) = item { Some(template) } else { None }
    });
    templates.flat_map(|template| &template.registry_logins).map(|login| login.auth.0.as_str()).collect()
}

#[test]
fn login_is_only_on_nodes_with_a_granted_task_that_has_not_ended() {
    let (start, managers) = (notation::parse(CLUSTER), ManagerAddresses::new());
    let moved = notation::parse(&CLUSTER.replace("running, 2→b failed", "failed, 2→b running"));
    let mut relabeled = start.clone();
    let mut web = (**start.service(service_id("web")).unwrap()).clone();
    web.spec.labels.insert(model::STACK_LABEL.into(), "bank".into());
    relabeled.apply_unchecked(&Change::Put(web.into()));
    let mut publisher = publisher_at(AssignmentInput { view: &start, managers: &managers });
    let mut nodes = NODES.map(|name| (node_id(name), subscribe(&mut publisher, node_id(name))));

    for (view, password, expected) in [
        (&start, Some("1"), ["1", "", ""]),
        (&start, Some("2"), ["2", "", ""]),
        (&relabeled, Some("2"), ["", "", ""]),
        (&start, Some("2"), ["2", "", ""]),
        (&moved, Some("2"), ["", "2", ""]),
        (&moved, None, ["", "", ""]),
    ] {
        let updates = publisher.advance(with_logins(view, password), managers.clone());
        for (node, items) in &mut nodes {
            if let Some(update) = updates.get(node) {
                decode(update).apply(items);
            }
        }

        assert_eq!(nodes.each_ref().map(|(_, items)| passwords(items)), expected);
    }
}
