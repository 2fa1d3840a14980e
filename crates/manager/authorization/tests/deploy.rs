//! What a user with the role `deploy` for the stack `shop` may do.

use authorization::{Denied, Operation, authorize};
use model::{
    AppArmor, BindOptions, ContainerSpec, Labels, LogDriver, MountKind, NetworkAttachment, NetworkId,
    NodeVolume, PredefinedNetwork, Privileges, STACK_LABEL, Seccomp, Service, Timestamp, Ulimit, User,
    UserRole, VolumeOptions,
};
use route::LabelFormat;
use store::{Change, Draft, Key, Object, View};
use testkit::notation;

fn user(role: UserRole, stacks: &[&str]) -> User {
    let stacks = stacks.iter().map(|stack| (*stack).to_owned()).collect();
    User {
        role,
        stacks,
        grants: Vec::new(),
        has_restricted_reads: false,
        addresses: Vec::new(),
        certificate_digest: Vec::new(),
        previous_certificates: Vec::new(),
        created_at: Timestamp(0),
        expires_at: Timestamp(0),
    }
}

/// Returns the reason of the refusal, or nothing.
fn refusal(view: &View, operation: Operation<'_>) -> String {
    let decision = authorize(view, &user(UserRole::Deploy, &["shop"]), operation);
    decision.err().map(|denied| denied.to_string()).unwrap_or_default()
}

#[track_caller]
fn check(view: &View, object: impl Into<Object>, expected: &str) {
    let reason = refusal(view, Operation::Write(&Change::Put(object.into())));
    assert!(
        reason.contains(expected) && reason.is_empty() == expected.is_empty(),
        "{expected:?}: {reason:?}"
    );
}

fn put(view: &mut View, object: impl Into<Object>) {
    let mut draft = Draft::new(view.clone());
    draft.put(object);
    *view = draft.view().clone();
}

fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn web() -> Service {
    notation::service("shop_web stack=shop")
}

fn attach(mut service: Service, network: &str, aliases: &[&str]) -> Service {
    service.spec.task.networks.push(NetworkAttachment {
        target: NetworkId::from_bits(notation::id_bits(network)).to_string(),
        aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
        driver_opts: Labels::new(),
    });
    service
}

fn routed(mut service: Service, urls: &str) -> Service {
    service.spec.labels.insert("drover.route".into(), urls.into());
    service.spec.endpoint.route_format = Some(LabelFormat::Drover);
    service
}

#[test]
fn only_objects_of_the_stacks_are_changed() {
    let view = notation::parse("node a | net back | bank stack=bank : 1→a running | plain : 1→a running");
    let bank = view.service_by_name("bank").unwrap();

    check(&view, web(), "");
    check(
        &view,
        notation::service("other stack=other"),
        "concerns the stack other; the user may change shop",
    );
    check(&view, notation::service("bank stack=shop"), "concerns the stack bank");
    check(&view, notation::service("plain stack=shop"), "outside of all stacks");
    check(&view, (**view.networks().next().unwrap()).clone(), "outside of all stacks");
    check(&view, notation::node("a drain"), "changes the node");
    let removal = Change::Delete(Key::Service(bank.id), bank.meta.version);
    assert!(refusal(&view, Operation::Write(&removal)).contains("concerns the stack bank"));
    for task in view.tasks() {
        assert!(refusal(&view, Operation::Access(task)).contains("concerns"));
        assert_eq!(authorize(&view, &user(UserRole::Deploy, &[]), Operation::Access(task)), Ok(()));
        assert_eq!(
            authorize(&view, &user(UserRole::View, &[]), Operation::Access(task)),
            Err(Denied::ReadOnly)
        );
    }
}

#[test]
fn containers_cannot_have_the_label_of_another_stack() {
    for (stack, expected) in [("shop", ""), ("bank", "concerns the stack bank")] {
        let mut service = web();
        service.spec.task.container.labels = labels(&[(STACK_LABEL, stack)]).into();

        check(&notation::parse("node a"), service, expected);
    }
}

