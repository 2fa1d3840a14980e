//! Routes in Traefik's labels that the previous release serves without strict mode.

use super::PreviousRelease;
use crate::operate::upgrade::{hosts_running, start_lab, upgrade};
use crate::support::{Client, drover};

#[test]
fn upgrade_is_refused_while_it_would_change_a_route_of_traefik() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-traefik", 1, 0, &release.binary);
    let client = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    client.run("swarm update --traefik-labels --traefik-strict=false --acme-directory none").success();
    let labels = "--label traefik.enable=true --label 'traefik.http.routers.web.rule=Host(`a.test`)'";
    client.run(&format!("service create --detach --name web {labels} drover/whoami")).success();

    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss")
        .fails_with(&["service web would lose the route http://a.test", "--traefik-strict"]);
    assert_eq!(hosts_running(&lab, &release.binary), ["m1"]);

    // With its entry point, the route means the same in strict mode.
    client.run("service update --detach --label-add traefik.http.routers.web.entrypoints=web web").success();
    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss").success();

    assert_eq!(hosts_running(&lab, &drover()), ["m1"]);
    assert_eq!(lab.drover("m1", "route ls --quiet").success().trim(), "http://a.test");
}
