//! Releases together with other commands, and the extent of their failures.

use control::{ReleaseRequest, Rotation, StackWrites};
use model::ReleaseFailureAction::{Pause, Rollback};
use model::ReleaseState::{Failed, Queued, Running, Succeeded, Superseded};
use model::{ReleaseId, Takeover, TaskState};

use crate::planned_cluster::{PlannedCluster, write};
use crate::releases::{deployed, release, request, shop, states};
use crate::support::spec;
use crate::users::deployer;

async fn release_with_rollback(cluster: &PlannedCluster, services: &str) -> ReleaseId {
    let request = ReleaseRequest { failure_action: Some(Rollback), ..request(services) };
    cluster.manager.control.create_release(request).await.unwrap().id
}

#[tokio::test]
async fn failure_action_of_the_cluster_is_the_default() {
    for (failure_action, image) in [(None, "v1"), (Some(Pause), "v2")] {
        let mut cluster = deployed("db image=v1 | web after=db image=v1").await;
        let control = &cluster.manager.control;
        let stored = control.view().cluster().cloned().unwrap();
        let mut spec = stored.spec.clone();
        spec.labels.edit(|labels| {
            labels.insert(label::RELEASE_FAILURE_ACTION.name.into(), "rollback".into());
        });
        control.update_cluster(stored.meta.version, spec, Rotation::default()).await.unwrap();

        let failing = ReleaseRequest { failure_action, ..request("db image=v2 | web after=db image=bad") };
        control.create_release(failing).await.unwrap();
        cluster.run(60).await;

        assert_eq!(cluster.running("db"), image);
    }
}

#[tokio::test]
async fn job_that_nothing_awaits_is_retried_after_its_release_has_failed() {
    let mut cluster = PlannedCluster::with(&[]).await;
    let id =
        release(&cluster, "api image=bad restart=none | seed job image=bad restart=failure delay=1s").await;
    cluster.run(6).await;
    assert_eq!(states(&cluster, [id]), [Failed]);
    let before = cluster.manager.view();

    cluster.run(30).await;

    let (view, seed) = (cluster.manager.view(), cluster.manager.service("seed").id);
    assert!(
        view.tasks_of_service(seed)
            .any(|it| before.task(it.id).is_none() && it.status.state == TaskState::Failed)
    );
}

#[tokio::test]
async fn automatic_rollback_undoes_only_its_release_whatever_else_is_written() {
    for (command, expected) in [
        ("deploy new image=v3", "db:v1 new:v3 other:v1 web:v1"),
        ("deploy other image=v3", "db:v1 other:v3 web:v1"),
        ("deploy db image=v3", "db:v3 other:v1 web:v1"),
        ("update web image=bad parallel=2", "db:v1 other:v1 web:v1"),
        ("update other image=v3", "db:v1 other:v3 web:v1"),
        ("update db image=v3", "db:v3 other:v1 web:v1"),
        ("rm other", "db:v1 web:v1"),
        ("rm db", "other:v1 web:v1"),
    ] {
        let mut cluster = deployed("db image=v1 | other image=v1 | web image=v1").await;
        let id = release_with_rollback(&cluster, "db image=v2 | other image=v1 | web image=bad").await;
        cluster.run(1).await;

        match command.split_once(' ').unwrap() {
            ("deploy", words) => {
                release(&cluster, words).await;
            }
            ("update", words) => cluster.update(words).await,
            (_, name) => cluster.manager.control.remove_service(name).await.unwrap(),
        }
        cluster.run(60).await;

        let view = cluster.manager.view();
        let names = view.services().map(|it| &it.spec.name);
        let mut running: Vec<_> = names.map(|name| format!("{name}:{}", cluster.running(name))).collect();
        running.sort();
        assert_eq!((states(&cluster, [id]), &*running.join(" ")), ([Failed], expected), "{command}");
    }
}

