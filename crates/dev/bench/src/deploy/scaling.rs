//! The time until a client has an answer of each new replica, if three of four nodes lack the image.

use std::time::SystemTime;

use anyhow::{Result, ensure};

use super::testbed::{MANAGER, SPARE, Testbed, WORKERS};
use super::{Change, Sample, TIMEOUT, edit, last_answer};
use xtask::demo::wait_for;

pub const REPLICAS: usize = 12;
pub const IMAGE_MEGABYTES: usize = 300;

pub fn measure(testbed: &Testbed) -> Result<Sample> {
    let version = deploy_on_manager_only(testbed)?;
    let started = SystemTime::UNIX_EPOCH.elapsed()?.as_secs_f64();
    testbed.set_availability(&WORKERS, "active")?;
    testbed.sh(MANAGER, &format!("$CLI service scale --detach app_web={REPLICAS}"))?;
    let (answered, _) = last_answer(testbed, &version, REPLICAS)?;
    testbed.require_nodes(1 + WORKERS.len())?;
    Ok(vec![("until a client has reached all replicas", answered - started)])
}

/// Leaves one replica of a new version, and no image on the workers. Drover keeps its second copy on the spare node.
fn deploy_on_manager_only(testbed: &Testbed) -> Result<String> {
    testbed.sh(MANAGER, "$CLI service scale --detach app_web=1")?;
    testbed.set_availability(&[SPARE], "active")?;
    testbed.set_availability(&WORKERS, "drain")?;
    let base_bytes: usize =
        testbed.sh(MANAGER, "$CLI image inspect -f '{{.Size}}' python")?.trim().parse()?;
    let megabytes = IMAGE_MEGABYTES.saturating_sub(base_bytes / 1_000_000);
    let version = edit(testbed, "client", Change::Layer { megabytes })?;
    testbed.deploy(1)?;
    last_answer(testbed, &version, 1)?;
    for worker in WORKERS {
        wait_for("a drained node has no replica", TIMEOUT, || {
            Ok(testbed.sh(worker, "$CLI ps -q")?.is_empty().then_some(()))
        })?;
        let list =
            "$CLI image ls -a --format '{{.ID}} {{.Repository}}' | grep -v ' drover/' | cut -d ' ' -f 1";
        testbed.sh(worker, &format!("$CLI container prune -f; {list} | sort -u | xargs -r $CLI rmi -f"))?;
        ensure!(testbed.sh(worker, list)?.is_empty(), "{worker} has kept an image");
    }
    testbed.sh(MANAGER, "sync -f .")?;
    Ok(version)
}
