use model::{
    ContainerSpec, Meta, Mount, MountKind, Secret, SecretData, SecretId, SecretKind, SecretMount, SecretSpec,
    VolumeOptions,
};

use super::*;

fn placeholders(slot: u32) -> Placeholders {
    Placeholders::new(TaskContext {
        service: ServiceId::from_bits(1),
        service_name: "web",
        service_labels: &[("tier".to_owned(), "front".to_owned()), ("a.b".to_owned(), "dotted".to_owned())]
            .into(),
        task: TaskId::from_bits(2),
        task_name: "web.3.t",
        slot,
        node: NodeId::from_bits(35),
        hostname: "m1",
        platform: &Platform { architecture: "x86_64".into(), os: "linux".into() },
    })
}

#[test]
fn placeholders_match_swarm() {
    let id = |end: &str| format!("{end:0>25}");
    for (text, expected) in [
        ("plain", "plain".to_owned()),
        ("{{.Service.Name}}-{{.Task.Slot}}", "web-3".into()),
        ("{{ .Service.ID }}", id("1")),
        ("{{.Service.Labels.tier}} {{index .Service.Labels \"a.b\"}}", "front dotted".into()),
        ("<{{index .Service.Labels \"nope\"}}>", "<>".into()),
        ("{{.Node.Hostname}} {{.Node.ID}}", format!("m1 {}", id("z"))),
        ("{{.Node.Platform.OS}}/{{.Node.Platform.Architecture}}", "linux/x86_64".into()),
        ("{{.Task.ID}} {{.Task.Name}}", format!("{} web.3.t", id("2"))),
        ("{{join \"-\" .Service.Name .Task.Slot}}", "web-3".into()),
        ("{{if eq .Task.Slot \"3\"}}last{{else}}other{{end}}", "last".into()),
        ("{{\"{{\"}}.Message}}", "{{.Message}}".into()),
    ] {
        assert_eq!(placeholders(3).expand_hostname(text), Ok(expected), "{text}");
    }
    assert_eq!(
        placeholders(0).expand_hostname("{{.Task.Slot}}"),
        Ok(id("z")),
        "the node id replaces the slot"
    );
}

#[test]
fn placeholder_errors_include_their_location() {
    for (text, expected_error) in [
        ("{{.Service.Labels.nope}}", "can't evaluate field nope"),
        ("{{.Nope}}", "can't evaluate field Nope"),
        ("{{.Task.Slot", "unclosed action"),
        ("{{env \"A\"}}", "function \"env\" not defined"),
    ] {
        let error = placeholders(3).expand_hostname(text).unwrap_err().to_string();

        assert!(
            error.starts_with("expanding hostname failed: ") && error.contains(expected_error),
            "{text}: {error}"
        );
    }
}

#[test]
fn placeholders_are_expanded_in_hostname_environment_and_mounts() {
    let volume = VolumeOptions {
        labels: [("of".to_owned(), "{{.Service.Name}}".to_owned())].into(),
        driver: Some(("local".into(), [("o".to_owned(), "{{.Node.Hostname}}".to_owned())].into())),
        ..VolumeOptions::default()
    };
    let spec = ContainerSpec {
        hostname: "h{{.Task.Slot}}".into(),
        env: vec!["SLOT={{.Task.Slot}}".into(), "PLAIN=x".into()],
        args: vec!["{{.Task.Slot}}".into()],
        mounts: vec![Mount {
            kind: MountKind::Volume(volume),
            source: "data-{{.Task.Slot}}".into(),
            target: "/{{.Service.Name}}".into(),
            read_only: false,
            consistency: String::new(),
        }],
        ..ContainerSpec::default()
    };

    let filled = placeholders(3).expand_container(&spec).unwrap();

    assert_eq!(
        (filled.hostname.as_str(), &filled.env[..]),
        ("h3", &["SLOT=3".to_owned(), "PLAIN=x".into()][..])
    );
    assert_eq!(filled.args, spec.args, "arguments are not expanded");
    let mount = &filled.mounts[0];
    assert_eq!((mount.source.as_str(), mount.target.as_str()), ("data-3", "/web"));
    let MountKind::Volume(options) = &mount.kind else { panic!("{mount:?}") };
    assert_eq!(
        (options.labels["of"].as_str(), options.driver.as_ref().unwrap().1["o"].as_str()),
        ("web", "m1")
    );
    let invalid_spec = ContainerSpec { env: vec!["A={{.Nope}}".into()], ..ContainerSpec::default() };
    let error = placeholders(3).expand_container(&invalid_spec).unwrap_err().to_string();
    assert!(error.starts_with("expanding env failed: "), "{error}");
}

