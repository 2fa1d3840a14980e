//! Tests of whole projects: several files, and errors in them.

use proptest::prelude::*;

use crate::fixture::{InMemoryHost, project, request, stack};
use crate::{LoadRequest, Stack, load};

/// Loads a project, and returns it as one file, or its errors.
fn render_project(files: &[(&str, &str)]) -> String {
    match project(files) {
        Ok(project) => project.to_yaml(),
        Err(problems) => problems.to_string(),
    }
}

fn check(files: &[(&str, &str)], expected: &str) {
    assert_eq!(render_project(files).trim(), expected.trim(), "{files:?}");
}

#[test]
fn later_files_override_earlier_files() {
    check(
        &[
            (
                "compose.yaml",
                "services:
  web:
    image: a
    command: one two
    environment: [A=1, B=1]
    ports: ['80:80', '81:81']
    volumes: ['./x:/x', 'site:/s']
    dns: 10.0.0.1
    logging: {driver: json-file, options: {max-size: 1m}}
    labels: {a: '1'}
    cap_add: [KILL]
volumes: {site: }",
            ),
            (
                "compose.override.yaml",
                "services:
  web:
    command: [three]
    environment: {B: 2}
    ports: !override ['82:82']
    volumes: ['./y:/x']
    dns: [10.0.0.2, 10.0.0.1]
    logging: {driver: syslog}
    labels: !reset
    cap_add: !reset [x]",
            ),
        ],
        r#"
services:
  web:
    command:
      - three
    dns:
      - "10.0.0.1"
      - "10.0.0.2"
    environment:
      A: "1"
      B: "2"
    image: a
    logging:
      driver: syslog
    ports:
      - mode: ingress
        protocol: tcp
        published: 82
        target: 82
    volumes:
      - bind: {}
        source: /p/y
        target: /x
        type: bind
      - source: site
        target: /s
        type: volume
volumes:
  site:
"#,
    );
}

#[test]
fn services_extend_other_services() {
    check(
        &[
            (
                "compose.yaml",
                "services: {a: {extends: b, user: a}, b: {extends: {file: sub/base.yaml, service: c}, user: b}}",
            ),
            (
                "sub/base.yaml",
                "services: {c: {extends: d, image: c, env_file: c.env, user: c}, d: {tty: true, volumes: ['./d:/d']}}",
            ),
            ("sub/c.env", "X=1"),
        ],
        r#"
services:
  a:
    environment:
      X: "1"
    image: c
    tty: true
    user: a
    volumes:
      - bind: {}
        source: /p/sub/d
        target: /d
        type: bind
  b:
    environment:
      X: "1"
    image: c
    tty: true
    user: b
    volumes:
      - bind: {}
        source: /p/sub/d
        target: /d
        type: bind
"#,
    );
}

#[test]
fn included_files_have_their_own_directory_and_variables() {
    check(
        &[
            (
                "compose.yaml",
                "include: [db/compose.yaml, {path: x.yaml, env_file: x.env}]\nservices: {web: {image: 'web:$V'}}",
            ),
            (".env", "V=1"),
            (
                "db/compose.yaml",
                "services: {db: {image: 'db:$V$W', env_file: [{path: none.env, required: false}]}}\nsecrets: {k: {file: k.txt}}",
            ),
            ("db/.env", "V=2\nW=3"),
            ("x.yaml", "services: {x: {image: 'x:$X'}}"),
            ("x.env", "X=4"),
        ],
        "
secrets:
  k:
    file: /p/db/k.txt
services:
  db:
    image: db:13
  web:
    image: web:1
  x:
    image: x:4
",
    );
}

