//! The testbed for proxies: a client host, a node with the proxies, and a host with the servers. Each proxy has two
//! threads or processes, and the same backends.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use serde_json::json;

use super::NetEnvironment;
use super::hosts::Host;
use super::processes::{BackgroundProcess, InteractiveProcess, wait_for_port};

/// The paths of a small and of a large response.
pub const SMALL: &str = "/small";
pub const LARGE: &str = "/large";

/// The number of routed services in a large cluster.
pub const MANY_ROUTES: usize = 5000;

const LARGE_BYTES: usize = 1 << 20;
const SERVERS: [&str; 2] = ["10.2.0.2:80", "10.2.0.3:80"];
const NODE: &str = "10.1.0.1";

/// The data path from the client to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataPath {
    /// The node routes packets to the server's own address.
    Direct,
    /// The node's kernel translates the destination address (DNAT).
    Dnat,
    /// Drover balances connections (layer 4).
    DroverTcp,
    /// HAProxy balances connections.
    HaproxyTcp,
    /// Drover balances HTTP requests (layer 7).
    DroverHttp,
    /// HAProxy balances HTTP requests.
    HaproxyHttp,
    /// nginx balances HTTP requests.
    NginxHttp,
    /// Caddy balances HTTP requests.
    CaddyHttp,
    /// The same four and Traefik, behind TLS with an ECDSA key.
    DroverHttps,
    HaproxyHttps,
    NginxHttps,
    CaddyHttps,
    TraefikHttps,
    /// Routes without TLS: one, and [`MANY_ROUTES`].
    DroverOneRoute,
    DroverManyRoutes,
    TraefikOneRoute,
    TraefikManyRoutes,
}

impl DataPath {
    /// The data paths with TLS.
    pub const TLS: [Self; 5] =
        [Self::DroverHttps, Self::HaproxyHttps, Self::NginxHttps, Self::CaddyHttps, Self::TraefikHttps];
    /// Those that choose among routes.
    pub const ROUTES: [Self; 4] =
        [Self::DroverOneRoute, Self::DroverManyRoutes, Self::TraefikOneRoute, Self::TraefikManyRoutes];
    /// The others; those of a kind are adjacent.
    pub const PLAIN: [Self; 8] = [
        Self::Direct,
        Self::Dnat,
        Self::DroverTcp,
        Self::HaproxyTcp,
        Self::DroverHttp,
        Self::HaproxyHttp,
        Self::NginxHttp,
        Self::CaddyHttp,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Dnat => "kernel DNAT",
            Self::DroverTcp => "drover L4",
            Self::HaproxyTcp => "haproxy tcp",
            Self::DroverHttp => "drover L7",
            Self::HaproxyHttp => "haproxy http",
            Self::NginxHttp => "nginx http",
            Self::CaddyHttp => "caddy http",
            Self::DroverHttps => "drover https",
            Self::HaproxyHttps => "haproxy https",
            Self::NginxHttps => "nginx https",
            Self::CaddyHttps => "caddy https",
            Self::TraefikHttps => "traefik https",
            Self::DroverOneRoute => "drover, 1 route",
            Self::DroverManyRoutes => "drover, 5,000 routes",
            Self::TraefikOneRoute => "traefik, 1 route",
            Self::TraefikManyRoutes => "traefik, 5,000 routes",
        }
    }

    fn port(self) -> u16 {
        // Any port is free in the host's own namespace.
        8000 + self as u16
    }

    fn has_tls(self) -> bool {
        Self::TLS.contains(&self)
    }

    /// Returns the URL that the client requests, without a path.
    pub fn url(self) -> String {
        format!("{}://{}", if self.has_tls() { "https" } else { "http" }, self.address())
    }

    /// Returns the address that the client connects to.
    pub fn address(self) -> String {
        match self {
            Self::Direct => SERVERS[0].to_owned(),
            _ => format!("{NODE}:{}", self.port()),
        }
    }
}

/// The maximum of connections that a proxy is configured for.
#[derive(Debug, Clone, Copy)]
pub enum Capacity {
    /// Enough for all measured connections.
    Full,
    /// A small maximum, to measure what a proxy preallocates per connection.
    Small,
}

