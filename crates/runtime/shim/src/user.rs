//! Resolves users and groups with the container's own `/etc/passwd` and `/etc/group`.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use archive::path_resolution::reopen_regular;
use nix::fcntl::OFlag;

use crate::kernel::open_in_root;

/// The credentials of a process.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct User {
    pub uid: u32,
    pub gid: u32,
    pub groups: Vec<u32>,
    /// The home directory; `/` if the user has no entry in `/etc/passwd`, as in Docker.
    pub home: String,
}

/// The largest user and group ID, as in Docker. `setresuid(2)` takes 4294967295 for "unchanged", so that the process
/// would remain root.
const ID_MAX: u32 = i32::MAX as u32;
/// Larger files are read only up to this size.
const DATABASE_BYTES_MAX: u64 = 16 << 20;

/// The reason why a user cannot be resolved, in Docker's wording.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UserError {
    #[error("read {path}")]
    Read { path: &'static str, source: io::Error },
    #[error("unable to find user {0}: no matching entries in passwd file")]
    UnknownUser(String),
    #[error("unable to find group {0}: no matching entries in group file")]
    UnknownGroup(String),
    #[error("uids and gids must be in range 0-{ID_MAX}")]
    IdOutOfRange,
}

/// Resolves a user and supplementary groups.
pub(crate) fn look_up(root: &File, user: &str, groups: &[String]) -> Result<User, UserError> {
    let passwd =
        database(root, "/etc/passwd").map_err(|source| UserError::Read { path: "/etc/passwd", source })?;
    let group =
        database(root, "/etc/group").map_err(|source| UserError::Read { path: "/etc/group", source })?;
    resolve(user, groups, &passwd, &group)
}

fn database(root: &File, path: &str) -> io::Result<String> {
    let found = match open_in_root(root, Path::new(path), libc::O_PATH) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(String::new()),
        found => found?,
    };
    let Some(file) = reopen_regular(&found, OFlag::O_RDONLY)? else { return Ok(String::new()) };
    let mut bytes = Vec::new();
    file.take(DATABASE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn resolve(user: &str, groups: &[String], passwd: &str, group: &str) -> Result<User, UserError> {
    let (name, group_name) = match user.split_once(':') {
        Some((name, group)) => (name, Some(group)),
        None => (user, None),
    };
    let name = if name.is_empty() { "0" } else { name };
    let number = parse_number(name)?;
    // Fields of passwd: name, password, UID, GID, comment, home. As in Docker, a number is never taken for a name: an
    // image could otherwise make it root.
    let is_user = |row: &Vec<&str>| number.map_or(row[0] == name, |uid| parse_id(row[2]) == Some(uid));
    let mut rows = passwd.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let row = rows.find(|row| row.len() >= 4 && is_user(row));
    let home = row.as_ref().and_then(|row| row.get(5)).filter(|home| !home.is_empty());
    let home = home.map_or("/", |home| *home).to_owned();
    let account = row.and_then(|row| Some((row[0].to_owned(), parse_id(row[2])?, parse_id(row[3])?)));
    let (login, uid, own_gid) = match (account, number) {
        (Some((login, uid, gid)), _) => (Some(login), uid, gid),
        (None, Some(uid)) => (None, uid, 0),
        (None, None) => {
            return Err(UserError::UnknownUser(name.to_owned()));
        }
    };
    let mut resolved = User { uid, gid: own_gid, groups: Vec::new(), home };
    match group_name {
        Some(requested_group) if !requested_group.is_empty() => {
            resolved.gid = gid_of(requested_group, group)?
        }
        Some(_) | None => resolved.groups = login.map(|login| member_of(&login, group)).unwrap_or_default(),
    }
    for requested_group in groups {
        resolved.groups.push(gid_of(requested_group, group)?);
    }
    let mut seen = HashSet::new();
    resolved.groups.retain(|gid| seen.insert(*gid));
    Ok(resolved)
}

/// Fields of group: name, password, GID, members.
fn gid_of(name: &str, group: &str) -> Result<u32, UserError> {
    if let Some(gid) = parse_number(name)? {
        return Ok(gid);
    }
    let mut rows = group.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let row = rows.find(|row| row.len() >= 3 && row[0] == name);
    row.and_then(|row| parse_id(row[2])).ok_or_else(|| UserError::UnknownGroup(name.to_owned()))
}

/// Parses an ID that a user has requested; returns `None` if it is a name.
fn parse_number(text: &str) -> Result<Option<u32>, UserError> {
    if text.parse::<i64>().is_err() {
        return Ok(None);
    }
    parse_id(text).map(Some).ok_or(UserError::IdOutOfRange)
}

fn parse_id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id <= ID_MAX)
}