#[test]
fn errors_include_position_and_hint() {
    for (text, expected) in [
        (
            "services: {a: {image: x, comand: y}}",
            "compose.yaml:1:26: unknown key `comand`: did you mean `command`?",
        ),
        ("servces: {}", "compose.yaml:1:1: unknown key `servces`: did you mean `services`?"),
        (
            "services: {a: {image: x, ports: [a]}}",
            "compose.yaml:1:34: invalid port \"a\": the target port is not valid; write [PUBLISHED:]TARGET[/PROTOCOL], such as \"8080:80\"",
        ),
        ("services: {a: {image: [x]}}", "compose.yaml:1:23: expected a single value, found a list"),
        (
            "services: {a: {image: x, volumes_from: [b]}}",
            "compose.yaml:1:41: there is no service `b` for `volumes_from`",
        ),
        (
            "services: {a: {image: '${X:?set X}'}}",
            "compose.yaml:1:23: required variable X is missing a value: set X",
        ),
        ("services: {a: {extends: b}, b: {extends: a}}", "compose.yaml:1:42: circular `extends`: a → b → a"),
        ("services: {a: {extends: b}}", "compose.yaml:1:25: there is no service `b` in /p/compose.yaml"),
        ("include: [compose.yaml]", "compose.yaml:1:11: /p/compose.yaml includes itself"),
        (
            "include: [../x.yaml]",
            "compose.yaml:1:11: /x.yaml is outside of the project directory /p: to allow it, use --allow-path /x.yaml",
        ),
        (
            "services: {a: {image: x, env_file: /etc/shadow}}",
            "compose.yaml:1:36: /etc/shadow is outside of the project directory /p: to allow it, use --allow-path /etc/shadow",
        ),
        (
            "services: {a: {image: x, env_file: b}}",
            "compose.yaml:1:36: /p/b is missing: provide it, or keep its variables with `drover stack env`, and refer to them under `environment` instead",
        ),
        (
            "services: {a: {image: x, pre_start: []}}",
            "compose.yaml:1:26: `pre_start` is not supported: there are no init containers: make it a service, and wait for `service_completed_successfully` with `depends_on`",
        ),
        ("", "compose.yaml:1:1: the file is empty"),
        ("a: [", "compose.yaml:2:1:"),
    ] {
        let error = project(&[("compose.yaml", text)]).unwrap_err().to_string();

        assert!(
            error == expected || expected.ends_with(':') && error.starts_with("compose.yaml:"),
            "{text}: {error}"
        );
    }
}

#[test]
fn stack_conversion_errors_are_reported_together() {
    let error = stack(&[(
        "compose.yaml",
        "services:
  a: {image: x, networks: [no]}
  b: {image: x, secrets: [no]}
  c: {image: x, volumes: ['no:/a']}
  d: {}
  e: {image: x, deploy: {replicas: many}}
  f: {image: x, healthcheck: {interval: 10}}
  g: {image: x, deploy: {mode: global, replicas: 2}}
  h: {image: x, network_mode: 'service:a'}
  i+j: {image: x, ports: ['80:80', '53:53/udp']}
  k: {image: x, ports: ['53:53', '80:8080']}
  l: {image: x, deploy: {placement: {constraints: [node.role=manager]}}}
  m: {image: Web}
  n: {image: x, ports: ['81:80', {target: 8080, published: 81}]}
  o: {image: x, logging: {driver: loki}}",
    )]);

    let expected = "\
compose.yaml:2:28: there is no network `no`: add it under `networks` at the top
compose.yaml:3:27: there is no secret `no`: add it under `secrets` at the top
compose.yaml:4:27: there is no volume `no`: add it under `volumes` at the top
compose.yaml:5:6: service `d` has no image: add `image: NAME`
compose.yaml:6:36: \"many\" is not a valid number
compose.yaml:7:41: \"10\" is not a duration: use a value such as 10s or 1m30s
compose.yaml:8:32: `replicas` is for replicated services: a global one runs on every node
compose.yaml:9:31: \"service:a\" is not possible, since two tasks may run on two nodes: there are host, none and `networks`
compose.yaml:10:3: \"i+j\" cannot name a service: use letters, digits, - and _, not at the end
compose.yaml:11:24: port 80 is published by service `i+j` already
compose.yaml:12:52: \"node.role=manager\" is not a constraint: use == or !=, such as node.role==manager
compose.yaml:13:14: \"Web\" cannot name an image: invalid reference format: repository name (library/Web) must be lowercase
compose.yaml:14:24: port 81 is published by service `n` already
compose.yaml:15:35: there is no log driver \"loki\": use one of json-file, local, none, fluentd, gelf, journald, syslog";
    assert_eq!(error.unwrap_err().to_string(), expected);
}

#[test]
fn unset_variable_is_no_volume_without_a_name() {
    let short_form = stack(&[(
        "compose.yaml",
        "services:
  a: {image: x, volumes: ['${NOWHERE}:/data']}",
    )]);
    let long_form = stack(&[(
        "compose.yaml",
        "services:
  a: {image: x, volumes: [{type: volume, source: '${NOWHERE}', target: /data}]}",
    )]);

    let error = short_form.unwrap_err().to_string();
    assert!(error.contains("2:27: invalid spec: :/data: empty section between colons"), "{error}");
    let long = long_form.unwrap_err().to_string();
    assert!(long.contains("the `source` of the volume at /data is empty"), "{long}");
}

/// Returns the warnings of a file.
fn warnings(text: &str) -> Vec<String> {
    project(&[("compose.yaml", text)]).unwrap().warnings().iter().map(ToString::to_string).collect()
}

