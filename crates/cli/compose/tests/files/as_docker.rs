//! Compares the objects of a stack to those of the docker CLI. `docker/requests.json` contains the requests of version
//! 28.2.2 for `docker stack deploy -c compose.yaml shop`, by name.

use std::collections::BTreeMap;
use std::path::PathBuf;

use compose::{FileReference, LoadRequest, load};
use engine_json::{NetworkCreate, ServiceSpec};
use serde_json::{Value, json};

use crate::Machine;

#[test]
fn objects_match_the_docker_client() {
    let dir = PathBuf::from("tests/docker");
    let recorded = std::fs::read(dir.join("requests.json")).unwrap();
    let mut recorded: BTreeMap<String, Value> = serde_json::from_slice(&recorded).unwrap();
    let request = LoadRequest { files: vec![PathBuf::from("compose.yaml")], dir, ..LoadRequest::default() };

    let project = load(&request, &Machine).unwrap();
    let stack = project.stack("shop", &Machine).unwrap();

    assert_eq!(project.warnings(), []);
    for network in &stack.networks {
        let Some(create) = &network.create else { continue };
        let expected: NetworkCreate =
            serde_json::from_value(without_nulls(recorded.remove(&create.name).unwrap())).unwrap();
        assert_eq!(*create, expected);
    }
    for secret in stack.secrets.iter().chain(&stack.configs) {
        let Some(content) = &secret.content else { continue };
        let expected = recorded.remove(&secret.name).unwrap();
        assert_eq!(json!(content.labels), expected["Labels"]);
        assert_eq!((content.data.as_slice(), &expected["Data"]), (&b"hi\n"[..], &json!("aGkK")));
        assert_eq!(content.template_driver, expected["Templating"]["Name"].as_str().unwrap_or_default());
    }
    for service in &stack.services {
        let mut expected = recorded.remove(&service.spec.name).unwrap();
        let container = &mut expected["TaskTemplate"]["ContainerSpec"];
        for (kind, references) in [("Secret", &service.secrets), ("Config", &service.configs)] {
            let expected =
                container.as_object_mut().unwrap().remove(&format!("{kind}s")).unwrap_or(json!([]));
            let actual: Vec<Value> = references.iter().map(|reference| to_json(kind, reference)).collect();
            assert_eq!(json!(actual), expected, "{}", service.spec.name);
        }
        // Data from registries is not part of a stack.
        let image = container["Image"].as_str().unwrap().split('@').next().unwrap().to_owned();
        container["Image"] = image.into();
        expected["TaskTemplate"]["Placement"].as_object_mut().unwrap().remove("Platforms");
        let mut expected: ServiceSpec = serde_json::from_value(without_nulls(expected)).unwrap();
        if service.spec.name == "shop_host" {
            // Docker ignores `restart: "no"`, so that the service is restarted all the same.
            expected.task_template.restart_policy = service.spec.task_template.restart_policy.clone();
        }
        if let Some(config) = &mut expected.rollback_config {
            // Docker cannot say that the file omits the parallelism.
            config.default_parallelism = Some(true);
        }
        assert_eq!(json!(service.spec), json!(expected));
    }
    assert_eq!(recorded.keys().collect::<Vec<_>>(), Vec::<&String>::new());
}

fn to_json(kind: &str, reference: &FileReference) -> Value {
    let FileReference { name, file, uid, gid, mode } = reference;
    json!({
        "File": {"Name": file, "UID": uid, "GID": gid, "Mode": mode},
        (format!("{kind}ID")): format!("id-{name}"),
        (format!("{kind}Name")): name,
    })
}

/// Removes null values, which Go writes for empty fields.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(name, value)| (name, without_nulls(value)))
            .collect(),
        other => other,
    }
}