#[test]
fn services_get_no_access_to_hosts() {
    let view = notation::parse("node a");
    let ulimit = |name: &str, value| vec![Ulimit { name: name.into(), soft: value, hard: value }];
    let mount = |kind| {
        let mut mounts = notation::service("a volume=shop_a").spec.task.container.mounts;
        mounts[0].kind = kind;
        mounts
    };
    let options =
        VolumeOptions { driver: Some(("local".into(), labels(&[("device", "/")]))), ..Default::default() };
    let privileges = |seccomp, app_armor| Some(Privileges { seccomp, app_armor, no_new_privileges: false });
    let plain = ContainerSpec::default;

    for (container, expected) in [
        (
            ContainerSpec { mounts: mount(MountKind::Bind(BindOptions::default())), ..plain() },
            "files of the host",
        ),
        (ContainerSpec { mounts: mount(MountKind::Volume(options)), ..plain() }, "volume with options"),
        (ContainerSpec { labels: labels(&[("drover.privileged", "true")]).into(), ..plain() }, "privileged"),
        (
            ContainerSpec { labels: labels(&[("drover.devices", "x.org/gpu=all")]).into(), ..plain() },
            "devices",
        ),
        (
            ContainerSpec { labels: labels(&[("drover.future", "")]).into(), ..plain() },
            "unknown container label",
        ),
        (ContainerSpec { labels: labels(&[("drover.privileged", "yes")]).into(), ..plain() }, "privileged"),
        (ContainerSpec { labels: labels(&[("drover.privileged", "1")]).into(), ..plain() }, "privileged"),
        (ContainerSpec { labels: labels(&[("drover.privileged", "maybe")]).into(), ..plain() }, "privileged"),
        (ContainerSpec { labels: labels(&[("drover.privileged", "no")]).into(), ..plain() }, ""),
        (ContainerSpec { capability_add: vec!["CAP_NET_BIND_SERVICE".into()], ..plain() }, ""),
        (
            ContainerSpec { capability_add: vec!["chown".into(), "ALL".into()], ..plain() },
            "adds capabilities",
        ),
        (ContainerSpec { capability_add: vec!["CAP_SYS_ADMIN".into()], ..plain() }, "adds capabilities"),
        (ContainerSpec { privileges: privileges(Some(Seccomp::Unconfined), None), ..plain() }, "weakens"),
        (ContainerSpec { privileges: privileges(None, Some(AppArmor::Disabled)), ..plain() }, "weakens"),
        (ContainerSpec { oom_score_adj: -1000, ..plain() }, "OOM score"),
        (ContainerSpec { ulimits: ulimit("rtprio", 99), ..plain() }, "ulimit rtprio"),
        (ContainerSpec { ulimits: ulimit("nice", -1), ..plain() }, "ulimit nice"),
        (ContainerSpec { ulimits: ulimit("memlock", -1), oom_score_adj: 500, ..plain() }, ""),
    ] {
        let mut service = web();
        service.spec.task.container = container;

        check(&view, notation::spec_at(&service, service.spec_version), expected);
        check(&view, service, expected);
    }
}

#[test]
fn network_of_the_host_is_refused_also_for_access_to_a_task() {
    let mut view = notation::parse("node a | net back | shop_web stack=shop : 1→a running");
    let task = view.tasks().next().unwrap().clone();
    let mut service = attach(web(), "back", &[]);
    check(&view, service.clone(), "");
    check(&view, attach(web(), "missing", &[]), "unknown network");
    assert_eq!(refusal(&view, Operation::Access(&task)), "");

    service.spec.task.networks[0].target = PredefinedNetwork::Host.id().to_string();
    let template = model::TaskTemplate {
        task: service.spec.task.clone(),
        ..(**view.templates().next().unwrap()).clone()
    };
    put(&mut view, template);

    check(&view, service, "network of the host");
    assert!(refusal(&view, Operation::Access(&task)).contains("network of the host"));
}

#[test]
fn logs_go_to_no_socket_file_or_address_of_a_node() {
    let mut view = notation::parse("node a");
    let with_driver = |name: &str, options: &[(&str, &str)]| {
        let mut service = web();
        service.spec.task.log_driver = Some(LogDriver { name: name.into(), options: labels(options) });
        service
    };

    for address in
        ["unix:///run/drover.sock", "tcp://127.0.0.1:2375", "tcp://logs.example", "udp://172.31.0.1"]
    {
        check(&view, with_driver("syslog", &[("syslog-address", address)]), "log driver syslog");
    }
    check(&view, with_driver("fluentd", &[]), "log driver");
    check(&view, with_driver("journald", &[]), "log driver");
    check(&view, with_driver("json-file", &[("max-size", "1m")]), "");

    let granted = ("syslog-address", "tcp+tls://logs.example");
    put(&mut view, with_driver("syslog", &[granted]));
    check(&view, with_driver("syslog", &[granted, ("tag", "a")]), "");
    check(&view, with_driver("syslog", &[granted, ("syslog-tls-key", "/etc/key")]), "log driver");
}