#[tokio::test]
async fn automatic_rollback_also_undoes_a_superseded_release() {
    let mut cluster = deployed("db image=v1 | web image=v1").await;
    let first = release(&cluster, "db image=v2 | web image=unhealthy").await;
    cluster.run(10).await;

    let second = release_with_rollback(&cluster, "db image=v2 | web image=bad").await;
    cluster.run(60).await;

    assert_eq!(states(&cluster, [first, second]), [Superseded, Failed]);
    assert_eq!(["db", "web"].map(|name| cluster.running(name)), ["v1"; 2]);
}

#[tokio::test]
async fn unchanged_release_is_stored_once_after_a_failure() {
    let mut cluster = deployed("web image=v1").await;
    release_with_rollback(&cluster, "web image=bad").await;
    cluster.run(60).await;

    let ids = [release(&cluster, "web image=v1").await, release(&cluster, "web image=v1").await];

    let view = cluster.manager.view();
    assert_eq!(ids.map(|id| view.release(id).map(|it| it.state)), [Some(Succeeded), None]);
}

#[tokio::test]
async fn removal_supersedes_queued_releases_unless_it_stops_a_job() {
    for (removed, outcomes, count) in [
        ("worker", [Succeeded, Superseded], 2),
        ("migrate", [Failed, Succeeded], 3),
        ("migrate web worker", [Superseded, Superseded], 0),
    ] {
        let file = |image: &str| format!("worker | {}", shop(image, image));
        let mut cluster = deployed(&file("v1")).await;
        let ids = [release(&cluster, &file("v2")).await, release(&cluster, &file("v3")).await];
        let user = deployer(&cluster.manager).await;

        for name in removed.split(' ') {
            cluster.run(1).await;
            user.remove_service(name).await.unwrap();
        }
        cluster.run(50).await;

        assert_eq!(
            (states(&cluster, ids), cluster.manager.view().services().count()),
            (outcomes, count),
            "{removed}"
        );
    }
}

#[tokio::test]
async fn nothing_is_updated_or_pruned_after_the_removal_of_its_migration() {
    for services in ["web MIGRATED image=v2", "-web | site MIGRATED"] {
        let mut cluster = deployed(&shop("v1", "v1")).await;
        let id = release(&cluster, &format!("{services} | migrate job image=v2")).await;
        cluster.run(1).await;

        cluster.manager.control.remove_service("migrate").await.unwrap();
        cluster.run(90).await;

        assert_eq!((states(&cluster, [id]), &*cluster.running("web")), ([Failed], "v1"), "{services}");
    }
}

#[tokio::test]
async fn queued_release_does_not_overwrite_a_later_write() {
    for (command, words, outcome, running) in [
        ("update", "api image=v4", Superseded, "v4"),
        ("docker", "api image=v4", Superseded, "v4"),
        ("docker", "api image=v1", Superseded, "v1"),
        ("update", "api image=v1 x2", Succeeded, "v3 v3"),
        ("update", "other image=v4", Succeeded, "v3"),
    ] {
        let mut cluster = deployed("api image=v1 | migrate job image=v1").await;
        release(&cluster, "migrate job image=v2").await;
        let queued = release(&cluster, "api image=v3 | migrate job image=v3").await;
        let mut control = cluster.manager.control.clone();
        if command == "docker" {
            control = StackWrites::new("shop".into()).add(&control, &spec("api stack=shop")).unwrap();
        }

        write(&control, words).await;
        cluster.run(50).await;

        assert_eq!(
            (states(&cluster, [queued]), &*cluster.running("api")),
            ([outcome], running),
            "{command} {words}"
        );
    }
}

#[tokio::test]
async fn running_release_continues_without_a_step_that_would_undo_a_later_write() {
    let mut cluster = deployed(&format!("api image=v1 | {}", shop("v1", "v1"))).await;
    let id = release(&cluster, &format!("-api | {}", shop("v2", "v2"))).await;

    cluster.update("api image=v3").await;
    cluster.run(30).await;

    assert_eq!(states(&cluster, [id]), [Superseded]);
    assert_eq!(["api", "web"].map(|name| cluster.running(name)), ["v3", "v2"]);
}

