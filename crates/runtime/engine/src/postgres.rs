//! Finds a running PostgreSQL server in a volume, and runs the programs of its image against it.
//!
//! They run in a helper container that shares only the server's network. In its PID namespace, their death by a signal would
//! restart the server, and in its cgroup they would use its memory.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use archive::Root;
use container::{Mount, MountKind, Spec};

use crate::data_mounts::source_and_subpath;
use crate::engine::run_blocking;
use crate::helper_container::HelperContainer;
use crate::record::Record;
use crate::{ContainerId, Engine, Error};

/// The directory of a helper container into which its program writes.
pub(crate) const OUTPUT: &str = "/drover-output";
/// Earlier versions lack options that are used here.
const VERSION_MIN: u32 = 13;
const SMALL_FILE_BYTES_MAX: u64 = 8192;
/// Runs a program beside overlapping sessions of `psql`, whose path is `$0`. Each holds a temporary slot for 40 s, so that a
/// checkpoint does not recycle the log that the program is about to read. A slot of the program itself would keep the log
/// for as long as that hangs, and could make it a synchronous standby.
const WITH_RECENT_LOG: &str = r#"count=0
while :; do
    count=$((count + 1))
    "$0" -wX -d replication=true \
        -c "CREATE_REPLICATION_SLOT drover_${SLOT}_$count TEMPORARY PHYSICAL RESERVE_WAL" -c '\! sleep 40' &
    sleep 20
done >/dev/null 2>&1 &
exec "$@""#;

/// A server that accepts connections.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub container: ContainerId,
    /// One of its processes on the host.
    pub pid: i32,
    /// The data directory, relative to the volume.
    pub directory: PathBuf,
    pub owner: (u32, u32),
    /// The directory of the programs in the container.
    pub programs: PathBuf,
    pub image_id: String,
    /// Whether a base backup covers its files completely, and has the options that are used here.
    pub is_supported: bool,
    address: Address,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Address {
    host: String,
    port: u16,
}

impl Engine {
    /// Returns the server in a volume or host directory, which is at `path` on the host.
    pub(crate) async fn find_postgres(&self, name: &str, path: &Path) -> Option<Server> {
        let (engine, name, path) = (self.clone(), name.to_owned(), path.to_owned());
        run_blocking(move || {
            engine.volume_writers(std::slice::from_ref(&name)).iter().find_map(|entry| {
                let (record, mut pids) =
                    (entry.record().clone(), engine.containers().process_list(&entry.id)());
                // The first process of a server is its oldest, and outlives the others.
                pids.sort_unstable();
                pids.into_iter().find_map(|pid| server_of(&record, pid, &name, &path))
            })
        })
        .await
    }

    /// Starts a client program of the server's image with the login of its superuser, and `output` at [`OUTPUT`].
    pub(crate) async fn start_postgres_client(
        &self,
        server: &Server,
        program: &str,
        arguments: &[&str],
        output: Option<&Path>,
    ) -> Result<HelperContainer, Error> {
        let Spec { layers, mut env, .. } = self.containers().spec(&server.container)?;
        let (pid, variables) = (server.pid, env.clone());
        let (user, password) =
            run_blocking(move || login(&variables, &|file| read_in_container(pid, file))).await;
        env.retain(|variable| !variable.starts_with("PG") && !variable.starts_with("POSTGRES"));
        let Address { host, port } = &server.address;
        env.extend([format!("PGHOST={host}"), format!("PGPORT={port}"), format!("PGUSER={user}")]);
        env.extend(["PGCONNECT_TIMEOUT=10", "PGAPPNAME=drover"].map(String::from));
        let path = |program: &str| server.programs.join(program).display().to_string();
        let mut command = vec![path(program), "--no-password".to_owned()];
        // The programs that write files stream the log.
        if output.is_some() {
            env.push(format!("SLOT={:08x}", rand::random::<u32>()));
            command.splice(
                ..0,
                ["sh", "-c", WITH_RECENT_LOG].map(String::from).into_iter().chain([path("psql")]),
            );
        }
        let mount =
            |path: &Path| Mount { target: OUTPUT.into(), kind: MountKind::bind(path), read_only: false };
        let spec = Spec {
            args: command.into_iter().chain(arguments.iter().map(|it| (*it).to_owned())).collect(),
            env,
            user: format!("{}:{}", server.owner.0, server.owner.1),
            layers,
            read_only: true,
            mounts: Vec::from_iter(output.map(mount)),
            network_namespace: Some(format!("/proc/{pid}/ns/net").into()),
            ..Spec::default()
        };
        self.start_helper(server.container.as_str(), spec, &password).await
    }
}

fn server_of(record: &Record, pid: i32, name: &str, path: &Path) -> Option<Server> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let program = process.join("exe").read_link().ok().filter(|it| it.ends_with("postgres"))?;
    let data_dir = process.join("cwd").read_link().ok()?;
    let directory = directory_in_source(record, &data_dir, name)?;
    let root = Root::open_volume(path).ok()?;
    let read = |file: &str| root.read_text(&directory.join(file), SMALL_FILE_BYTES_MAX).ok();
    let version: u32 = read("PG_VERSION")?.trim().parse().ok()?;
    let address = address_in(&read("postmaster.pid")?)?;
    let is_supported = version >= VERSION_MIN && is_self_contained(record, &data_dir, &path.join(&directory));
    let metadata = process.join("cwd").metadata().ok()?;
    let (owner, programs) = ((metadata.uid(), metadata.gid()), program.parent()?.to_owned());
    let (container, image_id) = (record.id.clone(), record.image_id.clone());
    Some(Server { container, pid, directory, owner, programs, image_id, is_supported, address })
}