#[test]
fn unknown_volume_options_cause_a_warning() {
    let file = "services: {a: {image: x, volumes: ['/a:/a:roz', '/b:/b:ro,Z']}}";

    let [unknown] = &warnings(file)[..] else { panic!("{:?}", warnings(file)) };

    assert!(
        unknown.starts_with("compose.yaml:1:36: the unknown volume option `roz` is ignored"),
        "{unknown}"
    );
}

#[test]
fn missing_file_is_left_to_the_cluster_only_for_a_secret_of_the_project() {
    let convert = |kind: &str, path: &str| {
        let file = format!("services: {{a: {{image: x, {kind}: [k]}}}}\n{kind}: {{k: {{file: {path}}}}}");
        crate::fixture::stack(&[("compose.yaml", &file)])
    };

    let missing = convert("secrets", "./key").unwrap().missing_secrets;

    assert!(missing["s_k"].contains("cannot read /p/key"), "{missing:?}");
    assert!(convert("configs", "./key").is_err() && convert("secrets", "../key").is_err());
}

#[test]
fn ordinary_file_causes_no_warning() {
    let file = "
services:
  a: {image: x, build: ., attach: false, develop: {watch: []}, ports: [':80:80'], volumes: ['/a:/a:z']}
  b: {image: x, pull_policy: always, depends_on: {a: {condition: service_started, restart: true}}}";

    let stack = crate::fixture::stack(&[("compose.yaml", file)]).unwrap();

    assert_eq!((warnings(file), stack.warnings), (Vec::new(), Vec::new()));
}

#[test]
fn dependency_on_a_missing_service_is_dropped_with_a_warning() {
    let file = "services: {a: {image: x, depends_on: {b: , c: , d: {required: false}}}, c: {image: x}}";

    let [warning] = &warnings(file)[..] else { panic!("{:?}", warnings(file)) };

    assert!(warning.starts_with("compose.yaml:1:39: the dependency on `b` is ignored"), "{warning}");
    let labels = &stack(&[("compose.yaml", file)]).unwrap().services[0].spec.labels;
    assert_eq!(labels[label::DEPENDS_ON.name], "s_c:service_started");
}

#[test]
fn last_of_mounts_with_one_target_counts() {
    let file = "services: {a: {image: x, volumes: ['/a:/a', '/a:/a', '/b:/b', '/c:/b/']}}";

    let mut stack = stack(&[("compose.yaml", file)]).unwrap();

    let mounts = stack.services.remove(0).spec.task_template.container_spec.unwrap().mounts;
    assert_eq!(mounts.iter().map(|mount| mount.source.as_str()).collect::<Vec<_>>(), ["/a", "/c"]);
    assert_eq!(
        warnings(file),
        [
            "compose.yaml:1:54: this item of `volumes` is ignored: the one at compose.yaml:1:63 has the same `target`"
        ]
    );
}

#[test]
fn subnets_limits_and_secrets_are_overridden_by_their_identity() {
    check(
        &[
            (
                "compose.yaml",
                "services: {a: {ulimits: {nofile: 2000, nproc: 1}, secrets: [old]}}
networks: {n: {ipam: {config: [{subnet: 10.7.0.0/24, ip_range: 10.7.0.0/25}]}}}",
            ),
            (
                "compose.override.yaml",
                "services: {a: {ulimits: {nofile: {soft: 1000}}, secrets: [{source: new, target: /run/secrets/old}]}}
networks: {n: {ipam: {config: [{subnet: 10.7.0.0/24, gateway: 10.7.0.1}]}}}",
            ),
        ],
        r#"
networks:
  "n":
    ipam:
      config:
        - gateway: "10.7.0.1"
          ip_range: 10.7.0.0/25
          subnet: 10.7.0.0/24
services:
  a:
    secrets:
      - source: new
        target: /run/secrets/old
    ulimits:
      nofile: 1000
      nproc: 1
"#,
    );
}

#[test]
fn file_overrides_those_that_it_includes() {
    check(
        &[
            ("compose.yaml", "include: [a.yaml, b.yaml]\nservices: {web: {user: own}}"),
            ("a.yaml", "name: a\nservices: {web: {image: a, user: a}}"),
            ("b.yaml", "services: {web: {image: b, hostname: b}}"),
        ],
        "services:\n  web:\n    hostname: b\n    image: a\n    user: own",
    );
}