#[tokio::test]
async fn release_of_a_removed_user_starts_nothing_further_and_is_rolled_back() {
    for (action, api) in [(Pause, "v2"), (Rollback, "v1")] {
        let file = |image: &str| format!("api image={image} | {}", shop(image, image));
        let mut cluster = deployed(&file("v1")).await;
        let request = ReleaseRequest { failure_action: Some(action), ..request(&file("v2")) };
        let id = deployer(&cluster.manager).await.create_release(request).await.unwrap().id;
        cluster.run(1).await;

        cluster.manager.control.remove_user("ci").await.unwrap();
        cluster.run(60).await;

        assert_eq!(states(&cluster, [id]), [Failed]);
        assert_eq!(["api", "web"].map(|name| cluster.running(name)), [api, "v1"]);
    }
}

#[tokio::test]
async fn queued_release_continues_with_the_services_that_a_write_leaves() {
    for (words, outcome, running) in [
        ("other image=v4", Succeeded, ["v3", "v4", "v3"]),
        ("api image=v4", Superseded, ["v4", "v1", "v3"]),
        ("note", Succeeded, ["v3", "v1", "v3"]),
    ] {
        let file =
            |api: &str, image: &str| format!("api image={api} | other image=v1 | {}", shop(image, image));
        let mut cluster = deployed(&file("v1", "v1")).await;
        release(&cluster, &file("v1", "v2")).await;
        let queued = release(&cluster, &file("v3", "v3")).await;

        if words == "note" {
            let api = cluster.manager.service("api");
            let mut labelled = api.spec.clone();
            labelled.labels.insert("example.note".into(), "x".into());
            cluster.manager.control.update_service(api.id, api.meta.version, labelled).await.unwrap();
        } else {
            cluster.update(words).await;
        }
        cluster.run(60).await;

        assert_eq!(states(&cluster, [queued]), [outcome], "{words}");
        assert_eq!(["api", "other", "web"].map(|name| cluster.running(name)), running, "{words}");
        assert_eq!(
            cluster.manager.service("api").spec.labels.contains_key("example.note"),
            words.contains("note")
        );
    }
}

#[tokio::test]
async fn edit_is_merged_into_a_queued_step_unless_that_becomes_invalid() {
    for (words, takeover, outcome, running) in [
        ("api image=v1 cpu=1", None, Succeeded, "v3"),
        ("api image=v1 cpu=1 drover.autoscale=1..4", Some(Takeover::Changed), Superseded, "v1"),
    ] {
        let mut cluster = deployed("api image=v1 cpu=1 | migrate job image=v1").await;
        release(&cluster, "migrate job image=v2").await;
        let id = release(&cluster, "api image=v3 x2 | migrate job image=v3").await;

        cluster.update(words).await;

        let queued = cluster.manager.view().release(id).cloned().unwrap();
        assert_eq!((queued.takeovers.get("api").copied(), &queued.failure), (takeover, &None), "{words}");
        cluster.run(50).await;
        assert_eq!((states(&cluster, [id]), &*cluster.running("api")), ([outcome], running), "{words}");
    }
}

#[tokio::test]
async fn queued_step_reads_an_edit_from_its_service_and_keeps_its_own_spec() {
    let api = |words: &str| format!("api drover.route=http://a.test {words}");
    let mut cluster = deployed(&format!("{} | migrate job image=v1", api("image=v1"))).await;
    release(&cluster, "migrate job image=v2").await;
    let id =
        release(&cluster, &format!("{} | migrate job image=v3", api("image=v3 drover.drain.timeout=7s")))
            .await;
    let specs = |cluster: &PlannedCluster| Vec::from_iter(cluster.manager.view().queued_specs().cloned());
    let submitted = specs(&cluster);

    cluster.update(&api("image=v1 x2 drover.route.allow=::1")).await;

    assert_eq!(specs(&cluster), submitted);
    cluster.run(50).await;
    assert_eq!((states(&cluster, [id]), &*cluster.running("api")), ([Succeeded], "v3 v3"));
    let service = cluster.manager.service("api");
    for name in [label::ROUTE_ALLOW.name, label::DRAIN_TIMEOUT.name] {
        assert!(service.spec.labels.contains_key(name), "{name}");
    }
}

