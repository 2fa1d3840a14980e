//! Which slots, specs and values of placeholders are the current ones.

use super::*;

#[test]
fn history_of_a_scaled_down_slot_is_no_replica() {
    for (source, replicas, tasks, expected) in [
        ("v", 1, "1:a:failed 2:b:running", "db volume v on b, for db.1 warning"),
        ("v", 1, "1:a:failed 1:b:starting", "has another copy on a, and replica 1 does not run"),
        ("v", 1, "1:a:shutdown 1:b:failed", "1 refused"),
        ("v", 1, "1:a:failed 2:b:failed 2:b:ready", "has another copy on a, and replica 2 does not run"),
        ("v", 2, "1:a:failed 2:b:running", "v on a, for db.1 volume v on b, for db.2"),
        ("v", 1, "1:a:failed 2:b:complete", "refused service db: it has tasks in more slots"),
        ("v", 1, "1:a:running 2:b:running", "refused service db: it has tasks in more slots"),
        ("v", 0, "1:a:failed", "no task shows which copy counts"),
        ("v{{.Task.Slot}}", 1, "1:a:failed 2:b:running", "slot 1 is vacant"),
    ] {
        let mut sides = Sides::new();
        sides.service("db", mounting(source))["Spec"]["Mode"] = json!({"Replicated": {"Replicas": replicas}});
        sides.tasks("db", tasks);
        sides.volumes("v@a v@b");

        sides.assert_prints(&[expected]);
        assert!(!sides.plan().to_text().contains("--accept-risk"));
    }
}

#[test]
fn history_does_not_refuse_a_service_that_a_switch_has_stopped() {
    let mut sides = Sides::new();
    sides.service("db", mounting("v{{.Task.Slot}}"))["Spec"]["Labels"] =
        json!({label::IMPORT_STATE.name: "{}"});
    sides.tasks("db", "2:a:failed");
    sides.state.tasks[0].json["DesiredState"] = "shutdown".into();

    assert!(sides.plan().groups[0].refusals().is_empty());
}

#[test]
fn placeholder_with_another_value_is_a_risk() {
    for (text, tasks, is_advisory) in [
        ("{{.Task.Slot}}", "1:a:running 2:a:failed", false),
        ("{{.Task.Slot}}", "1:a:failed 2:a:running", true),
        ("{{.Task.Slot}}", "1:a:failed 2:a:failed", true),
        ("{{.Service.ID}}", "", true),
        ("{{.Node.ID}}", "1:a:running", true),
        ("{{.Node.Hostname}}{{.Task.ID}}", "1:a:running", false),
        ("{{.Node.Hostname}}", "1:b:running", true),
    ] {
        for container in [
            json!({"Hostname": text}),
            json!({"Env": [format!("A={text}")]}),
            json!({"Mounts": [{"Type": "tmpfs", "Target": format!("/{text}")}]}),
        ] {
            let mut sides = Sides::new();
            sides.cluster.nodes[1]["Description"]["Hostname"] = "renamed".into();
            sides.service("db", json!({"TaskTemplate": {"ContainerSpec": container}}));
            sides.tasks("db", tasks);

            assert_eq!(
                sides.risks(),
                is_advisory.then_some(Risk::ChangedPlaceholder).as_slice(),
                "{container} {tasks}"
            );
        }
    }
}

#[test]
fn secret_with_a_renumbered_slot_is_a_risk() {
    let mut sides = Sides::new();
    // `{{.Task.Slot}}`
    let spec = json!({"Name": "id", "Data": "e3suVGFzay5TbG90fX0=", "Templating": {"Name": "golang"}});
    sides.state.secrets.push(object("id", json!({"Spec": spec})));
    let reference =
        json!({"SecretID": "id", "SecretName": "id", "File": {"Name": "id", "UID": "0", "GID": "0"}});
    sides.service("db", json!({"TaskTemplate": {"ContainerSpec": {"Secrets": [reference]}}}));
    sides.tasks("db", "2:a:running");

    sides.assert_prints(&["[changed-placeholder] service db: secret id"]);
}

#[test]
fn update_in_swarm_after_the_creation_in_drover_is_a_risk() {
    for (constraints, expected) in [(json!([]), None), (json!(["node.id==a"]), Some(Risk::ChangedSpec))] {
        let mut sides = Sides::new();
        sides.service("web", json!({}));
        sides.cluster.services.push(json!({"Spec": sides.plan().groups[0].services[0].spec}));

        sides.state.services[0].json["Spec"]["TaskTemplate"]["Placement"]["Constraints"] = constraints;

        assert_eq!(sides.risks(), expected.as_slice());
    }
}

#[test]
fn volume_whose_name_an_unrelated_service_mounts_is_refused() {
    for (source, expected) in [("v", "the service trial of Drover would get its volume v"), ("w", "1 ready")]
    {
        let mut sides = Sides::new();
        sides.service("db", mounting("v"));
        sides.tasks("db", "1:a:running");
        sides.volumes("v@a");
        sides.cluster.services.push(json!({"Spec": mounting(source)}));
        sides.cluster.services[0]["Spec"]["Name"] = "trial".into();

        sides.assert_prints(&[expected]);
    }
}
