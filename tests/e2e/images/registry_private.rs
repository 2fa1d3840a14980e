//! A private registry with a certificate of a private CA and password authentication.

use std::fs;
use std::path::Path;

use crate::support::{BackgroundProcess, Client, Lab, Service, eventually};

const REGISTRY: &str = "m1:5000";
const PASSWORD: &str = "correct horse";

#[test]
fn images_are_pushed_to_and_pulled_from_a_private_registry() {
    let lab = Lab::start("private", 1, 0);
    let dir = tempfile::tempdir().unwrap();
    make_certificate(&lab, dir.path());
    let _registry = serve(&lab, dir.path());
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");

    drover.run(&format!("pull {REGISTRY}/box:1")).fails_with(&[
        "certificate",
        "not trusted",
        "certs.d/m1:5000/ca.crt",
    ]);
    trust(&lab, dir.path());
    for client in [drover, docker] {
        push_and_pull(client, dir.path());
    }
    lab.sh("m1", "umount /etc/drover && rmdir /etc/drover").success();
    lab.wait_until_clean();
}

fn push_and_pull(client: Client<'_>, dir: &Path) {
    let (lab, program) = (client.lab, client.program);
    let config = dir.join(program);
    let run =
        |args: &str| lab.sh(client.host, &format!("DOCKER_CONFIG={} {program} {args}", config.display()));
    let image = format!("{REGISTRY}/{program}/box:1");
    run(&format!("tag busybox {image}")).success();

    run(&format!("push {image}")).fails_with(&["denied", "login"]);
    run(&format!("login -u user -p wrong {REGISTRY}")).fails_with(&["unauthorized"]);
    run(&format!("login -u user -p '{PASSWORD}' {REGISTRY}")).prints(&["Login Succeeded"]);
    let output = run(&format!("push {image}")).success();
    let digest = output.split_whitespace().find(|word| word.starts_with("sha256:")).unwrap().to_owned();
    run(&format!("rmi {image}")).success();
    run(&format!("pull {REGISTRY}/{program}/box@{digest}")).prints(&[&digest]);
    assert_eq!(run(&format!("run --rm {REGISTRY}/{program}/box@{digest} echo it runs")).success(), "it runs");
    run(&format!("rmi {REGISTRY}/{program}/box@{digest}")).success();
    serves_a_service(client, &image, &config);
    run(&format!("logout {REGISTRY}")).prints(&["Removing login credentials for m1:5000"]);
    run(&format!("pull {image}")).fails_with(&["denied", "login"]);
    assert!(!fs::read_to_string(config.join("config.json")).unwrap().contains("m1:5000"));
}

/// Nodes pull a service's image with the credentials that the client has sent. These are stored nowhere in plain
/// text.
fn serves_a_service(client: Client<'_>, image: &str, config: &Path) {
    let (lab, program) = (client.lab, client.program);
    let create = |flags: &str| {
        let args = format!(
            "service create --detach --no-resolve-image --name box {flags} --stop-grace-period 1s {image} sleep 1000"
        );
        lab.sh(client.host, &format!("DOCKER_CONFIG={} {program} {args}", config.display())).success();
        Service::named(lab, client.host, "box")
    };
    let without = create("--restart-condition none");
    let denied = without.wait_for_error("denied");
    assert!(!denied.error.contains("No such image"), "{denied:?}");
    without.remove();
    let service = create("--with-registry-auth");
    service.wait_until_running(1);
    lab.drover(client.host, "service inspect box").prints(&["sleep"]);
    let encoded = format!(
        "-e $(printf 'user:{PASSWORD}' | base64) -e $(printf '\"{PASSWORD}\"' | base64 | cut -c 1-16)"
    );
    let search = format!("grep -rlF -e '{PASSWORD}' {encoded} . ../daemon.log");
    assert_eq!(lab.traverse_data_root(client.host, &search), "", "credentials are stored in plain text");
    service.remove();
    eventually("the image is free", || lab.drover(client.host, &format!("rmi {image}")).into_result());
}

/// Creates a CA, and a certificate of it for the registry.
fn make_certificate(lab: &Lab, dir: &Path) {
    let line = format!(
        "cd {} && openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=authority -keyout ca.key -out ca.crt && \
         openssl req -newkey rsa:2048 -nodes -subj /CN=m1 -keyout own.key -out own.csr && \
         echo subjectAltName=DNS:m1 > own.ext && \
         openssl x509 -req -in own.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 -extfile own.ext -out own.crt",
        dir.display()
    );
    lab.sh("m1", &line).success();
}

fn serve(lab: &Lab, dir: &Path) -> BackgroundProcess {
    let at = |name: &str| dir.join(name).display().to_string();
    lab.sh("m1", &format!("htpasswd -Bbc {} user '{PASSWORD}'", at("users"))).success();
    let text = format!(
        "version: 0.1\nlog:\n  level: error\nstorage:\n  filesystem:\n    rootdirectory: {}\n\
         auth:\n  htpasswd:\n    realm: own\n    path: {}\n\
         http:\n  addr: 0.0.0.0:5000\n  tls:\n    certificate: {}\n    key: {}\n",
        at("registry"),
        at("users"),
        at("own.crt"),
        at("own.key")
    );
    fs::write(at("registry.yml"), text).unwrap();
    let registry =
        BackgroundProcess::start(lab.command_on("m1", &["docker-registry", "serve", &at("registry.yml")]));
    let probe = format!("curl -sS --cacert {} -o /dev/null https://{REGISTRY}/v2/", at("ca.crt"));
    eventually("the registry answers", || lab.sh("m1", &probe).into_result());
    registry
}

/// Adds the CA to the trusted ones of the host's daemon. The tmpfs keeps the machine's own files unchanged.
fn trust(lab: &Lab, dir: &Path) {
    let line = format!(
        "mkdir -p /etc/drover && mount -t tmpfs none /etc/drover && mkdir -p /etc/drover/certs.d/{REGISTRY} && \
         cp {} /etc/drover/certs.d/{REGISTRY}/ca.crt",
        dir.join("ca.crt").display()
    );
    lab.sh("m1", &line).success();
}
