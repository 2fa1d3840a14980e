//! The identity of volumes, and the copy that an export or an import acts on.

use engine_json::container::Volume;
use http::Request;
use model::{
    BoundCopy, CopyState, NodeId, NodeVolume, Standby, StandbyCopy, StandbyId, VolumeBinding, VolumeId,
};
use serde_json::{Value, json};
use store::Change;

use crate::support::Host;

const ID: VolumeId = VolumeId::from_bits(1);

/// Lets a node report the volume `data` with an id.
async fn report(host: &Host, node: NodeId, id: VolumeId) {
    let mut node = (**host.cluster().view().node(node).unwrap()).clone();
    let mut description = node.description.as_deref().unwrap().clone();
    description.volumes.volumes = vec![NodeVolume { id: Some(id), ..NodeVolume::named("data") }];
    node.description = Some(description.into());
    host.cluster().put(vec![Change::Put(node.into())]).await;
}

async fn bind(host: &Host, node: NodeId) {
    let mut binding = VolumeBinding::new("data");
    binding.copies.insert(node, BoundCopy { state: CopyState::Created(Some(ID)), ..BoundCopy::default() });
    host.cluster().put(vec![Change::Put(binding.into())]).await;
}

async fn import_warnings(host: &Host, query: &str) -> Value {
    let request = Request::post(format!("/drover/volumes/data/import?{query}"));
    host.send(request, "tar").await.json()["Warnings"].clone()
}

#[tokio::test]
async fn copy_is_described_imported_and_removed_by_its_id() {
    let host = Host::manager().await;
    host.engine.has_volume(Volume { name: "data".into(), ..Volume::default() });
    let remove =
        async |query: &str| host.send(Request::delete(format!("/drover/volumes/data?{query}")), "").await;
    let import =
        async |query: &str| host.send(Request::post(format!("/drover/volumes/new/import?{query}")), "").await;

    let state = host.get("/drover/volumes/data/state").await.json();
    let imported = import(&format!("id={ID}&labels=%7B%22a%22:%22b%22%7D")).await.json();
    let removed = remove(&format!("id={ID}&generation=7")).await;

    assert_eq!(state, json!({"ID": "0".repeat(25), "Generation": "7"}));
    assert_eq!((&imported["ID"], removed.status), (&json!(ID.to_string()), 204));
    for refused in [remove("").await, remove("id=x").await, import("id=").await, import("labels=1").await] {
        assert_eq!(refused.status, 400);
    }
    let calls = ["import into new here 0 onto EmptyOnly a=b", "remove volume data if 1 Some(\"7\")"];
    assert_eq!(host.engine.calls(), calls);
}

#[tokio::test]
async fn manager_without_the_volume_exports_the_only_or_the_bound_copy() {
    let host = Host::manager().await;
    let other = host.cluster().has_node("w1").await;
    let export = async || host.get("/drover/volumes/data/export?locate=1").await;
    assert_eq!(export().await.status, 404);

    report(&host, host.cluster().node, VolumeId::from_bits(2)).await;
    report(&host, other, ID).await;
    assert_eq!(export().await.status, 200);
    bind(&host, other).await;
    assert_eq!(export().await.status, 200);
    report(&host, other, VolumeId::from_bits(3)).await;
    let (status, message) = export().await.error();

    assert_eq!(host.engine.calls(), [(); 2].map(|()| format!("export data of {other}, called w1")));
    assert!(status == 409 && message.contains("is missing: choose one of the nodes w1"), "{message}");
    assert_eq!(host.get("/drover/volumes/data/export").await.status, 404);
}

#[tokio::test]
async fn export_and_import_of_an_unbound_copy_warn() {
    let host = Host::manager().await;
    let other = host.cluster().has_node("w1").await;
    host.engine.has_volume(Volume { name: "data".into(), ..Volume::default() });
    report(&host, host.cluster().node, VolumeId::from_bits(2)).await;
    report(&host, other, ID).await;
    assert_eq!(import_warnings(&host, "").await, json!([]));
    bind(&host, other).await;

    let export = host.get("/drover/volumes/data/export?locate=1").await;

    assert!(export.header("drover-warning").contains("on node m1, but replicas use the copy on w1"));
    let warning =
        "replicas keep using the copy of volume data on w1; `drover volume bind data m1` changes that";
    assert_eq!(import_warnings(&host, "").await, json!([warning]));
    assert_eq!(import_warnings(&host, "node=w1").await, json!([]));
    report(&host, other, VolumeId::from_bits(3)).await;
    let warning =
        "replicas keep waiting for the lost copy of volume data; `drover volume bind data w1` changes that";
    assert_eq!(import_warnings(&host, "node=w1").await, json!([warning]));
}

#[tokio::test]
async fn only_the_bound_copy_is_listed_with_its_standby() {
    let host = Host::manager().await;
    let (source, node) = (host.cluster().node, host.cluster().has_node("w2").await);
    report(&host, source, ID).await;
    report(&host, node, ID).await;
    bind(&host, source).await;
    let standby = Standby {
        id: StandbyId::from_bits(1),
        meta: model::Meta::default(),
        source,
        node,
        volumes: [("data".to_owned(), StandbyCopy { source_id: ID, id: VolumeId::from_bits(2) })].into(),
        completed_at: None,
        is_diverged: false,
        failure: None,
    };
    host.cluster().put(vec![Change::Put(standby.into())]).await;

    let list = host.get("/drover/volumes").await.json();

    let standby_on = |node: NodeId| {
        list["Volumes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|copy| copy["NodeID"] == node.to_string().as_str())
            .unwrap()["Standby"]
            .clone()
    };
    assert_eq!(standby_on(source), json!({"Node": "w2", "State": "copying"}));
    assert_eq!(standby_on(node), Value::Null);
}
