//! Acceptance, refusal and records of risks.

use control::RiskFacts;
use model::{Risk, ServiceSpec, SpecVersion};
use store::Change;

use crate::service_volumes::update;
use crate::support::{Cluster, spec};

fn open(cluster: &Cluster) -> Vec<Risk> {
    let found = control::risks(&cluster.view(), &cluster.service("db").spec, &RiskFacts::default());
    found.into_iter().map(|open| open.finding.risk).collect()
}

fn accepting(mut spec: ServiceSpec, risk: Risk) -> ServiceSpec {
    spec.labels.edit(|labels| risk.accept_in(labels));
    spec
}

#[tokio::test]
async fn risk_of_a_change_stays_until_it_is_accepted_or_edited() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db volume=typo stack=shop")).await.unwrap();
    cluster.propose_notation("node a volume=typo volume=data").await;

    update(&cluster, spec("db volume=typo stack=shop image=other")).await.unwrap();
    assert_eq!(open(&cluster), [Risk::MissingVolume]);

    update(&cluster, spec("db volume=data stack=shop")).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[tokio::test]
async fn acceptance_runs_no_task_and_survives_an_update_without_it() {
    let cluster = Cluster::new().await;
    let mode = model::Mode::ReplicatedJob { max_concurrent: 1, total_completions: 1 };
    let job = ServiceSpec { mode, update: None, ..spec("db volume=typo stack=shop") };
    cluster.control.create_service(job.clone()).await.unwrap();

    update(&cluster, accepting(job.clone(), Risk::MissingVolume)).await.unwrap();
    assert_eq!(cluster.service("db").spec_version, SpecVersion(1));

    update(&cluster, job).await.unwrap();
    assert!(open(&cluster).is_empty());
}

#[tokio::test]
async fn cluster_refuses_only_new_risks_that_are_not_accepted() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("db volume=data order=start-first")).await.unwrap();
    let mut settings = model::Cluster::clone(cluster.view().cluster().unwrap());
    settings.spec.labels.insert(label::REFUSE_RISKS.name.into(), "true".into());
    cluster.put(vec![Change::Put(settings.into())]).await;
    let new = spec("cache volume=cache order=start-first");

    let refused = cluster.control.create_service(new.clone()).await.unwrap_err();

    assert!(refused.message.contains("risk two-writers"), "{refused}");
    cluster.control.create_service(accepting(new, Risk::TwoWriters)).await.unwrap();
    update(&cluster, spec("db volume=data order=start-first image=fixed")).await.unwrap();
}
