use model::{EndCause, Revision, RevisionAction, RevisionId, RevisionState, Service, SpecVersion};
use testkit::{TestCluster, notation};

use super::*;

/// Parses keepers that hold the image (`a+`), want it (`a?`) or have failed (`a!`).
fn keepers(text: &str) -> BTreeMap<NodeId, KeeperState> {
    let parse = |word: &str| {
        let state = match &word[1..] {
            "+" => KeeperState::Held,
            "?" => KeeperState::Wanted,
            _ => KeeperState::Failed { message: "denied".into(), cause: EndCause::ImageUnavailable },
        };
        (NodeId::from_bits(notation::id_bits(&word[..1])), state)
    };
    text.split_whitespace().map(parse).collect()
}

fn web(cluster: &TestCluster) -> Service {
    Service::clone(cluster.view.service_by_name("web").expect("the cluster has this service"))
}

fn image(cluster: &TestCluster) -> KeptImage {
    KeptImage::clone(cluster.view.kept_image("img").expect("the image is kept"))
}

fn with_keepers(text: &str, states: &str) -> TestCluster {
    let mut cluster = TestCluster::parse(text);
    cluster.run_stage(reconcile_images);
    let image = KeptImage { keepers: keepers(states), ..image(&cluster) };
    cluster.edit(|draft| draft.put(image));
    cluster
}

#[test]
fn keeper_is_replaced_and_released_only_after_its_successor_holds_the_image() {
    for (text, before, after) in [
        ("node a | web", "", "a?"),
        ("node a | node b | web x0", "", "a? b?"),
        ("node a | node b drain | node c down | web", "", "a? b?"),
        ("node a | node b drain | node c | web", "", "a? c?"),
        ("node a | node b drain | node c drain | web", "a+ b+", "a+ b+"),
        ("node a drain | node b drain | web", "", ""),
        ("node a | node b | node c | web x2 : 1→a running, 2→c running", "", "a? c?"),
        ("node a | node b | node c | web where=node.hostname!=a", "", "b? c?"),
        ("node a | node b | node c | web where=node.hostname==a", "a? b!", "a? b!"),
        ("node a | node b | node c | web where=node.hostname==a", "b? c?", "a? b? c?"),
        ("node a unknown | node b | node c | web", "a+ b+", "a+ b+"),
        ("node a down | node b | node c | web", "a+ b+", "a+ b+ c?"),
        ("node a down | node b | node c | web", "a? b+", "b+ c?"),
        ("node a drain | node b | node c | web", "a+ b+", "a+ b+ c?"),
        ("node a drain | node b | node c | web", "a+ b+ c!", "a+ b+ c!"),
        ("node a drain | node b | node c | web", "a+ b+ c+", "b+ c+"),
        ("node a plugin=Condition:disk-pressure | node b | node c | web", "a+ b+", "a+ b+ c?"),
        ("node a plugin=Condition:disk-pressure | web : 1→a running", "", "a?"),
        ("node b | node c | web", "a+ b+", "b+ c?"),
        ("node a | node b | node c | web", "a! b+", "a! b+ c?"),
        ("node a | node b | node c | node d | node e | web", "a! b! c! d!", "a! b! c! d!"),
    ] {
        let mut cluster = with_keepers(text, before);

        cluster.run_stage(reconcile_images);

        assert_eq!(image(&cluster).keepers, keepers(after), "{text} with {before}");
    }
}

#[test]
fn new_credentials_let_failed_keepers_try_again() {
    let mut cluster = with_keepers("node a | node b | web", "a! b!");
    let (before, mut template) = (image(&cluster), notation::spec_at(&web(&cluster), SpecVersion(1)));
    template.registry_auth = Some(model::RegistryAuth("new".into()));
    cluster.edit(|draft| draft.put(template));

    cluster.run_stage(reconcile_images);

    assert_eq!(image(&cluster).keepers, keepers("a? b?"));
    assert!(image(&cluster).requested_at > before.requested_at);
}

#[test]
fn update_without_a_digest_lets_keepers_resolve_the_name_once() {
    for (version, expected) in [("v1", "a? b?"), ("v2", "a+ b+")] {
        let text = format!("node a | node b | web v2 previous=v1 : 1→a running {version}");
        let mut cluster = with_keepers(&text, "a+ b+");
        let service = Service { spec_based_on: Version(image(&cluster).requested_at.0 + 1), ..web(&cluster) };
        cluster.edit(|draft| draft.put(service));

        cluster.run_stage(reconcile_images);

        assert_eq!(image(&cluster).keepers, keepers(expected), "{text}");
        assert!(cluster.plan(reconcile_images).is_empty());
    }
}

#[test]
fn image_is_kept_until_its_last_service_is_removed() {
    let mut cluster = with_keepers("node a | web : 1→a running | api : 1→a running", "a+");

    for remaining in [1, 0] {
        let (before, service) = (cluster.view.clone(), image(&cluster).service);
        cluster.edit(|draft| draft.delete(service));
        let plan = cluster.plan_incremental(reconcile_images, &Touched::between(&before, &cluster.view));
        cluster.apply(&plan);

        assert_eq!(cluster.view.kept_images().flat_map(|image| image.holders()).count(), remaining);
    }
}

