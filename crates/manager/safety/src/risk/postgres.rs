//! The official image of PostgreSQL, whose data directory has moved with version 18.

use model::{Mount, Risk, RiskFinding, ServiceSpec};
use store::View;

use super::volume::is_empty;
use super::{anonymous_volume, current_spec};

const FORMER_TARGET: &str = "/var/lib/postgresql/data";
const TARGET: &str = "/var/lib/postgresql";
const MOVED_IN_VERSION: u32 = 18;

/// Reports an update after which a server no longer reads its database.
pub(super) fn risk(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    let current = current_spec(view, spec)?;
    let has_data = || {
        former_mount(current).is_some_and(|mount| !is_empty(view, &mount.source))
            || anonymous_volume::databases(view, current).iter().any(|target| *target == FORMER_TARGET)
    };
    (has_new_directory(spec) && !has_new_directory(current) && has_data()).then(|| {
        let text =
            format!("from version {MOVED_IN_VERSION}, postgres does not use the database at {FORMER_TARGET}");
        let remedy = format!(
            "keep the former version, or make a dump for a new volume at {TARGET} and accept the risk"
        );
        RiskFinding::new(Risk::AbandonedData, text, remedy)
    })
}

/// Names the right target for a new service.
pub(super) fn note(view: &View, spec: &ServiceSpec) -> Option<RiskFinding> {
    (current_spec(view, spec).is_none() && has_new_directory(spec) && former_mount(spec).is_some()).then(
        || {
            let text =
                format!("from version {MOVED_IN_VERSION}, postgres does not use a mount at {FORMER_TARGET}");
            RiskFinding::new(Risk::AnonymousVolume, text, format!("mount it at {TARGET}"))
        },
    )
}

fn has_new_directory(spec: &ServiceSpec) -> bool {
    let container = &spec.task.container;
    !spec.mode.is_job()
        && major_version(&container.image).is_some_and(|version| version >= MOVED_IN_VERSION)
        && !container.env.iter().any(|variable| variable.starts_with("PGDATA="))
}

fn former_mount(spec: &ServiceSpec) -> Option<&Mount> {
    spec.task.container.mounts.iter().find(|mount| !mount.read_only && mount.has_target(FORMER_TARGET))
}

fn major_version(image: &str) -> Option<u32> {
    let tag = image.rsplit('/').next()?.strip_prefix("postgres:")?;
    tag.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}
