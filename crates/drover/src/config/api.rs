//! Where the Engine API is served, and to whom.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use daemon::docker_socket::{self, Dockerd};
use daemon::{ApiConfig, Listen, SOCKET_DEFAULT, Tls, TlsFiles};

use super::file::Owner;
use super::{ConfigFile, with_host};
use crate::unauthenticated_api;

const PORT_DEFAULT: u16 = 2375;
const TLS_PORT_DEFAULT: u16 = 2376;

/// Flags of the Engine API.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ApiArgs {
    /// Serves the Engine API there: unix://PATH or tcp://HOST:PORT; repeatable [default: unix:///run/drover.sock].
    #[arg(long = "listen", value_name = "ADDRESS")]
    listen: Vec<String>,
    /// Serves tcp:// addresses over TLS, for clients with a certificate of --tlscacert, or else of the cluster.
    /// =false confirms plain TCP beyond localhost.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    tlsverify: Option<bool>,
    /// The CA of clients, who get full access.
    #[arg(long, value_name = "FILE")]
    tlscacert: Option<PathBuf>,
    /// The certificate of the server.
    #[arg(long, value_name = "FILE")]
    tlscert: Option<PathBuf>,
    /// The key of the server.
    #[arg(long, value_name = "FILE")]
    tlskey: Option<PathBuf>,
    /// The group that may use the Unix sockets [default: docker, if /run/docker.sock is served].
    #[arg(long, short = 'G')]
    group: Option<String>,
    /// Links /run/docker.sock to /run/drover.sock unless dockerd serves it [default: true].
    #[arg(long, value_name = "BOOL", value_parser = format::boolean::parse)]
    docker_socket: Option<bool>,
}

pub fn read(args: ApiArgs, file: &mut ConfigFile, dockerd: Dockerd) -> anyhow::Result<ApiConfig> {
    let chosen_tls = read_tls(&args, file)?;
    let is_exposed = |address: &str| chosen_tls.is_none() && !is_loopback(address);
    let tls = chosen_tls.clone().unwrap_or(Tls::Off);
    let port = if tls == Tls::Off { PORT_DEFAULT } else { TLS_PORT_DEFAULT };
    let is_of_file = args.listen.is_empty();
    let mut listen = file.parse_list("hosts", args.listen, |address| parse_listen(&address, port))?;
    let default_socket = Listen::Unix(SOCKET_DEFAULT.into());
    let is_docker_socket =
        |address: &Listen| matches!(address, Listen::Unix(path) if docker_socket::is_path(path));
    if is_of_file && file.owner() == Owner::Docker {
        listen.retain(|address| !is_docker_socket(address) && *address != default_socket);
        if dockerd == Dockerd::Present && !listen.is_empty() {
            file.warn("hosts", "not used, since dockerd serves these addresses");
            listen.clear();
        }
        listen.retain(|address| match address {
            Listen::Tcp(address) if is_exposed(address) => {
                file.warn("hosts", &unauthenticated_api::refusal(address));
                false
            }
            Listen::Tcp(_) | Listen::Unix(_) => true,
        });
        listen.insert(0, default_socket.clone());
    }
    if listen.is_empty() {
        listen.push(default_socket.clone());
    }
    if !file.take::<Vec<String>>("authorization-plugins")?.unwrap_or_default().is_empty() {
        file.warn("authorization-plugins", "not supported: only Unix sockets are served, for root");
        listen.retain(|address| matches!(address, Listen::Unix(_)));
        file.take::<String>("group")?;
        let docker_socket = file.value("docker-socket", args.docker_socket)? == Some(true);
        listen.extend(listen.is_empty().then_some(default_socket));
        return Ok(ApiConfig {
            listen,
            tls,
            unconfirmed_addresses: Vec::new(),
            group: Some("0".to_owned()),
            docker_socket,
        });
    }
    let docker_socket = file.value("docker-socket", args.docker_socket)?.unwrap_or(true)
        && dockerd == Dockerd::Absent
        && listen.contains(&default_socket)
        && !listen.iter().any(is_docker_socket);
    let unconfirmed_addresses = listen.iter().filter_map(|address| match address {
        Listen::Tcp(address) => is_exposed(address).then(|| address.clone()),
        Listen::Unix(_) => None,
    });
    let unconfirmed_addresses = unconfirmed_addresses.collect();
    Ok(ApiConfig {
        listen,
        tls,
        unconfirmed_addresses,
        group: file.value("group", args.group)?,
        docker_socket,
    })
}

