//! Runs of backups, their restores, and a status that follows the target.

use std::fs;

use crate::support::{Client, CommandOutput, Lab, eventually};

const COMPOSE_FILE: &str = "
services:
  db: &idle {image: busybox, command: sleep 9999, stop_signal: SIGKILL, volumes: ['data:/data']}
  web: {<<: *idle, volumes: ['uploads:/data', './site.conf:/site.conf:ro'], secrets: [key]}
volumes: {data: {}, uploads: {}}
secrets: {key: {file: ./key.txt}}
";
const DEPLOY: &str = "drover stack deploy --detach=false --resolve-image never -c compose.yaml";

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
fn deployment_repeats_the_migration_that_a_restore_has_undone() {
    let shop = Shop::deploy("backup-migration");
    let run = shop.write_and_back_up("old");
    let job = "services:
  migrate: {image: busybox, command: [sh, -c, 'echo new >/data/file'], volumes: ['data:/data'], deploy: {mode: replicated-job}}
";
    fs::write(shop.0.host_dir("m1").join("compose.yaml"), COMPOSE_FILE.replace("services:\n", job)).unwrap();
    shop.sh(&format!("{DEPLOY} shop")).success();
    let schema = || shop.sh("drover exec shop_db.1 cat /data/file").success();
    let (restore, note) =
        (format!("drover volume restore shop_data --at {run}"), "predates the migration shop_migrate");

    shop.sh(&format!("{restore} --dry-run")).prints(&[note]);
    shop.sh(&restore).prints(&[note]);

    assert_eq!(schema(), "old");
    shop.sh(&format!("{DEPLOY} shop")).success();
    assert_eq!(schema(), "new");
    shop.sh(&format!("{DEPLOY} shop 2>&1")).prints(&["up to date"]);
}

#[test]
fn volume_needs_a_pause_only_while_it_is_written_to() {
    let shop = Shop::deploy("backup-in-place");
    // No freeze starts within a millisecond.
    shop.sh("drover service update --detach --label-add drover.backup.max_pause=1ms shop_db").success();
    let restored = || shop.sh("drover backup cat shop_data file").success();

    for text in ["first", "later"] {
        shop.in_tasks(&format!("echo {text} >/data/file; touch -d @1000 /data/file"));

        eventually("the volume has settled", || shop.sh("drover backup run shop").into_result());
        assert_eq!(restored(), text);
    }

    shop.sh("drover exec --detach shop_db.1 sh -c 'while sleep 0.1; do echo busy >/data/file; done'")
        .success();
    eventually("the writer runs", || shop.sh("drover exec shop_db.1 grep busy /data/file").into_result());

    shop.sh("drover backup run shop").fails_with(&["no consistent copy of volume shop_data"]);
    assert_eq!(restored(), "later");
}

#[test]
fn restore_is_listed_limited_to_one_volume_and_undone() {
    let shop = Shop::deploy("backup-undo");
    shop.sh("drover service update --detach=false --mount-add source=shop_data,target=/db,readonly shop_web")
        .success();
    shop.write_and_back_up("saved");
    shop.in_tasks("echo later >/data/file");

    for command in ["backup restore shop", "volume restore shop_uploads"] {
        shop.sh(&format!("drover {command} --dry-run")).prints(&[
            "shop_data",
            " ago",
            "restarts shop_db, shop_web",
        ]);
    }
    assert_eq!(shop.in_tasks("cat /data/file"), "later\nlater");
    assert_eq!(shop.sh("drover backup cat shop_uploads ./file").success(), "saved");
    shop.sh("drover backup cat shop_uploads /data/file").fails_with(&["has no regular file"]);

    let restored = shop.sh("drover volume restore --only shop_uploads");

    assert!(restored.stderr.contains(" ago") && !restored.stderr.contains("shop_data"), "{restored:?}");
    assert_eq!(shop.in_tasks("cat /data/file"), "later\nsaved");

    let reverted = shop.sh(undo_command(&restored.stdout)).success();

    assert_eq!(shop.in_tasks("cat /data/file"), "later\nlater");
    shop.sh(undo_command(&restored.stdout)).fails_with(&["has no former copy"]);
    shop.sh(undo_command(&reverted)).success();
    assert_eq!(shop.in_tasks("cat /data/file"), "later\nsaved");
}

