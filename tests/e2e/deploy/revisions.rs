//! The history of services and stacks, and rollbacks to a revision.

use tempfile::TempDir;

use crate::support::{Client, CommandOutput, Lab, eventually};

const SLEEPER: &str = "image: busybox, stop_signal: SIGKILL, deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}";
const HISTORY: &str =
    "drover stack history --format '{{.Revision}} {{.User}} {{.Action}} {{.Outcome}}: {{.Changes}}' s";
const RUNS: &str = "drover service inspect -f {{.JobStatus.JobIteration.Index}} s_migrate";

struct Project {
    lab: Lab,
    dir: TempDir,
}

impl Project {
    fn start(name: &str) -> Self {
        let lab = Lab::start(name, 1, 0);
        Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
        Self { lab, dir: tempfile::tempdir().unwrap() }
    }

    fn sh(&self, line: &str) -> CommandOutput {
        self.lab.sh("m1", &format!("cd {} && {line}", self.dir.path().display()))
    }

    fn deploy(&self, program: &str, flags: &str, file: &str) -> CommandOutput {
        std::fs::write(self.dir.path().join("compose.yaml"), file).unwrap();
        self.sh(&format!("{program} stack deploy --resolve-image never -c compose.yaml {flags} s"))
    }

    /// Deploys a migration, a service that depends on it, and one with the version in its name.
    fn release(&self, version: u32, migration: &str, flags: &str) -> CommandOutput {
        let file = format!(
            "services:
  migrate: {{image: busybox, command: {migration} {version}, deploy: {{mode: replicated-job, restart_policy: {{condition: none}}}}}}
  web: {{{SLEEPER}, command: sleep 999, secrets: [key], depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}
  only{version}: {{{SLEEPER}, command: sleep 999, configs: [site{version}]}}
secrets: {{key: {{content: key{version}}}}}
configs: {{site{version}: {{content: site}}}}"
        );
        self.deploy("drover", &format!("--detach=false --failure-action pause {flags}"), &file)
    }
}

#[test]
fn stack_returns_to_a_revision_with_its_secrets_and_without_its_migration() {
    let project = Project::start("revisions");
    let key = || project.sh("drover exec s_web.1 cat /run/secrets/key").success();
    for version in 1..=3 {
        project.release(version, "true", "--prune").success();
    }
    project.sh("drover service scale s_web=2").success();
    for version in 4..=5 {
        project.release(version, "false", "--prune").fails_with(&["s_migrate"]);
    }
    project.release(5, "false", "--prune").fails_with(&["s_migrate"]);
    project.sh("drover service ls --filter name=s_only").prints(&["s_only3", "1/1"]);
    let runs = project.sh(RUNS).success();
    assert_eq!(runs, "5", "a repeated deployment runs its failed job again");
    let history =
        project.sh(HISTORY).prints(&["1 root create succeeded: migrate, only1, web", "4 root update failed"]);
    project.sh("drover stack history --revision 2 s").prints(&["remove service s_only1", "s_key.2"]);

    project.sh("drover config rm s_site2").success();
    project.sh("drover stack rollback --to 2 s").fails_with(&["cannot be restored", "s_site2"]);
    project.sh("drover stack rollback --dry-run s").prints(&["to revision 3", "cancel service s_migrate"]);
    assert_eq!(project.sh(HISTORY).success().lines().count(), history.lines().count());
    project.sh("drover stack rollback s").success();
    eventually("the abandoned migration is no problem", || {
        let advice = project.sh("drover service why s_migrate").stdout;
        if advice.contains("rolled back") && !advice.contains("--force") { Ok(()) } else { Err(advice) }
    });
    project.sh("drover stack rollback --dry-run --to 1 s 2>&1").prints(&["may have been revoked"]);
    project.sh("drover stack rollback --images-only --dry-run --to 1 s").success();
    // A further rollback goes further back, although the first one has made no revision.
    project.sh("drover stack rollback s").fails_with(&["revision 2 cannot be restored", "s_site2"]);
    project.sh("drover stack rollback --to 3 s").prints(&["skip   service s_migrate", "Nothing to restore"]);
    project.sh("drover stack rollback --dry-run --to 5 s").prints(&["s_migrate has not completed"]);
    assert_eq!(key(), "key3");
    project
        .sh("drover stack rollback --to 1 s")
        .prints(&["create service s_only1", "remove service s_only3"]);

    project.sh("drover service ls").prints(&["s_only1", "2/2"]);
    assert_eq!((key().as_str(), project.sh(RUNS).success()), ("key1", runs));
    project.sh(HISTORY).prints(&["6 root update failed", "7 root rollback to 1 succeeded"]);
    project.sh("drover service rollback --to 1 s_migrate").prints(&["it runs again"]);
}

#[test]
fn renamed_dependency_of_a_migration_is_pruned_before_its_successor_starts() {
    let project = Project::start("revisions-rename");
    let (volume, port) = ("volumes: ['data:/data']", "ports: ['8080:80/udp']");
    let deploy = |db: &str, settings: &str| {
        let file = format!("services:
  {db}: {{{SLEEPER}, command: sleep 999, {settings}}}
  migrate: {{image: busybox, command: 'true', depends_on: [{db}]}}
  web: {{{SLEEPER}, command: sleep 999, depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}
volumes: {{data: {{}}}}");
        project.deploy("drover", "--prune --detach=false 2>&1", &file)
    };
    deploy("a", volume).success();

    deploy("b", &format!("{volume}, {port}")).prints(&["removed before the jobs"]);
    deploy("c", port).prints(&["removed before the jobs"]);
}

#[test]
fn renewal_of_credentials_runs_no_job_and_keeps_the_previous_spec() {
    let project = Project::start("revisions-auth");
    let state = || {
        project
            .sh(&format!("{RUNS} && drover service inspect -f '{{{{json .PreviousSpec}}}}' s_web"))
            .success()
    };
    project.release(1, "true", "").success();
    project.sh("drover tag busybox localhost:5000/busybox && drover push localhost:5000/busybox").success();
    project.sh("sed -i 's|busybox|localhost:5000/busybox|' compose.yaml").success();
    project.sh("drover stack deploy --resolve-image never --detach=false -c compose.yaml s").success();
    let before = state();

    // `a:b` and `a:c` in base64.
    for auth in ["YTpi", "YTpj"] {
        let config = serde_json::json!({"auths": {"localhost:5000": {"auth": auth}}});
        std::fs::write(project.dir.path().join("config.json"), config.to_string()).unwrap();

        let flags = "--resolve-image never --detach=false --with-registry-auth";
        project.sh(&format!("DOCKER_CONFIG=$PWD drover stack deploy {flags} -c compose.yaml s")).success();

        assert_eq!(state(), before);
    }
}

#[test]
fn image_of_a_revision_survives_pruning() {
    let project = Project::start("revisions-image");
    let file = format!(
        "services: {{web: {{{}, command: sleep 999}}}}",
        SLEEPER.replace("image: busybox", "build: .")
    );
    project.sh("drover swarm update --task-history-limit 0").success();
    for version in 1..=3 {
        project.sh(&format!("printf 'FROM busybox\\nENV VERSION={version}' >Dockerfile")).success();
        project.deploy("drover", "--build --detach=false", &file).success();
    }

    project.sh("drover system prune --all --force").success();
    project.sh("drover service rollback --to 1 s_web").success();

    project.sh("drover exec s_web.1 env").prints(&["VERSION=1"]);
    project.sh("drover service history s_web").prints(&["@sha256:", "rollback", "Image"]);
}

#[test]
fn rollback_of_a_service_checks_its_image_and_keeps_the_scaling() {
    let project = Project::start("revisions-scaled");
    let service = |line: &str| project.sh(&format!("drover service {line}"));
    service(
        "create -d --no-resolve-image --name web --replicas 0 --update-monitor 100ms localhost:5000/lost",
    )
    .success();
    service("update --image drover/whoami --replicas 1 web").success();
    eventually("the target of the rollback has succeeded", || {
        service("history --format '{{.Revision}} {{.Outcome}}' web | grep '^2 succeeded'").into_result()
    });
    service("update --env-add BAD=1 web").success();
    service("scale -d web=2").success();

    service("rollback --dry-run --to 1 web").fails_with(&["risk missing-image", "localhost:5000/lost"]);
    service("rollback --dry-run --to 1 --accept-risk missing-image web").success();
    service("scale -d web=3").success();
    project.sh("docker service rollback -d web 2>&1").prints(&["undoes only the scaling", "--to 2 web"]);
    service("inspect -f '{{.Spec.Mode.Replicated.Replicas}} {{.Spec.TaskTemplate.ContainerSpec.Env}}' web")
        .prints(&["2 [BAD=1]"]);
    service("scale -d web=1").success();
    service("scale -d web=2").success();
    assert_eq!(service("rollback -d web").success(), "web");

    let fields = "{{.Spec.Mode.Replicated.Replicas}} {{json .Spec.TaskTemplate.ContainerSpec.Env}}";
    assert_eq!(service(&format!("inspect -f '{fields}' web")).success(), "2 null");
}

#[test]
fn number_of_the_default_target_restores_a_kept_image_only_with_all_images() {
    let project = Project::start("revisions-kept");
    let deploy = |image: &str, command: &str| {
        let db = SLEEPER.replace("busybox", image);
        let file = format!(
            "services:
  db: {{{db}, command: sleep 999, volumes: ['data:/var/lib/postgresql/data']}}
  web: {{image: busybox, stop_signal: SIGKILL, command: '{command}', depends_on: [db]}}
volumes: {{data: {{}}}}"
        );
        project.deploy("drover", "", &file)
    };
    let image = || project.sh("drover service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} s_db");
    project.sh("drover tag busybox db:1 && drover tag busybox db:2").success();
    deploy("db:1", "sleep 999").success();
    deploy("db:2", "false").fails_with(&["s_db keeps its new image"]);

    // The client of 0.1.0 sends this for a `stack rollback` without `--to`.
    let curl = format!("curl -fsS --unix-socket {}", project.lab.socket("m1").display());
    let url = "'http://localhost/drover/stacks/s/rollback?to=1'";
    project.sh(&format!("{curl} {url}")).prints(&["s_db keeps its new image"]);
    project.sh(&format!("{curl} -X POST {url}")).success();
    image().prints(&["db:2"]);

    project.sh("drover stack rollback --to 1 s").success();
    image().prints(&["db:1"]);
}

#[test]
fn revisions_of_the_docker_client_have_their_user_and_respect_roles() {
    let project = Project::start("revisions-roles");
    let users = [("ci", "deploy --stack s"), ("other", "deploy --stack t"), ("viewer", "view")];
    let [ci, other, viewer] = users.map(|(name, role)| {
        project.sh(&format!("drover user create {name} --role {role} --output {name}")).success();
        let host = format!("tcp://{}:2376", project.lab.address("m1"));
        format!("DOCKER_HOST={host} DROVER_HOST={host} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={name}")
    });
    for (user, settings) in [
        ("", "environment: [KEY=hidden1], volumes: ['/tmp:/host']"),
        (&ci, "environment: [KEY=hidden2]"),
        (&ci, "environment: [KEY=hidden3]"),
        (&ci, "environment: [KEY=hidden3]"),
    ] {
        let service = format!("{{image: busybox, deploy: {{replicas: 0}}, {settings}}}");
        let file = format!("version: '3.8'\nservices: {{a: {service}, b: {service}}}");
        project.deploy(&format!("{user} docker"), "--detach=true", &file).success();
    }
    project
        .sh("docker service scale -d s_a=1 && docker service update -d --force --replicas 0 s_a")
        .success();

    let history = project.sh(&HISTORY.replace(" {{.Outcome}}", "")).success();
    assert_eq!(history, "1 root create: a, b\n2 ci update: a, b\n3 ci update: a, b");
    for command in ["drover stack history --revision 2 s", "drover service history --revision 2 s_a"] {
        for user in [&ci, &other, &viewer] {
            assert_eq!(project.sh(&format!("{user} {command}")).success().contains("hidden"), *user == ci);
        }
    }
    for command in ["drover stack rollback s", "drover service rollback s_a"] {
        project.sh(&format!("{viewer} {command} --dry-run --to 2")).fails_with(&["needs the role deploy"]);
        project.sh(&format!("{other} {command} --dry-run --to 2")).fails_with(&["concerns the stack s"]);
        project.sh(&format!("{ci} {command} --to 1")).fails_with(&["mounts files of the host"]);
    }
    project.sh(&format!("{ci} drover stack rollback --dry-run --show-values --to 2 s")).prints(&["hidden2"]);
    let plan =
        project.sh(&format!("{ci} drover stack rollback -d --to 2 s 2>&1")).prints(&["KEY=<restored>"]);
    assert!(!plan.contains("hidden"), "{plan}");
    project
        .sh("drover service rollback -d s_a && drover service history --format '{{.User}} {{.Action}}' s_a")
        .prints(&["ci rollback\nroot rollback"]);
}

#[test]
fn stack_recovers_from_crashing_versions_and_takes_its_port_back() {
    let project = Project::start("revisions-crash");
    let deploy = |command: &str, action: &str, [a, b]: [&str; 2]| {
        let settings = SLEEPER.replacen("100ms", &format!("100ms, failure_action: {action}"), 1);
        let file = format!(
            "services:
  a: {{{settings}, command: {command}, ports: [{a}]}}
  b: {{{SLEEPER}, command: sleep 999, ports: [{b}]}}"
        );
        project.deploy("drover", "--detach=false --failure-action pause", &file)
    };
    deploy("sleep 999", "pause", ["'8080:80/udp'", ""]).success();
    deploy("sleep 999", "pause", ["", "'8080:80/udp'"]).success();
    deploy("/missing", "rollback", ["", "'8080:80/udp'"]).fails_with(&["s_a"]);
    project.sh("drover stack rollback s").prints(&["to revision 2", "keep   service s_a"]);
    deploy("/missing", "pause", ["", "'8080:80/udp'"]).fails_with(&["s_a"]);
    project.sh("drover service rollback --to 2 s_b").prints(&["keep   service s_b"]);

    project.sh("drover stack rollback --to 1 s").success();

    project.sh("drover service ls --filter name=s_a").prints(&["1/1", "8080"]);
    project.sh(HISTORY).prints(&["3 root update failed", "4  automatic rollback", "5 root update failed"]);
    project.sh("drover stack rm --detach=false s").success();
    project.sh(HISTORY).fails_with(&["nothing found"]);
}

#[test]
fn pruning_does_not_start_the_pending_update_of_a_failed_release() {
    let project = Project::start("revisions-pending");
    project.release(1, "true", "").success();
    project.release(2, "false", "--prune=false").fails_with(&["s_migrate"]);
    project.sh("drover service update -d --env-add FIX=1 s_web 2>&1").prints(&["does not get this change"]);

    project.release(3, "true", "--prune").success();

    assert_eq!(project.sh("drover service ps -q s_web").success().lines().count(), 2);
    assert_eq!(project.sh("drover exec s_web.1 cat /run/secrets/key").success(), "key3");
}
