//! The section of the node report about the host.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use identity::Tls;
use image::ImageStore;
use membership::Member;
use model::NodeId;
use problem::node_report::Reporter;
use problem::node_report::host::LowDisk;
use task_runtime::PressureMonitor;

const INTERVAL: Duration = Duration::from_secs(2);
/// The time in which all components of a node observe again what they had reported before its restart.
const STARTUP: Duration = Duration::from_secs(10);

/// Reports the disk and the certificate. The report says from this call on that the node is starting.
pub(crate) fn report_host(
    reporter: Reporter,
    disk: Arc<PressureMonitor>,
    tls: Tls,
) -> impl Future<Output = Infallible> {
    reporter.update(|report| report.host.is_starting = true);
    let started_at = Instant::now();
    async move {
        loop {
            let (low_disk, certificate_expiry) = (low_disk(&disk), overdue_expiry(&tls));
            reporter.update(|report| {
                report.host.is_starting = started_at.elapsed() < STARTUP;
                report.host.low_disk = low_disk;
                report.host.certificate_expiry = certificate_expiry;
            });
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

/// Offers tags to the cluster, and reports those that it has not taken.
pub(crate) async fn report_tags(reporter: &Reporter, images: &ImageStore, node: NodeId) -> Infallible {
    const TAGS_MAX: usize = 10;
    let node = node.to_string();
    loop {
        if let Ok(mut tags) = images.offer_tags(&node).await {
            tags.truncate(TAGS_MAX);
            reporter.update(|report| report.host.unpublished_tags = tags);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Reports the status of scheduled backups.
pub async fn report_backups(reporter: Reporter, member: Arc<Member>) -> Infallible {
    loop {
        let backups = member.backup_status().map(|status| status.report());
        reporter.update(|report| report.host.backups = backups);
        tokio::time::sleep(INTERVAL).await;
    }
}

fn low_disk(disk: &PressureMonitor) -> Option<LowDisk> {
    let (bytes, inodes) = disk.low_space()?;
    Some(LowDisk {
        data_root: disk.directory().display().to_string(),
        total_bytes: bytes.total,
        used_percent: bytes.used_percent(),
        used_inodes_percent: inodes.used_percent(),
        has_pressure: disk.has_pressure(),
    })
}

fn overdue_expiry(tls: &Tls) -> Option<i64> {
    let identity = tls.identity();
    let expiry = identity.not_after().duration_since(UNIX_EPOCH).ok()?;
    // 1 selects the latest time at which any node renews.
    identity.renew_after(SystemTime::now(), 1.0).is_zero().then_some(expiry.as_millis() as i64)
}
