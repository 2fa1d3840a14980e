//! `stack export`, whose file changes nothing when it is deployed.

use crate::support::{Client, Lab};
use crate::swarm::swarm_import::Swarm;

const FILE: &str = "
version: '3.8'
services:
  web:
    image: busybox
    command: [sh, -c, 'sleep $$TIME']
    stop_signal: SIGKILL
    environment: {TIME: 999}
    extra_hosts: ['b:10.0.0.2', 'a:10.0.0.1']
    ports: ['8080:80', '81']
    networks: [default, back]
    volumes: ['data:/data']
    secrets: [key]
    configs: [site]
  job: {image: busybox, command: 'true', networks: [host], deploy: {mode: replicated-job}}
networks: {back: {internal: true}, host: {external: true}}
volumes: {data: {}}
secrets: {key: {file: key}, unused: {file: key}}
configs: {site: {file: site}}
";

/// Deploys the export of a stack with further flags, checks that nothing is written, and returns the file.
#[track_caller]
pub fn deploy_export(lab: &Lab, stack: &str, flags: &str) -> String {
    let export = format!("drover stack export {stack}");
    let file = lab.sh("m1", &export).success();
    let output = lab
        .sh("m1", &format!("{export} | drover stack deploy -d {flags} --prune -c - {stack}"))
        .prints(&["Keeping"]);
    assert!(output.lines().all(|line| line.starts_with("Keeping service")), "{output}\n{file}");
    assert!(!file.contains("# warning: service"), "{file}");
    file
}

#[test]
fn deployment_of_an_exported_stack_changes_nothing() {
    const NEVER: &str = "--resolve-image never";
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("export", 1, 0, &[dir.path()]);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let sh = |line: &str| lab.workstation("m1", dir.path(), line);
    std::fs::write(dir.path().join("compose.yaml"), FILE).unwrap();
    sh("drover stack export s").fails_with(&["stack s has no services"]);

    sh(&format!(
        "echo confidential >key; echo '$first' >site; docker stack deploy {NEVER} -c compose.yaml s"
    ))
    .success();
    let file = deploy_export(&lab, "s", NEVER);
    assert!(file.contains("$$first") && !file.contains("confidential"), "{file}");

    // New versions of the secret and the config, and then changes by hand.
    sh(&format!("echo second | tee key >site; drover stack deploy -d {NEVER} -c compose.yaml s")).success();
    sh("docker service update -d --force --env-add A=1 --publish-add 70:70 --mount-add src=more,dst=/a \
        --secret-add s_unused --limit-memory 64m --label-add drover.import.id=a s_web")
    .success();
    let file = deploy_export(&lab, "s", NEVER);
    assert!(file.contains("second") && !file.contains("first"), "{file}");

    // Scaling in the file keeps the tasks, and the labels of an import.
    let plan = sh(&format!(
        "drover stack export s | sed 's/replicas: 1/replicas: 2/' | drover stack plan {NEVER} -c - s"
    ));
    let plan = plan.prints(&["update service s_web\n", "Mode.Replicated.Replicas"]);
    assert!(!plan.contains("TaskTemplate") && !plan.contains("drover.import"), "{plan}");

    // Digests need no flag, even if their registry is down.
    let image = format!("127.0.0.1:1/web:2@sha256:{}", "a".repeat(64));
    sh(&format!(
        "drover service rm s_job && drover service update -d --no-resolve-image --image {image} \
         --update-failure-action pause s_web"
    ))
    .success();
    assert!(!deploy_export(&lab, "s", "").contains("warning"));
}

#[test]
fn imported_and_exported_stack_is_kept_by_a_deployment() {
    let swarm = Swarm::start("export-imported", 1, 0);
    let dir = swarm.lab.host_dir("m1");
    let sh = |line: &str| swarm.sh("m1", &format!("set -e; cd {}; {line}", dir.display())).success();
    // Without tasks, Swarm needs no IPVS.
    let file = FILE.replace("configs: [site]", "configs: [site]\n    deploy: {replicas: 0}");
    std::fs::write(dir.join("compose.yaml"), file.replace("mode: replicated-job", "replicas: 0")).unwrap();
    swarm.load("busybox");
    sh("echo first | tee key >site; docker stack deploy --resolve-image never -c compose.yaml s");
    sh("docker service update -d --env-add A=1 --limit-cpu 0.5 --update-delay 1s --restart-delay 1s s_web");
    sh("drover swarm import prepare; drover swarm import switch s");

    let file = deploy_export(&swarm.lab, "s", "--resolve-image never");

    assert!(file.contains("published: 30000") && !file.contains("drover.import"), "{file}");
}
