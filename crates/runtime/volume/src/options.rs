//! The mount options of the `local` driver: `type`, `device` and `o`, as for mount(8).

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::stat::Mode;

use crate::Error;

/// Validates the options, with Docker's error messages.
pub(crate) fn check(name: &str, options: &BTreeMap<String, String>) -> Result<(), Error> {
    let invalid_option = |reason: String| Err(Error::InvalidOption { name: name.to_owned(), reason });
    const REQUIRED_WITH: &[(&str, &[&str])] =
        &[("device", &["type"]), ("type", &["device"]), ("o", &["device", "type"])];
    for option in options.keys() {
        if option == "size" {
            return invalid_option("quota size requested but no quota support".into());
        }
        if !REQUIRED_WITH.iter().any(|(known, _)| known == option) {
            return invalid_option(format!("invalid option: {option:?}"));
        }
    }
    for (option, required) in REQUIRED_WITH.iter().filter(|(option, _)| options.contains_key(*option)) {
        if let Some(missing) = required.iter().find(|key| !options.contains_key(**key)) {
            tracing::debug!(option, missing, "required volume option is missing");
            return invalid_option(format!("missing required option: {missing:?}"));
        }
    }
    Ok(())
}

/// The options in `o` whose values may appear in messages. Any other may contain a password, even `user`.
const SHOWN_OPTIONS: &[&str] = &[
    "addr",
    "port",
    "proto",
    "vers",
    "nfsvers",
    "sec",
    "timeo",
    "retrans",
    "rsize",
    "wsize",
    "size",
    "uid",
    "gid",
    "mode",
    "file_mode",
    "dir_mode",
];

/// Describes options for a message, without passwords.
pub(crate) fn describe(options: &BTreeMap<String, String>) -> String {
    if options.is_empty() {
        return "no options".to_owned();
    }
    let redact = |option: &str| match option.split_once('=') {
        Some((key, _)) if !SHOWN_OPTIONS.contains(&key) => format!("{key}=***"),
        Some(_) | None => option.to_owned(),
    };
    let describe_one = |(key, value): (&String, &String)| match key.as_str() {
        // CIFS doubles the commas of a password.
        "o" => format!("o={}", value.replace(",,", "").split(',').map(redact).collect::<Vec<_>>().join(",")),
        _ => format!("{key}={value}"),
    };
    format!("the options {:?}", options.iter().map(describe_one).collect::<Vec<_>>().join(" "))
}

/// The arguments of mount(2).
#[derive(Debug, PartialEq, Eq)]
struct MountCall {
    device: String,
    kind: String,
    flags: MsFlags,
    /// The propagation type, which the kernel accepts only in a separate call.
    propagation: MsFlags,
    data: String,
}

/// Mounts the volume's device, if it has one.
pub(crate) fn mount_volume(options: &BTreeMap<String, String>, path: &Path) -> Result<(), Error> {
    let Some(mut call) = parse(options) else { return Ok(()) };
    let to_error = Error::mount(&call.device, path);
    resolve_address(&mut call).map_err(&to_error)?;
    let MountCall { device, kind, flags, propagation, data } = &call;
    mount(Some(device.as_str()), path, Some(kind.as_str()), *flags, Some(data.as_str()))
        .map_err(&to_error)?;
    let finish_mount = || {
        let none = None::<&str>;
        if flags.contains(MsFlags::MS_BIND) && !(*flags - MsFlags::MS_BIND - MsFlags::MS_REC).is_empty() {
            // MS_BIND ignores all other flags; they need a remount.
            let flags = (*flags - MsFlags::MS_REC) | MsFlags::MS_REMOUNT;
            mount(none, path, none, flags, none)?;
        }
        if !propagation.is_empty() {
            mount(none, path, none, *propagation, none)?;
        }
        Ok(())
    };
    finish_mount().map_err(to_error).inspect_err(|_| {
        let _ = umount2(path, MntFlags::MNT_DETACH);
    })
}

/// Unmounts what the options have mounted there, if anything is.
pub(crate) fn unmount_volume(options: &BTreeMap<String, String>, path: &Path) -> Result<(), Error> {
    if options.contains_key("device") { unmount(path) } else { Ok(()) }
}

/// Unmounts what is mounted there, if anything is; whoever has it open keeps it.
pub(crate) fn unmount(path: &Path) -> Result<(), Error> {
    if !is_mounted(path)? {
        return Ok(());
    }
    match umount2(path, MntFlags::MNT_DETACH) {
        Err(Errno::EINVAL) => Ok(()),
        result => result.map_err(|errno| Error::file("unmount", path)(errno.into())),
    }
}

/// Returns `true` if the path itself is a mount point.
///
/// Does not access the mounted file system: a network file system may block forever, or return only errors.
pub(crate) fn is_mounted(path: &Path) -> Result<bool, Error> {
    let to_error = |errno: Errno| Error::file("stat", path)(errno.into());
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(false) };
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let parent: OwnedFd = match open(parent, flags, Mode::empty()) {
        Err(Errno::ENOENT | Errno::ENOTDIR) => return Ok(false),
        parent => parent.map_err(to_error)?,
    };
    let open_how =
        OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_NO_XDEV);
    match openat2(&parent, name, open_how) {
        Ok(_) | Err(Errno::ENOENT) => Ok(false),
        Err(Errno::EXDEV) => Ok(true),
        Err(errno) => Err(to_error(errno)),
    }
}

