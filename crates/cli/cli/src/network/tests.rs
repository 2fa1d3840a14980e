//! Requests and output of the commands; the output is that of the docker CLI 28.2.2.

use serde_json::{Value, json};

use crate::fake::{responses, run, run_words};

#[tokio::test]
async fn network_create_request_matches_docker() {
    let fake_responses =
        || responses([("POST /networks/create", json!({"Id": "abc", "Warning": "careful"}))]);

    let full = run(
        "network create -d overlay --attachable --internal --subnet 10.9.0.0/24,10.8.0.0/24 --gateway 10.9.0.1 \
         --ip-range 10.9.0.128/25 --aux-address printer=10.9.0.7 --opt a=b -o c --label l=m --ipam-opt i=j --scope swarm \
         --ipv6=false back",
        fake_responses(),
    )
    .await;
    let plain = run("network create mine", fake_responses()).await;
    let wrong = run("network create --gateway 10.9.0.1 back", fake_responses()).await;

    assert_eq!((full.out.as_str(), full.err.as_str()), ("abc\n", "careful\n"));
    assert_eq!(
        full.requests[0].1,
        json!({"Name": "back", "Driver": "overlay", "Scope": "swarm", "EnableIPv6": false,
            "IPAM": {"Driver": "default", "Options": {"i": "j"}, "Config": [
                {"Subnet": "10.9.0.0/24", "IPRange": "10.9.0.128/25", "Gateway": "10.9.0.1",
                    "AuxiliaryAddresses": {"printer": "10.9.0.7"}},
                {"Subnet": "10.8.0.0/24"}]},
            "Internal": true, "Attachable": true, "Ingress": false, "ConfigOnly": false, "ConfigFrom": null,
            "Options": {"a": "b", "c": ""}, "Labels": {"l": "m"}})
    );
    assert_eq!(plain.requests[0].1["Driver"], "bridge");
    assert_eq!(plain.requests[0].1["IPAM"], json!({"Driver": "default", "Options": {}, "Config": []}));
    assert_eq!((wrong.code, wrong.requests.len()), (1, 0));
    assert_eq!(wrong.err, "every ip-range or gateway must have a corresponding subnet\n");
}

fn list() -> Value {
    let network = |id: &str, name: &str, driver: &str, scope: &str| {
        json!({"Id": id, "Name": name, "Driver": driver, "Scope": scope, "EnableIPv4": true,
            "Created": "2024-01-02T03:04:05.000000006Z", "Labels": {"a": "b"}})
    };
    json!([
        network("n2bbbbbbbbbbbbbbbbbbbbbbb", "web10", "overlay", "swarm"),
        network("n1aaaaaaaaaaaaaaaaaaaaaaa", "web2", "overlay", "swarm"),
        network("b21d9e0000000000", "bridge", "bridge", "local")
    ])
}

#[tokio::test]
async fn networks_are_listed_by_name() {
    let fake_responses = || responses([("GET /networks", list())]);

    let table = run("network ls -f scope=swarm", fake_responses()).await;
    let quiet = run("network ls -q", fake_responses()).await;
    let untruncated = run("network list -q --no-trunc", fake_responses()).await;
    let json = run("network ls --format json", fake_responses()).await;
    let custom_format =
        run_words(&["network", "ls", "--format", "{{.Name}} {{.Label \"a\"}}"], fake_responses()).await;

    assert_eq!(
        table.out,
        "\
NETWORK ID     NAME      DRIVER    SCOPE
b21d9e000000   bridge    bridge    local
n1aaaaaaaaaa   web2      overlay   swarm
n2bbbbbbbbbb   web10     overlay   swarm
"
    );
    assert_eq!(table.requests[0].0, "GET /networks?filters=%7B%22scope%22%3A%7B%22swarm%22%3Atrue%7D%7D");
    assert_eq!(quiet.out, "b21d9e000000\nn1aaaaaaaaaa\nn2bbbbbbbbbb\n");
    assert_eq!(untruncated.out.lines().nth(1), Some("n1aaaaaaaaaaaaaaaaaaaaaaa"));
    assert_eq!(
        json.out.lines().next(),
        Some(
            r#"{"CreatedAt":"2024-01-02 03:04:05.000000006 +0000 UTC","Driver":"bridge","ID":"b21d9e000000","IPv4":"true","IPv6":"false","Internal":"false","Labels":"a=b","Name":"bridge","Scope":"local"}"#
        )
    );
    assert_eq!(custom_format.out, "bridge b\nweb2 b\nweb10 b\n");
}

#[tokio::test]
async fn network_inspect_shows_all_details() {
    let fake_responses =
        responses([("GET /networks/back", json!({"Name": "back", "Services": {"web": {}}}))]);

    let output = run("network inspect -v -f {{.Name}} back nope", fake_responses).await;

    assert_eq!((output.code, output.out.as_str()), (1, "back\n"));
    assert_eq!(output.requests[0].0, "GET /networks/back?verbose=true");
    assert!(output.err.contains("not found"), "{}", output.err);
}