fn secret(kind: SecretKind, name: &str, content: &[u8], is_template: bool) -> (SecretMount, Secret) {
    let id = SecretId::from_bits(name.len() as u128);
    let (target, name) = (format!("{name}.txt"), name.to_owned());
    let reference = SecretMount { kind, id, name: name.clone(), target, uid: 0, gid: 0, mode: 0o444 };
    let spec = SecretSpec { name, data: SecretData(content.to_vec()), is_template, ..SecretSpec::default() };
    (reference, Secret { id, meta: Meta::default(), kind, spec })
}

#[test]
fn templates_may_reference_variables_secrets_and_configs() {
    let container =
        ContainerSpec { env: vec!["A=1".into(), "A=2=2".into(), "BARE".into()], ..ContainerSpec::default() };
    let others = [
        secret(SecretKind::Secret, "key", b"hunter2 {{.Task.Slot}}", true),
        secret(SecretKind::Config, "site", b"x=1", false),
        secret(SecretKind::Secret, "raw", &[0xff], false),
    ];
    let all: Vec<_> = others.iter().map(|(reference, other_secret)| (reference, other_secret)).collect();
    let filled = |text: &str, is_template| {
        let (_, config) = secret(SecretKind::Config, "app", text.as_bytes(), is_template);
        let content = placeholders(3).expand_secret(&config, &container, &all);
        content.map(|bytes| String::from_utf8(bytes).unwrap()).map_err(|error| error.to_string())
    };

    for (text, expected) in [
        ("{{.Service.Name}} {{env \"A\"}}<{{env \"nope\"}}{{env \"BARE\"}}>", "web 2=2<>"),
        ("{{secret \"key.txt\"}} {{config \"site.txt\"}}", "hunter2 {{.Task.Slot}} x=1"),
    ] {
        assert_eq!(filled(text, true).as_deref(), Ok(expected), "{text}");
        assert_eq!(filled(text, false).as_deref(), Ok(text));
    }
    for (text, expected_error) in [
        ("{{secret \"key\"}}", "secret target key not found"),
        ("{{config \"key.txt\"}}", "config target key.txt not found"),
        ("{{secret \"raw.txt\"}}", "secret target raw.txt is not text in UTF-8"),
    ] {
        let error = filled(text, true).unwrap_err();
        assert!(
            error.starts_with("expanding config app failed: ") && error.contains(expected_error),
            "{error}"
        );
    }
    assert!(filled("{{range .Task.Slot}}{{end}}", true).unwrap_err().contains("can't iterate over 3"));
    let quoting = filled("{{range secret \"key.txt\"}}{{end}}", true).unwrap_err();
    assert!(quoting.contains("a placeholder is wrong") && !quoting.contains("hunter2"), "{quoting}");
    let (_, password) = secret(SecretKind::Secret, "password", b"a{{hunter2}}", true);
    let quoting = placeholders(3).expand_secret(&password, &container, &all).unwrap_err().to_string();
    assert!(quoting.contains("a placeholder is wrong") && !quoting.contains("hunter2"), "{quoting}");
}

/// Returns a template that doubles a text a number of times, and prints nothing.
fn doubling(times: usize) -> String {
    "{{$a := `x`}}".to_owned() + &"{{$a = print $a $a}}".repeat(times)
}

