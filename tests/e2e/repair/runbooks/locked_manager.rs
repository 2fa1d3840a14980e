//! Autolock: after a restart a manager needs the unlock key, while its containers keep running.

use super::runbook::Runbook;
use super::{join_token, start_daemons, stop_daemons};
use crate::support::{CommandOutput, Lab, Service, eventually, fetch_from_replicas};

#[test]
fn manager_needs_its_unlock_key_after_a_restart() {
    let lab = Lab::start_for_faults("autolock", 3, 0);
    let mut page = Runbook::open(&lab, "repair/locked-manager");
    let web = Service::create(&lab, "m1", "web", "--replicas 3 --publish 8080:8080 drover/whoami");
    web.wait_until_running(3);
    lab.drover("m1", "swarm unlock-key -q").fails_with(&["no unlock key is set"]);
    lab.drover("m1", "swarm update --autolock=true").prints(&["Swarm updated.", "SWMKEY-1-"]);
    let first = lab.docker("m2", "swarm unlock-key -q").success();
    wait_until_encrypted(&lab, "m3", true);

    restart(&lab, "m3");

    page.follow("Symptom");
    let locked = ["Swarm is encrypted and needs to be unlocked before it can be used."];
    lab.docker("m3", "node ls").fails_with(&locked);
    lab.drover("m3", "swarm leave").fails_with(&["Swarm is encrypted and locked."]);
    eventually("its container still answers", || fetch_from_replicas(lab.address("m1"), 8080, 3));
    unlock(&lab, "drover", "nonsense").fails_with(&["invalid key: an unlock key must be"]);
    page.set("UNLOCK_KEY", &first);
    page.follow("Command");
    page.follow("Result");
    wait_until_ready(&lab);
    unlock(&lab, "drover", &first).fails_with(&["swarm is not locked"]);
    web.wait_until_running(3);

    former_key_unlocks_a_manager_that_was_off(&lab, &first);
    manager_without_its_key_is_replaced(&lab, &mut page);

    wait_until_encrypted(&lab, "m3", true);
    lab.docker("m1", "swarm update --autolock=false").success();
    wait_until_encrypted(&lab, "m3", false);
    restart(&lab, "m3");
    wait_until_ready(&lab);
}

/// Rotates the key while `m3` is off, and returns the new key.
fn rotate_without_m3(lab: &Lab) -> String {
    stop_daemons(lab, &["m3"]);
    let (output, _) = eventually("the others rotate the key", || {
        lab.drover("m1", "swarm unlock-key --rotate").into_result()
    });
    assert!(output.contains("Successfully rotated manager unlock key."), "{output}");
    start_daemons(lab, &["m3"]);
    lab.drover("m1", "swarm unlock-key -q").success()
}

fn former_key_unlocks_a_manager_that_was_off(lab: &Lab, former_key: &str) {
    let key = rotate_without_m3(lab);
    assert_ne!(key, former_key);
    unlock(lab, "docker", former_key).success();
    eventually("the new key is required", || {
        wait_until_ready(lab);
        restart(lab, "m3");
        unlock(lab, "drover", &key).into_result().inspect_err(|_| drop(unlock(lab, "drover", former_key)))
    });
    wait_until_ready(lab);
}

fn manager_without_its_key_is_replaced(lab: &Lab, page: &mut Runbook<'_>) {
    page.set("TOKEN", join_token(lab, "manager"));
    page.set("UNLOCK_KEY", rotate_without_m3(lab));
    page.follow("The key is refused");
}

fn restart(lab: &Lab, host: &str) {
    stop_daemons(lab, &[host]);
    start_daemons(lab, &[host]);
}

fn unlock(lab: &Lab, client: &str, key: &str) -> CommandOutput {
    lab.sh("m3", &format!("echo {key} | {client} swarm unlock"))
}

fn wait_until_ready(lab: &Lab) {
    eventually("all managers are ready", || {
        let nodes = lab.nodes("m3")?;
        let ready = nodes.values().filter(|(status, manager)| status == "Ready" && !manager.is_empty());
        if ready.count() == 3 { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}

/// Waits until the private key on a host's disk is encrypted, or until no secret is.
fn wait_until_encrypted(lab: &Lab, host: &str, expected: bool) {
    let dir = lab.host_dir(host).join("data/swarm");
    eventually("the key on disk is encrypted as configured", || {
        let text = std::fs::read(dir.join("identity.pem")).map_err(|error| error.to_string())?;
        let is_encrypted = !text.starts_with(b"-----BEGIN");
        // The keys of the log are decrypted after the private key, and this file is removed last.
        let has_lock = dir.join("locked.key").exists();
        if is_encrypted == expected && has_lock == expected {
            return Ok(());
        }
        Err(format!("encrypted: {is_encrypted}, locked.key exists: {has_lock}"))
    });
}
