//! Bind mounts: one directory of the host in several containers.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::support::{Client, Lab};

#[test]
fn directory_of_the_host_is_shared() {
    let lab = Lab::start("bind", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("nginx");
    for client in [drover, docker] {
        two_servers_share_one_directory(client);
    }
    lab.wait_until_clean();
}

fn two_servers_share_one_directory(client: Client<'_>) {
    let dir = tempfile::tempdir().unwrap();
    // The server's worker processes do not run as root.
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let page = dir.path().join("index.html");
    let html = format!("-v {}:/usr/share/nginx/html", dir.path().display());
    client.run(&format!("run -d --name my-nginx-a -p 8000:80 {html} nginx")).success();
    client.run(&format!("run -d --name my-nginx-b -p 8001:80 {html} nginx")).success();
    client.wait_for_response(8000, "403");
    client.wait_for_response(8001, "403");

    fs::write(&page, "written on the host\n").unwrap();
    client.wait_for_response(8000, "written on the host");
    client.wait_for_response(8001, "written on the host");

    // An interactive terminal, created by `script`.
    let input = "printf 'echo written inside >/usr/share/nginx/html/index.html\\nexit\\n'";
    let program = client.program;
    let line = format!("{input} | script -qec '{program} exec -it my-nginx-a /bin/sh' /dev/null");
    client.lab.sh(client.host, &line).success();
    client.wait_for_response(8000, "written inside");
    client.wait_for_response(8001, "written inside");
    assert_eq!(fs::read_to_string(&page).unwrap(), "written inside\n");

    assert_eq!(client.run("volume ls -q").success(), "", "a bind mount is no volume");
    client
        .run(&format!("run -d --name late -p 8000:80 {html} nginx"))
        .fails_with(&["port is already allocated"]);
    client.run("rm -f my-nginx-a my-nginx-b late").success();
    let missing = dir.path().join("missing");
    client
        .run(&format!("run --rm --mount type=bind,source={},target=/x nginx true", missing.display()))
        .fails_with(&["bind source path does not exist"]);
    client.run(&format!("run --rm -v {}:/x nginx true", missing.display())).success();
    assert!(missing.is_dir(), "the short syntax creates a missing directory");
}
