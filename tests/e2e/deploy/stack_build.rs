//! The builds of `stack deploy`.

use std::fs;
use std::path::Path;

use crate::support::{Client, Lab, Site, tests_dir};

const COMPOSE_FILE: &str = r#"
services:
  base:
    image: localhost:5000/base:1
    build:
      context: base
      dockerfile_inline: |
        FROM busybox
        COPY version /www/
    deploy: {replicas: 0}
  alias:
    image: localhost:1/alias:1
    build:
      dockerfile_inline: "ARG BASE=localhost:5000/base:1\nFROM $$BASE"
      pull: true
      cache_from: [localhost:5000/base:1]
    deploy: {replicas: 0}
  reader:
    image: busybox
    command: grep . /mounted/www/version
    volumes: [{type: image, source: shop-web, target: /mounted}]
    deploy: {mode: replicated-job}
  web:
    build:
      args: {GREETING: hello}
      additional_contexts: {"localhost:1/parent": "service:alias"}
      secrets: [{source: token, target: key}, optional]
      pull: true
    ports: [{target: 80, published: 8080, mode: host}]
    stop_signal: SIGKILL
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 100ms}}
secrets:
  token: {content: "12345"}
  optional: {file: empty}
"#;
const DOCKERFILE: &str = r#"FROM localhost:1/parent
ARG GREETING
RUN ! grep broken /www/version
RUN --mount=type=secret,id=key echo $GREETING $(wc -c < /run/secrets/key) $(cat /www/version) > /www/index.html
CMD ["httpd", "-f", "-h", "/www"]
"#;
const FIVE_SERVICES: &str = "
x-app: &app
  build: .
  stop_signal: SIGKILL
  depends_on: {migrate: {condition: service_completed_successfully}}
  deploy: {update_config: {monitor: 100ms}}
services:
  migrate: {build: ., command: 'true'}
  web: {<<: *app, command: httpd -f -h /www, x-drover-routes: [{url: 'http://blog.test', port: 80}]}
  api: {<<: *app, volumes: ['./compose.yaml:/settings:ro']}
  clock: {<<: *app}
  worker: {<<: *app, stop_signal: SIGTERM, stop_grace_period: 1s}
";

#[test]
fn stack_is_built_and_runs_on_all_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("stack-build", 1, 1, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    fs::create_dir(dir.path().join("base")).unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write("compose.yaml", COMPOSE_FILE);
    write("dockerfile", DOCKERFILE);
    write("empty", "");
    let stack = |command: &str| {
        let line = format!("drover stack {command} -c {}/compose.yaml", dir.path().display());
        lab.workstation("m1", &tests_dir(), &line)
    };
    let deploy = |version: &str| {
        write("base/version", version);
        stack("deploy --build --resolve-image never shop")
    };
    let serves =
        |text: &str| ["m1", "w1"].map(|host| Site::at(lab.address(host), 8080).wait_for_page("/", &[text]));
    let state = || {
        ["service inspect -f '{{json .Spec}}' shop_base shop_web", "stack ps -q shop"]
            .map(|command| drover.run(command).success())
    };

    stack("config").prints(&["service:alias"]);
    stack("deploy --no-build shop").fails_with(&["shop-web:latest must be built first: add --build"]);
    let created = deploy("one");
    assert!(
        created.is_success() && created.stderr.contains("published ports: 8080 (shop_web)"),
        "{created:?}"
    );
    serves("hello 5 one");
    let first = state();
    assert!(first[0].contains("shop-web:latest@sha256:"), "{first:?}");
    let image =
        drover.run("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web").success();
    drover.run(&format!("run --rm --pull never {} cat /www/version", image.trim())).prints(&["one"]);
    assert_eq!(drover.run("secret ls -q").success(), "");

    deploy("broken").fails_with(&["failed to build shop-web"]);
    assert_eq!(state(), first);
    deploy("one").prints(&["Keeping services"]);
    assert_eq!(state(), first);

    drover.run("push localhost:5000/base:1").success();
    deploy("two").prints(&["Updating service shop_web", "Updating service shop_reader"]);
    serves("hello 5 two");
    drover.run("run --rm localhost:5000/base:1 cat /www/version").prints(&["two"]);

    let outside = tempfile::tempdir().unwrap();
    fs::remove_dir_all(dir.path().join("base")).unwrap();
    std::os::unix::fs::symlink(outside.path(), dir.path().join("base")).unwrap();
    deploy("three").fails_with(&["outside of the project"]);

    check_short_output(&lab, &dir.path().join("blog"));
}

