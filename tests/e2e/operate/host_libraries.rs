//! The static binary on hosts with other C libraries, whose NSS modules it must not load.

use std::fs;
use std::path::PathBuf;

use crate::support::{
    BackgroundProcess, CommandOutput, DockerRegistry, Lab, PYTHON, drover, eventually, image_archive,
    tests_dir,
};

/// The sources of host names on Debian's cloud image, on its desktops, and on Red Hat's servers.
const HOST_SOURCES: [&str; 3] = [
    "files myhostname resolve [!UNAVAIL=return] dns",
    "files mdns4_minimal [NOTFOUND=return] dns myhostname",
    "files dns myhostname",
];
const IMAGE: &str = "registry.test:5001/web:1";
/// The log driver makes a helper process look up a name too.
const COMPOSE_FILE: &str = r#"
services:
  web:
    image: registry.test:5001/web:1
    command: sh -c 'echo started; hostname >/tmp/index.html; exec httpd -f -h /tmp'
    ports: ["8080:80"]
    logging: {driver: syslog, options: {syslog-address: "udp://logs.test:5514"}}
"#;

#[test]
fn no_library_of_debian_12_is_loaded() {
    check_host("debian-12-nss");
}

#[test]
fn no_library_of_debian_13_is_loaded() {
    check_host("debian-13-nss");
}

fn check_host(image: &str) {
    let lab = Lab::start_with(image, 1, 0, &["--no-daemons"]);
    let address = lab.address("m1");
    let _registry = DockerRegistry::start(&lab, "m1", &format!("{address}:5001"), &lab.host_dir("m1"));
    let script = tests_dir().join("e2e/support/name_server.py");
    let name_server = lab.command_on("m1", &[PYTHON, script.to_str().unwrap(), &address.to_string()]);
    let _name_server = BackgroundProcess::start(name_server);
    eventually("the name server listens", || lab.sh("m1", "ss -lun | grep 127.0.0.53").into_result());
    let host = Host::start(&lab, image);
    host.drover(&format!("load <{}", image_archive("busybox").display())).success();
    host.drover(&format!("tag busybox {IMAGE}")).success();
    host.drover(&format!("push {IMAGE}")).success();
    host.drover(&format!("rmi busybox {IMAGE}")).success();
    let init = host.drover(&format!("swarm init --advertise-addr {address}"));
    assert!(init.is_success() && init.stderr.contains("4790/udp"), "{init:?}");

    host.drover("stack deploy --detach=false -c /compose.yaml shop").success();
    host.drover("service scale shop_web=3").success();

    let count_replicas =
        format!("curl -sS -m 5 'http://{address}:8080/?[1-30]' | sort -u | wc -l | grep -x 3");
    eventually("three replicas answer", || lab.sh("m1", &count_replicas).into_result());
    for sources in HOST_SOURCES {
        host.write_nsswitch(sources);
        host.drover(&format!("pull {IMAGE}")).success();
        // The client has resolved the name if it gets the answer of the registry.
        host.drover("-H tcp://registry.test:5001 ps").fails_with(&["404"]);
    }
    host.assert_no_library_is_mapped();
}

/// A daemon on m1 whose root directory is an image with libraries.
struct Host<'a> {
    lab: &'a Lab,
    root: PathBuf,
}

impl<'a> Host<'a> {
    fn start(lab: &'a Lab, image: &str) -> Self {
        let host = Self { lab, root: lab.host_dir("m1").join("root") };
        let (root, archive, binary) = (host.root.display(), image_archive(image), drover());
        let unpack = format!(
            "set -e; mkdir {root}; cd {root}; tar -xOf {} --wildcards '*.tar' | tar -x
             mkdir -p dev etc mnt proc run sys tmp var/lib; touch drover; find . -name 'libnss_*'",
            archive.display()
        );
        lab.sh("m1", &unpack).prints(&["myhostname", "resolve", "mdns4_minimal", "systemd", "sss"]);
        fs::write(host.root.join("compose.yaml"), COMPOSE_FILE).unwrap();
        fs::write(host.root.join("etc/resolv.conf"), "nameserver 127.0.0.53\n").unwrap();
        host.write_nsswitch(HOST_SOURCES[0]);

        let boot = format!(
            "exec >{root}/../daemon.log 2>&1; echo $$ >{root}/pid
             mount --bind {root} {root}; cd {root}; mount --bind {} drover
             for dir in dev proc sys; do mount --rbind /$dir $dir; done
             pivot_root . mnt
             exec /drover daemon --cgroup-parent drover-{}-m1 --insecure-registry registry.test:5001",
            binary.display(),
            lab.name()
        );
        let environment = ["env", "-i", "PATH=/usr/sbin:/usr/bin"];
        let shell = ["setsid", "--fork", "unshare", "--mount", "sh", "-ec", &boot];
        lab.run("m1", &[&environment[..], &shell].concat()).success();
        eventually("the daemon answers", || host.drover("version").into_result());
        host
    }

    fn write_nsswitch(&self, host_sources: &str) {
        let text = format!("hosts: {host_sources}\npasswd: files systemd sss\ngroup: files systemd sss\n");
        fs::write(self.root.join("etc/nsswitch.conf"), text).unwrap();
    }

    /// Runs the client in the root, and asserts that it opens no library. Without `HOME`, it looks up its user, whom
    /// only the modules know.
    fn drover(&self, args: &str) -> CommandOutput {
        let root = self.root.display();
        let line = format!(
            "strace --follow-forks --trace=execve,openat --output={root}/trace \
             nsenter --mount --target $(cat {root}/pid) /drover {args}"
        );
        let output =
            self.lab.run("m1", &["env", "-i", "PATH=/usr/bin", "LANG=ja_JP.EUC-JP", "sh", "-c", &line]);
        let trace = fs::read_to_string(self.root.join("trace")).unwrap();
        let (_nsenter, client) = trace.split_once("execve(\"/drover\"").unwrap_or_default();
        assert!(!output.is_success() || client.contains("/etc/passwd"), "no user was looked up:\n{trace}");
        assert!(!client.contains(".so"), "`drover {args}` looks for a library:\n{client}");
        output
    }

    /// Checks the daemon and the helpers that it has started.
    fn assert_no_library_is_mapped(&self) {
        let pid = fs::read_to_string(self.root.join("pid")).unwrap();
        let processes = self
            .lab
            .sh("m1", &format!("pgrep --list-full --ns {} --nslist net --full '^[^ ]*drover '", pid.trim()));
        for process in processes.prints(&["daemon", "dataplane", "log-forwarder"]).lines() {
            let (pid, command) = process.split_once(' ').unwrap();
            let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default();
            assert!(!maps.contains(".so"), "`{command}` has loaded a library:\n{maps}");
        }
    }
}
