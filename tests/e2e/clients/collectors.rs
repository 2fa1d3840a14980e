//! Collectors that read the files of Docker: rsyslog and cAdvisor.

use std::fs;
use std::path::Path;

use crate::support::{Lab, Service, eventually};

/// Mounts the programs of the machine into an image that has none.
fn programs() -> String {
    let dirs = ["/usr", "/lib", "/lib64"].into_iter().filter(|dir| Path::new(dir).exists());
    dirs.map(|dir| format!(" --mount type=bind,ro,src={dir},dst={dir}")).collect::<String>()
        + " --env PATH=/usr/bin"
}

#[test]
fn rsyslog_reads_each_line_once_across_rotations() {
    let lab = Lab::start("collector", 1, 0);
    let (dir, programs) = (lab.host_dir("m1").join("collector"), programs());
    fs::create_dir(&dir).unwrap();
    let config = r#"global(workDirectory="/shared")
        module(load="imfile")
        input(type="imfile" tag="docker" file="/logs/*/*.log" addMetadata="on" ruleset="logs")
        template(name="line" type="string" string="%$!metadata!filename% %msg%\n")
        ruleset(name="logs") { action(type="omfile" file="/shared/out" template="line") }"#;
    fs::write(dir.join("config"), config).unwrap();
    let script = "for n in 1 2 3 4 5 6 7 8; do printf 'line-%s-%0300d\\n' $n 0
        until grep -qs line-$n- /shared/out; do sleep 0.1; done; done; exec sleep 1000";
    fs::write(dir.join("script"), script).unwrap();
    let common = format!("{programs} --mount type=bind,src={},dst=/shared", dir.display());
    let rotation = "--log-opt max-size=1k --log-opt max-file=2";
    let run = format!(
        "run -d {common} {rotation} --no-healthcheck --entrypoint /usr/bin/sh drover/whoami /shared/script"
    );
    let id = lab.drover("m1", &run).success().trim().to_owned();
    let program = super::project::find_program("rsyslogd");
    let packages = program.ancestors().find(|dir| dir.ends_with("programs")).unwrap().display();
    let flags = format!(
        "{common} --mount type=bind,ro,src={packages},dst={packages} --mount type=bind,ro,src=/bin,dst=/bin \
         --mount type=bind,ro,src=/var/lib/docker/containers,dst=/logs --no-healthcheck --user 0 \
         --entrypoint {} drover/whoami -n -iNONE -f /shared/config",
        program.display()
    );

    Service::create(&lab, "m1", "rsyslog", &flags).wait_until_running(1);

    let (lines, _) = eventually("the last line is collected", || {
        let lines = fs::read_to_string(dir.join("out")).unwrap_or_default();
        if lines.contains("line-8-") { Ok(lines) } else { Err(lines) }
    });
    assert_eq!(lines.matches("line-").count(), 8, "{lines}");
    assert!(lines.contains(&format!("/logs/{id}/{id}-json.log ")), "{lines}");
}

#[test]
fn collectors_find_names_labels_and_volumes_but_no_keys() {
    let lab = Lab::start("docker-files", 1, 0);
    let output = |args: &str| lab.drover("m1", args).success().trim().to_owned();
    let flags = "--container-label team=shop \
        --container-label traefik.http.middlewares.a.basicauth.users=hidden \
        --env PASSWORD=hidden --mount src=data,dst=/data drover/whoami";
    Service::create(&lab, "m1", "web", flags).wait_until_running(1);
    let id = output("ps -q --no-trunc");
    let run = |program: &str, args: &str| {
        let mounts = format!("{} --mount type=bind,ro,src=/var/lib/docker,dst=/docker", programs());
        output(&format!("run --rm --user 0 {mounts} --entrypoint /usr/bin/{program} drover/whoami {args}"))
    };

    assert_eq!(run("ls", "/docker"), "containers\nvolumes");
    run("ls", &format!("/docker/volumes/data/_data /docker/containers/{id}/{id}-json.log"));
    let description = run("cat", &format!("/docker/containers/{id}/config.v2.json"));
    assert!(description.contains(r#""Name":"/web.1."#) && description.contains(r#""team":"shop""#));
    assert!(!description.contains("hidden"));

    let shell = format!("run --rm --user 0 {} --entrypoint /usr/bin/env", programs());
    output(&format!("{shell} -v /var/lib/docker/volumes/new/_data:/new drover/whoami touch /new/file"));
    output(&format!("{shell} -v new:/new drover/whoami ls /new/file"));
    let reported = output("volume inspect -f {{.Mountpoint}} new");
    output(&format!("{shell} -v /var/lib/docker:/var/lib/docker:ro drover/whoami ls {reported}/file"));
    let write = format!("{shell} -v /var/lib/docker:/var/lib/docker drover/whoami touch");
    for volume in ["/var/lib/docker/volumes/new/_data", reported.as_str()] {
        lab.drover("m1", &format!("{write} {volume}/other")).fails_with(&["Read-only file system"]);
    }
    output("volume create -o type=none -o o=bind -o device=/var/lib/docker/containers logs");
    output(&format!("{shell} -v logs:/logs:ro drover/whoami ls /logs/{id}"));

    output("service rm web");
    eventually("the files of the container are deleted", || {
        let listed = run("ls", "/docker/containers");
        if listed.contains(&id) { Err(listed) } else { Ok(()) }
    });
}

#[test]
fn cadvisor_reports_names_and_labels() {
    let program = std::env::var("DROVER_CADVISOR").expect("`make test-clients` sets DROVER_CADVISOR");
    let lab = Lab::start("cadvisor", 1, 0);
    Service::create(&lab, "m1", "web", "drover/whoami").wait_until_running(1);
    let root = lab.drover("m1", "info -f {{.DockerRootDir}}").success().trim().to_owned();
    // It looks for other container runtimes too, so it gets no network and no other socket.
    let run = format!(
        "run -d --name cadvisor --network none --user 0 --no-healthcheck {} -v /sys:/sys:ro -v /proc:/rootfs/proc:ro \
         -v {root}:/rootfs{root}:ro -v /var/lib/docker/:/var/lib/docker:ro -v {}:/api.sock -v {program}:/cadvisor:ro \
         --entrypoint /cadvisor drover/whoami --docker=unix:///api.sock --docker_only --logtostderr",
        programs(),
        lab.socket("m1").display()
    );

    lab.drover("m1", &run).success();

    for metric in ["container_memory_usage_bytes{", "container_fs_usage_bytes{"] {
        let parts = [metric, r#",name="web.1."#, r#"container_label_com_docker_swarm_service_name="web""#];
        eventually("cAdvisor reports the task", || {
            let scrape = "drover exec cadvisor /usr/bin/curl -s http://127.0.0.1:8080/metrics || true";
            let text = lab.sh("m1", scrape).success();
            let is_reported = text.lines().any(|line| parts.iter().all(|part| line.contains(*part)));
            if is_reported { Ok(()) } else { Err(text) }
        });
    }
}