fn check_short_output(lab: &Lab, project: &Path) {
    fs::create_dir(project).unwrap();
    fs::write(project.join("compose.yaml"), FIVE_SERVICES).unwrap();
    let deploy = |step: &str, flags: &str| {
        let dockerfile = format!(
            "FROM busybox\nCOPY compose.yaml /www/index.html\n{step}\nCMD trap '' TERM; sleep 999; true"
        );
        fs::write(project.join("Dockerfile"), dockerfile).unwrap();
        lab.workstation("m1", project, &format!("drover stack deploy {flags} blog 2>&1"))
    };
    deploy("ENV VERSION=1", "--progress plain").prints(&["Step 1/", "Successfully built"]);

    let release = deploy("ENV VERSION=2", "").prints(&["http://blog.test", "task blog_worker.1 was killed"]);
    let unchanged = deploy("ENV VERSION=2", "").prints(&["is up to date", "http://blog.test"]);

    assert!(release.lines().count() <= 25 && !release.contains("Mounting"), "{release}");
    assert!(unchanged.lines().count() <= 3, "{unchanged}");
    for flags in ["", "--quiet"] {
        let failed = deploy("RUN seq 30 && false", flags).stdout;

        assert!(failed.contains("Step 3/") && !failed.contains("Step 2/"), "{failed}");
        assert!(failed.contains("\n1\n2\n") && failed.matches("\n29\n").count() == 1, "{failed}");
    }
}

#[test]
fn service_without_an_image_name_keeps_its_build_unless_a_later_one_exists() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("stack-kept-build", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let deploy = |version: &str, arguments: &str| {
        let service = format!("{{build: ., environment: [VERSION={version}], deploy: {{replicas: 0}}}}");
        fs::write(dir.path().join("compose.yaml"), format!("services: {{web: {service}}}")).unwrap();
        fs::write(dir.path().join("Dockerfile"), format!("FROM busybox\nLABEL version={version}\n")).unwrap();
        lab.workstation("m1", dir.path(), &format!("drover {arguments} 2>&1"))
    };
    let inspect = |field: &str| {
        drover.run(&format!("service inspect -f {{{{.Spec.TaskTemplate.ContainerSpec.{field}}}}} shop_web"))
    };
    deploy("one", "stack deploy shop").success();
    let image = inspect("Image").success();
    deploy("one", "stack plan shop").prints(&["keep   service shop_web"]);
    deploy("branch", "stack plan shop").prints(&["update service shop_web"]);

    deploy("two", "stack deploy --no-build shop").prints(&["Updating service shop_web"]);
    assert_eq!(inspect("Image").success(), image);
    inspect("Env").prints(&["VERSION=two"]);

    let deploy_without_build = || lab.workstation("m1", dir.path(), "drover stack deploy --no-build shop");
    let refusal = "service shop_web needs --build, since its last build is not";
    deploy("three", "build -t shop-web .").success();
    deploy_without_build().fails_with(&[refusal]);

    deploy("three", "stack deploy shop").success();
    drover.run("stack rollback --detach=false shop").success();
    deploy_without_build().fails_with(&[refusal]);
    assert_eq!(inspect("Image").success(), image);
}

#[test]
fn build_of_another_stack_is_deployed_with_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("stack-promotion", 1, 0, &[dir.path()]);
    Client::both(&lab, "m1")[0].load("busybox");
    let file = "services: {web: {build: ., image: 'localhost:5000/app', deploy: {replicas: 0}}}";
    fs::write(dir.path().join("compose.yaml"), file).unwrap();
    let deploy = |version: &str, arguments: &str| {
        fs::write(dir.path().join("Dockerfile"), format!("FROM busybox\nLABEL version={version}\n")).unwrap();
        let output = lab.workstation("m1", dir.path(), &format!("drover stack deploy {arguments} 2>&1"));
        output.success()
    };
    deploy("main", "shop");
    let own_build = deploy("main", "--no-build shop");
    deploy("branch", "staging");

    let other_build = deploy("main", "--no-build shop");

    assert!(!own_build.contains("gets the build"), "{own_build}");
    for text in ["that stack staging runs", "built on m1", "Updating service shop_web"] {
        assert!(other_build.contains(text), "{other_build}");
    }
}