#[test]
fn volumes_that_exist_with_mount_options_are_added_only_by_administrators() {
    let mut view = notation::parse("node a mounted=shop_host mounted=shop_2");
    let mut declared = notation::service("shop_admin stack=shop volume=shop_share");
    let driver = Some(("local".into(), labels(&[("device", "/")])));
    declared.spec.task.container.mounts[0].kind =
        MountKind::Volume(VolumeOptions { driver, ..Default::default() });
    put(&mut view, declared);
    let with_volume = |name: &str| notation::service(&format!("shop_web stack=shop volume={name}"));

    for name in ["shop_host", "shop_{{.Task.Slot}}", "shop_share"] {
        check(&view, with_volume(name), "may mount files of a host");
        let change = Change::Put(with_volume(name).into());
        assert!(authorize(&view, &user(UserRole::Deploy, &[]), Operation::Write(&change)).is_err(), "{name}");
    }
    put(&mut view, with_volume("shop_host"));
    check(&view, with_volume("shop_host"), "");
}

#[test]
fn volumes_are_attributed_by_their_expanded_names_and_their_labels() {
    let mut view = notation::parse("node a | db stack=shop_x");
    let mut node = (**view.nodes().next().unwrap()).clone();
    let of_removed_stack = NodeVolume { stack_length: 6, ..NodeVolume::named("shop_1_data") };
    node.description.as_mut().unwrap().volumes.volumes = vec![of_removed_stack];
    put(&mut view, node);

    for (name, expected) in [
        ("shop_db_data", ""),
        ("{{.Service.Name}}-{{.Task.Slot}}", ""),
        ("bank_data", "does not start with shop_"),
        ("data", "does not start with shop_"),
        ("shop_x_data", "belongs to the stack shop_x"),
        ("shop_1_data", "belongs to the stack shop_1"),
        ("shop_{{.Task.Slot}}_data", "belongs to the stack shop_1"),
        ("shop_{{.Service.Labels.part}}_data", "other placeholders"),
        ("{{.Node.Hostname}}_data", "does not start with shop_"),
    ] {
        let mut service = notation::service("shop_web stack=shop volume=any");
        service.spec.task.container.mounts[0].source = name.into();

        check(&view, service, expected);
    }
}

#[test]
fn names_of_other_stacks_cannot_be_taken() {
    let view = notation::parse("net back | db stack=shop_x");
    let named = |name: &str| {
        let mut network = (**view.networks().next().unwrap()).clone();
        network.id = NetworkId::from_bits(1);
        (network.spec.name, network.spec.labels) = (name.into(), labels(&[(STACK_LABEL, "shop")]));
        network
    };

    for (name, expected) in
        [("api", ""), ("shop_api", ""), ("bank_api", "shop_"), ("shop_x_api", "stack shop_x")]
    {
        check(&view, notation::service(&format!("{name} stack=shop")), expected);
        check(&view, named(name), expected);
    }
    let id = view.services().next().unwrap().id.to_string();
    check(&view, named(&id[..12]), "start of another object's id");
}

#[test]
fn bridge_and_macvlan_networks_need_a_stack_or_a_grant_and_are_not_created() {
    for driver in ["bridge", "macvlan"] {
        let mut view = notation::parse("net lan");
        for (stack, expected) in
            [(None, "--grant-add network=lan"), (Some("bank"), "concerns the stack bank"), (Some("shop"), "")]
        {
            let mut network = (**view.networks().next().unwrap()).clone();
            network.spec.driver = driver.into();
            network.spec.labels = stack.map(|stack| labels(&[(STACK_LABEL, stack)])).unwrap_or_default();
            put(&mut view, network);

            check(&view, attach(web(), "lan", &[]), expected);
        }
        let mut network = (**view.networks().next().unwrap()).clone();
        (network.id, network.spec.name) = (NetworkId::from_bits(1), "shop_lan".into());
        check(&view, network, "creates a network of the host");
    }
}