#[tokio::test]
async fn queued_release_keeps_a_label_that_the_rollback_of_its_service_has_undone() {
    let file =
        |api: &str, image: &str| format!("api image={api} on-failure=rollback | migrate job image={image}");
    let mut cluster = deployed(&file("v1", "v1")).await;
    release(&cluster, &file("bad", "v2")).await;
    let id = release(&cluster, &file("v3", "v3")).await;
    let api = cluster.manager.service("api");
    let mut labelled = api.spec.clone();
    labelled.labels.insert("example.note".into(), "x".into());

    cluster.manager.control.update_service(api.id, api.meta.version, labelled).await.unwrap();
    cluster.run(90).await;

    assert_eq!((states(&cluster, [id]), &*cluster.running("api")), ([Succeeded], "v3"));
    assert!(cluster.manager.service("api").spec.labels.contains_key("example.note"));
}

#[tokio::test]
async fn report_of_risks_leaves_a_queued_release_unchanged() {
    let cluster = deployed(&shop("v1", "v1")).await;
    release(&cluster, &shop("v2", "v2")).await;
    let id = release(&cluster, &shop("v3", "v3 x2")).await;
    let before = cluster.manager.view();

    cluster.manager.control.report_risks("web", &[], &[]).await.unwrap();

    assert_eq!(cluster.manager.view().release(id), before.release(id));
}

#[tokio::test]
async fn automatic_rollback_keeps_the_later_edits_of_every_writer() {
    for writer in ["update", "docker", "release"] {
        let mut cluster = deployed("db image=v1 | web image=v1").await;
        let id = release_with_rollback(&cluster, "db image=v2 drover.drain.timeout=7s | web image=bad").await;
        cluster.run(1).await;
        let (mut control, db) = (cluster.manager.control.clone(), cluster.manager.service("db"));
        let mut edited = db.spec.clone();
        edited.labels.insert("example.note".into(), "x".into());
        edited.update = spec("db parallel=2").update;

        if writer == "docker" {
            control = StackWrites::new("shop".into()).add(&control, &edited).unwrap();
        }
        if writer == "release" {
            let steps = vec![model::ReleaseStep::put(edited.clone())];
            control.create_release(ReleaseRequest { steps, ..request("db") }).await.unwrap();
        } else {
            control.update_service(db.id, db.meta.version, edited.clone()).await.unwrap();
        }
        cluster.run(60).await;

        assert_eq!((states(&cluster, [id]), &*cluster.running("db")), ([Failed], "v1"), "{writer}");
        let db = cluster.manager.service("db");
        let labels =
            ["example.note", label::DRAIN_TIMEOUT.name].map(|name| db.spec.labels.contains_key(name));
        assert_eq!((labels, &db.spec.update), ([true, false], &edited.update), "{writer}");
    }
}

#[tokio::test]
async fn automatic_rollback_keeps_an_added_restriction() {
    let web = |words: &str| format!("{words} drover.route=http://a.test");
    let option = "drover.route.allow";
    for (migrate, image) in [("bad restart=none", "v2"), ("v1", "bad")] {
        let mut cluster = deployed(&shop("v1", &web("v1"))).await;

        let id =
            release_with_rollback(&cluster, &shop(migrate, &web(&format!("{image} {option}=::1")))).await;
        cluster.run(60).await;

        let view = cluster.manager.view();
        let failed = view.release(id).unwrap();
        let reason = &failed.failure.as_ref().unwrap().reason;
        assert_eq!(states(&cluster, [id, failed.rollback.unwrap()]), [Failed, Succeeded], "{reason}");
        assert_eq!(cluster.running("web"), "v1");
        assert!(cluster.manager.service("web").spec.labels.contains_key(option), "{reason}");
        assert!(reason.contains("keeps the new restrictions of web"), "{reason}");
    }
}

