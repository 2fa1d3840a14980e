//! Stacks are exported, and loaded again.
#![cfg(test)]

use std::io;
use std::path::{Path, PathBuf};

use compose::export::{Dialect, Error, Export, Objects, export};
use compose::{FileReference, HostEnvironment, LoadRequest, Stack};
use engine_json::equivalence::keep_equivalent;
use engine_json::{NetworkInspect, Secret, Service, ServiceSpec};
use proptest::prelude::*;
use serde_json::{Value, from_value, json};

const EVERY_KEY: &str = include_str!("every_key.yaml");
const WEB: &str = "services: {web: {image: web}}";

struct Host<'a>(&'a str);

impl HostEnvironment for Host<'_> {
    fn read(&self, path: &Path, _bytes_max: usize) -> io::Result<Vec<u8>> {
        if path.ends_with("file") { Ok(self.0.into()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn variable(&self, _name: &str) -> Option<String> {
        None
    }
}

fn load(file: &str) -> Stack {
    let request = LoadRequest { files: vec!["file".into()], ..LoadRequest::default() };
    compose::load(&request, &Host(file)).unwrap().stack("s", &Host(file)).unwrap()
}

/// The objects of the stack `s`, as the API returns them.
struct Cluster {
    services: Vec<Service>,
    networks: Vec<NetworkInspect>,
    configs: Vec<Secret>,
    failure_action: Option<String>,
}

impl Cluster {
    fn deploy(file: &str) -> Self {
        let stack = load(file);
        let networks = stack.networks.into_iter().filter_map(|it| it.create).map(|it| NetworkInspect {
            name: it.name,
            ipam: it.ipam.unwrap_or_default(),
            internal: it.internal,
            attachable: it.attachable,
            options: it.options,
            labels: it.labels,
            ..NetworkInspect::default()
        });
        let configs = stack.configs.into_iter().filter_map(|it| Some(it.content?.to_spec(&it.name)));
        Self {
            services: stack
                .services
                .iter()
                .map(|it| Service { spec: stored(it), ..Service::default() })
                .collect(),
            networks: networks.collect(),
            configs: configs.map(|spec| Secret { spec, ..Secret::default() }).collect(),
            failure_action: stack.failure_action,
        }
    }

    /// Sets a field of the first service; `C` stands for its container.
    fn with(mut self, path: &str, value: Value) -> Self {
        let mut spec = json!(self.services[0].spec);
        *path
            .replace("C/", "TaskTemplate/ContainerSpec/")
            .split('/')
            .fold(&mut spec, |parent, name| &mut parent[name]) = value;
        self.services[0].spec = from_value::<ServiceSpec>(spec).unwrap().normalized().unwrap();
        self
    }

    fn export(&self) -> Result<Export, Error> {
        self.export_in(Dialect::Drover)
    }

    fn export_in(&self, dialect: Dialect) -> Result<Export, Error> {
        let Self { services, networks, configs, failure_action } = self;
        let failure_action = failure_action.as_deref();
        export(Objects { stack: "s", services, networks, secrets: &[], configs, failure_action }, dialect)
    }

    /// Returns `true` if a deployment of a file writes no service.
    fn is_kept_by(&self, file: &str) -> bool {
        let written = load(file).services;
        assert_eq!(written.len(), self.services.len());
        written.iter().zip(&self.services).all(|(written, current)| {
            let mut spec = stored(written);
            keep_equivalent(&mut spec, &written.spec, &current.spec);
            spec == current.spec
        })
    }

    #[track_caller]
    fn round_trip(&self) -> String {
        let Export { file, warnings } = self.export().unwrap();
        assert!(warnings.is_empty() && self.is_kept_by(&file), "{file}");
        file
    }
}

fn stored(service: &compose::Service) -> ServiceSpec {
    let mut spec = json!(service.spec);
    for (kind, references) in [("Secret", &service.secrets), ("Config", &service.configs)] {
        let reference = |it: &FileReference| {
            let file = json!({"Name": it.file, "UID": it.uid, "GID": it.gid, "Mode": it.mode});
            json!({"File": file, format!("{kind}Name"): it.name, format!("{kind}ID"): "1".repeat(25)})
        };
        spec["TaskTemplate"]["ContainerSpec"][format!("{kind}s")] =
            references.iter().map(reference).collect();
    }
    from_value::<ServiceSpec>(spec).unwrap().normalized().unwrap()
}

#[test]
fn export_for_docker_has_labels_instead_of_the_keys_that_it_rejects() {
    let cluster = Cluster::deploy(EVERY_KEY);

    let Export { file, warnings } = cluster.export_in(Dialect::Docker).unwrap();

    assert!(warnings.is_empty() && cluster.is_kept_by(&file), "{file}");
    assert!(
        file.contains("drover.") && !file.contains(" x-drover-") && !file.contains(" depends_on:"),
        "{file}"
    );
}

#[test]
fn every_key_survives_an_export() {
    let file = Cluster::deploy(EVERY_KEY).round_trip();

    let (before, after) = (load(EVERY_KEY), load(&file));
    assert!(before.networks.iter().all(|network| after.networks.contains(network)), "{file}");
    assert_eq!(after.configs, before.configs);
    assert_eq!(Cluster::deploy(&file).round_trip(), file);
    assert!(!file.contains("drover.") && after.warnings.is_empty(), "{file}\n{:?}", after.warnings);
}

#[test]
fn export_has_keys_instead_of_labels_and_no_defaults() {
    let file = r#"x-drover-release:
  failure_action: rollback

services:
  db:
    deploy:
      mode: replicated
    healthcheck:
      test: pg_isready
    image: db:1
    volumes:
      - data:/data
  report:
    depends_on:
      - db
    deploy:
      mode: replicated-job
      x-drover-schedule: "@daily"
    image: report:1
  web:
    depends_on:
      db:
        condition: service_completed_successfully
    deploy:
      update_config:
        x-drover-check_requests: true
    image: web:1
    ports:
      - "8080:80"
      - host_ip: "127.0.0.1"
        published: 8081
        target: 81
    secrets:
      - key
    x-drover-routes:
      - allow:
          - 192.0.2.0/24
          - 2001:db8::/32
        port: 80
        url: a.test
      - b.test

volumes:
  data:
    x-drover-backup:
      command: pg_dumpall

secrets:
  key:
    external: true
    name: s_key
"#;

    assert_eq!(Cluster::deploy(file).round_trip(), file);
}

#[test]
fn each_label_with_a_key_is_exported_as_that_key() {
    let job = "services: {a: {image: a, deploy: {schedule: '@hourly'}}}";
    let server = "services: {a: {image: a, ports: ['80:80'], routes: [a.test], deploy: {update_config: {}}}}";
    for label in label::CATALOGUE.iter().filter(|it| it.compose_key.is_some_and(|key| key.contains('.'))) {
        let mut cluster =
            Cluster::deploy(if label.name.starts_with(label::SCHEDULE.name) { job } else { server });
        let labels = &mut cluster.services[0].spec.labels;
        labels.insert(label.for_port(80), label.example.to_owned());
        if label.option().starts_with("forward_auth_") {
            labels.insert(label::ROUTE_FORWARD_AUTH.name.to_owned(), "http://auth".to_owned());
        }

        let file = cluster.round_trip();

        assert!(!file.contains("drover."), "{file}");
    }
}

#[test]
fn label_stays_if_its_key_would_change_the_service() {
    for labels in [
        "drover.depends_on: 's_gone:service_started'",
        "drover.depends_on: s_b",
        "drover.depends_on: 's_c:service_started,s_b:service_started'",
        "drover.route: a.test, drover.routes.admin: b.test",
        "drover.update.check_requests: 'true'",
        "drover.port.80.host_ip: '127.0.0.1,::1'",
        "drover.port.80.app_protocol: tcp",
        "drover.backups.s_data.keep: '3'",
        "drover.schedule: '@daily', drover.schedule.paused: 'true', drover-paused-by: schedule-paused",
    ] {
        let other = "{image: a, volumes: ['data:/data']}";
        let first = format!(
            "{{image: a, ports: ['80:80'], volumes: ['data:/data'], deploy: {{labels: {{{labels}}}}}}}"
        );
        let cluster =
            Cluster::deploy(&format!("services: {{a: {first}, b: {other}, c: {other}}}\nvolumes: [data]"));

        assert!(cluster.round_trip().contains("labels:"), "{labels}");
    }
}

#[test]
fn host_path_of_the_project_is_not_expected_on_all_nodes() {
    let mounts = ["/data", "/other"].map(|path| json!({"Type": "bind", "Source": path, "Target": path}));
    let cluster = Cluster::deploy(WEB)
        .with("C/Mounts", json!(mounts))
        .with("Labels/drover.project_paths", json!("/data=./data"));

    let expected = load(&cluster.round_trip()).project_mounts.host_paths;

    assert_eq!(Vec::from_iter(expected.iter().map(|mount| mount.target.as_str())), ["/other"]);
}

#[test]
fn omitted_alias_of_a_service_survives_an_export() {
    let file = "services: {web: {image: x, networks: {default: {use_service_name_alias: false}}}}";

    let exported = Cluster::deploy(file).round_trip();

    assert!(exported.contains("use_service_name_alias: false"), "{exported}");
}

#[test]
fn fixture_has_every_key_that_reaches_the_cluster() {
    let exempt = [
        "version",
        "include",
        "build",
        "pull_policy",
        "env_file",
        "label_file",
        "extends",
        "volumes_from",
        "profiles",
        "expose",
        "required",
        "x-ship",
        "file",
        // These become the labels of a schedule.
        "triggers",
        // The fixture must also suit Docker, which lacks this key.
        "use_service_name_alias",
    ];
    // Another test takes these from the catalogue.
    let is_label = |key| {
        label::CATALOGUE.iter().any(|it| it.compose_key.and_then(|path| path.rsplit('.').next()) == Some(key))
            || ["backup", "service"].contains(&key)
    };
    let documentation = compose::documentation();

    let tables = documentation
        .split("### ")
        .filter(|table| !exempt.iter().any(|key| table.lines().next().unwrap_or_default().contains(key)));
    let rows = tables.flat_map(str::lines).filter(|row| row.contains("| supported |"));
    let keys: Vec<&str> =
        rows.map(|row| row.split('`').nth(1).unwrap().trim_start_matches("x-drover-")).collect();

    assert!(keys.len() > 150, "{keys:?}");
    for key in keys {
        assert!(EVERY_KEY.contains(&format!("{key}:")) || exempt.contains(&key) || is_label(key), "{key}");
    }
}

#[test]
fn spelling_of_other_clients_is_kept() {
    for (path, value) in [
        ("C/Env", json!(["B=1", "A1=2", "A=3"])),
        ("C/Hosts", json!(["10.0.0.2 b c", "10.0.0.1 a"])),
        ("C/Isolation", json!("default")),
        ("C/Privileges", Value::Null),
        ("C/DNSConfig", json!({})),
        ("C/Image", json!(format!("docker.io/library/other:2@sha256:{}", "a".repeat(64)))),
        ("C/Mounts", json!([{"Type": "volume", "Source": "a", "Target": "/a"}])),
        ("C/Mounts", json!([{"Type": "bind", "Source": "/a/", "Target": "/a/", "BindOptions": {}}])),
        ("TaskTemplate/Resources", json!({"Limits": {}, "Reservations": {}})),
        ("TaskTemplate/Placement", json!({"Platforms": [{"OS": "linux"}, {"OS": "unknown"}]})),
        ("EndpointSpec/Ports", json!([{"TargetPort": 2, "PublishedPort": 2}, {"TargetPort": 1}])),
        ("Labels/drover.import.id", json!("a")),
    ] {
        let mut cluster = Cluster::deploy(WEB).with(path, value);

        assert!(!cluster.round_trip().contains("drover.import"));
        cluster.services[0].spec.insert_defaults();
        cluster.round_trip();
    }
}

#[test]
fn changes_with_an_effect_are_not_taken_for_spelling() {
    for (before, after) in [
        ("command: [a, b]", "command: [b, a]"),
        ("command: [a, '']", "command: [a]"),
        ("dns: [10.0.0.1, 10.0.0.2]", "dns: [10.0.0.2, 10.0.0.1]"),
        ("extra_hosts: [a=10.0.0.1, a=10.0.0.2]", "extra_hosts: [a=10.0.0.2, a=10.0.0.1]"),
        ("ports: ['127.0.0.1:1:1']", "ports: ['1:1']"),
        ("labels: [a]", ""),
        ("init: false", ""),
        ("stop_grace_period: 0s", ""),
        ("platform: linux/arm64", ""),
        ("security_opt: [no-new-privileges]", ""),
    ] {
        let [a, b] = [before, after].map(|keys| format!("services: {{web: {{image: web, {keys}}}}}"));

        assert!(!Cluster::deploy(&a).is_kept_by(&b) && !Cluster::deploy(&b).is_kept_by(&a), "{before}");
    }
}

#[test]
fn what_a_file_cannot_express_is_named() {
    for (path, value, expected) in [
        ("C/Privileges/Seccomp", json!({"Mode": "custom", "Profile": "e30="}), "Privileges.Seccomp"),
        ("Mode", json!({"ReplicatedJob": {"TotalCompletions": 5}}), "ReplicatedJob.MaxConcurrent"),
        ("TaskTemplate/Networks", json!([]), "TaskTemplate.Networks"),
        ("C/Env", json!(["A=1", "A=2"]), "ContainerSpec.Env"),
        ("C/Env", json!(["A\nb: c"]), "has no value"),
        ("Name", json!("other"), "--prune would remove it"),
    ] {
        let cluster = Cluster::deploy("services: {a: {image: a}, b: {image: b}}").with(path, value);

        let Export { file, warnings } = cluster.export().unwrap();

        assert!(warnings.len() == 1 && file.lines().next().unwrap().contains(expected), "{file}");
        load(&file);
    }
}

#[test]
fn config_has_the_content_of_the_only_version_in_use() {
    let content = |used: &str, data: &[u8]| {
        let configs = "{c: {content: old}, c.2: {content: new, labels: {LABEL: s_c}}}"
            .replace("LABEL", label::VERSION_OF.name);
        let deploy = |used| {
            Cluster::deploy(&format!("services: {{a: {{image: a, configs: [{used}]}}}}\nconfigs: {configs}"))
        };
        let mut cluster = Cluster { services: deploy(used).services, ..deploy("c, c.2") };
        cluster.configs[1].spec.data.0 = data.to_vec();
        let Export { file, warnings } = cluster.export().unwrap();
        assert!(warnings.is_empty(), "{file}");
        load(&file).configs.into_iter().filter_map(|it| Some((it.name, it.content?.data))).collect::<Vec<_>>()
    };

    assert_eq!(content("c.2", b"new"), [("s_c".into(), b"new".into())]);
    assert_eq!(content("c", b"new"), [("s_c".into(), b"old".into())]);
    assert_eq!(content("c, c.2", b"new"), []);
    assert_eq!(content("c.2", b"\xff"), []);
}

#[test]
fn masked_stack_is_refused() {
    let error = |path, value| Cluster::deploy(WEB).with(path, value).export().err();

    assert_eq!(error("C/Env", json!(["A=***", "B"])), Some(Error::Masked("s".into())));
    assert_eq!(error("Labels/traefik.frontend.auth.basic", json!("***")), Some(Error::Masked("s".into())));
    assert_eq!(error("C/Args", json!(["***", "***"])), Some(Error::Masked("s".into())));
    assert_eq!(error("C/Env", json!(["A=***", "B=1"])), None);
}

proptest! {
    #[test]
    fn arbitrary_text_survives(text in "([^{\0]|[ \n\r\t:#$'\"\\\\-]|\\$\\{A\\}){1,12}|<<|null|True|~|010|1e3|x-a") {
        let mut cluster = Cluster::deploy("services: {a: {image: a, configs: [c]}}\nconfigs: {c: {content: c}}")
            .with("C/Env", json!([format!("A={text}")]))
            .with("C/Args", json!([text]));
        cluster.services[0].spec.labels.insert(text.clone(), text.clone());
        cluster.configs[0].spec.data.0 = text.clone().into();

        let file = cluster.round_trip();

        prop_assert_eq!(load(&file).configs.remove(0).content.unwrap().data, text.as_bytes());
    }
}