fn parse(options: &BTreeMap<String, String>) -> Option<MountCall> {
    let device = options.get("device")?.clone();
    let kind = options.get("type").cloned().unwrap_or_default();
    let (mut flags, mut propagation, mut data) = (MsFlags::empty(), MsFlags::empty(), Vec::new());
    for option in options.get("o").map_or("", String::as_str).split(',').filter(|option| !option.is_empty()) {
        if let Some((_, set, cleared)) = FLAGS.iter().find(|(name, ..)| *name == option) {
            flags = (flags | *set) - *cleared;
        } else if let Some((_, flag)) = PROPAGATION.iter().find(|(name, _)| *name == option) {
            propagation = *flag;
        } else {
            data.push(option);
        }
    }
    Some(MountCall { device, kind, flags, propagation, data: data.join(",") })
}

/// Mount options that mount(2) takes as flags: the name, the flags it sets, and the flags it clears.
const FLAGS: &[(&str, MsFlags, MsFlags)] = {
    const NONE: MsFlags = MsFlags::empty();
    &[
        ("defaults", NONE, NONE),
        ("ro", MsFlags::MS_RDONLY, NONE),
        ("rw", NONE, MsFlags::MS_RDONLY),
        ("nosuid", MsFlags::MS_NOSUID, NONE),
        ("suid", NONE, MsFlags::MS_NOSUID),
        ("nodev", MsFlags::MS_NODEV, NONE),
        ("dev", NONE, MsFlags::MS_NODEV),
        ("noexec", MsFlags::MS_NOEXEC, NONE),
        ("exec", NONE, MsFlags::MS_NOEXEC),
        ("sync", MsFlags::MS_SYNCHRONOUS, NONE),
        ("async", NONE, MsFlags::MS_SYNCHRONOUS),
        ("dirsync", MsFlags::MS_DIRSYNC, NONE),
        ("noatime", MsFlags::MS_NOATIME, NONE),
        ("atime", NONE, MsFlags::MS_NOATIME),
        ("nodiratime", MsFlags::MS_NODIRATIME, NONE),
        ("diratime", NONE, MsFlags::MS_NODIRATIME),
        ("relatime", MsFlags::MS_RELATIME, NONE),
        ("norelatime", NONE, MsFlags::MS_RELATIME),
        ("strictatime", MsFlags::MS_STRICTATIME, NONE),
        ("bind", MsFlags::MS_BIND, NONE),
        ("rbind", MsFlags::MS_BIND.union(MsFlags::MS_REC), NONE),
    ]
};
const PROPAGATION: &[(&str, MsFlags)] = &[
    ("private", MsFlags::MS_PRIVATE),
    ("rprivate", MsFlags::MS_PRIVATE.union(MsFlags::MS_REC)),
    ("shared", MsFlags::MS_SHARED),
    ("rshared", MsFlags::MS_SHARED.union(MsFlags::MS_REC)),
    ("slave", MsFlags::MS_SLAVE),
    ("rslave", MsFlags::MS_SLAVE.union(MsFlags::MS_REC)),
];

/// Resolves the host name in the option `addr`: the kernel's network file systems accept only IP addresses.
fn resolve_address(call: &mut MountCall) -> nix::Result<()> {
    if !matches!(call.kind.as_str(), "nfs" | "nfs4" | "cifs") {
        return Ok(());
    }
    let mut options: Vec<String> = call.data.split(',').map(str::to_owned).collect();
    for option in &mut options {
        let Some(host) = option.strip_prefix("addr=").filter(|host| host.parse::<IpAddr>().is_err()) else {
            continue;
        };
        let address = (host, 0).to_socket_addrs().ok().and_then(|mut addresses| addresses.next());
        *option = format!("addr={}", address.ok_or(Errno::EHOSTUNREACH)?.ip());
    }
    call.data = options.join(",");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(text: &str) -> BTreeMap<String, String> {
        let pair = |word: &str| word.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
        text.split_whitespace().filter_map(pair).collect()
    }

    #[test]
    fn options_are_checked_as_docker_does() {
        let cases = [
            ("", None),
            ("type=tmpfs device=tmpfs", None),
            ("type=tmpfs device=tmpfs o=size=1m,ro", None),
            ("type=tmpfs", Some("create v: missing required option: \"device\"")),
            ("device=/x", Some("create v: missing required option: \"type\"")),
            ("o=bind device=/x", Some("create v: missing required option: \"type\"")),
            ("mode=7", Some("create v: invalid option: \"mode\"")),
            ("size=1g", Some("create v: quota size requested but no quota support")),
        ];
        for (text, expected) in cases {
            let error = check("v", &options(text)).err().map(|error| error.to_string());
            assert_eq!(error.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn mount_options_are_split_into_flags_and_data() {
        let call = parse(&options("type=none device=/x o=rbind,ro,rshared,size=1m,nosuid,suid")).unwrap();
        let expected = MountCall {
            device: "/x".into(),
            kind: "none".into(),
            flags: MsFlags::MS_BIND | MsFlags::MS_REC | MsFlags::MS_RDONLY,
            propagation: MsFlags::MS_SHARED | MsFlags::MS_REC,
            data: "size=1m".into(),
        };
        assert_eq!(call, expected);
        assert_eq!(parse(&options("")), None);
    }

    #[test]
    fn only_mount_points_are_mounted() {
        for (path, expected) in
            [("/proc", true), ("/proc/self", false), ("/etc/passwd/x", false), ("/nowhere/at/all", false)]
        {
            assert_eq!(is_mounted(Path::new(path)).unwrap(), expected, "{path}");
        }
    }

    #[test]
    fn server_names_are_resolved_to_addresses() {
        let mut call = parse(&options("type=nfs device=:/export o=addr=localhost,rw,nolock")).unwrap();
        resolve_address(&mut call).unwrap();
        assert!(["addr=127.0.0.1,nolock", "addr=::1,nolock"].contains(&call.data.as_str()), "{}", call.data);
    }
}