fn volume(source: &str) -> Mount {
    let kind = MountKind::Volume(VolumeOptions::default());
    Mount {
        kind,
        source: source.into(),
        target: "/data".into(),
        read_only: false,
        consistency: String::new(),
    }
}

#[test]
fn all_fields_of_a_spec_share_a_budget() {
    let with_env = |template: &str, count| ContainerSpec {
        env: vec![format!("A={template}"); count],
        ..ContainerSpec::default()
    };
    let error = |spec| placeholders(1).expand_container(&spec).unwrap_err().to_string();
    let joined = format!("{{{{join (printf `%65535s` ``) {}}}}}", "`` ".repeat(100_000));

    assert!(placeholders(1).expand_container(&with_env(&doubling(20), 1)).is_ok());
    for spec in [with_env(&doubling(20), 100), with_env(&doubling(60), 1), with_env(&joined, 1)] {
        assert!(error(spec).starts_with("expanding env failed: templates process more than 16MiB"));
    }
}

#[test]
fn names_that_managers_expand_have_a_small_budget() {
    let with_mounts = |source: &str, count| ContainerSpec {
        mounts: vec![volume(source); count],
        ..ContainerSpec::default()
    };
    let usual = "{{.Service.Name}}-{{.Task.Slot}}";
    let loops = "{{range $}}".repeat(50) + &"{{end}}".repeat(50);

    assert!(placeholders(1).expand_container(&with_mounts(usual, 400)).is_ok());
    for (text, count, expected_error) in [
        (usual, 500, "more than 5000 steps"),
        (&loops, 1, "more than 5000 steps"),
        (&doubling(20), 1, "more than 256KiB"),
        ("{{printf `%5000s` ``}}", 1, "it has 5000 bytes, and may have 4096"),
    ] {
        let error = placeholders(1).expand_container(&with_mounts(text, count)).unwrap_err().to_string();

        assert!(error.contains(expected_error), "{error}");
        assert_eq!(placeholders(1).expand_hostname(text).is_err(), count == 1);
    }
}

#[test]
fn patterns_of_a_stored_service_share_a_budget() {
    let mut mounts = vec![volume(&(doubling(12) + "data")); 1000];
    mounts.push(volume("plain"));
    let task = model::TaskSpec {
        container: ContainerSpec::default(),
        resources: None,
        restart: None,
        placement: None,
        networks: Vec::new(),
        log_driver: None,
        force_update: 0,
    };
    let spec = model::ServiceSpec {
        name: "web".into(),
        labels: Default::default(),
        mode: model::Mode::Global,
        task,
        update: None,
        rollback: None,
        endpoint: model::EndpointSpec::default(),
    };

    let patterns = VolumePattern::all(ServiceId::from_bits(1), &spec, &mounts, None, TaskId::from_bits(2));

    let names: Vec<_> = patterns.iter().filter_map(VolumePattern::as_name).collect();
    assert!(names.len() < 10 && names.starts_with(&["data"]) && names.ends_with(&["plain"]), "{names:?}");
}

#[test]
fn all_secrets_and_configs_of_a_task_share_a_budget() {
    let large = "x".repeat(1_000_000);
    let (reference, included) = secret(SecretKind::Config, "large", large.as_bytes(), false);
    let all = [(&reference, &included)];
    for (text, is_template, expected_count, expected_error) in [
        (doubling(60), true, 0, "more than 16MiB"),
        ("{{config `large.txt`}}".into(), true, 8, "more than 16MiB"),
        (large.clone(), false, 134, "exceed 128 MiB"),
    ] {
        let (placeholders, (_, file)) =
            (placeholders(1), secret(SecretKind::Secret, "a", text.as_bytes(), is_template));
        let expand = || placeholders.expand_secret(&file, &ContainerSpec::default(), &all);

        let (count, error) = (0..200).find_map(|count| Some((count, expand().err()?.to_string()))).unwrap();

        assert_eq!(count, expected_count);
        assert!(error.contains(expected_error), "{error}");
    }
}
