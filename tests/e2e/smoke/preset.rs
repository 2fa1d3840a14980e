//! The production preset, selected for a cluster that already runs a service.

use crate::support::{Lab, Service, eventually, fetch_from_replicas};

#[test]
fn running_cluster_gets_the_preset_and_keeps_its_settings_and_containers() {
    let lab = Lab::start("preset", 1, 1);
    lab.drover("m1", "swarm update --check-requests=false").success();
    lab.drover("m1", "network create --driver overlay --subnet 10.254.1.0/24 taken").success();
    Service::create(&lab, "m1", "web", "--replicas 2 --publish 8080:8080 drover/whoami")
        .wait_until_running(2);
    let containers = lab.all_containers();
    let settings = || lab.drover("m1", "swarm settings --format {{.Name}}={{.Value}}");

    lab.drover("m1", "swarm update --production").prints(&["Traffic between nodes is encrypted."]);

    let stored = settings().prints(&["RefuseRisks=true", "CheckRequests=false", "ProxySubnet=10.253.0.0/16"]);
    eventually("both replicas answer", || fetch_from_replicas(lab.address("w1"), 8080, 2));
    assert_eq!(lab.all_containers(), containers);

    lab.drover("m1", "swarm update --production").success();

    assert_eq!(settings().success(), stored);
}
