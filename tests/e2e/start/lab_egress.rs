//! `lab up --egress`. The machine is itself the host m1 of a closed lab, and w1 is its internet.

use crate::start::lab_isolation::leftovers;
use crate::support::{
    BackgroundProcess, CommandOutput, DockerRegistry, Lab, PYTHON, eventually, image_archive, tests_dir,
};

const REGISTRY: &str = "registry.example.test:5055";

/// A lab with one host, on the host m1 of another lab.
struct NestedLab<'a> {
    outer: &'a Lab,
    name: String,
}

impl<'a> NestedLab<'a> {
    fn start(outer: &'a Lab, flags: &str) -> Self {
        let lab = Self { outer, name: format!("e2e-nested-{}", std::process::id()) };
        lab.run("up", &format!("--managers 1 --workers 0 --no-init --insecure-registry {REGISTRY} {flags}"))
            .success();
        lab
    }

    fn run(&self, verb: &str, args: &str) -> CommandOutput {
        self.outer.drover("m1", &format!("lab {verb} --name {} {args}", self.name))
    }

    fn pull(&self) -> CommandOutput {
        self.run("exec", &format!("m1 -- drover pull {REGISTRY}/box:1"))
    }
}

impl Drop for NestedLab<'_> {
    fn drop(&mut self) {
        let _checked_by_the_test = self.run("down", "");
    }
}

#[test]
fn only_a_lab_with_egress_pulls_from_the_network_of_its_machine() {
    let dir = tempfile::tempdir().unwrap();
    let outer = Lab::start_with("egress", 1, 1, &["--no-init"]);
    let _registry = DockerRegistry::start(&outer, "w1", "0.0.0.0:5055", dir.path());
    let archive = image_archive("busybox");
    let push = format!(
        "--insecure-policy copy --dest-tls-verify=false docker-archive:{} docker://w1:5055/box:1",
        archive.display()
    );
    outer.run_program("w1", "skopeo", &push).success();
    let _name_server = configure_machine(&outer, &dir.path().display().to_string());
    let settings =
        || outer.sh("m1", "nft list ruleset; cat /proc/sys/net/ipv4/ip_forward /etc/resolv.conf").success();
    let before = settings();

    NestedLab::start(&outer, "").pull().fails_with(&["cannot reach registry", "drover lab up --egress"]);

    let lab = NestedLab::start(&outer, "--egress");
    lab.pull().prints(&["Downloaded newer image"]);
    let download = format!("m1 -- drover run --rm {REGISTRY}/box:1 wget -qO- http://{REGISTRY}/v2/_catalog");
    lab.run("exec", &download).prints(&["box"]);
    lab.run("exec", "m1 -- cat /etc/resolv.conf").prints(&["search example.test"]);
    assert_eq!(settings(), before);

    // The host starts again on a machine whose resolv.conf is a regular file.
    lab.run("kill", "m1").success();
    outer.sh("m1", "cp --remove-destination /run/resolve/stub.conf /etc/resolv.conf").success();
    lab.run("start", "m1").success();
    lab.pull().prints(&["Image is up to date"]);

    assert!(leftovers(&lab.name).concat().contains("lab relay"));
    lab.run("down", "").success();
    eventually("nothing remains of the lab", || {
        let remaining = leftovers(&lab.name);
        if remaining.is_empty() { Ok(()) } else { Err(remaining.join("\n")) }
    });
    assert_eq!(settings(), before);
    assert!(!outer.sh("m1", "ip link").success().contains("drlab"));
}

/// Gives m1 the resolver of a machine with systemd, in an `/etc` of its own, and lets it forward no packets.
fn configure_machine(outer: &Lab, dir: &str) -> BackgroundProcess {
    outer.run_lab("kill", &["--daemon", "m1"]).success();
    let script = format!(
        "set -e; mkdir {dir}/etc; cp -aL /etc/passwd /etc/group /etc/hosts /etc/nsswitch.conf {dir}/etc
         ln -sf ../run/resolve/stub.conf {dir}/etc/resolv.conf; mount --bind {dir}/etc /etc
         mkdir /run/resolve; printf 'nameserver 127.0.0.53\\nsearch example.test\\n' >/run/resolve/stub.conf
         echo 0 >/proc/sys/net/ipv4/ip_forward"
    );
    outer.sh("m1", &script).success();
    let program = tests_dir().join("e2e/support/name_server.py");
    let command =
        outer.command_on("m1", &[PYTHON, program.to_str().unwrap(), &outer.address("w1").to_string()]);
    let server = BackgroundProcess::start(command);
    eventually("the name server answers", || {
        outer.sh("m1", "getent hosts registry.example.test").into_result()
    });
    server
}
