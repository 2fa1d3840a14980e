//! The registry credentials of the cluster, against a registry whose password changes.

use std::fs;

use crate::support::{BackgroundProcess, Client, CommandOutput, Lab, Service, eventually};

const REGISTRY: &str = "m1:5001";
const PASSWORD: &str = "correct-horse-battery";
const SHOP: &str = "--label com.docker.stack.namespace=shop --restart-delay 1s";

#[test]
fn renewed_login_reaches_the_next_pull_of_granted_services() {
    let lab = Lab::start_with("registry-login", 1, 0, &["--insecure-registry", REGISTRY]);
    let _registry = serve(&lab);
    push_images(&lab, &["web", "expired", "other", "pinned", "tag"]);
    let create = |name: &'static str, flags: &str| {
        let command =
            format!("drover service create --detach --name {name} {flags} {REGISTRY}/{name}:1 sleep 999");
        sh(&lab, &command).success();
        Service::named(&lab, "m1", name)
    };
    sh(&lab, &format!("cp -r client outdated && drover logout {REGISTRY}")).success();

    let file = format!("services: {{web: {{build: ., image: {REGISTRY}/web:1}}}}");
    sh(
        &lab,
        &format!("mkdir project && cd project && echo '{file}' >compose.yaml && drover stack plan shop"),
    )
    .fails_with(&["cannot tell whether the registry has", "denied"]);
    log_in(&lab, 0, "--stack shop").fails_with(&["unauthorized"]);
    let refusal = log_in(&lab, 1, "").fails_with(&["--stack or --all-services"]);
    assert!(!refusal.contains("rpc error"), "{refusal}");
    log_in(&lab, 1, "--stack shop").prints(&["Login Succeeded", "shop"]);
    let web = create("web", SHOP);
    let other = create("other", "--label com.docker.stack.namespace=blog --restart-condition none");
    let (tasks, _) = web.wait_until_running(1);
    lab.drover("m1", "service inspect web").prints(&["web:1@sha256:"]);
    other.wait_for_error("denied");
    only_granted_users_resolve_tags(&lab);

    set_password(&lab, 2);
    let flags = format!("--detach --name expired {SHOP} --with-registry-auth {}", pinned("expired"));
    sh(&lab, &format!("DOCKER_CONFIG=$PWD/outdated drover service create {flags} sleep 999")).success();
    let expired = Service::named(&lab, "m1", "expired");
    eventually("the problem names the renewal", || {
        let text = lab.drover("m1", "service why expired").stdout;
        if text.contains("renew the credentials") { Ok(()) } else { Err(text) }
    });
    log_in(&lab, 2, "").success();
    expired.wait_until_running(1);

    // An outdated login does not hide the valid credentials of a service.
    set_password(&lab, 3);
    sh(&lab, &format!("drover login -u ci -p {PASSWORD}3 {REGISTRY}")).success();
    create("pinned", &format!("{SHOP} --with-registry-auth")).wait_until_running(1);
    create("tag", &format!("{SHOP} --with-registry-auth --no-resolve-image")).wait_until_running(1);
    lab.drover("m1", "service inspect pinned").prints(&["pinned:1@sha256:"]);
    create("mistyped", &format!("{SHOP} --with-registry-auth --restart-condition none"))
        .wait_for_error("No such image");

    password_is_nowhere_in_plain_text(&lab);
    lab.drover("m1", &format!("registry logout --stack shop {REGISTRY}")).success();
    assert_eq!(lab.drover("m1", "registry ls -q").success(), "");
    assert_eq!(web.wait_until_running(1).0.first().unwrap().id, tasks.first().unwrap().id);
}

#[test]
fn expired_credentials_stop_neither_a_deployed_image_nor_a_running_task() {
    let lab = Lab::start_with("expired-login", 1, 1, &["--insecure-registry", REGISTRY]);
    // A worker that misses heartbeats on a busy machine would get no copy, and lose its task.
    lab.drover("m1", "swarm update --dispatcher-heartbeat 20s").success();
    let _registry = serve(&lab);
    push_images(&lab, &["old", "new"]);
    let flags =
        "--name web --replicas 0 --with-registry-auth --update-monitor 100ms --stop-grace-period 100ms";
    let update =
        |flags: &str| sh(&lab, &format!("drover service update {flags} --image {} web", pinned("new")));
    let web = Service::named(&lab, "m1", "web");
    let running = || Vec::from_iter(web.wait_until_running(2).0.into_iter().map(|task| task.id));

    sh(&lab, &format!("drover service create {flags} {REGISTRY}/old:1 sleep 999")).success();
    set_password(&lab, 2);

    let id = sh(&lab, "cat old.id").success();
    for host in ["m1", "w1"] {
        lab.drover(host, &format!("image inspect {id}")).success();
    }
    lab.drover("m1", "service scale --detach web=2").success();
    let tasks = running();

    update("--update-failure-action rollback").fails_with(&["rolled back", "cannot get image"]);
    update("--update-failure-action pause").fails_with(&["paused", "cannot get image"]);
    assert_eq!(running(), tasks);

    log_in(&lab, 2, "--all-services").success();
    update("--force").success();
    assert!(running().iter().all(|id| !tasks.contains(id)));
}