#[test]
fn files_may_refer_to_others_in_their_git_work_tree() {
    let load_with = |git: &str, home: &str| {
        let files = [
            ("app/compose.yaml", "services: {a: {image: x, env_file: ../.env}}"),
            (".env", "A=1"),
            (git, ""),
        ];
        let mut host = InMemoryHost::with(&files);
        host.variables.insert("HOME".into(), home.into());
        load(&request(&["app/compose.yaml"]), &host).map(drop).map_err(|problems| problems.to_string())
    };

    assert_eq!(load_with(".git", "/home"), Ok(()));
    for (git, home) in [("none", "/home"), (".git", "/p"), ("app/.git", "/home")] {
        assert!(load_with(git, home).unwrap_err().ends_with("use --allow-path /p/.env"), "{git} {home}");
    }
}

#[test]
fn only_extension_fields_are_exempt_from_interpolation() {
    check(
        &[("compose.yaml", "x-a: ${NO:?}\nservices: {x-ray: {x-b: '${NO:?}', labels: {x-level: $LEVEL}}}")],
        "services:\n  x-ray:\n    labels:\n      x-level: info",
    );
}

#[test]
fn output_has_the_types_of_the_specification() {
    let file = "version: '2'
name: shop-$LEVEL
services:
  db: {hostname: $COMPOSE_PROJECT_NAME, depends_on: {web: {condition: service_healthy}, x: }, dns: }
  web:
    depends_on: [x]
    devices: [/dev/a, a.com/b=c]
    extra_hosts: ['h:10.0.0.1', 'h=[::1]']
    oom_score_adj: '-5'
    ports: [{target: 80-81, published: '90-91'}]
    secrets: [{source: k, mode: '440', uid: 5}]
    tty: yes
    volumes: [{target: /a}, {type: tmpfs, target: /t, tmpfs: {size: 1k}}]
  x: {cap_add: [A, A], command: [a, a, 1]}";

    check(
        &[("compose.yaml", file)],
        r#"
name: shop-info
services:
  db:
    depends_on:
      web:
        condition: service_healthy
      x:
        condition: service_started
    hostname: shop-info
  web:
    depends_on:
      - x
    devices:
      - /dev/a:/dev/a:rwm
      - a.com/b=c
    extra_hosts:
      - h:10.0.0.1
      - h:::1
    oom_score_adj: -5
    ports:
      - mode: ingress
        published: 90
        target: 80
      - mode: ingress
        published: 91
        target: 81
    secrets:
      - mode: 0440
        source: k
        uid: "5"
    tty: true
    volumes:
      - target: /a
        type: volume
      - target: /t
        tmpfs:
          size: 1024
        type: tmpfs
  x:
    cap_add:
      - A
    command:
      - a
      - a
      - "1"
"#,
    );
}

#[test]
fn profiles_select_services() {
    let files = [("compose.yaml", "services: {a: {image: x}, b: {image: x, profiles: [debug]}}")];
    let names = |profiles: &[&str]| {
        let profiles = profiles.iter().map(|name| (*name).to_owned()).collect();
        let host = InMemoryHost::with(&files);
        let project = load(&LoadRequest { profiles, ..request(&["compose.yaml"]) }, &host).unwrap();
        let stack = project.stack("s", &host).unwrap();
        stack.services.into_iter().map(|service| service.spec.name).collect::<Vec<_>>()
    };

    assert_eq!(names(&[]), ["s_a"]);
    assert_eq!(names(&["debug"]), ["s_a", "s_b"]);
    assert_eq!(names(&["*"]), ["s_a", "s_b"]);
}

#[test]
fn only_networks_used_by_services_are_created() {
    let converted = stack(&[(
        "compose.yaml",
        "services: {a: {image: x, networks: [one, out]}}\nnetworks: {one: , two: , out: {external: {name: other}}}",
    )]);

    let names: Vec<(String, bool)> = converted
        .unwrap()
        .networks
        .into_iter()
        .map(|network| (network.name, network.create.is_some()))
        .collect();
    assert_eq!(names, [("s_one".to_owned(), true), ("other".to_owned(), false)]);
}

#[test]
fn name_of_a_stack_has_at_most_50_characters() {
    let files = [("compose.yaml", "services: {web: {image: x}}")];
    let named = |length| project(&files).unwrap().stack(&"s".repeat(length), &InMemoryHost::with(&files));

    let error = named(51).unwrap_err().to_string();

    assert!(error.contains("at most 50"), "{error}");
    assert!(named(50).is_ok());
}

#[test]
fn includes_are_limited_in_depth() {
    let file = |at: usize| (format!("{at}.yaml"), format!("include: [{}.yaml]", at + 1));
    let included: Vec<(String, String)> = (0..20).map(file).collect();
    let mut files = vec![("compose.yaml", "include: [0.yaml]")];
    files.extend(included.iter().map(|(name, text)| (name.as_str(), text.as_str())));

    let error = project(&files).unwrap_err().to_string();

    assert!(error.contains("nested more than 16 levels deep"), "{error}");
}