#[test]
fn staging_is_refreshed_from_production() {
    let shop = Shop::deploy("backup-staging");
    shop.write_and_back_up("saved");
    shop.in_tasks("echo later >/data/file");
    shop.sh(&format!("{DEPLOY} staging")).success();

    shop.sh("drover volume restore shop_data --into staging_data").success();

    assert_eq!(shop.sh("drover exec staging_db.1 cat /data/file").success(), "saved");
    assert_eq!(shop.in_tasks("cat /data/file"), "later\nlater");
    let stack = r#"'{{index .Labels "com.docker.stack.namespace"}}'"#;
    assert_eq!(shop.sh(&format!("drover volume inspect --format {stack} staging_data")).success(), "staging");
}

#[test]
fn removed_stack_returns_with_its_services_secrets_and_files() {
    let shop = Shop::deploy("backup-removed");
    shop.sh("echo KEY=saved | drover stack env import shop -").success();
    shop.write_and_back_up("saved");
    shop.sh("drover stack env unset shop KEY").success();
    shop.sh("drover stack rm --detach=false shop && drover secret ls -q | xargs -r drover secret rm")
        .success();
    eventually("the volumes are unused", || {
        shop.sh("drover volume rm --force shop_data shop_uploads").into_result()
    });
    // The newest state lacks the stack.
    shop.sh("drover backup run").success();

    let planned = shop.sh("drover stack plan --resolve-image never -c compose.yaml shop 2>&1");
    planned.prints(&["volume shop_data starts empty, although it has a backup"]);
    shop.sh("rm site.conf key.txt && drover backup restore shop").prints(&["The restore is complete."]);

    assert_eq!(shop.in_tasks("cat /data/file"), "saved\nsaved");
    assert_eq!(shop.sh("drover exec shop_web.1 cat /site.conf /run/secrets/key").success(), "site\nkey");
    assert_eq!(shop.sh("drover stack env ls --format '{{.Value}}' shop").success(), "saved");
    shop.sh("drover backup restore other").fails_with(&["stack other has no backup"]);
}

const WITH_DUMP: &str = "
services:
  db: {image: busybox, command: sleep 9999, stop_signal: SIGKILL, volumes: ['data:/data']}
  migrate:
    image: busybox
    command: sh -c 'echo migrated >>/data/file'
    volumes: ['data:/data']
    depends_on: [db]
    deploy: {mode: replicated-job}
volumes:
  data: {x-drover-backup: {service: db, command: cat /data/file, restore_command: cat >/data/file}}
";

/// Deploys the stack `notes`, saves it, and removes it.
fn removed_notes(test: &str, compose_file: &str) -> Shop {
    let shop = Shop::deploy(test);
    fs::write(shop.0.host_dir("m1").join("compose.yaml"), compose_file).unwrap();
    shop.sh(&format!("{DEPLOY} notes && drover exec notes_db.1 sh -c 'echo saved >/data/file'")).success();
    shop.sh("drover backup run notes && drover stack rm --detach=false notes").success();
    shop
}

#[test]
fn removed_stack_loads_its_dump_before_its_migration_runs() {
    let shop = removed_notes("backup-removed-dump", WITH_DUMP);
    assert_eq!(shop.sh("drover backup cat notes_data").success(), "saved");
    shop.sh("drover volume restore notes_data --as copy --dry-run").fails_with(&["is a dump", "backup cat"]);

    shop.sh("drover backup restore notes").prints(&["The restore is complete."]);

    assert_eq!(shop.sh("drover exec notes_db.1 cat /data/file").success(), "saved\nmigrated");
}

