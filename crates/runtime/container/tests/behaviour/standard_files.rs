//! The files that every container has in addition to those of its image.

use std::fs;
use std::os::unix::fs::symlink;

use container::{InlineFile, Mount, MountKind, Spec};

use super::exec::shell;
use crate::host::TestHost;

pub fn dockerenv_and_mtab_exist_outside_the_writable_layer(host: &TestHost) {
    let (_, output) = host.output(&host.script("plain", "ls /.dockerenv; grep -c ' /proc proc ' /etc/mtab"));

    assert!(output.starts_with("/.dockerenv\n") && !output.ends_with("\n0\n"), "{output}");
    assert_eq!(host.runtime.block_on(host.handle().changes("plain")).unwrap(), []);
}

pub fn mtab_can_be_mounted_over(host: &TestHost) {
    let source = host.dir.path().join("mtab");
    fs::write(&source, "mine\n").unwrap();
    let mounts = vec![Mount { target: "/etc/mtab".into(), kind: MountKind::bind(source), read_only: true }];

    let (_, output) = host.output(&Spec { mounts, ..host.script("mounted", "cat /etc/mtab") });

    assert_eq!(output, "mine\n");
}

pub fn hosts_file_holds_a_blocklist_and_exec_works_when_it_is_full(host: &TestHost) {
    let hosts =
        InlineFile { target: "/etc/hosts".into(), contents: String::new(), mode: 0o644, read_only: false };
    let script = "dd if=/dev/zero of=/etc/hosts bs=1M count=100; sleep 1000";
    host.run(&Spec { files: vec![hosts], ..host.script("full", script) });
    host.wait_for_log("full", "No space left on device");

    let (code, size) = host.exec_output("full", "size", &shell("stat -c %s /etc/hosts"));

    assert_eq!((code, size.trim().parse::<u64>().unwrap() >> 20), (0, 64));
}

pub fn image_with_a_link_for_a_kernel_file_system_is_refused(host: &TestHost) {
    for name in ["dev", "proc", "sys"] {
        let layer = host.dir.path().join(format!("linked-{name}"));
        fs::create_dir(&layer).unwrap();
        symlink("/tmp", layer.join(name)).unwrap();
        let spec = Spec { layers: vec![layer, host.layer()], ..host.script(name, "true") };

        let error = host.runtime.block_on(host.handle().create(&spec)).unwrap_err().to_string();

        assert!(error.contains(&format!("/{name} of the image must be a directory")), "{error}");
    }
}
