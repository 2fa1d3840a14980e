//! Stacks with relative bind mounts, on hosts that do not have the project.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::support::{Client, CommandOutput, Lab, Site};

const SHOP: &str = "
services:
  web:
    image: nginx
    ports: ['8080:80']
    volumes: ['./site.conf:/etc/nginx/conf.d/default.conf', './html:/srv/html:ro']
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
  db:
    image: postgres
    environment: {POSTGRES_PASSWORD: secret, PGPASSWORD: secret}
    volumes: ['./data:/var/lib/postgresql/data', './init:/docker-entrypoint-initdb.d:ro']
    deploy: {update_config: {monitor: 100ms}}";
const MONITORING: &str = "
services:
  prometheus:
    image: prometheus
    ports: ['9090:9090']
    volumes: ['./prometheus:/etc/prometheus:ro', './rules.yml:/etc/prometheus/rules/shop.yml:ro']
    deploy: {placement: {constraints: [node.role==manager]}}";
const FILES: [(&str, &str); 7] = [
    ("shop.yaml", SHOP),
    ("site.conf", "server { listen 80; root /srv/html; }"),
    ("html/index.html", "first page"),
    ("init/schema.sql", "create table notes (note text); insert into notes values ('initial');"),
    ("monitoring.yaml", MONITORING),
    ("prometheus/prometheus.yml", "rule_files: [rules/shop.yml]"),
    ("rules.yml", "groups: [{name: shop, rules: [{alert: ShopIsDown, expr: up == 0}]}]"),
];
/// The server accepts TCP only after its initialization.
const PSQL: &str = "exec shop_db.1 psql -h 127.0.0.1 -U postgres -c";

fn write(project: &Path, name: &str, text: &str) {
    let path = project.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn shop(lab: &Lab, project: &Path, verb: &str) -> CommandOutput {
    lab.workstation("m1", project, &format!("drover stack {verb} -c shop.yaml shop"))
}

#[test]
fn files_follow_their_services_and_data_stays() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second] = ["first", "second"].map(|name| dir.path().join(name));
    for project in [&first, &second] {
        FILES.iter().for_each(|(name, text)| write(project, name, text));
        (0..1000).for_each(|number| write(project, &format!("html/{number}.txt"), &format!("file {number}")));
    }
    let lab = Lab::start_hiding("project-files", 1, 1, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    ["nginx", "postgres", "prometheus"].into_iter().for_each(|image| drover.load(image));
    let site = Site::at(lab.address("m1"), 8080);

    std::os::unix::fs::symlink(second.join("site.conf"), first.join("html/link")).unwrap();
    shop(&lab, &first, "deploy -d").fails_with(&["cannot upload ./html", "outside of the project"]);
    assert!(!drover.run("network ls").success().contains("shop_default"));
    fs::remove_file(first.join("html/link")).unwrap();

    drover.run("node update --availability pause m1").success();
    shop(&lab, &first, "plan").prints(&["./html: uploaded read-only", "./data: volume shop_data-"]);
    shop(&lab, &first, "deploy --detach=false").prints(&["Uploading ./html", "Uploading ./init"]);
    drover.run("node update --availability active m1").success();
    deploy_monitoring_as_a_user(&lab, &first);
    site.wait_for_page("/999.txt", &["file 999"]);
    drover.wait_for_output(&format!("{PSQL} 'table notes'"), "initial");
    drover.run(&format!("{PSQL} 'insert into notes values (31337)'")).success();
    Site::at(lab.address("m1"), 9090).wait_for_page("/api/v1/rules", &["ShopIsDown"]);

    shop(&lab, &second, "plan").prints(&["a database, which gets no later files"]);
    let unchanged = shop(&lab, &second, "deploy -d").prints(&["Keeping services"]);
    assert!(!unchanged.contains("Uploading"), "{unchanged}");

    write(&second, "html/index.html", "second page");
    write(&second, "data/late", "");
    shop(&lab, &second, "plan").prints(&["changed ./html/index.html"]);
    let expected = ["Mounting ./html", "Keeping service shop_db", "Updating service shop_web"];
    let edited = shop(&lab, &second, "deploy --detach=false").prints(&expected);
    assert_eq!(edited.matches("Mounting").count(), 1, "{edited}");
    site.wait_for_page("/", &["second page"]);
    drover.run("stack rollback shop").success();
    site.wait_for_page("/", &["first page"]);

    drover.run("node update --availability drain w1").success();
    let tasks = |service: &str| {
        format!(
            "service ps -f desired-state=running --format '{{{{.Node}}}} {{{{.CurrentState}}}}' {service}"
        )
    };
    drover.wait_for_output(&tasks("shop_web"), "m1 Running");
    site.wait_for_page("/", &["first page"]);
    drover.wait_for_output("service ps shop_db", "Pending");
    drover.run("node update --availability active w1").success();
    drover.wait_for_output(&tasks("shop_db"), "w1 Running");
    drover.wait_for_output(&format!("{PSQL} 'table notes'"), "31337");
}