/// As in Docker, TLS verifies clients unless `tlsverify` is `false`. Certificates alone enable it too: the flag for it
/// may have been in the unit of dockerd. Returns `None` if TLS is neither enabled nor disabled.
fn read_tls(args: &ApiArgs, file: &mut ConfigFile) -> anyhow::Result<Option<Tls>> {
    let mut path = |key, flag: &Option<PathBuf>| {
        anyhow::Ok(file.value(key, flag.clone())?.filter(|path| !path.as_os_str().is_empty()))
    };
    let (client_ca, certificate, key) =
        (path("tlscacert", &args.tlscacert)?, path("tlscert", &args.tlscert)?, path("tlskey", &args.tlskey)?);
    let has_files = client_ca.is_some() || certificate.is_some() || key.is_some();
    let verify = file.value("tlsverify", args.tlsverify)?;
    let tls: Option<bool> = file.take("tls")?;
    if !tls.unwrap_or(has_files) && verify != Some(true) {
        return Ok(tls.or(verify).map(|_| Tls::Off));
    }
    if !has_files {
        return Ok(Some(Tls::Cluster));
    }
    let missing = |key: &str| {
        format!("{}: missing; set it to a PEM file, or remove the other tls keys", file.locate(key))
    };
    Ok(Some(Tls::Files(TlsFiles {
        certificate: certificate.with_context(|| missing("tlscert"))?,
        key: key.with_context(|| missing("tlskey"))?,
        client_ca: match verify {
            Some(false) => None,
            Some(true) | None => Some(client_ca.with_context(|| missing("tlscacert"))?),
        },
    })))
}

/// Returns `true` if only this host can reach `HOST:PORT`.
fn is_loopback(address: &str) -> bool {
    let by_name =
        |_| address.rsplit_once(':').is_some_and(|(host, _)| host.eq_ignore_ascii_case("localhost"));
    address.parse::<SocketAddr>().map_or_else(by_name, |address| address.ip().to_canonical().is_loopback())
}

