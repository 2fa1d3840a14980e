//! Who may write through the port of the registry: root, and processes in the group of the API's socket.
//!
//! TCP carries no credentials, but the kernel names the owner of the client's socket, in the ids of the host also for a
//! client in a user namespace. The groups are those of the process that has this socket, and not those of its user in
//! `/etc/group`: that file lacks the members from LDAP, and a container may run with the id of any user of the host.
//!
//! Root in a container on the host's network counts as root, as the builders of buildx need. Only administrators can
//! start such a container.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use netlink::tcp::{self, Owner};
use netlink::{Protocol, Socket};
use registry_server::{Connection, Refusal, WriteGuard};

const GROUP_WRITE_BIT: u32 = 0o020;

/// The clients that may write through the port.
#[derive(Debug, Clone)]
pub(crate) enum PortWriters {
    Nobody,
    /// Those that may use one of these sockets of the API.
    UsersOf(Vec<PathBuf>),
}

#[derive(Debug, thiserror::Error)]
enum Denied {
    #[error("this port is read-only: push with `drover push`")]
    ReadOnly,
    #[error(
        "user {uid} may not write to this registry, since the process has no access to Drover's socket: run it as root, \
         or in the group of that socket"
    )]
    NoAccess { uid: u32 },
    #[error("the client is not a process in the network of this host: push with `drover push`")]
    UnknownClient,
    #[error("cannot identify the client ({0}): push with `drover push`")]
    Lookup(#[from] io::Error),
}

#[async_trait]
impl WriteGuard for PortWriters {
    async fn check(&self, connection: Connection) -> Result<(), Refusal> {
        let api_sockets = match self {
            Self::Nobody => return Err(Denied::ReadOnly.into()),
            Self::UsersOf(api_sockets) => api_sockets.clone(),
        };
        let checked = blocking_task::spawn_blocking(move || check_client(connection, &api_sockets)).await;
        Ok(checked.expect("the lookup of a client does not panic")?)
    }
}

fn check_client(connection: Connection, api_sockets: &[PathBuf]) -> Result<(), Denied> {
    let Connection { client: SocketAddr::V4(client), server: SocketAddr::V4(server) } = connection else {
        return Err(Denied::UnknownClient);
    };
    let owner =
        tcp::owner(&Socket::open(Protocol::SockDiag)?, client, server)?.ok_or(Denied::UnknownClient)?;
    if owner.uid == 0 {
        return Ok(());
    }
    let groups: Vec<u32> = api_sockets.iter().filter_map(|path| group_with_access(path)).collect();
    for process in fs::read_dir("/proc")?.flatten().map(|entry| entry.path()) {
        // The entry is no process, or one that has ended.
        let Ok(status) = fs::read(process.join("status")) else { continue };
        if is_member(&String::from_utf8_lossy(&status), owner.uid, &groups) && has_socket(&process, owner) {
            return Ok(());
        }
    }
    Err(Denied::NoAccess { uid: owner.uid })
}

fn group_with_access(api_socket: &Path) -> Option<u32> {
    let file = fs::metadata(api_socket).ok()?;
    (file.mode() & GROUP_WRITE_BIT != 0).then_some(file.gid())
}

/// Returns `true` if the process with this `/proc/PID/status` belongs to a user, and is in one of the groups. Only real
/// ids count, since a client can pass its socket to a set-group-ID program.
fn is_member(status: &str, uid: u32, groups: &[u32]) -> bool {
    let ids = |field: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
        line.split_whitespace().filter_map(|id| id.parse::<u32>().ok())
    };
    let mut own_groups = ids("Gid:").take(1).chain(ids("Groups:"));
    ids("Uid:").next() == Some(uid) && own_groups.any(|group| groups.contains(&group))
}

fn has_socket(process: &Path, owner: Owner) -> bool {
    let Ok(descriptors) = fs::read_dir(process.join("fd")) else { return false };
    let socket = PathBuf::from(format!("socket:[{}]", owner.inode));
    descriptors.flatten().any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target == socket))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::os::unix::fs::PermissionsExt;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_real_ids_make_a_member() {
        for (status, expected) in [
            ("Uid:\t7\t7\t7\t7\nGid:\t7\t7\t7\t7\nGroups:\t4 998 \n", true),
            ("Uid:\t7\t7\t7\t7\nGid:\t998\t998\t998\t998\nGroups:\t \n", true),
            ("Uid:\t7\t7\t7\t7\nGid:\t7\t998\t998\t998\nGroups:\t4 \n", false),
            ("Uid:\t8\t7\t7\t7\nGid:\t8\t8\t8\t8\nGroups:\t998 \n", false),
            ("Name:\tGroups: 998\nUid:\t7\t7\t7\t7\nGid:\t7\t7\t7\t7\nGroups:\t \n", false),
        ] {
            assert_eq!(is_member(status, 7, &[998]), expected, "{status}");
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn client_needs_root_or_the_group_of_the_socket_in_its_own_process() {
        let api_socket = tempfile::NamedTempFile::new().unwrap();
        std::os::unix::fs::chown(&api_socket, None, Some(4242)).unwrap();
        fs::set_permissions(&api_socket, fs::Permissions::from_mode(0o660)).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let script = format!("exec 3<>/dev/tcp/127.0.0.1/{}; read -u 3", server.port());
        // Earlier clients keep running, so that the user of the last two has a process in the group.
        let mut clients = Vec::new();

        for (ids, expected) in [
            ("--reuid 0 --regid 0 --clear-groups", true),
            ("--reuid 4241 --regid 4241 --groups 4242", true),
            ("--reuid 4241 --regid 4241 --clear-groups", false),
            ("--reuid 4241 --regid 4241 --clear-groups unshare --map-root-user", false),
        ] {
            let mut command = Command::new("setpriv");
            command.args(ids.split(' ')).args(["bash", "-c", &script]).stdin(Stdio::null());
            let process = command.spawn().unwrap();
            let (stream, client) = listener.accept().unwrap();
            clients.push((process, stream));

            let result = check_client(Connection { client, server }, &[api_socket.path().to_owned()]);

            match result {
                Ok(()) => assert!(expected, "{ids}"),
                Err(denied) => {
                    assert!(!expected && matches!(denied, Denied::NoAccess { uid: 4241 }), "{ids}: {denied}")
                }
            }
        }
        for (mut process, stream) in clients {
            drop(stream);
            process.wait().unwrap();
        }
    }
}
