//! Random sequences of compose files.

use engine_json::PlanAction;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

/// A compose file, with the content of its secret.
fn file() -> impl Strategy<Value = (StackRequest, &'static str)> {
    let service =
        (0..3_u8, proptest::option::of(8001..8004_u16), proptest::option::of(1..4_u64), any::<bool>());
    let services = btree_map(select(&["a", "b", "c"][..]), service, 1..4);
    (services, select(&["one", "two", "three"][..]), any::<bool>()).prop_map(|(services, content, prune)| {
        let mut specs = Vec::new();
        for (name, (version, port, replicas, is_reversed)) in services {
            let mut env = ["A=1".to_owned(), format!("VERSION={version}")];
            if is_reversed {
                env.reverse();
            }
            let ports = Vec::from_iter(port.map(|port| json!({"TargetPort": 80, "PublishedPort": port})));
            let mut fields =
                json!({"EndpointSpec": {"Ports": ports}, "Mode": {"Replicated": {"Replicas": replicas}}});
            merge(&mut fields, &container(&json!({"Env": env})));
            specs.push((name, fields));
        }
        (StackRequest { prune: Some(prune), ..with_secret(request(&specs), content) }, content)
    })
}

/// Returns `true` if the file has been deployed.
async fn check_deployment(manager: &TestManager, request: &StackRequest, content: &str) -> bool {
    let before = manager.view().index();
    let planned = plan(manager, request).await;
    assert_eq!(manager.view().index(), before, "a plan writes nothing");
    let Ok(planned) = planned else { return false };

    commit(manager, &planned).await.expect("a plan is accepted");

    let view = manager.view();
    for service in &request.release.services {
        let stored = manager.service(&service.spec.name);
        let secret = view.secret(stored.requested_spec().task.container.secrets[0].id).unwrap();
        assert_eq!(secret.spec.data.0, content.as_bytes());
    }
    for revision in view.revisions() {
        assert!(
            view.secret(revision.spec.task.container.secrets[0].id).is_some(),
            "a rollback has its secret"
        );
    }
    // A lower count waits for the success of its release, which needs tasks.
    let second = plan(manager, request).await.expect("a deployment can be repeated").output;
    let is_kept = |step: &engine_json::PlanStep| {
        step.action == PlanAction::Keep
            || matches!(&step.fields[..], [it] if it.field == "Mode.Replicated.Replicas")
    };
    assert!(second.steps.iter().all(is_kept), "{second:#?}");
    true
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn plan_is_accepted_and_leaves_nothing_to_do(files in vec(file(), 1..8)) {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let manager = TestManager::new().await;
            for (request, content) in &files {
                let has_ports = request.release.services.iter().flat_map(|it| &it.spec.endpoint_spec).any(|it| !it.ports.is_empty());
                assert!(check_deployment(&manager, request, content).await || has_ports, "only ports conflict");
            }
        });
    }
}