#[tokio::test]
async fn network_rm_prompts_only_for_the_ingress_network() {
    let network = |is_ingress: bool| json!({"Name": "x", "Ingress": is_ingress});
    let fake_responses = || {
        responses([
            ("GET /networks/one", network(false)),
            ("GET /networks/mesh", network(true)),
            ("DELETE /networks/one", json!(null)),
            ("DELETE /networks/mesh", json!(null)),
        ])
    };

    let removed = run("network rm one mesh", fake_responses()).await;
    let missing = run("network rm nope one", fake_responses()).await;
    let forced = run("network rm -f nope one", fake_responses()).await;

    assert!(removed.out.starts_with("one\nWARNING! mesh carries published ports"), "{}", removed.out);
    assert!(!removed.requests.iter().any(|request| request.0 == "DELETE /networks/mesh"));
    assert_eq!((missing.code, missing.out.as_str()), (1, "one\n"));
    assert_eq!((forced.code, forced.out.as_str(), forced.err.as_str()), (0, "one\n", ""));
}

#[tokio::test]
async fn unused_networks_are_pruned() {
    let pruned = json!({"NetworksDeleted": ["one", "two"]});

    let forced =
        run("network prune -f --filter until=24h", responses([("POST /networks/prune", pruned)])).await;
    let unconfirmed = run("network prune", responses([])).await;

    assert_eq!(forced.out, "Deleted Networks:\none\ntwo\n\n");
    assert_eq!(
        forced.requests[0].0,
        "POST /networks/prune?filters=%7B%22until%22%3A%7B%2224h%22%3Atrue%7D%7D"
    );
    assert!(
        unconfirmed.out.starts_with("WARNING! This will remove all custom networks"),
        "{}",
        unconfirmed.out
    );
    assert!(unconfirmed.requests.is_empty());
}

#[tokio::test]
async fn containers_are_connected_and_disconnected() {
    let fake_responses = || {
        responses([
            ("POST /networks/mine/connect", json!(null)),
            ("POST /networks/mine/disconnect", json!(null)),
        ])
    };

    let connected =
        run("network connect --alias a,b --ip 10.9.0.9 --driver-opt x=y mine box", fake_responses()).await;
    let disconnected = run("network disconnect -f mine box", fake_responses()).await;

    assert_eq!((connected.code, connected.out.as_str()), (0, ""));
    let body = &connected.requests[0].1;
    assert_eq!((&body["Container"], &body["EndpointConfig"]["Aliases"]), (&json!("box"), &json!(["a", "b"])));
    assert_eq!(body["EndpointConfig"]["IPAMConfig"], json!({"IPv4Address": "10.9.0.9"}));
    assert_eq!(body["EndpointConfig"]["DriverOpts"], json!({"x": "y"}));
    assert_eq!(disconnected.requests[0].1, json!({"Container": "box", "Force": true}));
}

#[tokio::test]
async fn doctor_reports_differences_and_repairs() {
    let part = |kind: &str, id: &str, differences: Value, last: Value| {
        json!({"Kind": kind, "ID": id, "Differences": differences, "Repairs": last.as_array().unwrap().len(),
            "Failures": 0, "LastAt": "2024-01-02T03:04:05Z", "Last": last})
    };
    let report = json!([{"Node": "n1", "Revision": 7, "Parts": [
        part("host", "", json!([]), json!(["the nftables table drover is missing"])),
        part("network", "n1aaaaaaaaaaaaaaaaaaaaaaa", json!(["the bridge br0 is down and shall be up"]), json!([])),
        part("container", "c1", json!([]), json!([])),
    ]}, {"Node": "n2", "Error": "the node is not connected to any manager"}]);
    let fake_responses =
        || responses([("GET /drover/networks/report", report.clone()), ("GET /networks", list())]);

    let table = run("network doctor", fake_responses()).await;
    let all = run_words(
        &["network", "doctor", "-a", "--format", "{{.Kind}} {{.Name}} {{.State}}"],
        fake_responses(),
    )
    .await;

    let lines: Vec<&str> = table.out.lines().collect();
    assert!(
        lines[0].starts_with("NODE") && lines[1].contains("host") && lines[1].contains(" ok "),
        "{lines:?}"
    );
    assert!(
        lines[2].contains("web2") && lines[2].contains(" 7 ") && lines[2].contains("differs"),
        "{lines:?}"
    );
    assert!(lines[3].starts_with("n2") && lines[3].contains("unknown"), "{lines:?}");
    assert_eq!(
        lines[4..],
        [
            "n1: host: repaired last: the nftables table drover is missing",
            "n1: network web2: the bridge br0 is down and shall be up",
            "n2: the node is not connected to any manager"
        ]
    );
    assert_eq!(all.out, "host  ok\nnetwork web2 differs\ncontainer c1 ok\nhost  unknown\n");
}

#[tokio::test]
async fn doctor_prints_a_common_difference_once_and_numbers_as_numbers() {
    let report =
        |node| json!({"Node": node, "Revision": 7, "Parts": [{"Kind": "host", "Differences": ["wrong"]}]});
    let fake_responses = || {
        responses([("GET /drover/networks/report", json!(["a", "b"].map(report))), ("GET /networks", list())])
    };

    let table = run("network doctor", fake_responses()).await;
    let json = run("network doctor --exit-code --format json", fake_responses()).await;

    assert_eq!(table.out.lines().skip(3).collect::<Vec<_>>(), ["a: host, b: host: wrong"]);
    assert!(json.out.contains(r#""Revision":7"#), "{}", json.out);
    assert_eq!((table.code, json.code), (0, 1));
}

#[tokio::test]
async fn doctor_does_not_take_unknown_problems_for_none() {
    let without_problems = responses([("GET /drover/networks/report", json!([])), ("GET /networks", list())]);

    let output = run("network doctor --exit-code", without_problems).await;

    assert!(output.code == 1 && output.err.contains("incomplete"), "{}", output.err);
}