impl Capacity {
    fn connections(self) -> usize {
        match self {
            Self::Full => 7000,
            Self::Small => 512,
        }
    }
}

/// The hosts, with running servers.
pub struct Testbed<'s> {
    pub client: Host,
    pub node: Host,
    _server: Host,
    environment: &'s NetEnvironment,
    _servers: BackgroundProcess,
}

/// A running proxy.
pub enum Proxy {
    Drover(InteractiveProcess),
    Other(BackgroundProcess),
}

impl Proxy {
    /// Returns the process id of the proxy's main process.
    pub fn id(&self) -> u32 {
        match self {
            Self::Drover(proxy) => proxy.id(),
            Self::Other(proxy) => proxy.id(),
        }
    }
}

impl<'s> Testbed<'s> {
    /// Creates the hosts, and starts the servers.
    pub fn new(environment: &'s NetEnvironment) -> Result<Self> {
        let (client, node, server) = (Host::new("client")?, Host::new("node")?, Host::new("server")?);
        node.connect(("c0", "10.1.0.1/24"), &client, ("eth0", "10.1.0.2/24"))?;
        node.connect(("s0", "10.2.0.1/24"), &server, ("eth0", "10.2.0.2/24"))?;
        client.shell("ip route add default via 10.1.0.1")?;
        server.shell("ip addr add 10.2.0.3/24 dev eth0; ip route add default via 10.2.0.1")?;
        let servers = start_servers(environment, &server.path(), &SERVERS)?;
        create_certificate(&environment.pem(), NODE)?;
        Ok(Self { client, node, _server: server, environment, _servers: servers })
    }

    /// Starts the proxy of a data path on the node. Returns `None` for paths through the kernel alone.
    pub fn start(&self, data_path: DataPath, capacity: Capacity) -> Result<Option<Proxy>> {
        let proxy = match data_path {
            DataPath::Direct | DataPath::Dnat => return Ok(None),
            DataPath::DroverTcp => self.drover(data_path, "bytes")?,
            DataPath::DroverHttp => self.drover(data_path, "http")?,
            DataPath::HaproxyTcp => self.haproxy(data_path, "tcp", capacity)?,
            DataPath::DroverHttps => self.drover(data_path, &self.environment.pem())?,
            DataPath::HaproxyHttp | DataPath::HaproxyHttps => self.haproxy(data_path, "http", capacity)?,
            DataPath::NginxHttp | DataPath::NginxHttps => Proxy::Other(self.nginx(data_path, capacity)?),
            DataPath::CaddyHttp | DataPath::CaddyHttps => self.caddy(data_path)?,
            DataPath::DroverOneRoute => self.drover(data_path, "routes=1")?,
            DataPath::DroverManyRoutes => self.drover(data_path, &format!("routes={MANY_ROUTES}"))?,
            DataPath::TraefikHttps | DataPath::TraefikOneRoute => self.traefik(data_path, 1)?,
            DataPath::TraefikManyRoutes => self.traefik(data_path, MANY_ROUTES)?,
        };
        wait_for_port(&self.node.path(), data_path.port())
            .with_context(|| format!("start {}", data_path.name()))?;
        Ok(Some(proxy))
    }

