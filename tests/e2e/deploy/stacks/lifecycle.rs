//! What `stack config` prints, what `stack deploy` refuses in advance, and what `--prune` removes.

use std::fs;

use tempfile::TempDir;

use crate::support::{Client, CommandOutput, Lab, eventually, stack_dir};

/// A lab of one manager, and a directory for compose files that the manager does not see.
struct Project {
    lab: Lab,
    dir: TempDir,
}

impl Project {
    fn start(name: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { lab: Lab::start_hiding(name, 1, 0, &[dir.path()]), dir }
    }

    /// Runs a command line in the directory, with this content in `compose.yaml`.
    fn run(&self, file: impl AsRef<[u8]>, line: &str) -> CommandOutput {
        fs::write(self.dir.path().join("compose.yaml"), file).unwrap();
        self.lab.workstation("m1", self.dir.path(), line)
    }

    fn deploy(&self, file: &str, flags: &str) -> CommandOutput {
        self.run(file, &format!("drover stack deploy --resolve-image never -c compose.yaml {flags} s"))
    }

    /// Returns the names of the objects of the stack.
    fn objects(&self) -> String {
        let list = |kind| {
            let flags = "--filter label=com.docker.stack.namespace=s --format {{.Name}}";
            self.lab.drover("m1", &format!("{kind} ls {flags}")).success()
        };
        let lists = ["service", "network", "secret", "config"].map(list).join(" ");
        let mut names: Vec<&str> = lists.split_whitespace().collect();
        names.sort();
        names.join(" ")
    }
}

#[test]
fn docker_reads_the_output_of_stack_config_as_the_original() {
    let project = Project::start("config");
    let file = "version: '3.8'
services:
  db: {image: postgres, devices: [/dev/fuse:/dev/fuse:rwm], extra_hosts: ['a:10.0.0.1', 'a:::1']}
  web:
    image: nginx
    depends_on: [db]
    ports: ['8080-8081:80-81', '53/udp']
    ulimits: {nofile: 1024}
    volumes: ['/é:/a:ro', {type: tmpfs, target: /t, tmpfs: {size: 1000}}]
    deploy: {replicas: 2, resources: {limits: {cpus: '0.5', memory: '10000000'}}}";
    let utf16: Vec<u8> = format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let through_docker =
        |file: &str| format!("drover stack config -c {file} > out.yaml && docker stack config -c out.yaml");

    let original = project.run(&utf16, "docker stack config -c compose.yaml").success();
    let printed = project.run(&utf16, &through_docker("compose.yaml")).success();

    // The empty section has a meaning for Compose alone, which then creates the path.
    let printed = printed.replace("        bind: {}\n", "");
    // The first line is the version.
    assert_eq!(printed.split_once('\n').unwrap().1, original.split_once('\n').unwrap().1);
    for stack in ["voting", "echo", "jobs", "collectors"] {
        let file = stack_dir(stack).join("compose.yaml");
        project.run("", &through_docker(&file.to_string_lossy())).prints(&["services:"]);
    }
}

#[test]
fn conflicts_with_the_cluster_are_refused_before_anything_is_created() {
    let project = Project::start("conflicts");
    let lab = &project.lab;
    lab.drover("m1", "service create -d --no-resolve-image --replicas 0 --name other -p 80:80 -p 81:81 x")
        .success();
    lab.drover("m1", "network create -d overlay --subnet 10.77.0.0/24 taken").success();
    lab.sh("m1", "echo k | drover secret create s_key -").success();
    let services = |b: &str, d: &str| {
        let idle = "image: x, scale: 0";
        format!("services:\n  a: {{{idle}}}\n  b: {{{idle}, {b}}}\n  c: {{{idle}}}\n  d: {{{idle}, {d}}}\n")
    };

    project.deploy(&services("ports: ['80:80']", "ports: ['81:80']"), "").fails_with(&[
        "compose.yaml:3:3: service s_b: ",
        "port '80' is already in use by service 'other'",
        "compose.yaml:5:3: service s_d: ",
    ]);
    let network = "networks: {n: {ipam: {config: [{subnet: 10.77.0.0/24}]}}}";
    project
        .deploy(&(services("networks: [n]", "") + network), "")
        .fails_with(&["compose.yaml:6:12: network s_n: ", "overlaps"]);
    project
        .deploy(&(services("secrets: [key]", "") + "secrets: {key: {content: k}}"), "")
        .fails_with(&["compose.yaml:6:11: secret s_key exists outside of the stack"]);
    assert_eq!(project.objects(), "");

    // A port that moves within the stack is no conflict.
    let [drover, _] = Client::both(lab, "m1");
    project.deploy(&services("", "ports: ['82:80']"), "-d").success();
    drover.wait_for_output("service ls --filter name=s_d", "82->80");
    project.deploy(&services("ports: ['82:80']", ""), "-d").success();
    drover.wait_for_output("service ls --filter name=s_b", "82->80");
}