/// Parses an address in the forms of dockerd.
fn parse_listen(address: &str, default_port: u16) -> anyhow::Result<Listen> {
    match address.trim().split_once("://") {
        // Sockets that systemd passes are always served.
        Some(("fd", _) | ("unix", "")) => return Ok(Listen::Unix(SOCKET_DEFAULT.into())),
        Some(("unix", path)) if Path::new(path).is_absolute() => return Ok(Listen::Unix(path.into())),
        Some(("tcp", "")) => return Ok(Listen::Tcp(format!("127.0.0.1:{default_port}"))),
        Some(("tcp", address)) => {
            let address = address.trim_end_matches('/');
            match address.rsplit_once(':').filter(|_| !address.ends_with(']')) {
                None => return Ok(Listen::Tcp(format!("{address}:{default_port}"))),
                Some((_, port)) if port.parse::<u16>().is_ok() => return Ok(Listen::Tcp(with_host(address))),
                Some(_) => {}
            }
        }
        Some(_) | None => {}
    }
    bail!("cannot listen on {address:?}: expected unix:///PATH or tcp://HOST:PORT")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str, owner: Owner, dockerd: Dockerd) -> Result<ApiConfig, String> {
        let mut file = ConfigFile::from_json(json).with_owner(owner);
        super::read(ApiArgs::default(), &mut file, dockerd).map_err(|error| format!("{error:#}"))
    }

    fn unix(path: &str) -> Listen {
        Listen::Unix(path.into())
    }

    fn tcp(address: &str) -> Listen {
        Listen::Tcp(address.into())
    }

    #[test]
    fn addresses_are_checked() {
        for (address, expected) in [
            ("unix:///run/a.sock", unix("/run/a.sock")),
            ("fd://", unix(SOCKET_DEFAULT)),
            ("tcp://127.0.0.1:1", tcp("127.0.0.1:1")),
            ("tcp://:1", tcp("0.0.0.0:1")),
            ("tcp://0.0.0.0", tcp("0.0.0.0:2375")),
            ("tcp://[::1]", tcp("[::1]:2375")),
            ("tcp://", tcp("127.0.0.1:2375")),
        ] {
            assert_eq!(parse_listen(address, PORT_DEFAULT).unwrap(), expected);
        }
        for invalid in ["/run/a.sock", "unix://a.sock", "tcp://a:b", "npipe:////./pipe/docker"] {
            assert!(parse_listen(invalid, PORT_DEFAULT).is_err(), "{invalid}");
        }
    }

    #[test]
    fn addresses_of_docker_are_taken_over_only_without_dockerd() {
        let json = r#"{"hosts": ["unix:///var/run/docker.sock", "tcp://127.0.0.1:2375"]}"#;

        let alone = read(json, Owner::Docker, Dockerd::Absent).unwrap();
        let beside = read(json, Owner::Docker, Dockerd::Present).unwrap();
        let own = read(json, Owner::Drover, Dockerd::Absent).unwrap();

        assert_eq!(
            (alone.listen, alone.docker_socket),
            (vec![unix(SOCKET_DEFAULT), tcp("127.0.0.1:2375")], true)
        );
        assert_eq!((beside.listen, beside.docker_socket), (vec![unix(SOCKET_DEFAULT)], false));
        assert_eq!((own.listen[0].clone(), own.docker_socket), (unix("/var/run/docker.sock"), false));
    }

    #[test]
    fn clients_are_verified_unless_that_is_switched_off() {
        let tls =
            |keys: &str| read(&format!("{{{keys}}}"), Owner::Drover, Dockerd::Absent).map(|api| api.tls);
        let server = r#""tlscert": "c", "tlskey": "k""#;
        let files = |client_ca: Option<&str>| {
            Ok(Tls::Files(TlsFiles {
                certificate: "c".into(),
                key: "k".into(),
                client_ca: client_ca.map(PathBuf::from),
            }))
        };

        assert_eq!(tls(r#""tls": false"#), Ok(Tls::Off));
        assert_eq!(tls(r#""tlsverify": true"#), Ok(Tls::Cluster));
        assert_eq!(tls(&format!(r#"{server}, "tlscacert": "a""#)), files(Some("a")));
        assert_eq!(
            tls(&format!(r#"{server}, "tlscacert": "a", "tls": false, "tlsverify": true"#)),
            files(Some("a"))
        );
        assert_eq!(tls(&format!(r#"{server}, "tls": true, "tlsverify": false"#)), files(None));
        assert!(tls(&format!(r#"{server}, "tls": true"#)).unwrap_err().contains(r#""tlscacert": missing"#));
        assert!(tls(r#""tlscacert": "a""#).unwrap_err().contains(r#""tlscert": missing"#));
    }

    #[test]
    fn plain_tcp_beyond_loopback_needs_a_confirmation() {
        let hosts =
            r#""hosts": ["tcp://localhost", "tcp://127.0.0.2", "tcp://[::1]", "tcp://:1", "tcp://m1:2"]"#;
        let api = |keys: &str, owner| read(&format!("{{{hosts}{keys}}}"), owner, Dockerd::Absent).unwrap();

        assert_eq!(api("", Owner::Drover).unconfirmed_addresses, ["0.0.0.0:1", "m1:2"]);
        for keys in [r#", "tls": false"#, r#", "tlsverify": false"#, r#", "tlsverify": true"#] {
            assert_eq!(api(keys, Owner::Drover).unconfirmed_addresses, [""; 0], "{keys}");
            assert_eq!(api(keys, Owner::Docker).listen.len(), 6, "{keys}");
        }
        // Docker's file never prevents the start.
        let of_docker = api("", Owner::Docker);
        assert_eq!((of_docker.listen.len(), of_docker.unconfirmed_addresses.len()), (4, 0));
    }

    #[test]
    fn clients_that_a_plugin_would_restrict_get_no_access() {
        let json = r#"{"hosts": ["tcp://:2375"], "group": "staff", "authorization-plugins": ["opa"]}"#;

        let api = read(json, Owner::Drover, Dockerd::Absent).unwrap();

        assert_eq!((api.listen, api.group.as_deref()), (vec![unix(SOCKET_DEFAULT)], Some("0")));
    }
}