    /// Enables DNAT until the returned guard is dropped. It is off otherwise, because it adds a cost to every packet.
    pub fn enable_dnat(&self) -> Result<DnatGuard<'_>> {
        let [one, two] = SERVERS.map(|server| server.trim_end_matches(":80"));
        let port = DataPath::Dnat.port();
        self.node.shell(&format!(
            "nft 'add table ip bench; add chain ip bench in {{ type nat hook prerouting priority dstnat; }}; \
             add rule ip bench in tcp dport {port} dnat to numgen random mod 2 map {{ 0: {one}, 1: {two} }}:80'"
        ))?;
        super::hosts::tune_for_short_connections(&self.node.path())?;
        Ok(DnatGuard(&self.node))
    }

    fn drover(&self, data_path: DataPath, protocol: &str) -> Result<Proxy> {
        let mut command = self.node.command(self.environment.proxy());
        command.args(["2", &data_path.port().to_string(), protocol]).args(SERVERS);
        Ok(Proxy::Drover(InteractiveProcess::start(&mut command)?))
    }

    fn haproxy(&self, data_path: DataPath, mode: &str, capacity: Capacity) -> Result<Proxy> {
        let option = if mode == "http" { "option forwardfor" } else { "" };
        let tls = if data_path.has_tls() {
            format!("ssl crt {} alpn h2,http/1.1", self.environment.pem())
        } else {
            String::new()
        };
        let mut rules = format!(
            "global\n nbthread 2\n maxconn {}\ndefaults\n mode {mode}\n timeout connect 5s\n timeout client 60s\n \
             timeout server 60s\n option splice-auto\n {option}\nfrontend f\n bind :{} {tls}\n default_backend b\n\
             backend b\n balance random\n",
            capacity.connections(),
            data_path.port(),
        );
        for (number, server) in SERVERS.iter().enumerate() {
            writeln!(rules, " server s{number} {server}")?;
        }
        let path = self.environment.work_dir.join(format!("haproxy-{}.cfg", data_path.port()));
        write(&path, &rules)?;
        Ok(Proxy::Other(BackgroundProcess::start(self.node.command("haproxy").args(["-q", "-f"]).arg(path))?))
    }

    fn nginx(&self, data_path: DataPath, capacity: Capacity) -> Result<BackgroundProcess> {
        let mut rules = "upstream u { keepalive 256; keepalive_requests 1000000000;".to_owned();
        for server in SERVERS {
            write!(rules, " server {server};")?;
        }
        let pem = self.environment.pem();
        let tls = format!(
            "ssl http2; ssl_protocols TLSv1.2 TLSv1.3; ssl_certificate {pem}; ssl_certificate_key {pem}"
        );
        let tls = if data_path.has_tls() { &tls } else { "" };
        write!(
            rules,
            " }} server {{ listen {} backlog=4096 reuseport {tls}; location / {{ proxy_pass http://u; \
             proxy_http_version 1.1; proxy_set_header Connection \"\"; proxy_set_header Host $host; \
             proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }} }}",
            data_path.port()
        )?;
        nginx(
            self.environment,
            &self.node.path(),
            &data_path.port().to_string(),
            &rules,
            capacity.connections(),
        )
    }

    fn traefik(&self, data_path: DataPath, routes: usize) -> Result<Proxy> {
        let servers = SERVERS.map(|server| json!({ "url": format!("http://{server}") }));
        let mut rules = json!({});
        for number in 0..routes {
            // Traefik tries its routers in order, so the measured one is in the middle.
            let host = if number == routes / 2 { NODE.to_owned() } else { format!("site{number}.test") };
            let (name, rule) = (format!("s{number}"), format!("Host(`{host}`)"));
            rules["http"]["routers"][&name] =
                json!({ "rule": rule, "service": name, "priority": number + 1 });
            rules["http"]["services"][&name] = json!({ "loadBalancer": { "servers": servers } });
        }
        let pem = self.environment.pem();
        rules["tls"]["stores"]["default"]["defaultCertificate"] = json!({ "certFile": pem, "keyFile": pem });
        let path = self.environment.work_dir.join(format!("traefik-{}.yaml", data_path.port()));
        write(&path, &rules.to_string())?;
        let mut command = self.node.command("traefik");
        command.args([
            "--global.checknewversion=false",
            "--global.sendanonymoususage=false",
            "--log.level=fatal",
        ]);
        command.arg(format!("--entrypoints.web.address=:{}", data_path.port()));
        command.args(data_path.has_tls().then_some("--entrypoints.web.http.tls=true"));
        command.arg(format!("--providers.file.filename={}", path.display()));
        command.arg("--providers.file.watch=false").env("GOMAXPROCS", "2");
        let process = BackgroundProcess::start(&mut command)?;
        // It listens before it has read its routes.
        let mut request = self.client.command("curl");
        request.args([
            "-ksSf",
            "--noproxy",
            "*",
            "--retry",
            "60",
            "--retry-delay",
            "1",
            "--retry-all-errors",
        ]);
        xtask::program::output(request.arg(data_path.url() + SMALL))
            .context("start `traefik` of the PATH")?;
        Ok(Proxy::Other(process))
    }

    fn caddy(&self, data_path: DataPath) -> Result<Proxy> {
        let (dir, pem) = (&self.environment.work_dir, self.environment.pem());
        let tls = if data_path.has_tls() { format!("tls {pem} {pem}") } else { String::new() };
        let rules = format!(
            "{{\nadmin off\nauto_https off\ndefault_sni {NODE}\nlog {{\noutput discard\n}}\n}}\n\
             {} {{\n{tls}\nreverse_proxy {} {{\ntransport http {{\nkeepalive_idle_conns_per_host 256\n}}\n}}\n}}\n",
            data_path.url(),
            SERVERS.join(" "),
        );
        let path = dir.join(format!("caddy-{}", data_path.port()));
        write(&path, &rules)?;
        let mut command = self.node.command("caddy");
        command.args(["run", "--adapter", "caddyfile", "--config"]).arg(path).env("GOMAXPROCS", "2");
        command.env("XDG_DATA_HOME", dir).env("XDG_CONFIG_HOME", dir).stderr(Stdio::null());
        Ok(Proxy::Other(BackgroundProcess::start(&mut command)?))
    }
}