fn deploy_monitoring_as_a_user(lab: &Lab, project: &Path) {
    let script = format!(
        "drover user create ci --role deploy --stack monitoring --output ../ci && DROVER_HOST=tcp://{}:2376 \
         DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=../ci drover stack deploy -d -c - monitoring < monitoring.yaml",
        lab.address("m1")
    );
    lab.workstation("m1", project, &script).prints(&["Mounting ./prometheus: uploaded read-only"]);
}

#[test]
fn private_files_stay_private() {
    const FILE: &str = "
x-service: &service {image: nginx, entrypoint: [sleep, '1000'], stop_grace_period: 0s}
services:
  user: {<<: *service, user: www-data, volumes: ['./key:/key:ro', './conf:/conf:ro', './own:/data']}
  fixed: {<<: *service, cap_drop: [ALL], volumes: ['./key:/key:ro', './conf:/conf:ro', './fixed:/data']}
  root: {<<: *service, volumes: ['./key:/key:ro', './conf:/conf:ro', './shared:/data']}";
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "shop.yaml", FILE);
    write(dir.path(), "conf/tls/public", "text");
    for name in ["key", "conf/tls/key", "own/key", "fixed/key", "shared/key"] {
        write(dir.path(), name, "text");
        fs::set_permissions(dir.path().join(name), Permissions::from_mode(0o600)).unwrap();
        std::os::unix::fs::chown(dir.path().join(name), Some(1234), None).unwrap();
    }
    for name in ["conf/tls", "own", "fixed", "shared"] {
        fs::set_permissions(dir.path().join(name), Permissions::from_mode(0o700)).unwrap();
        std::os::unix::fs::chown(dir.path().join(name), Some(1234), None).unwrap();
    }
    let lab = Lab::start_hiding("private-files", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("nginx");

    shop(&lab, dir.path(), "deploy --detach=false").success();

    let paths = "/key /conf/tls/key /data/key /conf/tls/public";
    for (service, expected) in [
        ("user", "33:600 33:600 33:600 0:644 33:700 33:700"),
        ("fixed", "0:600 0:600 0:600 0:644 0:700 0:700"),
        ("root", "1234:600 1234:600 1234:600 0:644 1234:700 1234:700"),
    ] {
        let modes =
            drover.run(&format!("exec shop_{service}.1 stat -c %u:%a {paths} /conf/tls /data")).success();
        assert_eq!(Vec::from_iter(modes.split_whitespace()).join(" "), expected, "{service}");
        drover.run(&format!("exec shop_{service}.1 cat {paths}")).prints(&["texttexttexttext"]);
    }
}

#[test]
fn edit_from_a_sparse_checkout_stores_only_the_edit() {
    const FILE: &str = "
services:
  web:
    image: nginx
    entrypoint: [sleep, '1000']
    stop_grace_period: 0s
    volumes: ['./site:/site:ro', './app:/app', 'cache:/site/cache']
volumes: {cache: }";
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "shop.yaml", FILE);
    for source in ["site", "app"] {
        write(dir.path(), &format!("{source}/media/large"), &source.repeat(2_000_000));
        for name in ["index", "old", "cache/keep"] {
            write(dir.path(), &format!("{source}/{name}"), "first");
        }
    }
    let lab = Lab::start_hiding("incremental-archives", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("nginx");
    let sh = |script: &str| lab.workstation("m1", dir.path(), script);
    let commit = "git add -A && git -c user.name=a -c user.email=a@a.test commit -qm a";
    sh(&format!("git init -q && {commit}")).success();
    shop(&lab, dir.path(), "deploy").success();
    let large_files =
        || lab.sh("m1", "find $(drover info -f '{{.DockerRootDir}}')/images -name large | wc -l").success();
    assert_eq!(large_files().trim(), "2");

    let edit = "echo second | tee site/index app/index && rm -r site/old app/old site/cache";
    sh(&format!("{edit} && {commit} && git sparse-checkout set --no-cone '/*' '!large'")).success();
    shop(&lab, dir.path(), "deploy").success();

    assert_eq!(large_files().trim(), "2");
    for source in ["/site", "/app"] {
        let script = format!("cd {source} && cat index && ls -d cache media/large && test ! -e old");
        drover.run(&format!("exec shop_web.1 sh -c '{script}'")).prints(&["second"]);
    }
    sh("echo [ >.git/config").success();
    shop(&lab, dir.path(), "deploy").fails_with(&["git ", "bad config"]);
}
