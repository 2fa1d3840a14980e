//! What follows a deployment that has failed.

use crate::support::{Client, Lab, eventually};

const SERVICE: &str =
    "{replicas: 2, update_config: {order: start-first, monitor: 100ms}, rollback_config: {monitor: 100ms}}";
const JOB: &str = "{mode: replicated-job, restart_policy: {condition: none}}";

#[test]
fn failed_deployment_fails_again_and_can_be_rolled_back() {
    let lab = Lab::start("failed-deploy", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    let file = tempfile::NamedTempFile::new().unwrap();
    let deploy = |stack: &str, command: &str, settings: &str| {
        let text = format!(
            "services: {{a: {{image: busybox, command: {command}, stop_signal: SIGKILL, deploy: {settings}, \
             secrets: [key]}}}}\nsecrets: {{key: {{content: {command}}}}}"
        );
        std::fs::write(file.path(), text).unwrap();
        drover.run(&format!(
            "stack deploy --detach=false --failure-action pause --resolve-image never -c {} {stack}",
            file.path().display()
        ))
    };
    deploy("web", "sleep 999", SERVICE).success();

    for _ in 0..2 {
        deploy("web", "/missing", SERVICE).fails_with(&["update paused", "web_a"]);
        deploy("job", "/missing", JOB).fails_with(&["job_a"]);
    }
    let status = || drover.run("service inspect -f {{.UpdateStatus.StartedAt}} web_a").success();
    let paused = status();
    docker.run("service scale -d web_a=1").success();
    docker.run("service update -d --replicas 3 web_a").success();
    let scaling = drover.run("service scale web_a=2");
    assert!(
        scaling.is_success() && scaling.stderr.contains("WARNING: web_a: update paused"),
        "{}",
        scaling.stderr
    );
    assert_eq!(status(), paused);
    for command in ["update -d web_a", "update -d web_a", "scale -d web_a=4"] {
        drover.run(&format!("service {command}")).success();
    }
    let scaled = std::fs::read_to_string(file.path())
        .unwrap()
        .replace(JOB, &SERVICE.replace("replicas: 2", "replicas: 5"));
    std::fs::write(file.path(), scaled).unwrap();
    drover
        .run(&format!(
            "stack deploy -d --failure-action pause --resolve-image never -c {} web",
            file.path().display()
        ))
        .success();
    drover.run("service rollback web_a").success();

    drover.run("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Args}} web_a").prints(&["sleep 999"]);
    drover.run("service ls").prints(&["5/5"]);
}

#[test]
fn failure_is_quoted_without_its_secrets() {
    let lab = Lab::start("failed-secrets", 1, 0);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "services: {{a: {{image: busybox, deploy: {JOB}, secrets: [key], environment: [DB_PASSWORD=hunter3], \
         command: [sh, -c, 'cat /run/secrets/key; echo refused $$DB_PASSWORD; exit 1']}}}}\n\
         secrets: {{key: {{content: \"hunter1\\nhunter2\\n\"}}}}"
    );
    std::fs::write(file.path(), text).unwrap();

    let deployment = drover
        .run(&format!("stack deploy --detach=false --resolve-image never -c {} s", file.path().display()));

    let (explanation, _) = eventually("the explanation quotes the log", || {
        let text = drover.run("service why s_a").stdout;
        if text.contains("refused ***") { Ok(text) } else { Err(text) }
    });
    assert!(deployment.stderr.contains("refused ***"), "{}", deployment.stderr);
    for text in [&deployment.stderr, &explanation] {
        assert!(!text.contains("hunter"), "{text}");
    }
    drover.run("service logs s_a").prints(&["hunter1", "hunter2", "refused hunter3"]);
}
