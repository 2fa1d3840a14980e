//! Deployments that would open a restricted service.

use crate::support::{Client, Lab, eventually};
use crate::traffic::routes::wait_for;

#[test]
fn opened_route_is_refused_and_a_bound_set_survives_deployments() {
    let lab = Lab::start("exposure", 1, 0);
    let (file, node) = (lab.host_dir("m1").join("compose.yaml"), lab.address("m1"));
    let run = |command: &str| {
        lab.sh("m1", &format!("drover {command} 2>&1; echo status $?")).into_result().unwrap()
    };
    let deploy_with = |options: &str, flags: &str| {
        let routes = format!(
            "[{{url: 'http://notes.test', port: 8080{options}}}, {{url: 'http://*.localhost', port: 8080}}]"
        );
        let text = format!("services:\n  web:\n    image: drover/whoami\n    routes: {routes}\n");
        std::fs::write(&file, text + "    deploy: {update_config: {monitor: 100ms}}\n").unwrap();
        run(&format!("stack deploy --detach=false --resolve-image never -c {} {flags} notes", file.display()))
    };
    let deploy = |options: &str| deploy_with(options, "");
    let check =
        |output: String, texts: [&str; 2]| assert!(texts.iter().all(|it| output.contains(it)), "{output}");

    check(deploy(", allow: 192.0.2.1"), ["open-entry-point: http://*.localhost", "status 1"]);
    check(deploy(", allow: 192.0.2.1/0"), ["admits everyone", "status 0"]);
    check(deploy_with(", allow: 192.0.2.1", "--accept-risk open-entry-point"), ["notes_web", "status 0"]);
    check(deploy(", allow: null"), ["compose.yaml:4:", "`allow` has no value"]);
    check(deploy(""), ["removed-restriction: the option allow of http://notes.test", "status 1"]);
    wait_for(node, "--include http://notes.test/", " 403 ");
    check(deploy_with("", "--accept-risk removed-restriction"), ["notes_web", "status 0"]);
    wait_for(node, "http://notes.test/", "service: notes_web");

    lab.drover("m1", "route options set office allow=192.0.2.1 hosts=notes.test,a.localhost").success();
    wait_for(node, "--include http://notes.test/", " 403 ");
    check(deploy(", allow: 192.0.2.1/0"), ["notes_web", "status 0"]);

    wait_for(node, "--include http://notes.test/", " 403 ");
    wait_for(node, "--include --header Host:a.localhost http://notes.test/", " 403 ");
    wait_for(node, "--header Host:b.localhost http://notes.test/", "service: notes_web");
    check(run("service exposure notes_web"), ["http://a.localhost", "allow=192.0.2.1/32"]);
    check(run("route options rm office"), ["is bound to hosts", "status 1"]);
    check(run("route options set --rm hosts office"), ["removed-restriction", "status 1"]);
    lab.drover("m1", "route options set --accept-risk removed-restriction --rm hosts office").success();

    check(deploy(", allow: 192.0.2.1"), ["notes_web", "status 0"]);
    lab.drover("m1", "service update --detach --route-rm http://notes.test notes_web").success();
    let added = run("service update --detach --route-add http://notes.test notes_web");
    check(added, ["http://notes.test lacks the option allow", "status 1"]);
}

#[test]
fn renamed_service_keeps_its_restriction_and_its_database_with_the_docker_client() {
    let lab = Lab::start("docker-rename", 1, 0);
    let client = Client { lab: &lab, host: "m1", program: "docker" };
    client.load("busybox");
    let file = lab.host_dir("m1").join("compose.yaml");
    let deploy = |stack: &str, text: String| {
        std::fs::write(&file, text).unwrap();
        client.run(&format!("stack deploy -d --prune --resolve-image never -c {} {stack}", file.display()))
    };
    let routed = |name: &str, labels: &str| {
        format!(
            "services: {{{name}: {{image: drover/whoami, deploy: {{labels: [drover.route=http://a.test, drover.route.port=8080{labels}]}}}}}}"
        )
    };
    let database = |name: &str| {
        let program =
            "image: busybox, stop_signal: SIGKILL, command: sh -c 'touch /data/PG_VERSION; sleep 999'";
        format!("services: {{{name}: {{{program}, volumes: ['{name}:/data']}}}}\nvolumes: {{{name}: {{}}}}")
    };
    deploy("site", routed("admin", ", drover.route.allow=192.0.2.1")).success();
    deploy("shop", database("db")).success();
    std::fs::write(&file, database("postgres")).unwrap();
    eventually("the database is known", || {
        let output =
            lab.drover("m1", &format!("stack plan --prune --resolve-image never -c {} shop", file.display()));
        if output.stderr.contains("stays in volume shop_db") { Ok(()) } else { Err(output.stderr) }
    });

    deploy("site", routed("backoffice", "")).fails_with(&["risk removed-restriction"]);
    deploy("shop", database("postgres")).fails_with(&["risk abandoned-data", "volume shop_db"]);

    deploy("shop", database("db")).success();
}