#[test]
fn second_checkout_of_a_commit_restarts_nothing_and_removes_what_its_files_have_lost() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("stack-checkouts", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let sh = |line: &str| lab.workstation("m1", dir.path(), &format!("set -e; {line} 2>&1"));
    let web = "name: shop\nservices:\n  web: {build: ., deploy: {replicas: 0}}\n";
    fs::create_dir(dir.path().join("origin")).unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write("origin/compose.yaml", &format!("{web}  seed: {{image: busybox, command: echo}}\n"));
    write("origin/compose.override.yaml", "services: {debugger: {image: busybox}}");
    write("origin/Dockerfile", "FROM busybox\nCOPY . /app\n");
    sh("cd origin; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm a")
        .success();
    sh("git clone -q origin ci; umask 002; git clone -q origin laptop").success();
    sh("drover user create ci --role deploy --stack shop --output keys").success();
    let as_ci =
        format!("DROVER_HOST=tcp://{}:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=../keys", lab.address("m1"));
    let spec = || drover.run("service inspect -f '{{json .Spec}}' shop_web").success();
    sh(&format!("cd ci; {as_ci} drover stack deploy -c compose.yaml")).success();
    let first = spec();

    sh("cd laptop; drover stack deploy").prints(&["Keeping the images of these sources"]);
    assert_eq!(spec(), first);

    write("laptop/compose.yaml", web);
    sh("cd laptop; drover stack deploy").prints(&["Removing service shop_seed"]);
    assert_ne!(spec(), first);
    assert_eq!(drover.run("service ls --format {{.Name}}").success(), "shop_web");

    write("compose.yaml", "services: {web: {image: busybox}}");
    lab.workstation("m1", dir.path(), "drover stack plan").fails_with(&["the stack needs a name"]);
    sh("COMPOSE_PROJECT_NAME=blog drover stack plan").prints(&["create service blog_web"]);

    drover.run("tag busybox localhost:5000/web").success();
    write("compose.yaml", "services: {web: {build: absent, image: 'localhost:5000/web'}}");
    lab.workstation("m1", dir.path(), "drover stack plan blog").fails_with(&["read the Dockerfile"]);
    drover.run("push localhost:5000/web").success();
    sh("drover stack plan blog").prints(&["Using localhost:5000/web:latest from its registry"]);

    // No registry listens on this port.
    write("compose.yaml", "services: {web: {build: origin, image: 'localhost:1/web:1'}}");
    lab.workstation("m1", dir.path(), "drover stack deploy blog")
        .fails_with(&["cannot tell whether the registry"]);
}

#[test]
fn mounted_image_is_pinned_and_follows_its_tag() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("mounted-image", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let in_project = |line: &str| lab.workstation("m1", dir.path(), line);
    let service =
        "{image: busybox, deploy: {replicas: 0}, volumes: [{type: image, source: assets, target: /a}]}";
    fs::write(dir.path().join("compose.yaml"), format!("services: {{web: {service}}}")).unwrap();
    fs::write(dir.path().join("Dockerfile"), "FROM scratch\nCOPY version /").unwrap();
    let build = |version: &str| {
        fs::write(dir.path().join("version"), version).unwrap();
        in_project("drover build -t assets .").success();
    };
    let deploy = |when: &str| {
        in_project(&format!("drover stack deploy -d --resolve-image {when} -c compose.yaml shop"))
    };
    let source = |name: &str| {
        let template = "{{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{.Source}}{{end}}";
        drover.run(&format!("service inspect -f '{template}' {name}")).success()
    };
    let mount = "type=image,source=assets,target=/a";

    build("one");
    deploy("always").success();
    drover.run(&format!("service create -d --name single --replicas 0 --mount {mount} busybox")).success();
    let first = source("shop_web");
    assert!(first.starts_with("assets:latest@sha256:"), "{first}");
    assert_eq!(source("single"), first);

    build("two");
    deploy("never").prints(&["Keeping service"]);
    deploy("changed").prints(&["Keeping service"]);
    deploy("always").prints(&["Updating service"]);
    drover.run(&format!("service update -d --mount-add {mount} single")).success();
    assert_ne!(source("shop_web"), first);
    let second = source("shop_web");
    assert_eq!(source("single"), second);

    let write = |name: &str| {
        let service = service.replace("[{", &format!("[{{type: image, source: '{name}', target: /0}}, {{"));
        fs::write(dir.path().join("compose.yaml"), format!("services: {{web: {service}}}")).unwrap();
    };
    write(first.trim());
    deploy("changed").success();
    deploy("changed").prints(&["Keeping service"]);
    write("assets");
    deploy("changed").success();
    assert_eq!(source("shop_web").trim(), second.trim().repeat(2));
}

#[test]
fn deployment_keeps_a_digest_only_for_the_tag_in_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("kept-digest", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    let file = dir.path().join("compose.yaml");
    // No registry listens on this port.
    let hotfix = format!("localhost:1/app:2@sha256:{}", "a".repeat(64));
    let deploy = |tag: u8, when: &str| {
        fs::write(
            &file,
            format!("services: {{a: {{image: 'localhost:1/app:{tag}', deploy: {{replicas: 0}}}}}}"),
        )
        .unwrap();
        let line = format!("drover stack deploy -d --resolve-image {when} -c compose.yaml shop");
        lab.workstation("m1", dir.path(), &line).success();
        drover.run("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_a").success()
    };
    deploy(1, "never");

    for (tag, when, expected) in
        [(1, "always", "localhost:1/app:1"), (1, "changed", "localhost:1/app:1"), (2, "always", &hotfix)]
    {
        drover.run(&format!("service update -d --no-resolve-image --image {hotfix} shop_a")).success();

        assert_eq!(deploy(tag, when).trim(), expected, "{tag} {when}");
    }
}
