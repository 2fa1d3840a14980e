//! Volumes: data survives its containers.

use crate::support::{Client, Lab};

#[test]
fn volume_outlives_its_containers() {
    let lab = Lab::start("volume", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    for image in ["postgres", "busybox"] {
        drover.load(image);
    }
    for client in [drover, docker] {
        database_survives(client);
        containers_share_a_volume_and_mount_several_volumes(client);
        new_volume_is_populated(client);
    }
    lab.wait_until_clean();
}

fn database_survives(client: Client<'_>) {
    client.run("volume create mydata").prints(&["mydata"]);
    client.run("volume ls").prints(&["DRIVER", "VOLUME NAME", "local", "mydata"]);
    client.run("volume inspect mydata").prints(&[
        "\"Driver\": \"local\"",
        "\"Mountpoint\": \"/",
        "mydata/_data\"",
        "\"CreatedAt\": \"20",
    ]);
    let run = "run -d -e POSTGRES_PASSWORD=secret -v mydata:/var/lib/postgresql/data";
    let psql = |name: &str, command: &str| format!("exec {name} psql -U postgres -c '{command}'");

    client.run(&format!("{run} --name my-postgres postgres")).success();
    client.run("container inspect my-postgres").prints(&[
        "\"Type\": \"volume\"",
        "\"Name\": \"mydata\"",
        "\"Destination\": \"/var/lib/postgresql/data\"",
        "\"RW\": true",
    ]);
    client.wait_for_output(&psql("my-postgres", "CREATE DATABASE mydb;"), "CREATE DATABASE");
    client.run("volume rm mydata").fails_with(&["volume is in use", &id(client, "my-postgres")]);
    client.run("rm -f my-postgres").success();

    client.run(&format!("{run} --name second postgres")).success();
    client.wait_for_output(&psql("second", "SELECT datname FROM pg_database;"), "mydb");
    client.run("stop second").success();
    client.run("volume rm mydata").fails_with(&["volume is in use"]);
    client.run("rm second").success();
    client.run("volume rm mydata").prints(&["mydata"]);
    client.run("volume inspect mydata").fails_with(&["mydata"]);
}

fn containers_share_a_volume_and_mount_several_volumes(client: Client<'_>) {
    client
        .run("run -d --name writer -v shared:/out busybox sh -c 'echo hello >/out/word; sleep 1000'")
        .success();
    client.wait_for_output("run --rm -v shared:/in:ro busybox cat /in/word", "hello");
    client
        .run("run --rm -v shared:/in:ro busybox sh -c 'echo no >/in/word'")
        .fails_with(&["Read-only file system"]);
    let two = "run --rm -v shared:/a -v other:/b busybox sh -c 'cp /a/word /b/; ls /b'";
    client.run(two).prints(&["word"]);
    client
        .run("run --rm --mount type=volume,source=other,target=/b,readonly busybox cat /b/word")
        .prints(&["hello"]);
    client.run("volume prune -f").success();
    client.run("volume ls -q").prints(&["shared", "other"]);
    client.run("rm -f writer").success();
    client.run("volume prune -f -a").prints(&["shared", "other"]);
    assert_eq!(client.run("volume ls -q").success(), "");
}

fn new_volume_is_populated(client: Client<'_>) {
    client.run("run --rm -v filled:/etc busybox true").success();
    client.run("run --rm -v filled:/look busybox cat /look/passwd").prints(&["root:x:0:0"]);
    client.run("run --rm -v bare:/etc:nocopy busybox true").success();
    assert_eq!(client.run("run --rm -v bare:/look busybox ls /look/passwd").code, Some(1));
    client
        .run("run --rm -v filled:/look busybox sh -c 'mkdir -p /look/a/b; echo deep >/look/a/b/word'")
        .success();
    let subpath_mount = "--mount type=volume,source=filled,target=/part,volume-subpath=a/b";
    client.run(&format!("run --rm {subpath_mount} busybox cat /part/word")).prints(&["deep"]);
    let outside_mount = "--mount type=volume,source=filled,target=/part,volume-subpath=../..";
    client.run(&format!("run --rm {outside_mount} busybox true")).fails_with(&["subpath"]);
    client.run("volume rm filled bare").success();
}

/// Returns the full id of a container.
fn id(client: Client<'_>, name: &str) -> String {
    client.run(&format!("inspect --format '{{{{.Id}}}}' {name}")).success()
}