#[tokio::test]
async fn queued_release_starts_after_a_minute_without_progress() {
    let mut cluster = deployed(&shop("v1", "v1")).await;
    let ids = [release(&cluster, &shop("v2", "unhealthy")).await, release(&cluster, "other").await];

    cluster.run(55).await;
    assert_eq!(states(&cluster, ids), [Running, Queued]);
    cluster.run(40).await;

    assert_eq!(states(&cluster, ids), [Running, Succeeded]);
}

#[tokio::test]
async fn outcome_outlasts_its_stack_for_a_minute() {
    let mut cluster = deployed("web image=v1").await;
    let id = release(&cluster, "web image=v2").await;

    cluster.manager.control.remove_service("web").await.unwrap();
    cluster.run(55).await;
    assert_eq!(states(&cluster, [id]), [Superseded]);
    cluster.run(20).await;

    assert!(cluster.manager.view().release(id).is_none());
}

#[tokio::test]
async fn automatic_rollback_does_not_remove_a_service_if_that_opens_a_path() {
    let web = "web image=v1 drover.route=http://a.test";
    for (option, is_refused) in [(" drover.route.allow=::1", true), ("", false)] {
        let mut cluster = deployed(&format!("{web} | db image=v1")).await;
        let admin = format!("admin image=v1 drover.route=http://a.test/admin{option}");

        let id =
            release_with_rollback(&cluster, &format!("{web} | {admin} | db after=admin image=bad")).await;
        cluster.run(90).await;

        let view = cluster.manager.view();
        let reason = &view.release(id).unwrap().failure.as_ref().unwrap().reason;
        assert_eq!(view.release(id).unwrap().rollback.is_none(), is_refused, "{reason}");
        assert_eq!(view.service_by_name("admin").is_some(), is_refused, "{reason}");
        assert_eq!(reason.contains("removed-restriction: http://a.test/admin"), is_refused, "{reason}");
    }
}

#[tokio::test]
async fn automatic_rollback_drops_neither_an_authentication_service_nor_its_option() {
    let web = "web image=v1 drover.route=http://a.test";
    let login = "shop_login image=v1 drover.route=http://login.test drover.route.port=80";
    let option = "drover.route.forward_auth";
    for (earlier, is_refused) in [(web.to_owned(), true), (format!("{web} | {login}"), false)] {
        let mut cluster = deployed(&format!("{earlier} | db image=v1")).await;

        let failing = format!("{login} | {web} {option}=http://login:80/ | db after=shop_login image=bad");
        let id = release_with_rollback(&cluster, &failing).await;
        cluster.run(90).await;

        let view = cluster.manager.view();
        let reason = &view.release(id).unwrap().failure.as_ref().unwrap().reason;
        assert_eq!(view.release(id).unwrap().rollback.is_none(), is_refused, "{reason}");
        assert_eq!(cluster.running("web"), "v1", "{reason}");
        assert!(view.service_by_name("shop_login").is_some(), "{reason}");
        assert!(cluster.manager.service("web").spec.labels.contains_key(option), "{reason}");
        assert_eq!(reason.contains("loses its option forward_auth"), is_refused, "{reason}");
    }
}

#[tokio::test]
async fn automatic_rollback_keeps_a_narrowed_restriction() {
    let web = "web drover.route=http://a.test drover.route.allow=10.0.0.0";
    for writer in ["release", "update"] {
        let mut cluster = deployed(&format!("{web}/8 image=v1")).await;

        if writer == "release" {
            release_with_rollback(&cluster, &format!("{web}/16 image=bad")).await;
        } else {
            cluster.update(&format!("{web}/16 image=bad on-failure=rollback")).await;
        }
        cluster.run(60).await;

        let service = cluster.manager.service("web");
        let allowed = service.spec.labels.get("drover.route.allow").unwrap();
        assert_eq!((allowed.as_str(), &*cluster.running("web")), ("10.0.0.0/16", "v1"), "{writer}");
    }
}
