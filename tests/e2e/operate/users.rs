//! Users with client certificates, whose role limits what the unmodified docker client may do.

use std::fs;

use serde_json::{Value, json};

use crate::support::{BackgroundProcess, Client, CommandOutput, Lab, Service, eventually};

const STACK: &str = "services:\n  web:\n    image: busybox\n    command: sleep 1000\n    environment: [PASSWORD=hidden]\n    \
                     stop_grace_period: 1s\n    \
     deploy: {placement: {constraints: [node.role==worker]}}\n";

#[test]
fn roles_limit_what_users_may_do() {
    let lab = Lab::start("users", 1, 1);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    for (name, flags) in
        [("ci", "--role deploy --stack shop*"), ("viewer", "--role view"), ("root", "--role admin")]
    {
        let command = format!("user create {name} {flags} --output {}", path(name));
        lab.drover("m1", &command).prints(&["docker context create"]);
    }
    lab.drover("m1", "user create ci --role view").fails_with(&["user ci already exists"]);
    lab.drover("m1", "user ls").prints(&["ci", "deploy", "shop*"]);
    let address = lab.address("m1");
    // The client is on another host.
    let docker = |user: &str, args: &str| -> CommandOutput {
        let variables =
            format!("DOCKER_HOST=tcp://{address}:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={}", path(user));
        lab.sh("w1", &format!("{variables} docker {args}"))
    };

    check_bundle(&lab);
    let compose = path("compose.yaml");
    fs::write(&compose, STACK).unwrap();
    let deploy =
        |stack: &str| format!("stack deploy --resolve-image never --detach=true -c {compose} {stack}");
    docker("ci", &deploy("shop_test")).success();
    docker("ci", &deploy("other")).fails_with(&["the role deploy does not allow this request", "shop*"]);
    docker("root", &deploy("other")).success();
    for stack in ["shop_test", "other"] {
        Service::named(&lab, "m1", &format!("{stack}_web")).wait_until_running(1);
    }
    assert_eq!(docker("ci", "exec shop_test_web.1 echo inside").success(), "inside");
    docker("ci", "exec other_web.1 true").fails_with(&["concerns the stack other"]);
    docker("ci", "service rm other_web").fails_with(&["concerns the stack other"]);
    docker("ci", "run busybox true").fails_with(&["needs the role admin, and the user has the role deploy"]);
    docker(
        "ci",
        "service create --label com.docker.stack.namespace=shop --mount type=bind,source=/,target=/x busybox",
    )
    .fails_with(&["mounts files of the host"]);
    docker("ci", "service inspect shop_test_web").prints(&["PASSWORD=hidden"]);
    for (user, service) in [("ci", "other_web"), ("viewer", "shop_test_web")] {
        docker(user, &format!("service inspect {service}")).prints(&["PASSWORD=***"]);
    }
    let drover =
        format!("DROVER_HOST=tcp://{address} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={} drover", path("viewer"));
    lab.sh("w1", &format!("{drover} service ls")).prints(&["shop_test_web"]);
    lab.sh("w1", &format!("{drover} service rm shop_test_web")).fails_with(&["needs the role deploy"]);
    docker("viewer", "inspect shop_test_web.1").prints(&["PASSWORD=***"]);
    docker("viewer", "service rm shop_test_web").fails_with(&["needs the role deploy"]);
    let api = |method: &str, target: &str, body: &Value| {
        let (user, file) = (path("ci"), path("body"));
        fs::write(&file, body.to_string()).unwrap();
        let tls = format!("--cacert {user}/ca.pem --cert {user}/cert.pem --key {user}/key.pem");
        let curl = format!("curl -sS --noproxy '*' {tls} --json @{file} --request {method}");
        lab.sh("w1", &format!("{curl} 'https://{address}:2376{target}'")).success()
    };
    deploy_is_checked_on_its_effective_values(&lab, &docker, &api);
    exports_and_refusals_are_recorded(&lab, &docker, &api);
    service_names_give_no_further_access(&lab, &path("ci"));
    revoked_users_are_disconnected(&lab, &docker, &path("viewer"));

    for stack in ["shop_test", "other"] {
        docker("root", &format!("stack rm {stack}")).success();
    }
    lab.wait_until_clean();

    users_learn_only_of_the_lost_quorum(&lab, &docker, &path("root"));
}

fn service_names_give_no_further_access(lab: &Lab, certificates: &str) {
    let address = lab.address("m1");
    let variables =
        format!("DROVER_HOST=tcp://{address} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={certificates}");
    let drover = |args: &str| lab.sh("w1", &format!("{variables} drover {args}"));

    eventually("exec reaches a replica", || drover("exec shop_test_web true").into_result());
    drover("logs shop_test_web").success();
    drover("exec other_web true").fails_with(&["concerns the stack other"]);
}