/// Returns a directory of a container relative to the volume or host directory `name`, if it is in that.
fn directory_in_source(record: &Record, directory: &Path, name: &str) -> Option<PathBuf> {
    let containing = record.mounts.iter().filter(|mount| directory.starts_with(&mount.target));
    let mount = containing.max_by_key(|mount| mount.target.len())?;
    let (source, subpath) = source_and_subpath(mount)?;
    let parts =
        [Path::new(source).strip_prefix(name).ok()?, subpath, directory.strip_prefix(&mount.target).ok()?];
    Some(parts.into_iter().flat_map(Path::components).collect())
}

/// Returns `false` if a copy by the server would have another layout than the volume, or would follow another server.
fn is_self_contained(record: &Record, in_container: &Path, on_host: &Path) -> bool {
    let metadata = |name: &Path| on_host.join(name).symlink_metadata();
    let mut inner =
        record.mounts.iter().filter_map(|it| Path::new(&it.target).strip_prefix(in_container).ok());
    let has_only_file_mounts = inner.all(|path| {
        path.iter().count() == 0 || path.iter().count() == 1 && metadata(path).is_ok_and(|it| it.is_file())
    });
    has_only_file_mounts
        && !has_tablespaces(on_host)
        && metadata(Path::new("pg_wal")).is_ok_and(|it| it.is_dir())
        && metadata(Path::new("standby.signal")).is_err()
}

pub(crate) fn has_tablespaces(data_directory: &Path) -> bool {
    data_directory.join("pg_tblspc").read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

/// Returns the address in `postmaster.pid` if the server is ready. Images initialize a database without one.
fn address_in(lock_file: &str) -> Option<Address> {
    let lines = Vec::from_iter(lock_file.lines().map(str::trim));
    let [_pid, _directory, _started_at, port, _sockets, host, _memory, "ready"] = lines[..] else {
        return None;
    };
    let host = match host {
        "" => return None,
        "*" | "0.0.0.0" | "localhost" => "127.0.0.1",
        "::" => "::1",
        other => other,
    };
    Some(Address { host: host.to_owned(), port: port.parse().ok()? })
}

/// Returns the user and the password with which images initialize a database. `NAME_FILE` names a file with a value.
fn login(env: &[String], read_file: &dyn Fn(&str) -> Option<String>) -> (String, String) {
    let variable = |name: &str| env.iter().find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
    let value = |name: &&str| {
        let in_file = || read_file(variable(&format!("{name}_FILE"))?);
        let text = variable(name).filter(|it| !it.is_empty()).map(str::to_owned).or_else(in_file)?;
        Some(text.trim_end_matches('\n').to_owned())
    };
    let user = ["POSTGRES_USER", "PGUSER"].iter().find_map(value);
    let password = ["POSTGRES_PASSWORD", "POSTGRESQL_ADMIN_PASSWORD", "PGPASSWORD"].iter().find_map(value);
    (user.unwrap_or_else(|| "postgres".to_owned()), password.unwrap_or_default())
}

fn read_in_container(pid: i32, file: &str) -> Option<String> {
    let root = Root::open(Path::new(&format!("/proc/{pid}/root"))).ok()?;
    root.read_text(&root.canonicalize(Path::new(file)).ok()?, SMALL_FILE_BYTES_MAX).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_ready_server_that_listens_has_an_address() {
        for (host, status, expected) in [
            ("*", "ready   ", Some("127.0.0.1")),
            ("10.0.0.5", "ready   ", Some("10.0.0.5")),
            ("", "ready   ", None),
            ("*", "starting", None),
            ("*", "stopping", None),
        ] {
            let file =
                format!("1\n/data\n1700000000\n5433\n/run/postgresql\n{host}\n  5432001  0\n{status}\n");

            let expected = expected.map(|host| Address { host: host.to_owned(), port: 5433 });
            assert_eq!(address_in(&file), expected, "{host} {status}");
        }
    }

    #[test]
    fn login_is_that_of_the_initialization() {
        for (env, user, password) in [
            ("", "postgres", ""),
            ("POSTGRES_USER=shop POSTGRES_PASSWORD=a=b PGUSER=reader", "shop", "a=b"),
            ("POSTGRES_PASSWORD= POSTGRES_PASSWORD_FILE=/run/secrets/db", "postgres", "secret"),
            ("POSTGRES_USER_FILE=/missing PGPASSWORD=c", "postgres", "c"),
        ] {
            let env = Vec::from_iter(env.split(' ').map(String::from));

            let found = login(&env, &|file| (file == "/run/secrets/db").then(|| "secret\n".to_owned()));

            assert_eq!(found, (user.to_owned(), password.to_owned()), "{env:?}");
        }
    }
}
