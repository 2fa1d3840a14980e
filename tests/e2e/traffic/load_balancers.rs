//! Routes behind a load balancer, with option sets, shared middlewares and the access log. The manager acts as the load
//! balancer of the worker.

use serde_json::Value;

use crate::support::{Lab, eventually, eventually_prints};

const CLIENT: &str = "-H X-Forwarded-Proto:https -H X-Forwarded-For:192.0.2.7";

fn wait_for(lab: &Lab, args: &str, expected: &str) {
    let line = format!("curl -sSik --noproxy '*' --max-time 30 --connect-to ::{}: {args}", lab.address("w1"));
    eventually_prints(&[expected], || lab.sh("m1", &line));
}

#[test]
fn shared_options_apply_to_the_client_that_a_trusted_proxy_names() {
    let lab = Lab::start("proxies", 1, 1);
    let run = |args: &str| lab.drover("m1", args);
    run(&format!(
        "swarm update --acme-directory none --traefik-labels --trusted-proxies {}",
        lab.address("m1")
    ))
    .success();
    let admin = ["=https://shop.test/admin", ".port=8080", ".use=office", ".access_log=true"];
    let admin = admin.map(|label| format!("--label drover.routes.admin{label}")).join(" ");
    let request = format!("{CLIENT} http://shop.test/admin?token=secret");

    let created = run(&format!(
        "service create --detach --name web --route https://shop.test --label drover.route.port=8080 {admin} drover/whoami"
    ));

    assert!(created.stderr.contains("option set office does not exist"), "{}", created.stderr);
    wait_for(&lab, &format!("{CLIENT} http://shop.test/"), "x-real-ip: 192.0.2.7");
    wait_for(&lab, "--haproxy-protocol https://shop.test/", "service: web");
    wait_for(&lab, &request, " 503");
    eventually("the closed route is a problem", || {
        let text = run("why --format json").stdout;
        if text.contains("route-closed") { Ok(()) } else { Err(text) }
    });

    run("route options set office allow=192.0.2.0/24 deny=192.0.2.7").success();
    wait_for(&lab, &request, " 403");
    run("route options set --accept-risk removed-restriction --rm deny office").success();
    wait_for(&lab, &format!("--http2-prior-knowledge {request}"), "service: web");
    assert!(run("route options ls").stdout.contains("192.0.2.0/24"));
    run("route options rm office").fails_with(&["in use", "web"]);
    access_log_has_the_requests_of_its_route(&lab);
    change_of_a_set_reaches_routes_through_the_chain_of_another_service(&lab);

    run("swarm update --trusted-proxies=").success();
    wait_for(&lab, &request, " 308");
}

#[test]
fn node_fails_the_health_check_while_its_daemon_hangs() {
    let lab = Lab::start("hung-daemon", 1, 0);
    lab.drover("m1", "swarm update --health-port 8099").success();
    let check = || crate::support::fetch_path(lab.address("m1"), 8099, "/.well-known/drover/health");
    eventually("the node is healthy", check);
    let pid = lab.daemon_pid("m1").unwrap();

    lab.sh("m1", &format!("kill -STOP {pid}")).success();
    eventually("the health check fails", || match check() {
        Err(error) if error.contains(" 503 ") => Ok(()),
        other => Err(format!("{other:?}")),
    });

    lab.sh("m1", &format!("kill -CONT {pid}")).success();
    eventually("the node is healthy again", check);
}

fn access_log_has_the_requests_of_its_route(lab: &Lab) {
    let (entries, _) = eventually("the access log has the last request", || {
        let text = std::fs::read_to_string(lab.host_dir("w1").join("data/access.log")).unwrap_or_default();
        let entries: Vec<Value> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        if entries.iter().any(|entry| entry["status"] == 200 && entry["task"] != "") {
            Ok(entries)
        } else {
            Err(text)
        }
    });
    assert!(entries.iter().any(|entry| entry["status"] == 403));
    for entry in entries {
        assert_eq!(
            ["service", "client", "scheme", "path"].map(|key| &entry[key]),
            ["web", "192.0.2.7", "https", "/admin"]
        );
    }
}

fn change_of_a_set_reaches_routes_through_the_chain_of_another_service(lab: &Lab) {
    let create = |flags: &str, labels: &[&str]| {
        let labels =
            Vec::from_iter(labels.iter().map(|label| format!("--label 'traefik.http.{label}'"))).join(" ");
        lab.drover(
            "m1",
            &format!("service create --detach {flags} --label traefik.enable=true {labels} drover/whoami"),
        )
        .success();
    };
    let request = format!("{CLIENT} http://app.test/");
    create(
        "--name app",
        &[
            "routers.a.rule=Host(`app.test`)",
            "routers.a.middlewares=guard",
            "services.a.loadbalancer.server.port=8080",
        ],
    );
    create("--name shared --replicas 0", &["middlewares.guard.chain.middlewares=office@file"]);
    wait_for(lab, &request, "service: app");

    lab.drover("m1", "route options set --accept-risk removed-restriction office allow=198.51.100.0/24")
        .success();
    wait_for(lab, &request, " 403");
    lab.drover("m1", "service rm shared").success();
    wait_for(lab, &request, " 503");

    create("--name namesake --replicas 0", &["middlewares.guard.compress=true"]);
    lab.drover("m1", "service update --detach --force app").success();
    let routes = lab.drover("m1", "route ls").success();
    assert!(routes.contains("guard is bound to service shared"), "{routes}");
    create("--name shared --replicas 0", &["middlewares.guard.compress=true"]);
    wait_for(lab, &request, "service: app");
}
