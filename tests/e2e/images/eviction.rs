//! What can be built again does not fill a disk.

use std::fs;

use crate::support::{Client, Lab, eventually, is_full_size};

const COMPOSE: &str = "services: {web: {build: ., image: 'app:${VERSION}', command: sleep 999, stop_signal: SIGKILL, \
                       deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}}}";

/// Each build leaves `size_mb` in its first stage, in a cache mount of its own, and in its image.
fn dockerfile(version: u32, size_mb: u32) -> String {
    format!(
        "FROM busybox AS build
RUN --mount=type=cache,id={version},target=/cache \
    head -c {size_mb}000000 /dev/urandom >/program && cp /program /cache/ && echo {version} >/version
FROM busybox
COPY --from=build /program /version /app/
"
    )
}

#[test]
fn deployments_on_a_small_disk_succeed_and_the_last_can_be_rolled_back() {
    // In the short series, the images alone are larger than the free space.
    let (deployments, free_mb, size_mb) = if is_full_size() { (100, 2000, 30) } else { (10, 180, 20) };
    let lab = Lab::start("eviction", 1, 0);
    // One build of the short series takes more than the 15 % that are free by default.
    let config = if is_full_size() { "{}" } else { r#"{"image-gc-high-threshold": 50}"# };
    fs::write(lab.host_dir("m1").join("daemon.json"), config).unwrap();
    let data = lab.move_data_root_to_tmpfs("m1");
    eventually("the manager leads", || lab.leader("m1"));
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let size = format!("$(($(df -m --output=used {data} | tail -1) + {free_mb}))m");
    lab.sh("m1", &format!("mount -o remount,size={size} {data}")).success();
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("compose.yaml"), COMPOSE).unwrap();
    let sh = |line: &str| lab.sh("m1", &format!("cd {} && {line}", dir.path().display()));
    let running_version = || sh("drover exec shop_web.1 cat /app/version").success();
    fs::write(dir.path().join("Dockerfile"), "FROM busybox\nRUN touch /undeployed\n").unwrap();
    sh("drover build -t undeployed:1 .").success();

    for version in 1..=deployments {
        fs::write(dir.path().join("Dockerfile"), dockerfile(version, size_mb)).unwrap();
        sh(&format!("VERSION={version} drover stack deploy --build -c compose.yaml shop")).success();
    }

    if !is_full_size() {
        sh("drover service rollback --to 1 shop_web").fails_with(&["cannot be restored", "nearly full disk"]);
    }
    assert_eq!(running_version(), deployments.to_string());
    sh("drover image inspect undeployed:1 && ! drover image inspect app:1").success();
    sh("drover stack rollback shop").success();
    eventually("the previous version runs", || {
        sh(&format!("drover exec shop_web.1 grep -x {} /app/version", deployments - 1)).into_result()
    });
    sh("! drover why | grep -F 'is lost'").success();
}
