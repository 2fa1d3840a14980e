//! Data volume containers, and the transfer of a volume to another host.

use crate::support::{Client, Lab};

const MARIADB_CLIENT: &str = "mariadb -uroot -psecret shop -e";

#[test]
fn data_moves_between_containers_and_hosts() {
    let lab = Lab::start("data", 1, 1);
    for host in lab.hosts() {
        for image in ["mariadb", "busybox"] {
            Client { lab: &lab, host, program: "drover" }.load(image);
        }
    }
    for program in ["drover", "docker"] {
        rows_survive(Client { lab: &lab, host: "m1", program });
        tar_archive_moves_volume_data_between_hosts(&lab, program);
    }
    export_and_import(&lab);
    lab.wait_until_clean();
}

fn rows_survive(client: Client<'_>) {
    let run = "run -d -e MARIADB_ROOT_PASSWORD=secret -e MARIADB_DATABASE=shop --volumes-from data";
    let sql = |name: &str, text: &str| format!("exec {name} {MARIADB_CLIENT} '{text}'");
    client.run("create --name data -v rows:/var/lib/mysql busybox true").success();
    client.run(&format!("{run} --name first mariadb")).success();
    client.wait_for_output(&sql("first", "CREATE TABLE goods (name TEXT); SELECT 17 AS made;"), "17");
    client.run(&sql("first", "INSERT INTO goods VALUES (\"lamp\");")).success();
    client.run("stop first").success();
    client.run("rm first").success();
    client.run(&format!("{run} --name second mariadb")).success();
    client.wait_for_output(&sql("second", "SELECT name FROM goods;"), "lamp");
    client.run("stop second").success();
    client.run("rm second").success();
}

fn tar_archive_moves_volume_data_between_hosts(lab: &Lab, program: &str) {
    let [on_m1, on_w1] = ["m1", "w1"].map(|host| Client { lab, host, program });
    let dir = tempfile::tempdir().unwrap();
    let backup = format!("-v {}:/backup", dir.path().display());
    on_m1
        .run(&format!(
            "run --rm --volumes-from data {backup} busybox tar cf /backup/rows.tar -C /var/lib/mysql ."
        ))
        .success();
    on_w1.run(&format!("run --rm -v rows:/rows {backup} busybox tar xf /backup/rows.tar -C /rows")).success();
    reads_rows(on_w1);
    on_w1.run("volume rm rows").success();
    on_m1.run("rm -v data").success();
    on_m1.run("volume rm rows").success();
}

fn export_and_import(lab: &Lab) {
    let [on_m1, on_w1] = ["m1", "w1"].map(|host| Client { lab, host, program: "drover" });
    rows_survive(on_m1);
    let dir = tempfile::tempdir().unwrap();
    let tar = dir.path().join("x.tar");
    lab.sh("m1", &format!("drover volume export rows > {}", tar.display())).success();
    lab.sh("w1", &format!("drover volume import rows < {}", tar.display())).success();
    reads_rows(on_w1);
    on_w1.run("volume rm rows").success();
    on_w1.run("volume export rows").fails_with(&["rows"]);
    through_the_manager(lab, on_m1, on_w1);
    on_m1.run("rm data").success();
    on_m1.run("volume rm rows").success();
}

/// Volumes of other nodes can be exported and imported through a manager, but not through a worker.
fn through_the_manager(lab: &Lab, on_m1: Client<'_>, on_w1: Client<'_>) {
    let copy = "volume export rows --node m1 | drover volume import rows --node w1";
    lab.sh("m1", &format!("drover {copy}")).success();
    reads_rows(on_w1);
    on_m1.run("volume export gone --node w1").fails_with(&["w1", "get gone: no such volume"]);
    on_m1.run("volume export rows --node w9").fails_with(&["w9"]);
    on_w1.run("volume export rows --node m1").fails_with(&["not a swarm manager"]);

    lab.sh("m1", &format!("drover {copy}")).fails_with(&["w1", "rows", "not empty", "--merge"]);
    lab.sh("m1", &format!("drover {copy} --merge")).success();
    lab.sh("m1", "drover volume export rows --node w1 | tar t | grep -c ibdata1").success();
    on_w1.run("volume rm rows").success();
}

fn reads_rows(client: Client<'_>) {
    client.run("run -d --name reader -v rows:/var/lib/mysql mariadb").success();
    client.wait_for_output(&format!("exec reader {MARIADB_CLIENT} 'SELECT name FROM goods;'"), "lamp");
    client.run("rm -f reader").success();
}
