//! Nomad as one side of the benchmark: an agent that is server and client, with state on disk and the driver `docker`.
//!
//! By default Nomad checks for updates, and asks the metadata addresses of clouds. It therefore runs only with
//! `nomad.hcl`, in the namespaces of its dockerd, which have no route out; even its version is read from the API.

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::sched::{CloneFlags, setns};
use serde_json::{Value, json};
use xtask::demo::wait_for;
use xtask::http::{Body, Connection};
use xtask::{program, workspace};

use crate::cgroup::Cgroup;
use crate::scaling::{self, ScalingOptions, ScalingResult, ServiceApi};
use crate::side::Side;
use crate::swarm;
use crate::work_dir::WorkDir;

const HTTP_PORT: u16 = 4646;
const TIMEOUT: Duration = Duration::from_secs(120);
/// The name of the task group of each job, and of its task.
const GROUP: &str = "main";

/// Starts Nomad, measures it, and stops it.
pub fn measure(work_dir: &WorkDir, archive: &[u8], plan: &ScalingOptions) -> Result<ScalingResult> {
    let program = install()?;
    let mut side = swarm::start_dockerd(work_dir, "Nomad", "nomad")?;
    side.api.load(archive).context("load the image")?;
    let image = side.api.image_id()?;
    let log = work_dir.path().join("nomad-agent.log");
    let mut agent = Agent::start(&side, &program, &log)?;
    side.config.programs.push(program);
    let result =
        agent.connect(&side).and_then(|mut api| scaling::measure(&side.config, &mut api, &image, plan));
    result.inspect_err(|_| eprint!("{}", fs::read_to_string(&log).unwrap_or_default()))
}

/// Returns the path of the program, which the first call on a machine installs.
fn install() -> Result<PathBuf> {
    let mut script = workspace::command(workspace::root().join("tests/scripts/with-programs.sh"));
    let output = program::output(script.args(["nomad", "which", "nomad"]))?;
    output.lines().last().map(PathBuf::from).context("find nomad")
}

/// A running agent, which is killed when it is dropped.
struct Agent {
    child: Child,
    /// The cgroups with fixed names that the agent adds to the machine. They stay empty with this driver.
    cgroups: Vec<Cgroup>,
}

impl Agent {
    fn start(side: &Side, program: &Path, log: &Path) -> Result<Self> {
        let socket = &side.config.socket;
        let config = socket.with_file_name("nomad.hcl");
        let text = include_str!("nomad.hcl").replace("DOCKER_SOCKET", &socket.to_string_lossy());
        fs::write(&config, text).with_context(|| format!("write {}", config.display()))?;
        let log = File::create(log).with_context(|| format!("create {}", log.display()))?;
        let mut cgroups = Vec::from(["nomad", "nomad.slice"].map(|name| Cgroup::new(name.to_owned())));
        cgroups.retain(|cgroup| cgroup.directories().is_empty());
        let mut command = Command::new("nsenter");
        command.env_clear().env("PATH", swarm::search_path()?).env("CHECKPOINT_DISABLE", "1");
        command.args(["--target", &side.pid().to_string(), "--net", "--mount"]);
        command.args(["sh", "-c", r#"echo $$ > "$0" && exec "$@""#]).arg(side.config.cgroup.create()?);
        command.arg(program).args(["agent", "-config"]).arg(config);
        command.arg("-data-dir").arg(socket.with_file_name("agent"));
        command.stdin(Stdio::null()).stderr(log.try_clone().context("open the log twice")?).stdout(log);
        Ok(Self { child: command.spawn().context("start nsenter")?, cgroups })
    }

    /// Waits until the node can run containers.
    fn connect(&mut self, side: &Side) -> Result<NomadClient> {
        wait_for("Nomad's node is ready", TIMEOUT, || {
            ensure!(self.child.try_wait()?.is_none(), "the agent has ended");
            let Ok(mut api) = NomadClient::connect(side.pid()) else { return Ok(None) };
            let node = &api.request("GET", "/v1/nodes", &Body::Empty).unwrap_or_default()[0];
            if node["Status"] != "ready" || node["Drivers"]["docker"]["Healthy"] != true {
                return Ok(None);
            }
            println!("Nomad version {}", node["Version"].as_str().unwrap_or_default());
            Ok(Some(api))
        })
        .map(|(api, _)| api)
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ended = self.child.kill();
        let _reaped = self.child.wait();
        let mut empty = self.cgroups.iter().filter(|cgroup| cgroup.processes().is_empty());
        if let Err(error) = empty.try_for_each(Cgroup::kill_and_remove) {
            eprintln!("error: {error:#}");
        }
    }
}

/// A client of Nomad's HTTP API. A service is a job.
struct NomadClient(Connection<TcpStream>);

impl NomadClient {
    /// Connects within the network namespace of a process.
    fn connect(pid: u32) -> Result<Self> {
        let namespace = File::open(format!("/proc/{pid}/ns/net"))?;
        let connect = move || {
            setns(namespace, CloneFlags::CLONE_NEWNET)?;
            Ok(Self(Connection::connect_tcp((Ipv4Addr::LOCALHOST, HTTP_PORT).into(), TIMEOUT)?))
        };
        thread::spawn(connect).join().expect("connecting does not panic")
    }

    fn request(&mut self, method: &str, path: &str, body: &Body<'_>) -> Result<Value> {
        let response = self.0.request(method, path, body).with_context(|| format!("{method} {path}"))?;
        let status = response.status;
        ensure!(status == 200, "{method} {path} returned status {status}: {}", response.text());
        serde_json::from_slice(&response.body).with_context(|| format!("read the response to {path}"))
    }
}

impl ServiceApi for NomadClient {
    fn create_service(&mut self, name: &str, image: &str, replicas: usize) -> Result<String> {
        let task = json!({
            "Name": GROUP, "Driver": "docker", "Config": { "image": image },
            "LogConfig": { "Disabled": true, "MaxFiles": 1, "MaxFileSizeMB": 1 },
        });
        // `MaxParallel: 0` omits the deployment, which would watch the health of new replicas.
        let group = json!({
            "Name": GROUP, "Count": replicas, "Tasks": [task],
            "Update": { "MaxParallel": 0 }, "EphemeralDisk": { "SizeMB": 10 },
        });
        let job = json!({ "Job": { "ID": name, "TaskGroups": [group] } });
        self.request("POST", "/v1/jobs", &Body::Json(&job.to_string())).map(|_| name.to_owned())
    }

    fn remove_service(&mut self, id: &str) -> Result<()> {
        self.request("DELETE", &format!("/v1/job/{id}?purge=true"), &Body::Empty).map(drop)
    }

    fn scale_service(&mut self, id: &str, replicas: usize) -> Result<Instant> {
        let body = json!({ "Count": replicas, "Target": { "Group": GROUP } }).to_string();
        let sent_at = Instant::now();
        self.request("POST", &format!("/v1/job/{id}/scale"), &Body::Json(&body)).map(|_| sent_at)
    }

    fn running_replicas(&mut self, id: &str) -> Result<usize> {
        let job = self.request("GET", &format!("/v1/job/{id}/summary"), &Body::Empty)?;
        let counts = &job["Summary"][GROUP];
        ensure!(counts["Failed"] == 0, "an allocation failed: {counts}");
        Ok(counts["Running"].as_u64().context("the summary lacks `Running`")?.try_into()?)
    }
}
