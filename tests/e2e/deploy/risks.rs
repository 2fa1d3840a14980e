//! Named risks, from a deployment to their acceptance.

use std::fs;

use crate::support::{Client, Lab};

const STACK: &str = "
services:
  db:
    image: drover/whoami
    volumes: ['data:/var/lib/mysql']
    deploy: {replicas: 2, update_config: {monitor: 100ms}}
volumes: {data: {}}";
const BUILD: &str = "services: {app: {build: ., image: localhost/app}}";

#[test]
fn risk_is_refused_for_every_client_until_it_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in
        [("compose.yaml", STACK), ("build.yaml", BUILD), ("Dockerfile", "FROM scratch\nCOPY build.yaml /")]
    {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let lab = Lab::start_hiding("risks", 1, 0, &[dir.path()]);
    let [drover, docker] = Client::both(&lab, "m1");
    let deploy = |flags: &str| {
        let line = format!("drover stack deploy -d --resolve-image never -c compose.yaml shop {flags}");
        lab.workstation("m1", dir.path(), &line)
    };

    deploy("--build -c build.yaml").fails_with(&["nothing was changed", "risk two-writers"]);
    assert_eq!(drover.run("service ls -q").success(), "");
    assert_eq!(drover.run("images -q localhost/app").success(), "");
    assert!(!drover.run("network ls").success().contains("shop_default"));

    deploy("--accept-risk two-writers").success();
    drover.wait_for_output("why", "No problems.");
    deploy("").prints(&["Keeping service shop_db"]);

    let create = "service create -d --no-resolve-image --replicas 2 --mount source={{.Service.Name}},target=/var/lib/mysql";
    docker.run(&format!("{create} drover/whoami")).fails_with(&["risk two-writers", "Nothing was changed"]);
    docker.run(&format!("{create} --label drover.accept_risks=two-writers drover/whoami")).success();

    // A rollback is checked like an update, so an acceptance for one change does not cover it.
    drover
        .run(&format!("{create} --name reverted --label drover.accept_risks=two-writers:once drover/whoami"))
        .success();
    drover.run("service update -d --replicas 1 reverted").success();
    drover.run("service rollback -d reverted").fails_with(&["risk two-writers"]);
    drover.run("service rollback -d --accept-risk two-writers reverted").success();
}

#[test]
fn incomplete_checkout_changes_no_running_value() {
    const BASE: &str = "
services:
  web: {image: x, scale: 0, pid: host, secrets: [key], environment: {PASSWORD: '${PASSWORD:-dev}'}}
secrets: {key: {file: ./key}}";
    let dir = tempfile::tempdir().unwrap();
    let production = "services: {web: {environment: {MODE: production}}}";
    for (name, text) in
        [("compose.yaml", BASE), ("prod.yaml", production), ("key", "k"), (".env", "PASSWORD=a$b")]
    {
        fs::write(dir.path().join(name), text).unwrap();
    }
    let lab = Lab::start_hiding("checkout-risks", 1, 0, &[dir.path()]);
    let run_after = |edit: &str, command: &str| {
        let line = format!("{edit}; drover stack {command} --resolve-image never shop 2>&1");
        lab.workstation("m1", dir.path(), &line)
    };
    let deploy_after = |edit: &str, flags: &str| {
        let line = format!("{edit}; drover stack deploy -d --resolve-image never {flags} shop");
        lab.workstation("m1", dir.path(), &line)
    };

    deploy_after("true", "-c compose.yaml -c prod.yaml").fails_with(&["risk unset-variable", ".env:1:1"]);
    run_after("echo PASSWORD=live >.env", "deploy -d -c compose.yaml -c prod.yaml")
        .prints(&["`pid` has no effect"]);
    deploy_after("true", "-c compose.yaml")
        .fails_with(&["risk omitted-file", "-c compose.yaml -c prod.yaml"]);
    deploy_after("rm .env key", "").fails_with(&["risk unset-variable", "has read .env"]);

    let kept = run_after("export PASSWORD=live", "deploy -d").success();
    assert!(kept.contains("shop_key keeps its stored value") && !kept.contains("`pid`"), "{kept}");
    run_after("export PASSWORD=live", "plan").prints(&["keep   service shop_web", "`pid` has no effect"]);
    deploy_after("export PASSWORD=live", "-c compose.yaml --accept-risk omitted-file").success();
}
