//! Validation of a spec before anything is created.

use blocking_task::spawn_blocking;
use shim::{MountKind, Spec};

use crate::containers::join_result;
use crate::{Error, RuntimeOptions, apparmor};

/// Validates a spec, including its paths, and returns it with the defaults of the host.
pub(crate) async fn validate(spec: &Spec, options: &RuntimeOptions) -> Result<Spec, Error> {
    let spec = options.apply(spec.clone());
    // The source of a bind mount may be on an NFS server that does not respond.
    let task = spawn_blocking(move || {
        check(&spec)?;
        apparmor::reload_if_missing(&spec).map(|()| spec)
    });
    join_result(task.await)
}

fn check(spec: &Spec) -> Result<(), Error> {
    let refuse = |reason: String| Err(Error::InvalidSpec { reason });
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    if spec.id.is_empty() || spec.id.len() > 128 || spec.id.starts_with('.') || !spec.id.chars().all(is_plain)
    {
        return refuse(format!("id {:?} must be 1 to 128 letters, digits, `_`, `.` or `-`", spec.id));
    }
    if spec.args.is_empty() {
        return refuse("no command is given, and the image has no default".into());
    }
    if spec.layers.is_empty() {
        return refuse("no layer is given; the root file system needs at least one".into());
    }
    let targets =
        spec.mounts.iter().map(|mount| &mount.target).chain(spec.files.iter().map(|file| &file.target));
    for target in targets {
        if !target.is_absolute() || target.components().count() == 1 {
            return refuse(format!("mount path {} must be absolute and not the root", target.display()));
        }
    }
    for mount in &spec.mounts {
        if let MountKind::Bind { source, .. } = &mount.kind
            && !source.exists()
        {
            return Err(Error::BindSource { path: source.clone() });
        }
    }
    shim::check(spec).or_else(|error| refuse(error.to_string()))
}