/// Without a quorum, a manager cannot know whether a user has been removed.
fn users_learn_only_of_the_lost_quorum(lab: &Lab, docker: Docker<'_>, certificates: &str) {
    let variables = format!(
        "DROVER_HOST=tcp://{} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={certificates}",
        lab.address("m1")
    );
    let why = |expected: &str| {
        eventually(expected, || {
            let text = lab.sh("w1", &format!("{variables} drover why")).stdout;
            if text.contains(expected) { Ok(text) } else { Err(text) }
        })
    };
    lab.drover("m1", "service create -d --name misplaced --constraint node.labels.rack==none drover/whoami")
        .success();
    why("misplaced");
    lab.drover("m1", "node promote w1").success();
    eventually("both are managers", || lab.drover("w1", "node ls").into_result());
    eventually("both vote", || {
        let statuses = lab.drover("m1", "node ls --format {{.ManagerStatus}}").into_result()?;
        if statuses.contains("Reachable") { Ok(()) } else { Err(statuses) }
    });
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    docker("root", "volume create late").fails_with(&["the user cannot be verified"]);
    assert!(!why("quorum-lost").0.contains("misplaced"));
    assert!(lab.drover("m1", "why").stdout.contains("misplaced"));
}

type Docker<'a> = &'a dyn Fn(&str, &str) -> CommandOutput;
/// Sends a request as the user `ci`, and returns the body of the response.
type Api<'a> = &'a dyn Fn(&str, &str, &Value) -> String;

fn deploy_is_checked_on_its_effective_values(lab: &Lab, docker: Docker<'_>, api: Api<'_>) {
    let create = "service create -d --no-resolve-image --replicas 0 --label com.docker.stack.namespace=shop";
    let is_refused = |response: String, reason: &str| assert!(response.contains(reason), "{response}");
    let id = docker("ci", &format!("{create} --name create busybox")).success();
    let service: Value = serde_json::from_str(&api("GET", &format!("/services/{id}"), &Value::Null)).unwrap();
    docker("root", "service create -d --no-resolve-image --replicas 0 --name foreign busybox").success();
    is_refused(api("POST", "/drover/services/foreign/rebalance", &Value::Null), "stack");
    is_refused(api("POST", "/drover/services/foreign/run", &Value::Null), "stack");
    docker("root", "service rm foreign").success();
    assert_eq!(api("POST", "/drover/services/create/rebalance", &Value::Null), "");
    let update = format!("/services/create/update?version={}", service["Version"]["Index"]);

    let mut spec = service["Spec"].clone();
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"] =
        json!([{"Type": "bind", "Source": "/", "Target": "/m"}]);
    is_refused(api("POST", &update, &spec), "mounts files of the host");

    let host: Value = serde_json::from_str(&api("GET", "/networks/host?scope=local", &Value::Null)).unwrap();
    let mut spec = service["Spec"].clone();
    spec["TaskTemplate"]["Networks"] = json!([{"Target": host["Id"]}]);
    is_refused(api("POST", &update, &spec), "network of the host");

    lab.docker("m1", &format!("{create} --name back --mount type=bind,source=/,target=/m busybox")).success();
    lab.docker("m1", "service update -d --mount-rm /m back").success();
    docker("ci", "service rollback -d back").fails_with(&["mounts files of the host"]);
    docker("ci", &format!("service rm back {id}")).success();

    docker("ci", &format!("{create} -p 5000:80 busybox")).fails_with(&["the cluster's registry"]);
    docker("ci", "network create local").fails_with(&["creates a network of the host"]);
    docker("ci", "exec --privileged shop_test_web.1 true").fails_with(&["privileged process"]);
    is_refused(api("GET", "/images/busybox/%67et", &Value::Null), "needs the role admin");

    lab.drover("m1", "run --detach --name alone busybox sleep 1000").success();
    let socket = lab.socket("m1").display().to_string();
    let exec = format!("curl -sS --unix-socket {socket} --json '{}'", json!({"Cmd": ["true"]}));
    let exec = lab.sh("m1", &format!("{exec} http://localhost/containers/alone/exec")).success();
    let exec: Value = serde_json::from_str(&exec).unwrap();
    let start = format!("/exec/{}/start", exec["Id"].as_str().unwrap());
    is_refused(api("POST", &start, &json!({"Detach": true})), "outside of all services");
    lab.drover("m1", "rm --force alone").success();
}

