//! Files that were written for `docker compose` keep their meaning, or get a warning.

use serde_json::{Value, json};

use crate::fixture::{self, InMemoryHost};

/// Returns the task template of a service with these keys, and all warnings.
fn convert(keys: &str) -> (Value, String) {
    let file = format!("services: {{a: {{image: x, {keys}}}, b: {{image: x}}}}");
    let project = fixture::project(&[("compose.yaml", &file)]).unwrap();
    let stack = project.stack("s", &InMemoryHost::default()).unwrap();
    let warnings = project.warnings().iter().chain(&stack.warnings).map(|warning| warning.what.as_str());
    (json!(stack.services[0].spec.task_template), warnings.collect())
}

#[test]
fn encrypted_option_is_passed_on_also_without_a_value() {
    for value in ["", "''", "'true'"] {
        let file = format!(
            "services: {{a: {{image: x}}}}\nnetworks: {{default: {{driver_opts: {{encrypted: {value}}}}}}}"
        );

        let stack = fixture::stack(&[("compose.yaml", &file)]).unwrap();

        assert!(stack.networks[0].create.as_ref().unwrap().options.contains_key("encrypted"), "{value}");
    }
}

#[test]
fn container_name_is_an_alias() {
    for (name, aliases) in [("shop-db", json!(["a", "shop-db"])), ("a", json!(["a"]))] {
        let (task, warnings) = convert(&format!("container_name: {name}"));

        assert_eq!((&task["Networks"][0]["Aliases"], warnings.as_str()), (&aliases, ""));
    }
}

#[test]
fn values_mean_the_same_as_in_compose() {
    for (keys, equivalent) in [
        ("entrypoint: [], command: a", "entrypoint: [''], command: a"),
        ("entrypoint: '', command: a", "entrypoint: [''], command: a"),
        (
            "environment: {A: True, B: FALSE, C: 'True', D: Yes}",
            "environment: [A=true, B=false, C=True, D=Yes]",
        ),
        ("restart: '${R:-}', network_mode: '', networks: [default]", "tty: false"),
        ("platform: '', runtime: '', deploy: {mode: '', endpoint_mode: ''}", "tty: false"),
        ("healthcheck: {test: check, disable: true}", "healthcheck: {test: [NONE]}"),
    ] {
        assert_eq!(convert(keys), convert(equivalent), "{keys}");
    }
    let (task, _) = convert("tmpfs: '/t:size=50%'");
    assert_eq!(task["ContainerSpec"]["Mounts"][0]["TmpfsOptions"]["Options"], json!([["size", "50%"]]));
}

#[test]
fn boolean_of_a_variable_keeps_its_case() {
    let files = [("compose.yaml", "services: {a: {image: x, environment: {A: $V}}}"), (".env", "V=True")];

    assert!(fixture::project(&files).unwrap().to_yaml().contains("A: \"True\""));
}

#[test]
fn values_that_work_differently_get_a_warning() {
    for (keys, expected) in [
        ("container_name: b", "`container_name` has no effect"),
        ("container_name: a..b", "`container_name` has no effect"),
        ("container_name: c, network_mode: host", "`container_name` has no effect"),
        ("entrypoint: []", "without a `command`"),
        ("shm_size: 1g, volumes: ['/dev/shm:/dev/shm']", "`shm_size` has no effect"),
        ("shm_size: 1g, tmpfs: '/dev/shm/:exec'", "`shm_size` has no effect"),
        ("runtime: nvidia", "`gpus: all`"),
        ("command: serve --all &", "gets `&` as text"),
        ("entrypoint: a>b", "gets `>` as text"),
        (r#"command: printf "a\nb""#, r"gets `\n` as `n`"),
    ] {
        assert!(convert(keys).1.contains(expected), "{keys}");
    }
    assert_eq!(convert(r#"command: sh -c 'a\n | b' "c;" \; \\n, entrypoint: ['&']"#).1, "");
}

#[test]
fn ipv6_subnet_is_ignored_with_a_warning() {
    let file = "services: {a: {image: x}}
networks: {default: {ipam: {config: [{subnet: 'fd00::/64'}, {subnet: 10.9.0.0/24}]}}}";

    let stack = fixture::stack(&[("compose.yaml", file)]).unwrap();

    assert_eq!(json!(stack.networks[0].create)["IPAM"]["Config"][0]["Subnet"], "10.9.0.0/24");
    assert!(stack.warnings[0].what.ends_with("only IPv4"));
}

#[test]
fn refusals_use_the_words_of_the_file() {
    for (file, expected) in [
        ("services: {a.b: {image: x}, a-b: {image: x}}", "would both be named s_a-b"),
        (
            "services: {a: {image: x, networks: [a.b]}}\nnetworks: {a.b: {}, a-b: {}}",
            "would both be named s_a-b",
        ),
    ] {
        let problems = fixture::stack(&[("compose.yaml", file)]).unwrap_err();

        assert!(matches!(&problems.0[..], [only] if only.what.contains(expected)), "{problems}");
    }
}

#[test]
fn files_of_inactive_services_are_not_read() {
    let debug = "services: {b: {image: x, profiles: [debug], env_file: b.env, label_file: b.labels}}";
    for (file, variables, is_read) in [
        (debug, "", false),
        (debug, "COMPOSE_PROFILES=debug", true),
        ("include: [b.yaml]", "", false),
        ("include: [b.yaml]\nservices: {b: {profiles: !reset []}}", "", true),
    ] {
        let result = fixture::project(&[("compose.yaml", file), ("b.yaml", debug), (".env", variables)]);

        assert_eq!(
            result.err().map(|error| error.to_string().contains("b.env")),
            is_read.then_some(true),
            "{file}"
        );
    }
}

#[test]
fn allowed_path_admits_nothing_beside_it() {
    let file = "services: {a: {image: x, secrets: [k]}}\nsecrets: {k: {file: ../keys/k}}";
    let host = InMemoryHost::with(&[("app/compose.yaml", file), ("keys/k", "1")]);
    for (path, is_allowed) in [("keys", true), ("/p/keys/k", true), ("key", false), ("keys/other", false)] {
        let request = crate::LoadRequest {
            allowed_paths: vec![path.into()],
            ..fixture::request(&["app/compose.yaml"])
        };

        let stack = crate::load(&request, &host).unwrap().stack("s", &host);

        assert_eq!(stack.is_ok(), is_allowed, "{path}");
    }
}
