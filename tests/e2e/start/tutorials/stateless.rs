//! Containers are stateless: changes of files are lost with the container.

use std::fs;

use crate::support::{Client, Lab};

#[test]
fn container_is_stateless() {
    let lab = Lab::start("stateless", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("nginx");
    for client in [drover, docker] {
        copied_file_is_removed_with_its_container(client);
    }
    many_containers_share_one_copy_of_the_image(drover);
    lab.wait_until_clean();
}

fn copied_file_is_removed_with_its_container(client: Client<'_>) {
    let dir = tempfile::tempdir().unwrap();
    let (page, copied_page) = (dir.path().join("index.html"), dir.path().join("back.html"));
    fs::write(&page, "a page of my own\n").unwrap();
    let layers = layers(client);

    let first = client.run("run -d --name my-nginx -p 8000:80 nginx").success();
    client.wait_for_response(8000, "Welcome to nginx!");
    client.run(&format!("cp {} my-nginx:/usr/share/nginx/html/index.html", page.display())).success();
    client.wait_for_response(8000, "a page of my own");
    client.run("diff my-nginx").prints(&["C /usr/share/nginx/html/index.html"]);
    client.run("rm my-nginx").fails_with(&["running"]);
    client.run("rm -f my-nginx").prints(&["my-nginx"]);

    let second = client.run("run -d --name my-nginx -p 8000:80 nginx").success();
    assert_ne!(first, second, "a container is never the one before");
    client.wait_for_response(8000, "Welcome to nginx!");
    client.run(&format!("cp my-nginx:/usr/share/nginx/html/index.html {}", copied_page.display())).success();
    assert!(fs::read_to_string(&copied_page).unwrap().contains("Welcome to nginx!"));
    client.run("rm -f my-nginx").success();
    assert_eq!(layers, self::layers(client), "nothing was written to the image");
}

fn many_containers_share_one_copy_of_the_image(client: Client<'_>) {
    let before = used_kib(client);
    let names: Vec<String> = (0..20).map(|number| format!("copy-{number}")).collect();
    for name in &names {
        client.run(&format!("run -d --name {name} nginx")).success();
    }
    assert_eq!(client.run("ps -q").success().lines().count(), 20);
    let added_kib = used_kib(client) - before;
    println!("20 containers of an image of 140 MB take {added_kib} KiB on disk");
    assert!(added_kib < 10_000, "20 containers take {added_kib} KiB beside one copy of the image");
    client.run(&format!("rm -f {}", names.join(" "))).success();
}

/// Returns the disk usage of a host's data directory, without mounts.
fn used_kib(client: Client<'_>) -> i64 {
    let text = client.lab.traverse_data_root(client.host, "du -skx .");
    text.split_whitespace().next().unwrap().parse().unwrap()
}

/// Returns a hash over all files in the image's layers, with their sizes, times and modes.
fn layers(client: Client<'_>) -> String {
    let layers = client.lab.host_dir(client.host).join("data/images/layers");
    let script = format!("find {} -printf '%P %s %T@ %m\\n' | sort | sha256sum", layers.display());
    client.lab.sh("m1", &script).success()
}
