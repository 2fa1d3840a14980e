//! Containers with damaged records, and a data root that was moved.

use std::fs;

use container::{Containers, Error, Phase, Removal};

use crate::host::{TestHost, config, wait_until};

pub fn containers_with_unreadable_records_are_kept(host: &TestHost) {
    let spec = host.script("precious", "echo words > /file");
    host.run(&spec);
    host.wait("precious");
    host.define(&host.script("fresh", "true"));
    let dir = host.dir.path().join("root");
    let record = fs::read(dir.join("precious/container.json")).unwrap();
    // A record of a future version, and one that is empty after a power failure.
    fs::write(dir.join("precious/container.json"), r#"{"spec":{"ipc":"Unheard"}}"#).unwrap();
    fs::write(dir.join("fresh/container.json"), "").unwrap();

    host.reopen();

    let containers = host.handle();
    assert!(containers.list().is_empty());
    assert_eq!(containers.unreadable().into_keys().collect::<Vec<_>>(), ["fresh", "precious"]);
    let error = containers.status("precious").unwrap_err();
    assert!(matches!(&error, Error::Unreadable { reason, .. } if reason.contains("container.json")));
    let error = host.runtime.block_on(containers.create(&spec)).unwrap_err();
    assert!(matches!(error, Error::Exists { .. }), "{error:?}");

    fs::write(dir.join("precious/container.json"), record).unwrap();
    host.reopen();

    assert!(matches!(host.handle().status("precious").unwrap().phase, Phase::Exited(exit) if exit.code == 0));
    assert_eq!(fs::read_to_string(dir.join("precious/upper/file")).unwrap(), "words\n");
    host.remove("fresh");
    assert!(host.handle().unreadable().is_empty());
}

pub fn running_container_without_a_record_runs_until_it_is_removed(host: &TestHost) {
    host.run(&host.script("going", "exec sleep 1000"));
    let pid = host.pid("going");
    let is_running = || fs::exists(format!("/proc/{pid}")).unwrap();
    fs::write(host.dir.path().join("root/going/container.json"), "{").unwrap();

    host.reopen();

    let remove = |removal| host.runtime.block_on(host.handle().remove("going", removal));
    let error = remove(Removal::OnlyStopped).unwrap_err();
    assert!(matches!(error, Error::Running { .. }), "{error:?}");
    assert!(is_running());
    remove(Removal::Forced).unwrap();
    wait_until(|| !is_running());
}

pub fn start_is_recorded_even_without_its_time(host: &TestHost) {
    host.run(&host.script("ended", "exit 3"));
    host.wait("ended");
    let dir = host.dir.path().join("root/ended");
    // Files that were not synced are empty after a power failure.
    fs::write(dir.join("started.json"), "").unwrap();
    fs::remove_file(dir.join("exit.json")).unwrap();

    host.reopen();

    assert!(matches!(host.handle().status("ended").unwrap().phase, Phase::Exited(_)));
}

pub fn containers_can_be_used_after_the_data_root_was_moved(host: &TestHost) {
    let (old, new) = (host.dir.path().join("old"), host.dir.path().join("new"));
    let layer = old.join("images/1/fs");
    fs::create_dir_all(layer.parent().unwrap()).unwrap();
    fs::rename(host.layer(), &layer).unwrap();
    let open = |data_root: &std::path::Path| {
        let config = container::Config { root: data_root.join("containers"), ..config(host.dir.path()) };
        *host.containers.borrow_mut() = host.runtime.block_on(Containers::open(config)).unwrap();
    };
    open(&old);
    let script = "[ -e /file ] && exec cat /file; echo words > /file";
    host.run(&container::Spec { layers: vec![layer], ..host.script("moved", script) });
    host.wait("moved");
    host.drop_handle();
    fs::rename(&old, &new).unwrap();

    open(&new);

    assert_eq!(host.handle().spec("moved").unwrap().layers, [new.join("images/1/fs")]);
    host.start("moved");
    assert_eq!((host.wait("moved").code, host.log_text("moved").as_str()), (0, "words\n"));
}

pub fn stopped_containers_move_to_a_new_cgroup_parent_and_running_ones_stay(host: &TestHost) {
    host.run(&host.script("running", "sleep 1000"));
    host.define(&host.script("stopped", "sleep 1000"));
    let (old, new) = (host.cgroup_parent(), format!("{}-new", host.cgroup_parent()));

    host.drop_handle();
    let config = container::Config { cgroup_parent: new.clone(), ..config(host.dir.path()) };
    *host.containers.borrow_mut() = host.runtime.block_on(Containers::open(config)).unwrap();
    host.start("stopped");

    for (id, parent) in [("running", &old), ("stopped", &new)] {
        let cgroups = fs::read_to_string(format!("/proc/{}/cgroup", host.pid(id))).unwrap();
        assert!(cgroups.contains(&format!(":/{parent}/{id}\n")), "{cgroups}");
        host.runtime.block_on(host.handle().pause(id)).unwrap();
        host.remove(id);
    }
    crate::host::cgroups(&new).iter().for_each(|dir| fs::remove_dir(dir).unwrap());
}
