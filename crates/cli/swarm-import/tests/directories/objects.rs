//! Messages that Debian's dockerd does not write.

use proptest::prelude::*;
use serde_json::json;
use swarm_import::swarm_state::{Error, Object};

use crate::manager::{CREATE, Manager, SERVICE, bytes, message, number, object};

fn service(container: &[Vec<u8>]) -> Result<Object, Error> {
    let mut manager = Manager::new();
    let outside_of_spec = number(99, 1);
    manager.append(
        CREATE,
        SERVICE,
        &[object("web", &message(2, &[message(1, container)])), outside_of_spec].concat(),
    );
    Ok(manager.read()?.services.remove(0))
}

#[test]
fn unknown_fields_and_values_of_specs_are_reported() {
    let service = service(&[number(77, 1), number(77, 2), message(8, &[number(1, 9)])]).unwrap();

    assert_eq!(
        service.unknown,
        ["Spec.TaskTemplate.ContainerSpec: field 77", "Spec.TaskTemplate.ContainerSpec.Mounts.Type: value 9"]
    );
    assert_eq!(service.json["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"], json!([{"Type": "9"}]));
}

#[test]
fn fields_of_later_versions_are_decoded() {
    let service = service(&[
        message(8, &[number(1, 1), message(6, &[bytes(4, b"sub")])]),
        message(8, &[number(1, 2), message(7, &[bytes(3, br#"[["noexec"]]"#)])]),
        message(16, &[message(2, &[]), message(6, &[number(1, 2)])]),
        message(22, &[message(3, &[number(1, 2), bytes(2, b"{}")]), message(4, &[]), number(5, 1)]),
        number(30, (-500i64).cast_unsigned()),
    ]);

    let expected = json!({
        "Isolation": "default",
        "Mounts": [
            {"Type": "volume", "VolumeOptions": {"Subpath": "sub"}},
            {"Type": "tmpfs", "TmpfsOptions": {"Options": [["noexec"]]}},
        ],
        "Healthcheck": {"StartInterval": 2_000_000_000},
        "Privileges": {
            "Seccomp": {"Mode": "custom", "Profile": "e30="},
            "AppArmor": {"Mode": "default"},
            "NoNewPrivileges": true,
        },
        "OomScoreAdj": -500,
    });
    assert_eq!(service.unwrap().json["Spec"]["TaskTemplate"]["ContainerSpec"], expected);
}

#[test]
fn settings_of_the_ca_are_decoded_without_its_key() {
    const CLUSTER: u64 = 6;
    let mut manager = Manager::new();
    let settings = [message(1, &[number(1, 2)]), message(2, &[bytes(2, b"https://ca")]), bytes(4, b"key")];
    manager.append(CREATE, CLUSTER, &object("default", &message(6, &settings)));

    let cluster = manager.read().unwrap().clusters.remove(0);

    let expected = json!({"NodeCertExpiry": 2_000_000_000, "ExternalCAs": [{"URL": "https://ca"}]});
    assert_eq!(cluster.json["Spec"]["CAConfig"], expected);
    assert!(cluster.unknown.is_empty());
}

#[test]
fn small_messages_cannot_expand_beyond_the_budget() {
    assert!(matches!(service(&[message(8, &[]).repeat(30_000)]), Err(Error::TooLarge)));
}

fn any_field() -> impl Strategy<Value = Vec<u8>> {
    let leaf = prop_oneof![
        (1..32u64, any::<u64>()).prop_map(|(field, value)| number(field, value)),
        (1..32u64, any::<[u8; 2]>()).prop_map(|(field, value)| bytes(field, &value)),
    ];
    leaf.prop_recursive(5, 30, 3, |inner| {
        (1..12u64, prop::collection::vec(inner, 0..3)).prop_map(|(field, fields)| message(field, &fields))
    })
}

proptest! {
    #[test]
    fn any_spec_is_decoded_or_reported_as_corruption(table in 2..12u64, spec in any_field()) {
        let mut manager = Manager::new();
        manager.append(CREATE, table, &object("a", &spec));

        prop_assert!(matches!(manager.read(), Ok(_) | Err(Error::Corrupt(_))));
    }
}