fn member_of(login: &str, group: &str) -> Vec<u32> {
    group
        .lines()
        .map(|line| line.split(':').collect::<Vec<_>>())
        .filter(|row| row.len() >= 4 && row[3].split(',').any(|member| member == login))
        .filter_map(|row| parse_id(row[2]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "root:x:0:0:root:/root:/bin/sh\nweb:x:33:34::/var/www:/bin/sh\nbroken\n\
        1000:x:0:0::/root:/bin/sh\nunchanged:x:4294967295:0::/:/bin/sh\n";
    const GROUP: &str = "root:x:0:\nweb:x:34:\nlogs:x:4:web,other\ndocker:x:99:\n7:x:0:\n";

    fn check(user: &str, groups: &[&str], expected: Result<(u32, u32, &[u32], &str), &str>) {
        let groups: Vec<String> = groups.iter().map(|g| g.to_string()).collect();
        let expected = expected
            .map(|(uid, gid, groups, home)| User { uid, gid, groups: groups.to_vec(), home: home.to_owned() })
            .map_err(str::to_owned);
        assert_eq!(
            resolve(user, &groups, PASSWD, GROUP).map_err(|error| error.to_string()),
            expected,
            "{user}"
        );
    }

    #[test]
    fn users_are_found_by_name_and_number() {
        check("", &[], Ok((0, 0, &[], "/root")));
        check("web", &[], Ok((33, 34, &[4], "/var/www")));
        check("33", &[], Ok((33, 34, &[4], "/var/www")));
        check("web:docker", &[], Ok((33, 99, &[], "/var/www")));
        check("1000:1001", &[], Ok((1000, 1001, &[], "/")));
        check("1000", &["docker", "7"], Ok((1000, 0, &[99, 7], "/")));
        check("web", &["logs", "docker", "99"], Ok((33, 34, &[4, 99], "/var/www")));
    }

    #[test]
    fn unknown_names_are_refused() {
        check("ann", &[], Err("unable to find user ann: no matching entries in passwd file"));
        check("0:club", &[], Err("unable to find group club: no matching entries in group file"));
    }

    #[test]
    fn no_id_stands_for_the_root_user_by_accident() {
        const RANGE: Result<(u32, u32, &[u32], &str), &str> =
            Err("uids and gids must be in range 0-2147483647");
        check("4294967295", &[], RANGE);
        check("33:4294967295", &[], RANGE);
        check("33", &["2147483648"], RANGE);
        check("-1", &[], RANGE);
        check("unchanged", &[], Err("unable to find user unchanged: no matching entries in passwd file"));
        // The image has a user and a group with these names.
        check("1000:7", &[], Ok((1000, 7, &[], "/")));
    }

    #[test]
    fn entries_after_16_mib_are_not_read() {
        use std::os::unix::fs::FileExt;

        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("etc")).unwrap();
        let root = File::open(dir.path()).unwrap();
        let (early, late) = ("\nearly:x:1:\n", "late:x:2:\n");

        for path in ["etc/passwd", "etc/group"] {
            let file = File::create(dir.path().join(path)).unwrap();
            file.write_all_at([early, late].concat().as_bytes(), (16 << 20) - early.len() as u64).unwrap();

            let text = database(&root, path).unwrap();

            assert!(text.len() == 16 << 20 && text.ends_with(early), "{path}: {} bytes", text.len());
        }
    }
}