/// Returns a word for the shell: the name of a pushed image with its digest.
fn pinned(name: &str) -> String {
    format!("{REGISTRY}/{name}:1@$(grep -o 'sha256:[0-9a-f]*' {name}.log | tail -1)")
}

fn only_granted_users_resolve_tags(lab: &Lab) {
    let get = |user: &str, path: &str| {
        let files = format!("--cacert {user}/ca.pem --cert {user}/cert.pem --key {user}/key.pem");
        sh(lab, &format!("curl -sS --noproxy '*' {files} https://{}:2376{path}", lab.address("m1")))
    };
    for (stack, expected) in [("shop", "sha256:"), ("blog", "denied")] {
        sh(lab, &format!("drover user create {stack} --role deploy --stack {stack}")).success();
        get(stack, &format!("/distribution/{REGISTRY}/other:1/json")).prints(&[expected]);
        get(stack, "/drover/registry/logins").prints(&["needs the role"]);
    }
}

fn password_is_nowhere_in_plain_text(lab: &Lab) {
    // Base64 has three alignments.
    let encoded = [0, 1, 2].map(|at| format!("-e $(printf {} | base64)", &PASSWORD[at..at + 15])).join(" ");
    let commands =
        "drover registry ls --format json && drover audit && drover info && drover service inspect web";
    sh(lab, &format!("({commands}) > responses && cat responses")).prints(&["registry login"]);

    let search = format!("grep -rlF -e {PASSWORD} {encoded} . ../daemon.log ../responses");
    assert_eq!(lab.traverse_data_root("m1", &search), "");
}

fn sh(lab: &Lab, line: &str) -> CommandOutput {
    lab.sh(
        "m1",
        &format!("cd {} && export DOCKER_CONFIG=$PWD/client && {line}", lab.host_dir("m1").display()),
    )
}

fn log_in(lab: &Lab, generation: u8, flags: &str) -> CommandOutput {
    let command = format!("drover registry login -u ci --password-stdin {flags} {REGISTRY}");
    sh(lab, &format!("echo {PASSWORD}{generation} | {command}"))
}

/// The registry reads the file again when its time has changed.
fn set_password(lab: &Lab, generation: u8) {
    sh(lab, &format!("htpasswd -Bbc next ci {PASSWORD}{generation} && mv next htpasswd")).success();
}

fn serve(lab: &Lab) -> BackgroundProcess {
    set_password(lab, 1);
    let dir = lab.host_dir("m1").display().to_string();
    let text = format!(
        "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {dir}/registry}}}}\n\
         auth: {{htpasswd: {{realm: own, path: {dir}/htpasswd}}}}\nhttp: {{addr: '0.0.0.0:5001'}}\n"
    );
    let config = format!("{dir}/registry.yml");
    fs::write(&config, text).unwrap();
    let registry = BackgroundProcess::start(lab.command_on("m1", &["docker-registry", "serve", &config]));
    let probe = format!("curl -sS --noproxy '*' http://{REGISTRY}/v2/");
    eventually("the registry answers", || lab.sh("m1", &probe).into_result());
    registry
}

/// Gives each service an image that only the registry has.
fn push_images(lab: &Lab, names: &[&str]) {
    Client { lab, host: "m1", program: "drover" }.load("busybox");
    sh(
        lab,
        &format!("drover create --name base busybox true && drover login -u ci -p {PASSWORD}1 {REGISTRY}"),
    )
    .success();
    for name in names {
        let image = format!("{REGISTRY}/{name}:1");
        sh(
            lab,
            &format!("drover commit -m {name} base {image} > {name}.id && drover push {image} > {name}.log && drover rmi {image}"),
        )
        .success();
    }
}