#[test]
fn resource_exhausting_input_is_refused() {
    let wide: String = (0..20_000).map(|at| format!("  s{at}: {{extends: big}}\n")).collect();
    let extended = format!("services:\n  big: {{image: x, labels: {{a: {}}}}}\n{wide}", "x".repeat(100_000));
    let deep: String = (0..10_000).map(|at| format!("  s{at}: {{extends: s{}}}\n", at + 1)).collect();
    let included = format!("include: [{}]", "big.yaml, ".repeat(10_000));
    let big = format!("x-a: {}", "x".repeat(100_000));

    for (text, expected) in [
        (extended, "the project exceeds 32 MiB"),
        (format!("services:\n{deep}  s10000: {{image: x}}"), "more than 32 services extend each other"),
        (included, "the project exceeds 32 MiB"),
        ("a".repeat(10 << 20), "the file is larger than 1 MiB"),
    ] {
        let error = project(&[("compose.yaml", &text), ("big.yaml", &big)]).unwrap_err().to_string();

        assert!(error.contains(expected), "{}", &error[..error.len().min(300)]);
    }
}

/// A service with many keys in various syntaxes.
const RICH: &str = include_str!("../tests/docker/compose.yaml");

#[test]
fn written_project_round_trips() {
    let first = project(&[("compose.yaml", RICH)]).unwrap();

    let reparsed = project(&[("compose.yaml", &first.to_yaml())]).unwrap();

    assert_eq!(reparsed.to_yaml(), first.to_yaml());
    let objects = |text: &str| Stack {
        definitions: Default::default(),
        input_files: Default::default(),
        project_mounts: Default::default(),
        variables: Default::default(),
        ..stack(&[("compose.yaml", text), ("key.txt", "k")]).unwrap()
    };
    assert_eq!(objects(&first.to_yaml()), objects(RICH));
}

/// Returns a project with some of the supported keys and their examples.
fn sampled(choice: &[usize]) -> String {
    let keys: Vec<&crate::Key> = crate::schema::FILE
        .find("services")
        .and_then(|key| key.syntax.table())
        .into_iter()
        .flat_map(|table| table.keys)
        .filter(|key| {
            !key.sample.is_empty()
                && !matches!(key.name, "extends" | "env_file" | "label_file" | "profiles" | "volumes_from")
        })
        .collect();
    let chosen: std::collections::BTreeMap<&str, &str> =
        choice.iter().map(|at| keys[at % keys.len()]).map(|key| (key.name, key.sample)).collect();
    let fields: String = chosen.iter().map(|(name, sample)| format!("    {name}: {sample}\n")).collect();
    format!("services:\n  web:\n{fields}")
}

proptest! {
    #[test]
    fn arbitrary_project_round_trips(choice in proptest::collection::vec(0..1_000_usize, 1..20), value in "(\\PC|\n){0,20}") {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('$', "$$");
        let text = format!("{}    labels: {{l: \"{value}\"}}\n", sampled(&choice).replace("    labels: [tier=web]\n", ""));
        let shown = LoadRequest { builds: crate::BuildMode::Show, ..request(&["compose.yaml"]) };
        let project = |files: &[(&str, &str)]| load(&shown, &InMemoryHost::with(files));
        let first = project(&[("compose.yaml", &text)]).map_err(|problems| TestCaseError::fail(format!("{problems}: {text}")))?;

        let reparsed = project(&[("compose.yaml", &first.to_yaml())]).map_err(|problems| TestCaseError::fail(problems.to_string()))?;

        prop_assert_eq!(reparsed.to_yaml(), first.to_yaml());
        let label = |project: &crate::Project| project.node.get("services")?.get("web")?.get("labels").cloned();
        prop_assert_eq!(label(&reparsed), label(&first));
    }

    #[test]
    fn arbitrary_compose_file_does_not_panic(
        cuts in proptest::collection::vec((0..RICH.len(), 0..40_usize, "[-a-z0-9:{}\\[\\]&*!|>%@`'\",#?$ \n\t]{0,6}"), 0..8),
    ) {
        let mut text = RICH.as_bytes().to_vec();
        for (at, length, replacement) in cuts {
            let at = at.min(text.len());
            let end = (at + length).min(text.len());
            text.splice(at..end, replacement.bytes());
        }
        let text = String::from_utf8_lossy(&text).into_owned();
        let _ = stack(&[("compose.yaml", &text), ("key.txt", "x")]);
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(text in "\\PC{0,200}") {
        let _ = stack(&[("compose.yaml", &text)]);
    }
}