#[test]
fn earlier_image_is_kept_for_a_rollback_or_if_only_the_cluster_has_it() {
    for (is_previous, is_in_registry, is_kept) in
        [(true, true, true), (false, false, true), (false, true, false)]
    {
        let mut cluster = with_keepers("node a | web x0", "a+");
        let (mut service, image) = (web(&cluster), KeptImage { is_in_registry, ..image(&cluster) });
        let revision = Revision {
            id: RevisionId { service: service.id, number: 1 },
            meta: model::Meta::default(),
            stack_number: 0,
            at: notation::NOW,
            user: String::new(),
            deployment: String::new(),
            action: RevisionAction::Create,
            restored_stack_number: None,
            state: RevisionState::Succeeded,
            spec: service.spec.clone(),
            registry_auth: None,
            served_ports: Default::default(),
        };
        service.revisions.previous =
            is_previous.then(|| model::RevisionRef::new(service.spec.clone(), SpecVersion(1)));
        service.spec.task.container.image = "next".into();
        cluster.edit(|draft| {
            draft.put(service);
            draft.put(revision);
            draft.put(image);
        });

        cluster.run_stage(reconcile_images);

        assert_eq!(cluster.view.kept_image("img").is_some(), is_kept);
        assert!(cluster.view.kept_image("next").is_some());
    }
}

#[test]
fn first_keepers_are_the_nodes_of_the_first_tasks() {
    let mut cluster = TestCluster::parse(
        "node a | node b | node c | node d | api x2 image=api : 1→a running, 2→b running | web x2",
    );
    let stages: [testkit::Stage; 5] =
        [reconcile_images, orchestrator::plan, allocator::plan, crate::plan, adjust_keepers];

    let plan = cluster.plan_stages(&stages, &Touched::Everything);
    cluster.apply(&plan);

    assert_eq!(image(&cluster).keepers, keepers("c? d?"));
}

#[test]
fn short_id_is_kept_only_by_nodes_that_may_run_it() {
    for (length, expected) in [(12, "a?"), (64, "a? b?")] {
        let id = "1".repeat(length);
        let mut cluster =
            TestCluster::parse(&format!("node a | node b | web image={id} where=node.hostname==a"));

        cluster.run_stage(reconcile_images);

        assert_eq!(cluster.view.kept_image(&id).unwrap().keepers, keepers(expected));
    }
}

/// Pins one version of `web` to an image of a registry that a and b hold, and returns the name of that image.
fn pin(cluster: &mut TestCluster, version: u32) -> String {
    let (mut service, name) = (web(cluster), format!("img:latest@sha256:{}", "1".repeat(64)));
    let mut template = notation::spec_at(&service, SpecVersion(version));
    template.task.container.image.clone_from(&name);
    match service.revisions.previous.as_mut().filter(|previous| previous.version == SpecVersion(version)) {
        Some(previous) => std::sync::Arc::make_mut(&mut previous.spec).task.container.image.clone_from(&name),
        None => service.spec.task.container.image.clone_from(&name),
    }
    let image = KeptImage {
        keepers: keepers("a+ b+"),
        last_holders: vec!["a".into(), "b".into()],
        is_in_registry: true,
        ..KeptImage::new(&name, service.id).expect("the name is valid")
    };
    cluster.edit(|draft| {
        draft.put(service);
        draft.put(template);
        if draft.view().kept_image(&name).is_none() {
            draft.put(image);
        }
    });
    name
}

#[test]
fn holders_confirm_an_image_that_is_new_to_the_tasks_of_an_update() {
    for (is_used, expected) in [(false, "a? b?"), (true, "a+ b+")] {
        let mut cluster = TestCluster::parse("node a | node b | web v2 previous=v1 : 1→a running v1");
        let name = pin(&mut cluster, 2);
        if is_used {
            pin(&mut cluster, 1);
        }

        cluster.run_stage(reconcile_images);

        assert_eq!(cluster.view.kept_image(&name).unwrap().keepers, keepers(expected));
    }
}

#[test]
fn automatic_rollback_stops_no_task_before_a_holder_has_confirmed_its_copy() {
    let mut cluster = with_keepers(
        "node a | node b | web x2 v2 previous=v1 status=updating/10s : 1→a running v2, 2→b running v2",
        "a+ b+",
    );
    let roll_back: testkit::Stage = |draft, _, _| {
        let mut service = Service::clone(draft.view().service_by_name("web").unwrap());
        (service.spec, service.spec_version) = service.rollback_target().unwrap();
        service.revisions.previous = None;
        service.update_status.as_mut().unwrap().state = model::UpdateState::RollbackStarted;
        draft.put(service);
    };

    let plan = cluster.plan_stages(&[roll_back, orchestrator::plan, adjust_keepers], &Touched::Everything);
    cluster.apply(&plan);

    assert_eq!(image(&cluster).keepers, keepers("a? b?"));
    assert!(cluster.view.tasks().all(|task| !task.desired_state.is_stop()));
}

