use model::{Mode, OverlapPolicy, ServiceSpec};
use safety::RiskFacts;
use store::Change;

use crate::planned_cluster::PlannedCluster;
use crate::support::{Cluster, spec};

fn cronjob(words: &str, options: &[(&str, &str)]) -> ServiceSpec {
    let mut spec = spec(words);
    for (name, text) in [("enable", "true"), ("schedule", "0 3 * * *")].iter().chain(options) {
        spec.labels.insert(format!("swarm.cronjob.{name}"), (*text).to_owned());
    }
    spec
}

async fn set_cronjob_labels(cluster: &Cluster, value: &str) {
    let mut settings = model::Cluster::clone(cluster.view().cluster().unwrap());
    settings.spec.labels.insert(label::CRONJOB_LABELS.name.into(), value.into());
    cluster.put(vec![Change::Put(settings.into())]).await;
}

/// Creates or updates a service, and returns the stored spec with the warnings.
async fn put(cluster: &Cluster, spec: ServiceSpec) -> (ServiceSpec, String) {
    let (view, name) = (cluster.view(), spec.name.clone());
    let warnings =
        [control::spec_warnings(&view, &spec), safety::risk_warnings(&view, &spec, &RiskFacts::default())]
            .concat()
            .join("\n");
    match view.service_by_name(&name) {
        Some(service) => cluster.control.update_service(service.id, service.meta.version, spec).await,
        None => cluster.control.create_service(spec).await.map(drop),
    }
    .unwrap();
    (cluster.service(&name).spec, warnings)
}

#[tokio::test]
async fn invalid_schedules_are_refused_with_the_cause() {
    let cluster = Cluster::new().await;
    set_cronjob_labels(&cluster, "true").await;
    let daily = |words: &str| spec(&format!("a drover.schedule=@daily {words}"));

    for (spec, expected) in [
        (daily("x1"), "replicated-job or global-job"),
        (daily("job=1/0"), "--schedule-paused"),
        (daily("job=1/1 drover.schedule.timezone=Berlin"), "drover.schedule.timezone"),
        (daily("job=1/1 drover.schedule.deadline=0s"), "1s to 8760h"),
        (daily("job=1/1 drover.schedule.timeout=8761h"), "1s to 8760h"),
        (spec("a job=1/1 drover.schedule.timeout=1h"), "without a schedule"),
        (cronjob("a drover.schedule.timeout=1h", &[("schedule", "0 25 * * *")]), "hour"),
        (cronjob("a", &[("enable", "maybe")]), "swarm.cronjob.enable: use true or false"),
        (cronjob("a", &[("replicas", "0")]), "1 or more"),
    ] {
        let error = cluster.control.create_service(spec).await.unwrap_err();

        assert!(error.message.contains(expected), "{expected}: {error}");
    }
}

#[tokio::test]
async fn labels_of_swarm_cronjob_keep_their_meaning() {
    let cluster = Cluster::new().await;
    set_cronjob_labels(&cluster, "true").await;
    let options =
        [("schedule", "CRON_TZ=Asia/Tokyo 0/30 * * * * *"), ("replicas", "3"), ("query-registry", "1")];

    let (replicated, warnings) = put(&cluster, cronjob("a x0", &options)).await;
    let (global, no_warnings) = put(&cluster, cronjob("b global", &[("skip-running", "true")])).await;
    let (disabled, _) = put(&cluster, cronjob("c x2", &[("enable", "false")])).await;

    let schedule = replicated.schedule().unwrap();
    assert_eq!(
        (schedule.times.zone().to_string(), schedule.overlap),
        ("Asia/Tokyo".into(), OverlapPolicy::Replace)
    );
    assert_eq!(replicated.mode, Mode::ReplicatedJob { max_concurrent: 3, total_completions: 3 });
    assert!(
        warnings.contains("query-registry\" has no effect") && no_warnings.is_empty(),
        "{warnings}{no_warnings}"
    );
    assert_eq!((global.schedule().unwrap().overlap, global.mode), (OverlapPolicy::Skip, Mode::GlobalJob));
    assert_eq!(disabled.replicas(), Some(2));
}

#[tokio::test]
async fn cluster_setting_changes_the_mode_of_no_existing_service() {
    let cluster = Cluster::new().await;
    let (early, warnings) = put(&cluster, cronjob("early x0", &[])).await;
    assert!(early.schedule().is_none() && warnings.contains("--cronjob-labels"), "{warnings}");

    set_cronjob_labels(&cluster, "true").await;
    let (early, warnings) = put(&cluster, early).await;
    assert!(early.schedule().is_none() && warnings.contains("cannot become a job"), "{warnings}");
    put(&cluster, cronjob("late x0", &[])).await;

    set_cronjob_labels(&cluster, "false").await;
    let (late, _) = put(&cluster, cronjob("late x0", &[("enable", "false")])).await;
    assert!(late.schedule().unwrap().is_paused);
}

