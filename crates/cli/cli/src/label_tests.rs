//! Compares the flags with the catalogue of labels.

use client::fake::{Responses, responses};
use label::{CATALOGUE, Group, Object};
use serde_json::json;

use crate::fake;

fn manager() -> Responses {
    responses([
        (
            "GET /swarm",
            json!({"Version": {"Index": 1}, "Spec": {"Labels": {"drover.traefik_label": "true"}}}),
        ),
        ("POST /drover/swarm/settings", json!({})),
        ("POST /services/create", json!({"ID": "s1"})),
    ])
}

#[tokio::test]
async fn each_flag_in_the_catalogue_sets_its_label() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, label::ACME_CA.example).unwrap();

    for (label, flag) in CATALOGUE.iter().filter_map(|label| Some((label, label.flag?))) {
        let value = match Group::of(label.name) {
            Some(Group::Port) => format!("target=80,{}={}", label.option(), label.example),
            _ if *label == label::ACME_CA => file.path().display().to_string(),
            _ if label.value == label::Type::Boolean => "yes".to_owned(),
            _ => label.example.to_owned(),
        };
        let line = match label.object {
            Object::Cluster => format!("swarm update {flag}={value}"),
            _ => format!("service create --detach --no-resolve-image {flag}={value} nginx"),
        };

        let outcome = fake::run(&line, manager()).await;

        let (_, body) = outcome.requests.iter().find(|(route, _)| route.starts_with("POST")).expect(&line);
        if label.object == Object::Cluster {
            let patch: engine_json::ClusterSettings = serde_json::from_value(body.clone()).unwrap();
            let spec = patch.apply_to(model::ClusterSpec::default()).unwrap();
            assert_eq!(spec.labels[&label.for_port(80)], label.example, "{line}");
            continue;
        }
        let owner =
            if label.object == Object::Container { &body["TaskTemplate"]["ContainerSpec"] } else { body };
        assert_eq!(owner["Labels"][label.for_port(80)], label.example, "{line}");
    }
}

#[tokio::test]
async fn swarm_update_reports_unknown_labels_of_the_cluster() {
    let outcome = fake::run("swarm update --task-history-limit 1", manager()).await;

    assert!(outcome.err.contains("did you mean drover.traefik_labels?"), "{}", outcome.err);
}
