//! Host devices and the privileged mode, which are kept in container labels, because service specs have no fields for
//! them.

use crate::{InvalidFlag, Result, refuse};
use engine_json::{HostDevice, Labels, is_cdi_name};

/// Parses `DEVICE[:INSIDE][:rwm]`, or the name of a CDI device.
pub(crate) fn device(text: &str) -> Result<String> {
    if text.contains(',') {
        return refuse(format!("invalid device {text}: its path cannot have a comma"));
    }
    if !is_cdi_name(text) {
        text.parse::<HostDevice>().map_err(|error| InvalidFlag::new(error.to_string()))?;
    }
    Ok(text.to_owned())
}

/// Sets or removes the label of the privileged mode, if the flag is given.
pub(crate) fn privilege(labels: &mut Labels, is_privileged: Option<bool>) {
    match is_privileged {
        Some(true) => drop(labels.insert(label::PRIVILEGED.name.into(), "true".into())),
        Some(false) => drop(labels.remove(label::PRIVILEGED.name)),
        None => {}
    }
}

/// Removes and adds host devices, which are identified by their paths on the host, or by their CDI names.
pub(crate) fn devices(labels: &mut Labels, removed: &[String], added: &[String]) {
    if removed.is_empty() && added.is_empty() {
        return;
    }
    let path = |device: &str| match device.split_once(':') {
        Some((path, _)) if !is_cdi_name(device) => path.to_owned(),
        Some(_) | None => device.to_owned(),
    };
    let current = labels.remove(label::DEVICES.name).unwrap_or_default();
    let is_kept = |device: &&str| {
        !device.is_empty() && !removed.iter().chain(added).any(|other| path(other) == path(device))
    };
    let retained = current.split(',').filter(is_kept).map(str::to_owned);
    let devices: Vec<String> = retained.chain(added.iter().cloned()).collect();
    if !devices.is_empty() {
        labels.insert(label::DEVICES.name.into(), devices.join(","));
    }
}
