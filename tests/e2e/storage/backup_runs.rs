//! Runs of backups, and a status that follows the target.

use std::fs;

use crate::support::{Client, CommandOutput, Lab, eventually};

const COMPOSE_FILE: &str = "
services:
  db: &idle {image: busybox, command: sleep 9999, stop_signal: SIGKILL, volumes: ['data:/data']}
  web: {<<: *idle, volumes: ['uploads:/data']}
volumes: {data: {}, uploads: {}}
";

#[test]
fn stack_is_restored_from_one_run() {
    let shop = Shop::deploy("backup-runs");
    let first = shop.write_and_back_up("first");
    let second = shop.write_and_back_up("second");
    // The volume that is saved first has the earlier time.
    let of_second =
        format!("drover backup ls --all --format '{{{{.ID}}}} {{{{.Run}}}}' shop | grep ' {second}'");
    let ids = shop.sh(&format!("{of_second} | cut -d ' ' -f 1")).success();
    assert_eq!(ids.lines().count(), 2, "{ids}");

    for (at, expected) in [(&*first, "first\nfirst"), (ids.lines().last().unwrap(), "second\nsecond")] {
        shop.sh(&format!("drover backup restore shop --at {at}")).success();

        assert_eq!(shop.in_tasks("cat /data/file"), expected);
    }
}

#[test]
fn emptied_target_is_reported_and_filled_again() {
    let shop = Shop::deploy("backup-emptied");
    shop.write_and_back_up("first");

    shop.sh("rm -r target/cluster/snapshots/* && drover backup verify")
        .fails_with(&["have vanished", "shop_data on m1"]);

    shop.write_and_back_up("second");
    shop.sh("drover backup verify").success();

    shop.sh("rm -r target/* && drover backup target set --keep 7d").prints(&["7d"]);

    shop.sh("drover backup ls").prints(&["have vanished"]);
    shop.wait_for_status("ok\nok");
    shop.sh("drover backup restore shop").success();
    assert_eq!(shop.in_tasks("cat /data/file"), "second\nsecond");
}

#[test]
fn role_deploy_backs_up_only_its_stack() {
    let shop = Shop::deploy("backup-role");
    let run = |stack: &str, argument: &str| {
        let user =
            format!("drover user create {stack}{} --role deploy --stack {stack} --bundle", argument.len());
        shop.sh(&format!(
            "DROVER_CREDENTIALS=$({user}) env -u DROVER_HOST -u DOCKER_HOST drover backup run {argument}"
        ))
    };

    run("shop", "shop").prints(&["Saved shop_data", "Saved run"]);
    run("other", "shop").fails_with(&["the role deploy does not allow"]);
    run("shop", "").fails_with(&["it backs up all stacks"]);
}

struct Shop(Lab);

impl Shop {
    fn deploy(test: &str) -> Self {
        let shop = Self(Lab::start_with(test, 1, 0, &["--production"]));
        Client { lab: &shop.0, host: "m1", program: "drover" }.load("busybox");
        fs::write(shop.0.host_dir("m1").join("compose.yaml"), COMPOSE_FILE).unwrap();
        shop.sh("drover stack deploy --detach=false --resolve-image never -c compose.yaml shop").success();
        shop.sh("mkdir target && echo 'a passphrase' | drover backup target set $PWD/target").success();
        shop.wait_for_status("ok\nok");
        shop
    }

    fn sh(&self, line: &str) -> CommandOutput {
        self.0.sh("m1", &format!("cd {} && {line}", self.0.host_dir("m1").display()))
    }

    fn in_tasks(&self, script: &str) -> String {
        self.sh(&format!("drover exec shop_db.1 sh -c '{script}' && drover exec shop_web.1 sh -c '{script}'"))
            .success()
    }

    /// Returns the id of the run.
    fn write_and_back_up(&self, text: &str) -> String {
        self.in_tasks(&format!("echo {text} >/data/file"));
        let output = self.sh("drover backup run shop").success();
        output.lines().find_map(|line| line.strip_prefix("Saved run ")).expect(&output).to_owned()
    }

    fn wait_for_status(&self, expected: &str) {
        eventually("the volumes have their status", || {
            let text = self.sh("drover backup ls --format {{.Status}} shop").into_result()?;
            if text == expected { Ok(()) } else { Err(text) }
        });
    }
}