#[test]
fn service_that_loses_its_digest_falls_back_to_it() {
    let mut cluster = TestCluster::parse("node a | node b | web v2 previous=v1 : 1→a running v1");
    let name = pin(&mut cluster, 1);

    cluster.run_stage(reconcile_images);

    let resolved = image(&cluster).resolved.into_values().map(|it| format!("img:latest@{}", it.image));
    assert_eq!(Vec::from_iter(resolved), [name]);
}

#[test]
fn each_architecture_that_may_run_a_service_has_keepers() {
    for (words, before, after) in [
        ("", "", "a? b? c? d?"),
        ("", "a+ b+", "a+ b+ c? d?"),
        ("", "a+ b+ c+ d+", "a+ b+ c+ d+"),
        ("platform=linux/arm64", "", "c? d?"),
        ("where=node.hostname==a", "a+ b+ c! d+", "a+ b+ d+"),
    ] {
        let text = format!("node a | node b | node c arch=aarch64 | node d arch=aarch64 | web {words}");
        let mut cluster = with_keepers(&text, before);

        cluster.run_stage(reconcile_images);

        assert_eq!(image(&cluster).keepers, keepers(after), "{words} with {before}");
        assert!(cluster.plan(reconcile_images).is_empty());
    }
}

#[test]
fn update_places_no_task_in_a_group_without_its_image() {
    let mut cluster =
        with_keepers("node a | node b arch=aarch64 | web x2 v2 previous=v1 status=updating/10s", "a+ b!");
    let stages: [testkit::Stage; 3] = [orchestrator::plan, allocator::plan, crate::plan];

    let plan = cluster.plan_stages(&stages, &Touched::Everything);
    cluster.apply(&plan);

    let nodes: Vec<_> = cluster.view.tasks().filter_map(|task| task.node).collect();
    assert_eq!(nodes, [notation::node("a").id; 2]);
}

#[test]
fn mount_sources_are_kept_under_their_expanded_names() {
    for (words, placeholder, tag, count) in [
        ("x0", "Service.Name", "web", 1),
        ("x2 : 5→a running", "Task.Slot", "5", 2),
        ("x1001", "Task.Slot", "1000", 1000),
        ("global", "Node.Hostname", "b", 2),
        ("x2 : 1→a running", "Node.Hostname", "a", 1),
        ("x1", "Task.Name", "1", 0),
    ] {
        let mut cluster = TestCluster::parse(&format!("node a | node b | web {words}"));
        let service = web(&cluster);
        let mut template = notation::spec_at(&service, SpecVersion(1));
        template.task.container.mounts.push(model::Mount {
            source: ["files:{{.", placeholder, "}}"].concat(),
            kind: model::MountKind::Image { subpath: String::new() },
            target: "/files".into(),
            read_only: true,
            consistency: String::new(),
        });
        cluster.edit(|draft| draft.put(template));

        cluster.run_stage(reconcile_images);

        let kept = cluster.view.kept_image(&format!("files:{tag}"));
        assert_eq!(kept.map(|image| image.keepers.len()), (count > 0).then_some(2), "{words} {placeholder}");
        assert_eq!(cluster.view.kept_images_of(service.template_id(), &service.spec.task).count(), count + 1);
        cluster.edit(|draft| draft.delete(service.id));
        cluster.run_stage(reconcile_images);
        assert_eq!(cluster.view.kept_images().count(), 0);
    }
}

#[test]
fn only_the_last_two_good_versions_have_keepers() {
    // The revisions by their images; those with `!` were superseded before they had worked.
    for (history, expected) in
        [("a b c d", "c d"), ("a b c c c", "b c"), ("a b !c !d", "a b"), ("a b !c b", "a b")]
    {
        let mut cluster = with_keepers("node a | web x0", "a+");
        let service = web(&cluster);
        cluster.edit(|draft| {
            for (number, word) in (1..).zip(history.split(' ')) {
                let mut spec = service.spec.clone();
                spec.task.container.image = format!("shop:{}", word.trim_start_matches('!'));
                let mut image = KeptImage::new(&spec.task.container.image, service.id).unwrap();
                image.last_holders = vec!["a".into()];
                draft.put(image);
                draft.put(Revision {
                    id: RevisionId { service: service.id, number },
                    meta: model::Meta::default(),
                    stack_number: 0,
                    at: notation::NOW,
                    user: String::new(),
                    deployment: String::new(),
                    action: RevisionAction::Update,
                    restored_stack_number: None,
                    state: if word.starts_with('!') {
                        RevisionState::Superseded
                    } else {
                        RevisionState::Succeeded
                    },
                    spec,
                    registry_auth: None,
                    served_ports: Default::default(),
                });
            }
        });

        cluster.run_stage(reconcile_images);

        let is_kept = |tag: &&str| cluster.view.kept_image(&format!("shop:{tag}")).is_some();
        let kept: Vec<&str> = ["a", "b", "c", "d"].into_iter().filter(is_kept).collect();
        assert_eq!(kept.join(" "), expected, "{history}");
    }
}
