//! Conversion of volumes and other mounts.

use engine_json::{BindOptions, Driver, ImageOptions, Labels, Mount, TmpfsOptions, VolumeOptions};

use super::{Namespace, is_external};
use crate::location::Problem;
use crate::yaml::Node;

pub(super) const SHARED_MEMORY: &str = "/dev/shm";

pub(super) fn all(node: &Node, namespace: &Namespace<'_>) -> Result<Vec<Mount>, Problem> {
    let volume_mounts = node.items_of("volumes").iter().map(|item| mount(item, namespace));
    let tmpfs_mounts = node.items_of("tmpfs").iter().map(tmpfs);
    let mut mounts = volume_mounts.chain(tmpfs_mounts).collect::<Result<Vec<_>, _>>()?;
    if let Some(size_bytes) = node.read("shm_size", Node::byte_size)?
        && !has_shared_memory(node)
    {
        let options = TmpfsOptions { size_bytes, ..TmpfsOptions::default() };
        mounts.push(in_memory_at(SHARED_MEMORY, Some(options)));
    }
    Ok(mounts)
}

fn mount(item: &Node, namespace: &Namespace<'_>) -> Result<Mount, Problem> {
    let [kind, source, target] = ["type", "source", "target"].map(|key| item.text_of(key));
    let kind = if kind.is_empty() { "volume".to_owned() } else { kind };
    if target.is_empty() {
        return Err(item.problem("a volume needs its `target`, the path inside"));
    }
    if let Some(other) = ["bind", "volume", "tmpfs", "image"]
        .into_iter()
        .find(|other| *other != kind && item.get(other).is_some())
    {
        return Err(
            item.problem(format!("`{other}` is for mounts of that type, and this one is of type {kind}"))
        );
    }
    if matches!(kind.as_str(), "bind" | "image") && source.is_empty() {
        return Err(item.problem(format!("a mount of type {kind} needs its `source`")));
    }
    if kind == "volume" && source.is_empty() && item.get("source").is_some() {
        return Err(item.problem(format!(
            "the `source` of the volume at {target} is empty: name a volume, or leave the key out for one without a name"
        )));
    }
    let mut mount = Mount {
        kind: kind.clone(),
        source,
        target,
        read_only: item.read("read_only", Node::boolean)?.unwrap_or(false),
        consistency: item.text_of("consistency"),
        ..Mount::default()
    };
    match kind.as_str() {
        "bind" => {
            mount.bind_options = item.read("bind", bind)?.filter(|options| *options != BindOptions::default())
        }
        "volume" => volume(&mut mount, item, namespace)?,
        "tmpfs" if !mount.source.is_empty() => {
            return Err(item.problem("a mount of type tmpfs has no `source`"));
        }
        "tmpfs" => {
            mount.tmpfs_options = item.read("tmpfs", |node| {
                Ok(TmpfsOptions {
                    size_bytes: node.read("size", Node::byte_size)?.unwrap_or(0),
                    mode: node.read("mode", Node::mode)?.unwrap_or(0),
                    ..TmpfsOptions::default()
                })
            })?;
        }
        "image" => {
            mount.image_options =
                item.get("image").map(|node| ImageOptions { subpath: node.text_of("subpath") });
        }
        "cluster" | "npipe" => {
            return Err(item.problem(format!(
                "a mount of type {kind} is not supported: there are no CSI plugins and no Windows nodes"
            )));
        }
        other => {
            return Err(
                item.problem(format!("unknown type {other:?}: there are volume, bind, tmpfs and image"))
            );
        }
    }
    Ok(mount)
}

fn bind(node: &Node) -> Result<BindOptions, Problem> {
    let mut options = BindOptions {
        propagation: node.text_of("propagation"),
        create_mountpoint: node.read("create_host_path", Node::boolean)?.unwrap_or(false),
        ..BindOptions::default()
    };
    match node.text_of("recursive").as_str() {
        "" | "enabled" => {}
        "disabled" => options.non_recursive = true,
        "writable" => options.read_only_non_recursive = true,
        "readonly" => options.read_only_force_recursive = true,
        other => {
            return Err(
                node.problem(format!("{other:?} is not one of enabled, disabled, writable, readonly"))
            );
        }
    }
    Ok(options)
}

/// Sets the name of a volume, and the options with which nodes create it.
fn volume(mount: &mut Mount, item: &Node, namespace: &Namespace<'_>) -> Result<(), Problem> {
    let none = Node::map([], &item.at);
    let options = item.get("volume").unwrap_or(&none);
    let no_copy = options.read("nocopy", Node::boolean)?.unwrap_or(false);
    let (subpath, own_labels) = (options.text_of("subpath"), options.labels_of("labels"));
    if mount.source.is_empty() {
        let options = VolumeOptions { no_copy, subpath, labels: own_labels, driver_config: None };
        mount.volume_options = (options != VolumeOptions::default()).then_some(options);
        return Ok(());
    }
    let key = std::mem::take(&mut mount.source);
    let Some(object) = namespace.find("volumes", &key) else {
        return Err(item.problem(format!("there is no volume `{key}`: add it under `volumes` at the top")));
    };
    mount.source = namespace.name_of("volumes", &key);
    let (mut labels, mut driver_config) = (Labels::new(), None);
    if !is_external(object) {
        labels = namespace.labeled(object.labels_of("labels"));
        let driver = Driver { name: object.text_of("driver"), options: object.labels_of("driver_opts") };
        driver_config = (driver != Driver::default()).then_some(driver);
    }
    labels.extend(own_labels);
    mount.volume_options = Some(VolumeOptions { no_copy, subpath, labels, driver_config });
    Ok(())
}

/// Parses `PATH[:OPTIONS]`.
fn tmpfs(item: &Node) -> Result<Mount, Problem> {
    let text = item.as_text().unwrap_or_default();
    let (target, option_text) = text.split_once(':').unwrap_or((text, ""));
    let mut options = TmpfsOptions::default();
    for option in option_text.split(',').filter(|option| !option.is_empty()) {
        let value = |value: &str| Node::text(value, &item.at);
        match option.split_once('=') {
            // The kernel computes a percentage, from the memory of the node.
            Some(("size", size)) if !is_percentage(size) => options.size_bytes = value(size).byte_size()?,
            Some(("mode", mode)) => options.mode = value(mode).mode()?,
            Some((name, value)) => options.options.push(vec![name.to_owned(), value.to_owned()]),
            None => options.options.push(vec![option.to_owned()]),
        }
    }
    Ok(in_memory_at(target, (options != TmpfsOptions::default()).then_some(options)))
}

fn is_percentage(size: &str) -> bool {
    size.strip_suffix('%').is_some_and(|number| number.parse::<u16>().is_ok())
}

/// Returns `true` if a service mounts something in place of its shared memory.
pub(super) fn has_shared_memory(node: &Node) -> bool {
    let volumes = node.items_of("volumes").iter().filter_map(|item| item.get("target")?.as_text());
    let tmpfs = node.items_of("tmpfs").iter().filter_map(|item| item.as_text()?.split(':').next());
    volumes.chain(tmpfs).any(|target| target.trim_end_matches('/') == SHARED_MEMORY)
}

fn in_memory_at(target: &str, tmpfs_options: Option<TmpfsOptions>) -> Mount {
    Mount { kind: "tmpfs".into(), target: target.to_owned(), tmpfs_options, ..Mount::default() }
}
