//! `--mount`, which containers and services share.

use engine_json::{BindOptions, Driver, ImageOptions, Mount, TmpfsOptions, VolumeOptions};
use format::size;

use crate::text::{pair, parse_bool, split_commas};
use crate::{InvalidFlag, Result, refuse};

/// Parses one `--mount`: `type=,source=,target=,…`.
pub fn parse(text: &str) -> Result<Mount> {
    let mut mount = Mount { kind: "volume".into(), ..Mount::default() };
    for field in split_commas(text)? {
        let (key, value) = match field.split_once('=') {
            Some((key, value)) => (key.trim().to_ascii_lowercase(), Some(value)),
            None => (field.trim().to_ascii_lowercase(), None),
        };
        set(&mut mount, &key, value, &field)?;
    }
    check(&mount)?;
    Ok(mount)
}

fn set(mount: &mut Mount, key: &str, value: Option<&str>, field: &str) -> Result<()> {
    match (key, value) {
        ("readonly" | "ro", value) => mount.read_only = parse_optional_bool(key, value)?,
        ("volume-nocopy", value) => volume(mount).no_copy = parse_optional_bool(key, value)?,
        ("bind-nonrecursive", value) => bind(mount).non_recursive = parse_optional_bool(key, value)?,
        ("bind-create-mountpoint", value) => bind(mount).create_mountpoint = parse_optional_bool(key, value)?,
        (_, None) => return refuse(format!("invalid field '{field}' must be a key=value pair")),
        ("type", Some(value)) => mount.kind = value.to_ascii_lowercase(),
        // An unset variable results in an empty source, which must not create an anonymous volume.
        ("source" | "src", Some("")) => return refuse(format!("invalid value for '{key}': value is empty")),
        ("source" | "src", Some(value)) => mount.source = value.to_owned(),
        ("target" | "dst" | "destination", Some(value)) => mount.target = value.to_owned(),
        ("consistency", Some(value)) => mount.consistency = value.to_ascii_lowercase(),
        ("bind-propagation", Some(value)) => bind(mount).propagation = value.to_ascii_lowercase(),
        ("bind-recursive", Some(value)) => recursive(bind(mount), value)?,
        ("volume-subpath", Some(value)) => volume(mount).subpath = value.to_owned(),
        ("volume-label", Some(value)) => volume(mount).labels.extend([pair(value)]),
        ("volume-driver", Some(value)) => driver(mount).name = value.to_owned(),
        ("volume-opt", Some(value)) => driver(mount).options.extend([pair(value)]),
        ("image-subpath", Some(value)) => {
            mount.image_options = Some(ImageOptions { subpath: value.to_owned() });
        }
        ("tmpfs-size", Some(value)) => {
            tmpfs(mount).size_bytes = size::parse(value).map_err(|_| invalid_value(key, value))?;
        }
        ("tmpfs-mode", Some(value)) => {
            tmpfs(mount).mode = u32::from_str_radix(value, 8).map_err(|_| invalid_value(key, value))?;
        }
        (key, Some(_)) => return refuse(format!("unexpected key '{key}' in '{field}'")),
    }
    Ok(())
}

fn invalid_value(key: &str, value: &str) -> InvalidFlag {
    InvalidFlag::new(format!("invalid value for {key}: {value}"))
}

fn parse_optional_bool(key: &str, value: Option<&str>) -> Result<bool> {
    value.map_or(Ok(true), |value| parse_bool(value).map_err(|_| invalid_value(key, value)))
}

fn recursive(options: &mut BindOptions, value: &str) -> Result<()> {
    match value {
        "enabled" => {}
        "disabled" => options.non_recursive = true,
        "writable" => options.read_only_non_recursive = true,
        "readonly" => options.read_only_force_recursive = true,
        other => {
            let choices = r#"must be "enabled", "disabled", "writable", or "readonly""#;
            return refuse(format!("invalid value for bind-recursive: {other} ({choices})"));
        }
    }
    Ok(())
}

fn bind(mount: &mut Mount) -> &mut BindOptions {
    mount.bind_options.get_or_insert_default()
}

fn volume(mount: &mut Mount) -> &mut VolumeOptions {
    mount.volume_options.get_or_insert_with(|| VolumeOptions {
        // Docker's client sends the driver even if it is empty.
        driver_config: Some(Driver::default()),
        ..VolumeOptions::default()
    })
}

fn driver(mount: &mut Mount) -> &mut Driver {
    volume(mount).driver_config.get_or_insert_default()
}

fn tmpfs(mount: &mut Mount) -> &mut TmpfsOptions {
    mount.tmpfs_options.get_or_insert_default()
}

fn check(mount: &Mount) -> Result<()> {
    if mount.target.is_empty() {
        return refuse("target is required");
    }
    for (kind, has_options) in [
        ("bind", mount.bind_options.is_some()),
        ("volume", mount.volume_options.is_some()),
        ("image", mount.image_options.is_some()),
        ("tmpfs", mount.tmpfs_options.is_some()),
    ] {
        if has_options && kind != mount.kind {
            return refuse(format!("cannot mix '{kind}-*' options with mount type '{}'", mount.kind));
        }
    }
    let Some(options) = &mount.bind_options else { return Ok(()) };
    let refuse_without_readonly = |what: &str| {
        refuse(format!("option 'bind-recursive={what}' requires 'readonly' to be specified in conjunction"))
    };
    if options.read_only_non_recursive && !mount.read_only {
        return refuse_without_readonly("writable");
    }
    if options.read_only_force_recursive {
        if !mount.read_only {
            return refuse_without_readonly("readonly");
        }
        if options.propagation != "rprivate" {
            return refuse(
                "option 'bind-recursive=readonly' requires 'bind-propagation=rprivate' to be specified in conjunction",
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_parsing_matches_docker() {
        for (text, json) in [
            ("target=/c", r#"{"Type":"volume","Target":"/c"}"#),
            (
                "type=bind,src=/a,dst=/b,readonly,bind-propagation=rshared",
                r#"{"Type":"bind","Source":"/a","Target":"/b","ReadOnly":true,"BindOptions":{"Propagation":"rshared"}}"#,
            ),
            (
                "source=v,target=/v,volume-nocopy,volume-label=x=y,volume-driver=local,volume-opt=o=1",
                r#"{"Type":"volume","Source":"v","Target":"/v","VolumeOptions":{"NoCopy":true,"Labels":{"x":"y"},"DriverConfig":{"Name":"local","Options":{"o":"1"}}}}"#,
            ),
            (
                "type=tmpfs,target=/t,tmpfs-size=10m,tmpfs-mode=1700",
                r#"{"Type":"tmpfs","Target":"/t","TmpfsOptions":{"SizeBytes":10485760,"Mode":960}}"#,
            ),
        ] {
            assert_eq!(serde_json::to_string(&parse(text).unwrap()).unwrap(), json);
        }
        for (text, expected_error) in [
            ("source=v", "target is required"),
            ("source=,target=/a", "invalid value for 'source': value is empty"),
            ("type=bind,src=,target=/a", "invalid value for 'src': value is empty"),
            ("type=bind,source=/a,target=/a,bind-recursive=writable", "requires 'readonly'"),
            ("target=/a,what=1", "unexpected key 'what'"),
            ("target=/a,source", "key=value"),
            ("target=/a,tmpfs-size=1m", "cannot mix"),
            ("type=tmpfs,target=/a,tmpfs-mode=9", "tmpfs-mode"),
        ] {
            assert!(parse(text).unwrap_err().to_string().contains(expected_error), "{text}");
        }
    }
}