#[test]
fn aliases_on_a_shared_network_take_no_requests_of_other_stacks() {
    let mut view = notation::parse("net proxy | net private");
    put(
        &mut view,
        attach(attach(notation::service("bank_web stack=bank"), "proxy", &["site"]), "private", &[]),
    );
    put(&mut view, attach(notation::service("bank_db stack=bank"), "private", &["db"]));

    for (alias, expected) in [
        ("web", ""),
        ("SITE", "requests for the service bank_web"),
        ("db", "requests for the service bank_db"),
        ("bank_cache", "does not start with shop_"),
        ("example.com", "has the domain"),
        ("{{.Service.Name}}-{{.Task.Slot}}", ""),
        ("{{.Node.Hostname}}", "does not start with shop_"),
        ("{{print `db`}}", "other placeholders"),
    ] {
        let mut with_hostname = attach(web(), "proxy", &[]);
        with_hostname.spec.task.container.hostname = alias.into();

        check(&view, attach(web(), "proxy", &[alias]), expected);
        check(&view, with_hostname, expected);
    }
    for (name, expected) in [("my_api", ""), ("bank_auth", "the stack bank"), ("BANK_auth", "the stack bank")]
    {
        let mut service = attach(web(), "proxy", &[name]);
        service.spec.name = format!("shop_{name}");

        check(&view, service, expected);
    }
}

#[test]
fn aliases_take_no_requests_of_standalone_containers() {
    let mut view = notation::parse("node a | net proxy");
    let mut network = (**view.networks().next().unwrap()).clone();
    network.attachments.push(model::Attachment {
        id: model::AttachmentId::from_bits(1),
        node: view.nodes().next().unwrap().id,
        container: "0".repeat(64),
        address: [10, 0, 0, 2].into(),
        names: vec!["postgres".into(), "DB".into()],
    });
    put(&mut view, network);

    check(&view, attach(web(), "proxy", &["db"]), "requests for the container postgres");
    check(&view, attach(web(), "proxy", &["cache"]), "");
}

#[test]
fn ports_from_which_other_stacks_pull_cannot_be_published() {
    let publishing = |port: u16| notation::service(&format!("shop_web stack=shop publish={port}:80"));

    for (owner, image, port, is_refused) in [
        ("bank", "localhost:5001/api:1", 5001, true),
        ("bank", "127.0.0.9:5001/api", 5001, true),
        ("bank", "127.1:5001/api", 5001, true),
        ("bank", "[::1]:5001/api", 5001, true),
        ("bank", "a:5001/api", 5001, true),
        ("bank", "localhost/api", 80, true),
        ("bank", "localhost:5001/api", 5002, false),
        ("bank", "registry.test:5001/api", 5001, false),
        ("shop", "localhost:5001/api", 5001, false),
    ] {
        let mut view = notation::parse("node a");
        let mut api = notation::service(&format!("api stack={owner}"));
        api.spec.task.container.image = image.into();
        put(&mut view, api);

        check(&view, publishing(port), if is_refused { "pull an image of the service api" } else { "" });
        // An administrator has granted the port.
        put(&mut view, publishing(port));
        check(&view, publishing(port), "");
    }
}

#[test]
fn stacks_of_a_user_publish_at_most_1000_ports() {
    let publishing = |name: &str, ports: std::ops::Range<u16>| {
        let ports: String = ports.map(|port| format!(" publish={port}:80")).collect();
        notation::service(&format!("{name} stack=shop{ports}"))
    };
    let mut view = notation::parse("node a");
    put(&mut view, publishing("shop_a", 10_000..10_600));

    check(&view, publishing("shop_b", 20_000..20_400), "");
    check(&view, publishing("shop_b", 20_000..20_401), "more than 1000 ports");
    check(&view, publishing("shop_a", 10_000..11_000), "");
    // An administrator has published more.
    put(&mut view, publishing("shop_a", 10_000..12_000));
    check(&view, publishing("shop_a", 10_000..12_000), "");
}

#[test]
fn mirrors_and_proxies_of_nodes_cannot_be_replaced() {
    let mut view = notation::parse("node a");
    let mut node = (**view.nodes().next().unwrap()).clone();
    let mirrors = ["127.0.0.1:5001", "mirror.test", "proxy.test:3128"].map(str::to_owned).into();
    let ports = model::DaemonPorts { mirrors, ..model::DaemonPorts::default() };
    node.description.as_mut().unwrap().engine.plugins = ports.plugins();
    put(&mut view, node);

    check(&view, notation::service("shop_web stack=shop publish=5001:80"), "mirror or proxy 127.0.0.1:5001");
    check(&view, routed(web(), "https://mirror.test"), "mirror or proxy mirror.test");
    check(&view, notation::service("shop_web stack=shop publish=3128:80"), "");
}