fn exports_and_refusals_are_recorded(lab: &Lab, docker: Docker<'_>, api: Api<'_>) {
    let task = json!({"ContainerSpec": {"Image": "X".repeat(1_000_000)}});
    api("POST", "/services/create", &json!({"Name": "large", "TaskTemplate": task}));
    docker("ci", "cp shop_test_web.1:/etc/hostname - >/dev/null").success();
    docker("viewer", "top shop_test_web.1 axeww").fails_with(&["may print the environment"]);
    docker("viewer", "top shop_test_web.1").prints(&["sleep 1000"]);

    lab.drover("m1", "audit --format '{{.User}} {{.Action}} {{.Object}} {{.Status}}'").prints(&[
        "ci container exec shop_test_web.1 201",
        "ci container copy out shop_test_web.1 200",
        "ci service update create 403",
        "viewer service remove shop_test_web 403",
        "viewer container top shop_test_web.1 403",
    ]);
    lab.drover("m1", "audit").prints(&["(create)"]);
    assert!(fs::metadata(lab.host_dir("m1").join("data/audit.log")).unwrap().len() < 100_000);
}

fn revoked_users_are_disconnected(lab: &Lab, docker: Docker<'_>, certificate: &str) {
    let address = lab.address("m1");
    let variables = [
        format!("DOCKER_HOST=tcp://{address}:2376"),
        "DOCKER_TLS_VERIFY=1".to_owned(),
        format!("DOCKER_CERT_PATH={certificate}"),
    ];
    let marker = format!("{certificate}/ended");
    let script = format!("{} docker events; touch {marker}", variables.join(" "));
    let _events = BackgroundProcess::start(lab.command_on("w1", &["sh", "-c", &script]));
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert!(!fs::exists(&marker).unwrap(), "the user receives events");

    lab.drover("m1", "user rm viewer").success();

    eventually("the connection is closed", || match fs::exists(&marker) {
        Ok(true) => Ok(()),
        _ => Err("docker events is running".to_owned()),
    });
    docker("viewer", "ps").fails_with(&["this manager does not know the user"]);
}

/// Uses a granted secret with a bundle, before and after its renewal.
fn check_bundle(lab: &Lab) {
    lab.drover("w1", &format!("-H tcp://{}:2376 service ls", lab.address("m1")))
        .fails_with(&["needs TLS", "--tlsverify"]);
    let issue = |command: &str| lab.drover("m1", command).success().trim().to_owned();
    let run = |bundle: &str, args: &str| lab.sh("w1", &format!("DROVER_CREDENTIALS={bundle} drover {args}"));
    let create = "service create -d --name job_a --label com.docker.stack.namespace=job --replicas 0 \
                  --no-resolve-image --secret granted busybox";
    lab.sh("m1", "echo a | drover secret create granted -").success();
    lab.drover("m1", "user create job --role deploy --grant a=b --bundle")
        .fails_with(&["no user was created"]);
    let first = issue("user create job --role deploy --stack job --bundle");
    run(&first, create).fails_with(&["--grant-add secret=granted"]);

    lab.drover("m1", "user update job --grant-add secret=granted").success();
    issue("user renew job --bundle");
    run(&first, "service ls").success();
    let second = issue("user renew job --bundle --revoke");

    run(&first, "service ls").fails_with(&["certificate was replaced"]);
    run(&second, create).success();
    issue("service create -d --name other --replicas 0 --no-resolve-image busybox echo marker");
    assert!(!run(&second, "service inspect other").success().contains("marker"));
    run(&second, "service logs other").fails_with(&["only in the stacks job"]);
    run(&second, "service logs job_a").success();
    lab.drover("m1", "user ls -f name=job").prints(&["RESTRICT READS", "true"]);
    let open = issue("user create open --role deploy --stack job --restrict-reads=false --bundle");
    run(&open, "service inspect other").prints(&["marker"]);
    run(&open, "service logs other").success();
    issue("service rm other");
    issue("user renew job --bundle --address m1.test");
    lab.sh("m1", "drover user renew job --bundle 2>&1").prints(&["connect to m1.test:2376,"]);
    lab.drover("m1", "user renew job --bundle --days 0").fails_with(&["--days"]);
    run(&second, "service update -d --constraint-add node.hostname==none --replicas 1 job_a").success();
    issue("user update job --grant-rm secret=granted");
    run(&second, "service update -d --replicas 0 --env-add A=1 job_a").fails_with(&["secret=granted"]);
    run(&second, "service scale -d job_a=0").success();
    run(&second, "service scale -d job_a=1").fails_with(&["secret=granted"]);
    run(&second, "service rm job_a").success();
}