#[test]
fn prune_removes_objects_missing_from_the_file_once_no_task_uses_them() {
    let project = Project::start("prune");
    let lab = &project.lab;
    super::load(lab, "m1", "busybox");
    lab.sh("m1", "echo k | drover secret create outer -").success();
    let sleeper =
        "image: busybox, command: sleep 600, stop_grace_period: 1ms, deploy: {update_config: {monitor: 1ms}}";
    let before = format!(
        "services:
  gone: {{{sleeper}, networks: [back], configs: [site]}}
  web: {{{sleeper}, networks: [default, back], secrets: [key, outer, spare]}}
networks: {{back: }}
secrets: {{key: {{content: k}}, spare: {{content: k}}, outer: {{external: true}}}}
configs: {{site: {{content: c}}}}"
    );
    let after = format!("services: {{web: {{{sleeper}}}}}\nsecrets: {{spare: {{content: k}}}}");
    project.deploy(&before, "--detach=false").success();
    project
        .deploy(&after, "--prune --detach=false")
        .prints(&["Keeping secret s_key until a later --prune: revision 1 of service s_web"]);
    assert_eq!(project.objects(), "s_back s_default s_key s_site s_spare s_web");
    lab.sh("m1", "for n in $(seq 10); do drover service update -d --label-add n=$n s_web; done").success();

    eventually("the revisions of the pruned service have expired", || {
        let plan = project
            .run(&after, "drover stack plan --resolve-image never --prune -c compose.yaml s")
            .success();
        let steps = ["remove secret s_key", "remove config s_site", "remove network s_back"];
        if steps.iter().all(|step| plan.contains(step)) { Ok(()) } else { Err(plan) }
    });
    project.deploy(&after, "--prune --detach=false 2>&1").prints(&["Removing network s_back"]);

    assert_eq!(project.objects(), "s_default s_spare s_web");
    lab.drover("m1", "secret inspect outer").success();

    // A task that was rejected has no log to show.
    let missing = "services: {bind: {image: busybox, restart: 'no', volumes: ['/missing:/a']}}";
    let error =
        project.deploy(missing, "--failure-action pause").fails_with(&["does not stay up", "/missing"]);
    assert!(!error.contains(" log"), "{error}");
}

#[test]
fn changed_labels_reach_secrets_and_configs_and_are_reported_for_networks() {
    let project = Project::start("labels");
    let file = |value: &str| {
        format!(
            "services: {{a: {{image: x, scale: 0, secrets: [k], configs: [k], networks: [n]}}}}
secrets: {{k: {{content: k, labels: {{tier: {value}}}}}}}
configs: {{k: {{content: k, labels: {{tier: {value}}}}}}}
networks: {{n: {{labels: {{tier: {value}}}}}}}"
        )
    };
    project.deploy(&file("old"), "-d").success();

    project
        .deploy(&file("new"), "-d 2>&1")
        .prints(&["Updating secret s_k", "network s_n keeps its present settings"]);

    for kind in ["secret", "config"] {
        let label =
            project.lab.drover("m1", &format!("{kind} inspect --format {{{{.Spec.Labels.tier}}}} s_k"));
        assert_eq!(label.success(), "new");
    }
    assert!(!project.deploy(&file("new"), "-d").success().contains("Updating"));
}