#[test]
fn hosts_from_which_other_stacks_pull_cannot_be_routed() {
    for (image, url, is_refused) in [
        ("localhost/api", "http://localhost", true),
        ("localhost/api", "http://*/v2", true),
        ("a:80/api", "http://a", true),
        ("images.test/api", "https://images.test", true),
        ("images.test/api", "http://*", false),
        ("localhost:5001/api", "http://localhost", false),
        ("localhost/api", "http://shop.test", false),
    ] {
        let view = notation::parse(&format!("node a | api stack=bank image={image}"));

        check(&view, routed(web(), url), if is_refused { "pull an image of the service api" } else { "" });
    }
}

#[test]
fn hosts_of_other_stacks_cannot_be_routed() {
    let mut view = notation::parse("node a");
    put(
        &mut view,
        routed(notation::service("bank stack=bank"), "https://bank.test http://*.wild.test http://*"),
    );

    for (url, expected) in [
        ("https://shop.test", ""),
        ("http://bank.test/login", "belongs to the service bank"),
        ("a.wild.test", "belongs to the service bank"),
        ("http://*/x", "belongs to the service bank"),
    ] {
        check(&view, routed(web(), url), expected);
    }
}

fn with_rule(mut service: Service, rule: &str) -> Service {
    let added = labels(&[("traefik.enable", "true"), ("traefik.http.routers.a.rule", rule)]);
    service.spec.labels.edit(|labels| labels.extend(added));
    service.spec.endpoint.route_format = Some(LabelFormat::Traefik);
    service
}

#[test]
fn router_of_traefik_needs_a_host() {
    let mut view = notation::parse("node a");
    put(
        &mut view,
        with_rule(notation::service("bank stack=bank"), "HostRegexp(`bank.test$`) || HostRegexp(`.+`)"),
    );
    put(&mut view, with_rule(web(), "HostRegexp(`shop.test$`)"));

    for (rule, expected) in [
        ("Host(`shop.test`) && !Path(`/a`)", ""),
        ("HostRegexp(`shop.test$`)", ""),
        ("HostRegexp(`test$`)", "for all hosts"),
        ("PathPrefix(`/login`)", "for all hosts"),
        ("!Host(`shop.test`)", "for all hosts"),
        ("Host(`www.bank.test`)", "belongs to the service bank"),
    ] {
        check(&view, with_rule(web(), rule), expected);
    }
}

#[test]
fn pending_specs_are_checked_and_hold_their_routes() {
    let with_pending = |service: Service, Service { spec, spec_version, .. }: Service| {
        notation::with_pending_update(service, spec, spec_version)
    };
    let mut view = notation::parse("node a | shop_web stack=shop");
    let bank = || notation::service("bank stack=bank");
    put(&mut view, with_pending(bank(), routed(bank(), "http://bank.test")));

    check(&view, with_pending(web(), web()), "");
    check(&view, with_pending(web(), notation::service("shop_web stack=bank")), "concerns the stack bank");
    check(&view, with_pending(web(), notation::service("shop_web stack=shop privileged=true")), "privileged");
    check(&view, with_pending(web(), routed(web(), "http://bank.test/a")), "belongs to the service bank");
}

