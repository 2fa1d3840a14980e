//! What the versions 1.51 to 1.54 of the Engine API add and omit.

use serde_json::{Value, json};

use crate::api::engine_api::{get, request};
use crate::support::{Client, Lab, Service};

#[test]
fn responses_have_the_fields_of_their_version() {
    let lab = Lab::start("versions", 1, 0);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    drover.run("network create --subnet 10.77.0.0/24 near").success();
    drover.run("network create --subnet 10.78.0.0/24 --driver overlay far").success();
    let flags = "--network far --limit-memory 64m --memory-swap 32m --memory-swappiness 7 busybox sleep 1000";
    Service::create(&lab, "m1", "web", flags).wait_until_running(1);
    drover.run("run --detach --name db --network near busybox sleep 1000").success();

    fields_are_added(&lab);
    fields_are_omitted(&lab);
    short_id_is_an_alias_for_older_clients(&lab);
    events_have_the_accepted_type(&lab);
    swap_of_a_service_takes_effect(drover);
    update_of_docker_29_is_accepted(&lab);
}

/// Returns a field in the version before `1.minor` and in that one, and checks requests without a version.
fn change_in(lab: &Lab, minor: u8, path: &str, pointer: &str) -> [Option<Value>; 2] {
    let read = |prefix: &str| get(lab, &format!("{prefix}{path}")).pointer(pointer).cloned();
    let [before, after] = [minor - 1, minor].map(|minor| read(&format!("/v1.{minor}")));
    assert_eq!([&read(""), &read("/v1.54")], [&before, &after], "{path} {pointer}");
    [before, after]
}

fn fields_are_added(lab: &Lab) {
    let addresses = |used: u32| json!({"IPsInUse": used, "DynamicIPsAvailable": 256 - used});
    for (path, pointer, expected) in [
        ("/containers/json", "/0/Health/Status", json!("none")),
        ("/containers/db/stats?stream=0&one-shot=1", "/os_type", json!("linux")),
        ("/networks/near", "/Status/IPAM/Subnets", json!({"10.77.0.0/24": addresses(4)})),
        ("/networks/far", "/Status/IPAM/Subnets", json!({"10.78.0.0/24": addresses(5)})),
        ("/system/df", "/ImageUsage/ActiveCount", json!(1)),
        ("/system/df?verbose=1", "/ContainerUsage/Items/1/State", json!("running")),
    ] {
        assert_eq!(change_in(lab, 52, path, pointer), [None, Some(expected)], "{path}");
    }
    let containers = change_in(lab, 51, "/images/json?filter=busybox", "/0/Containers");
    assert_eq!(containers, [Some(json!(-1)), Some(json!(2))]);
    assert_eq!(get(lab, "/v1.54/images/json?identity=1")[0]["Manifests"][0]["Kind"], "image");
}

fn short_id_is_an_alias_for_older_clients(lab: &Lab) {
    let [before, after] = [44, 45].map(|minor| get(lab, &format!("/v1.{minor}/containers/db/json")));
    let aliases = |container: &Value| container["NetworkSettings"]["Networks"]["near"]["Aliases"].clone();

    assert_eq!(aliases(&before), json!([before["Config"]["Hostname"]]));
    assert_eq!(aliases(&after), Value::Null);
}

fn fields_are_omitted(lab: &Lab) {
    for (minor, path, pointer) in [
        (52, "/containers/db/json", "/NetworkSettings/IPAddress"),
        (52, "/containers/db/json", "/Config/OnBuild"),
        (52, "/images/busybox/json", "/Parent"),
        (52, "/images/busybox/json", "/Config/Entrypoint"),
        (52, "/system/df?verbose=1", "/LayersSize"),
        (53, "/system/df", "/LayersSize"),
    ] {
        assert!(matches!(change_in(lab, minor, path, pointer), [Some(_), None]), "{path} {pointer}");
    }
}

fn events_have_the_accepted_type(lab: &Lab) {
    let [before, after] = ["1.51", "1.52"].map(|version| {
        let curl = format!(
            "curl -sSi -H 'Accept: application/json-seq' --unix-socket {}",
            lab.socket("m1").display()
        );
        lab.sh("m1", &format!("{curl} \"localhost/v{version}/events?since=1&until=$(date +%s.%N)\""))
            .success()
    });

    assert!(before.contains("application/json\r\n") && before.contains("\n{\"status\":"), "{before}");
    assert!(after.contains("application/json-seq") && !after.contains("\"status\":"), "{after}");
    assert!(after.contains("}\n\u{1e}{") && !after.contains("\n{"), "{after}");
}

fn swap_of_a_service_takes_effect(client: Client<'_>) {
    let shown = client.run(
        "container inspect --format '{{.HostConfig.MemorySwap}} {{.HostConfig.MemorySwappiness}}' web.1",
    );
    let script = "cd /sys/fs/cgroup; cat memory.swap.max || cat memory/memory.memsw.limit_in_bytes memory/memory.swappiness";
    let limits = client.run(&format!("exec web.1 sh -c '{script}'")).success();

    assert_eq!(shown.success(), "100663296 7");
    assert!(["33554432", "100663296\n7"].contains(&limits.as_str()), "{limits}");
}

fn update_of_docker_29_is_accepted(lab: &Lab) {
    let service = get(lab, "/services/web");
    let path = format!("/v1.54/services/web/update?rollback=none&version={}", service["Version"]["Index"]);

    assert_eq!(request(lab, "POST", &path, &service["Spec"]).0, 200);

    lab.drover("m1", "service create -d --name unpinned --replicas 0 --no-resolve-image drover/whoami")
        .success();
    let service = get(lab, "/services/unpinned");
    let path =
        format!("/v1.54/services/unpinned/update?rollback=none&version={}", service["Version"]["Index"]);
    let response = String::from_utf8(request(lab, "POST", &path, &service["Spec"]).1).unwrap();
    assert!(response.contains("has no digest"), "{response}");
    lab.drover("m1", "service rm unpinned").success();
}