#[test]
fn stack_stays_removed_if_its_dump_cannot_be_loaded() {
    let shop = removed_notes("backup-failed-load", &WITH_DUMP.replace("cat >", "catt >"));
    eventually("the volume is unused", || shop.sh("drover volume rm --force notes_data").into_result());

    let failure = shop.sh("drover backup restore notes 2>&1 || echo failed").success();

    assert_eq!(shop.sh("drover service ls -q --filter name=notes").success(), "", "{failure}");
    shop.sh("drover backup run").success();
    assert_eq!(shop.sh("drover backup cat notes_data").success(), "saved");
    let advice = failure.split('`').find(|part| part.starts_with("drover backup restore notes --at"));
    fs::write(shop.0.host_dir("m1").join("compose.yaml"), WITH_DUMP).unwrap();
    shop.sh(&format!("{DEPLOY} notes && drover backup run notes")).success();
    shop.sh(advice.expect(&failure)).prints(&["The restore is complete."]);
    assert_eq!(shop.sh("drover exec notes_db.1 cat /data/file").success(), "saved");
}

#[test]
fn dump_of_a_retired_service_does_not_block_its_stack() {
    let shop = removed_notes("backup-retired-dump", WITH_DUMP);
    let without = "services: {web: {image: busybox, command: sleep 9999, stop_signal: SIGKILL}}";
    fs::write(shop.0.host_dir("m1").join("compose.yaml"), without).unwrap();
    eventually("the volume is unused", || shop.sh("drover volume rm --force notes_data").into_result());
    shop.sh(&format!("{DEPLOY} notes && drover backup run && drover stack rm --detach=false notes"))
        .success();

    let output = shop.sh("drover backup restore notes 2>&1");

    output.prints(&["restored the services notes_web"]);
    shop.sh("drover volume inspect notes_data").fails_with(&["notes_data"]);
}

#[test]
fn changed_passphrase_opens_the_earlier_backups() {
    let shop = Shop::deploy("backup-passphrase");
    let run = shop.write_and_back_up("first");

    // The second change completes one that had added the key of another passphrase, and the third one repeats it.
    shop.sh("echo 'an interim passphrase' | drover backup target passphrase").success();
    shop.sh("echo 'an interim passphrase' >interim && echo 'an abandoned passphrase' >abandoned").success();
    shop.sh("restic --no-cache -r target/cluster -p interim key add --new-password-file abandoned").success();
    for _ in 0..2 {
        shop.sh("echo 'a new passphrase' | drover backup target passphrase").success();
    }

    shop.sh("echo 'a passphrase' | drover backup target set $PWD/target").fails_with(&["wrong passphrase"]);
    assert_eq!(shop.sh("ls target/cluster/keys/* target/*/*/keys/* | wc -l").success(), "4");
    shop.write_and_back_up("second");
    shop.sh("drover stack rm --detach=false shop && drover swarm leave --force").success();
    let init = format!("drover swarm init --advertise-addr {} --restore $PWD/target", shop.0.address("m1"));
    shop.sh(&format!("echo 'a new passphrase' | {init} --at {run}")).success();
    assert_eq!(shop.sh(&format!("drover backup cat shop_data file --at {run}")).success(), "first");
}

#[test]
fn emptied_target_is_reported_and_filled_again() {
    let shop = Shop::deploy("backup-emptied");
    shop.write_and_back_up("first");

    shop.sh("rm -r target/cluster/snapshots/* && drover backup verify")
        .fails_with(&["have vanished", "shop_data on m1"]);

    shop.write_and_back_up("second");
    shop.sh("drover backup verify").success();

    shop.sh("rm -r target/volumes/shop_data-* && drover backup target set --keep 8d").success();

    shop.sh("drover backup ls").prints(&["have vanished", "shop_data on m1"]);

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

/// Returns the command that a restore has printed for undoing it.
pub fn undo_command(output: &str) -> &str {
    output.lines().find_map(|line| line.strip_prefix("to undo this, run: ")).expect(output)
}

struct Shop(Lab);

impl Shop {
    fn deploy(test: &str) -> Self {
        let shop = Self(Lab::start(test, 1, 0));
        Client { lab: &shop.0, host: "m1", program: "drover" }.load("busybox");
        fs::write(shop.0.host_dir("m1").join("compose.yaml"), COMPOSE_FILE).unwrap();
        shop.sh(&format!("echo site >site.conf && echo key >key.txt && {DEPLOY} shop")).success();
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