#[test]
fn middlewares_that_other_stacks_use_are_neither_changed_nor_removed() {
    let with = |mut service: Service, added: &[(&str, &str)], is_shared| {
        service.spec.labels.edit(|all| all.extend(labels(added)));
        service.spec.labels.insert("traefik.enable".into(), "true".into());
        service.spec.endpoint.route_format = Some(LabelFormat::Traefik);
        service.spec.endpoint.shares_middlewares = is_shared;
        service
    };
    let definer = |range, is_shared| {
        with(web(), &[("traefik.http.middlewares.m.ipallowlist.sourcerange", range)], is_shared)
    };
    let router = [("traefik.http.routers.r.rule", "Host(`a`)"), ("traefik.http.routers.r.middlewares", "m")];
    let mut view = notation::parse("node a");
    put(&mut view, definer("::1", true));
    check(&view, definer("::/0", false), "");

    put(&mut view, with(notation::service("bank stack=bank"), &router, false));

    check(&view, definer("::1", true), "");
    check(&view, definer("::/0", true), "shares middlewares");
    check(&view, definer("::/0", false), "the service bank uses");
    let removal = Change::Delete(Key::Service(web().id), web().meta.version);
    assert!(refusal(&view, Operation::Write(&removal)).contains("the service bank uses"));

    for (target, expected) in [
        (definer("::1", true), ""),
        (definer("::/0", true), "automatic rollback"),
        (web(), "automatic rollback"),
    ] {
        let target = Some(model::RevisionRef::new(target.spec, target.spec_version));
        for (previous, last_good) in [(target.clone(), None), (None, target)] {
            let revisions = model::ServiceRevisions { previous, last_good, ..Default::default() };
            let mut service = Service { revisions, ..definer("::1", true) };
            check(&view, service.clone(), "");
            for action in [Some(model::FailureAction::Rollback), None] {
                service.spec.update.get_or_insert_default().failure_action = action;
                check(&view, service.clone(), expected);
            }
        }
    }

    let Service { spec, spec_version, .. } = web();
    put(&mut view, notation::with_pending_update(definer("::1", true), spec, spec_version));
    check(&view, web(), "the service bank uses");
}

#[test]
fn forward_authentication_reaches_only_services_of_the_stacks() {
    let view = notation::parse("node a | shop_other stack=bank");
    for (host, expected) in
        [("sso", ""), ("other", "outside"), ("bank_sso", "outside"), ("sso.test", "outside")]
    {
        let mut service = routed(web(), "a.test");
        service.spec.labels.insert("drover.route.forward_auth".into(), format!("http://{host}/"));

        check(&view, service, expected);
    }
}

#[test]
fn name_of_a_missing_authentication_service_of_others_is_not_taken() {
    let mut view = notation::parse("node a");
    let mut wiki = routed(notation::service("wiki"), "a.test");
    wiki.spec.labels.insert("drover.route.forward_auth".into(), "http://gone/".into());
    put(&mut view, wiki);
    let mut cluster = (**view.cluster().unwrap()).clone();
    cluster.spec.labels.insert("drover.options.a.forward_auth".into(), "http://sso/".into());
    cluster.spec.labels.insert("drover.options.b.forward_auth".into(), "http://shop_sso/".into());
    put(&mut view, cluster);

    for (names, expected) in
        [(&["gone", "GONE", "sso"][..], "forward authentication"), (&["free", "shop_sso"], "")]
    {
        for name in names {
            check(&view, notation::service(&format!("{name} stack=shop")), expected);
        }
    }
}

#[test]
fn secrets_of_the_acme_settings_are_neither_created_nor_mounted() {
    let mut view = notation::parse("node a");
    let (kind, id, name) = (model::SecretKind::Secret, model::SecretId::from_bits(1), "shop_dns".to_owned());
    let spec = model::SecretSpec {
        name: name.clone(),
        labels: labels(&[(STACK_LABEL, "shop")]),
        ..Default::default()
    };
    let (secret, mut service) = (model::Secret { id, meta: Default::default(), kind, spec }, web());
    let mount = model::SecretMount { kind, id, name, target: "a".into(), uid: 0, gid: 0, mode: 0 };
    service.spec.task.container.secrets.push(mount);
    let mut cluster = (**view.cluster().unwrap()).clone();
    cluster.spec.labels.insert("drover.acme.dns".into(), "a.org=shop_dns".into());
    put(&mut view, cluster);

    check(&view, secret.clone(), "of the ACME settings");
    put(&mut view, secret);
    check(&view, service, "of the ACME settings");
}

#[test]
fn project_archives_of_other_stacks_are_refused() {
    let view = notation::parse("node a");
    for (stack, expected) in [("shop", ""), ("bank", "another stack")] {
        let name = format!("project.invalid/{stack}@sha256:{}", "0".repeat(64));
        let volume =
            VolumeOptions { labels: labels(&[("drover.project.source", &name)]), ..Default::default() };
        let image = MountKind::Image { subpath: "content".into() };
        for (kind, source) in [(image, name.as_str()), (MountKind::Volume(volume), "shop_a")] {
            let mut service = notation::service("shop_web stack=shop volume=shop_a");
            let mount = &mut service.spec.task.container.mounts[0];
            (mount.kind, mount.source) = (kind, source.to_owned());

            check(&view, service, expected);
        }
        assert_eq!(refusal(&view, Operation::AccessStack(stack)).is_empty(), expected.is_empty());
    }
}