#[tokio::test]
async fn removal_of_a_schedule_is_warned_about() {
    let cluster = Cluster::new().await;
    put(&cluster, spec("a job=1/1 drover.schedule=@daily")).await;

    assert!(put(&cluster, spec("a job=1/1")).await.1.contains("runs now"));
}

#[tokio::test]
async fn own_setting_overrides_only_its_counterpart_of_swarm_cronjob() {
    let cluster = Cluster::new().await;
    set_cronjob_labels(&cluster, "true").await;
    let options = [("enable", "false"), ("schedule", "CRON_TZ=Asia/Tokyo 0 3 * * *")];
    put(&cluster, cronjob("a x0", &options)).await;

    let (moved, _) = put(&cluster, cronjob("a job=1/1 drover.schedule=@daily", &options)).await;
    let (resumed, warnings) = put(&cluster, cronjob("a x0 drover.schedule.paused=false", &options)).await;

    let schedule = moved.schedule().unwrap();
    assert_eq!(format!("{} {}", schedule.times.expression(), schedule.times.zone()), "@daily Asia/Tokyo");
    assert_eq!((schedule.is_paused, schedule.overlap), (true, OverlapPolicy::Replace));
    assert!(!resumed.schedule().unwrap().is_paused && warnings.contains("takes precedence"), "{warnings}");
}

#[tokio::test]
async fn step_that_exceeds_its_field_is_warned_about() {
    let cluster = Cluster::new().await;
    for (text, is_oversized) in [("*/90 * * * *", true), ("0 0 */36 * * *", true), ("*/60 */24 * * *", false)]
    {
        let mut job = spec("a job=1/1");
        job.labels.insert(label::SCHEDULE.name.into(), text.into());

        assert_eq!(put(&cluster, job).await.1.contains("@every"), is_oversized, "{text}");
    }
}

#[tokio::test]
async fn pause_applies_during_a_pending_update_and_other_edits_are_warned_about() {
    let job = |words: &str| format!("a job drover.schedule=@daily after=db {words}");
    let cluster = PlannedCluster::with(&["db image=v1", &job("image=v1")]).await;
    cluster.deploy(&["db image=bad", &job("image=v2")]).await;
    let before = cluster.manager.service("a");

    for (words, is_warned) in [("", false), ("drover.schedule.timeout=1h", true)] {
        cluster.update(&job(&format!("image=v2 drover.schedule.paused=true {words}"))).await;

        let after = cluster.manager.service("a");
        assert!(after.spec.labels.contains_key(label::SCHEDULE_PAUSED.name));
        assert_eq!(
            control::waiting_edit_warning(&cluster.manager.control, &before, &after).is_some(),
            is_warned
        );
        assert_eq!(control::waiting_edit_warning(&cluster.deployment(), &before, &after), None);
    }
}

#[tokio::test]
async fn run_as_a_side_effect_gets_a_note() {
    let cluster = Cluster::new().await;
    let mut paused = spec("a job=1/1 drover.schedule=@daily drover.schedule.paused=true");
    paused.labels.insert(label::PAUSE_ORIGIN.into(), "schedule-paused".into());
    put(&cluster, paused).await;
    put(&cluster, spec("b job=1/1 drover.schedule=@daily drover.schedule.paused=true")).await;
    let update = RiskFacts::default();
    let rollback = RiskFacts { is_rollback: true, ..RiskFacts::default() };
    let docker = RiskFacts { is_docker_deployment: true, ..RiskFacts::default() };

    for (words, facts, has_note) in [
        ("a job=1/1", &update, true),
        ("a job=1/1 drover.schedule=@daily", &update, false),
        ("a job=1/1 drover.schedule=@daily", &rollback, true),
        ("a job=1/1 drover.schedule=@daily", &docker, true),
        ("a job=1/1 drover.schedule=@daily drover.schedule.paused=false", &docker, false),
        ("a job=1/1 drover.schedule=@hourly drover.schedule.paused=true", &rollback, false),
        ("b job=1/1 drover.schedule=@daily", &docker, false),
    ] {
        let found = safety::notes(&cluster.view(), &spec(words), facts);

        let is_found = found.iter().any(|it| it.is_new && it.finding.risk == model::Risk::UnplannedRun);
        assert_eq!(is_found, has_note, "{words}: {facts:?}");
    }
}
