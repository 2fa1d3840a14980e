//! The keys `volumes` and `tmpfs` of a service.

use crate::NAMESPACE_LABEL;
use serde_json::Value;

use crate::export::definitions::Definitions;
use engine_json::equivalence::is_empty;

use crate::export::field::{Field, convert, copy, items, labels, set, text};

const MOUNT: &[Field] = &[
    ("/Type", "type", copy),
    ("/Source", "source", copy),
    ("/Target", "target", copy),
    ("/ReadOnly", "read_only", copy),
    ("/Consistency", "consistency", copy),
    ("/BindOptions/Propagation", "bind.propagation", copy),
    ("/BindOptions/CreateMountpoint", "bind.create_host_path", copy),
    ("/BindOptions/ReadOnlyNonRecursive", "bind.recursive", |_| "writable".into()),
    ("/BindOptions/ReadOnlyForceRecursive", "bind.recursive", |_| "readonly".into()),
    ("/BindOptions/NonRecursive", "bind.recursive", |_| "disabled".into()),
    ("/VolumeOptions/NoCopy", "volume.nocopy", copy),
    ("/VolumeOptions/Subpath", "volume.subpath", copy),
    ("/ImageOptions/Subpath", "image.subpath", copy),
    ("/TmpfsOptions/SizeBytes", "tmpfs.size", copy),
    ("/TmpfsOptions/Mode", "tmpfs.mode", copy),
];

const VOLUME: &[Field] = &[
    ("/Labels", "labels", labels),
    ("/DriverConfig/Name", "driver", copy),
    ("/DriverConfig/Options", "driver_opts", copy),
];

pub(crate) fn add_keys(service: &mut Value, mounts: &Value, definitions: &mut Definitions<'_>) {
    let (mut volumes, mut tmpfs) = (Vec::new(), Vec::new());
    for mount in items(mounts) {
        // Only the key `tmpfs` has mount options.
        if is_empty(&mount["TmpfsOptions"]["Options"]) {
            volumes.push(long_syntax(mount, definitions));
        } else {
            tmpfs.push(tmpfs_text(mount));
        }
    }
    set(service, "volumes", volumes.into());
    set(service, "tmpfs", tmpfs.into());
}

fn long_syntax(mount: &Value, definitions: &mut Definitions<'_>) -> Value {
    let mut keys = convert(mount, MOUNT);
    let options = &mount["VolumeOptions"];
    let name = mount["Source"].as_str().filter(|_| mount["Type"] == "volume");
    // An external volume would lose its driver options, and thereby its data.
    let is_defined =
        options["Labels"][NAMESPACE_LABEL] == definitions.stack || !is_empty(&options["DriverConfig"]);
    if let Some(name) = name.filter(|_| is_defined) {
        keys["source"] = definitions.define("volumes", name, convert(options, VOLUME)).into();
    } else {
        set(&mut keys, "source", name.map(|name| definitions.key("volumes", name)).into());
        set(&mut keys, "volume.labels", options["Labels"].clone());
    }
    keys
}

fn tmpfs_text(mount: &Value) -> String {
    let tmpfs = &mount["TmpfsOptions"];
    let option = |words| items(words).iter().map(text).collect::<Vec<_>>().join("=");
    let mut options: Vec<String> = items(&tmpfs["Options"]).iter().map(option).collect();
    options.extend(tmpfs["SizeBytes"].as_i64().map(|bytes| format!("size={bytes}")));
    options.extend(tmpfs["Mode"].as_u64().map(|mode| format!("mode=0{mode:o}")));
    options.extend((mount["ReadOnly"] == true).then(|| "ro".to_owned()));
    format!("{}:{}", text(&mount["Target"]), options.join(","))
}