/// A guard that disables DNAT when it is dropped.
pub struct DnatGuard<'h>(&'h Host);

impl Drop for DnatGuard<'_> {
    fn drop(&mut self) {
        let _ = self.0.shell("nft delete table ip bench");
    }
}

/// Starts nginx as a server of a small and a large file.
pub fn start_servers(
    environment: &NetEnvironment,
    namespace: &Path,
    addresses: &[&str],
) -> Result<BackgroundProcess> {
    let web_root = environment.work_dir.join("www");
    fs::create_dir_all(&web_root).with_context(|| format!("create {}", web_root.display()))?;
    write(&web_root.join(&SMALL[1..]), &"hello\n".repeat(20))?;
    write(&web_root.join(&LARGE[1..]), &"x".repeat(LARGE_BYTES))?;
    let listen: String = addresses.iter().map(|address| format!("listen {address} backlog=4096; ")).collect();
    let rules = format!("open_file_cache max=10; server {{ {listen} root {}; }}", web_root.display());
    let running = nginx(environment, namespace, "server", &rules, Capacity::Full.connections())?;
    wait_for_port(namespace, 80)?;
    Ok(running)
}

fn nginx(
    environment: &NetEnvironment,
    namespace: &Path,
    name: &str,
    rules: &str,
    connections: usize,
) -> Result<BackgroundProcess> {
    let dir = environment.work_dir.join(format!("nginx-{name}"));
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    let text = format!(
        "daemon off; worker_processes 2; pid {0}/pid; error_log stderr crit; user root;\n\
         events {{ worker_connections {connections}; }}\n\
         http {{ access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000; keepalive_timeout 75s;\n\
         client_body_temp_path {0}/a; proxy_temp_path {0}/b; fastcgi_temp_path {0}/c; uwsgi_temp_path {0}/d; \
         scgi_temp_path {0}/e;\n{rules}\n}}\n",
        dir.display()
    );
    let path = dir.join("nginx.conf");
    write(&path, &text)?;
    let mut command = super::hosts::command_in_namespace(namespace, "nginx");
    BackgroundProcess::start(command.arg("-c").arg(path).arg("-p").arg(&dir))
}

/// Writes a self-signed certificate for an IP address, and its key, into one file.
pub fn create_certificate(path: &str, address: &str) -> Result<()> {
    let mut command = Command::new("openssl");
    command.args([
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-keyout",
        "-",
    ]);
    command.args([
        "-subj",
        "/CN=bench",
        "-addext",
        "basicConstraints=CA:FALSE",
        "-addext",
        &format!("subjectAltName=IP:{address}"),
    ]);
    write(Path::new(path), &(xtask::program::output(&mut command)? + "\n"))
}

fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).with_context(|| format!("write {}", path.display()))
}
