//! Fake containers.

use async_trait::async_trait;
use docker_api::backend::{Archives, ByteStream, Connection, Containers, Execs, LogOutput};
use engine::{
    AttachOptions, ClientInput, DiskUsageQuery, EofAction, Error, ExtractOptions, LogsOptions, RemoveOptions,
    Session, StopOptions, TerminalSize, WaitCondition,
};
use engine_json::container as json;
use engine_json::{Channel, Filters, Frame};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::FakeEngine;

impl FakeEngine {
    pub(super) fn found_container(&self, name: &str) -> Result<json::Inspect, Error> {
        let inner = self.inner.lock().unwrap();
        let is_match = |container: &&json::Inspect| {
            container.name == format!("/{name}") || (!name.is_empty() && container.id.starts_with(name))
        };
        let container = inner.inspects.iter().find(is_match).cloned();
        container.ok_or_else(|| Error::not_found(format!("No such container: {name}")))
    }

    /// Records a call that needs an existing container.
    fn record_call(&self, name: &str, details: String) -> Result<json::Inspect, Error> {
        let container = self.found_container(name)?;
        self.record(details);
        Ok(container)
    }
}

#[async_trait]
impl Containers for FakeEngine {
    async fn containers(&self, sizes: DiskUsageQuery) -> Vec<json::Summary> {
        let mut containers = self.inner.lock().unwrap().containers.clone();
        containers.sort_by_key(|container| std::cmp::Reverse(container.created));
        for container in containers.iter_mut().filter(|_| sizes == DiskUsageQuery::Compute) {
            (container.size_rw, container.size_root_fs) = (1_000, 5_000_000);
        }
        containers
    }

    fn container_id(&self, name: &str) -> Result<String, Error> {
        self.found_container(name).map(|container| container.id)
    }

    async fn container(&self, name: &str, _: DiskUsageQuery) -> Result<json::Inspect, Error> {
        self.found_container(name)
    }

    async fn create_container(
        &self,
        name: &str,
        body: json::CreateBody,
    ) -> Result<json::ContainerCreated, Error> {
        let json::CreateBody { config, host_config, .. } = body;
        self.record(format!("create {name} of {}", config.image));
        if config.image == "missing" {
            return Err(Error::not_found("No such image: missing:latest"));
        }
        let id = "c0ffee".repeat(10) + "c0ff";
        let inspect = json::Inspect {
            id: id.clone(),
            name: format!("/{name}"),
            config,
            host_config,
            ..Default::default()
        };
        self.inner.lock().unwrap().inspects.push(inspect);
        Ok(json::ContainerCreated { id, warnings: Vec::new() })
    }

    async fn start_container(&self, name: &str) -> Result<(), Error> {
        let container = self.record_call(name, format!("start {name}"))?;
        self.inner.lock().unwrap().exit_code.send_replace(Some(0));
        if container.state.running { Err(Error::not_modified("")) } else { Ok(()) }
    }

    async fn stop_container(&self, name: &str, stop: StopOptions) -> Result<(), Error> {
        self.record_call(name, format!("stop {name} {:?} {:?}", stop.signal, stop.timeout)).map(drop)
    }

    async fn restart_container(&self, name: &str, stop: StopOptions) -> Result<(), Error> {
        self.record_call(name, format!("restart {name} {:?} {:?}", stop.signal, stop.timeout)).map(drop)
    }

    async fn kill_container(&self, name: &str, signal: &str) -> Result<(), Error> {
        self.record_call(name, format!("kill {name} {signal}")).map(drop)
    }

    async fn pause_container(&self, name: &str) -> Result<(), Error> {
        self.record_call(name, format!("pause {name}")).map(drop)
    }

    async fn unpause_container(&self, name: &str) -> Result<(), Error> {
        self.record_call(name, format!("unpause {name}")).map(drop)
    }

    async fn wait_container(
        &self,
        name: &str,
        condition: WaitCondition,
    ) -> Result<BoxFuture<'static, i32>, Error> {
        self.record_call(name, format!("wait {name} {condition:?}"))?;
        let mut exit_code = self.inner.lock().unwrap().exit_code.subscribe();
        Ok(Box::pin(async move { exit_code.wait_for(Option::is_some).await.unwrap().unwrap() }))
    }

    async fn resize_container(&self, name: &str, size: TerminalSize) -> Result<(), Error> {
        self.record_call(name, format!("resize {name} {}x{}", size.rows, size.columns)).map(drop)
    }

    async fn rename_container(&self, name: &str, new_name: &str) -> Result<(), Error> {
        self.record_call(name, format!("rename {name} {new_name}")).map(drop)
    }

    async fn update_container(
        &self,
        name: &str,
        update: json::UpdateBody,
    ) -> Result<json::UpdateResponse, Error> {
        let json::UpdateBody { resources, restart_policy } = update;
        self.record_call(name, format!("update {name} {} {}", resources.memory, restart_policy.name))?;
        Ok(json::UpdateResponse::default())
    }

    async fn remove_container(&self, name: &str, options: RemoveOptions) -> Result<(), Error> {
        self.record_call(name, format!("remove {name} {options:?}")).map(drop)
    }

    async fn prune_containers(&self, filters: Filters) -> Result<json::ContainersPruned, Error> {
        self.record(format!("prune containers {}", filters.to_json()));
        Ok(json::ContainersPruned { containers_deleted: vec!["old".into()], space_reclaimed: 3_000 })
    }

    async fn attach_container(&self, name: &str, options: AttachOptions) -> Result<Session, Error> {
        let container = self.record_call(name, format!("attach {name} {options:?}"))?;
        Ok(EchoProcess { is_raw: container.config.tty, listens: options.stdin }.start())
    }

    async fn container_logs(&self, name: &str, options: LogsOptions) -> Result<LogOutput, Error> {
        let container = self.record_call(name, format!("logs {name} {options:?}"))?;
        let is_raw = container.config.tty;
        let bytes = if is_raw {
            b"raw\r\n".to_vec()
        } else {
            Frame { channel: Channel::Stdout, payload: b"line\n" }.encode()
        };
        Ok(LogOutput { is_raw, bytes: stream::iter([bytes.into()]).boxed() })
    }

    async fn connect_to_port(&self, name: &str, port: u16) -> Result<Connection, Error> {
        self.found_container(name)?;
        let (ours, theirs) = tokio::io::duplex(64);
        drop(tokio::spawn(async move {
            let (mut reader, mut writer) = tokio::io::split(ours);
            let _greeted = writer.write_all(format!("port {port}: ").as_bytes()).await;
            tokio::io::copy(&mut reader, &mut writer).await
        }));
        Ok(Box::new(theirs))
    }

    async fn container_stats(&self, name: &str) -> Result<json::Stats, Error> {
        let container = self.record_call(name, format!("stats {name}"))?;
        let readings = self.calls().iter().filter(|call| call.starts_with("stats")).count() as u64;
        let mut stats = json::Stats { id: container.id, name: container.name, ..Default::default() };
        stats.read = engine_json::Time::from_nanoseconds(i64::try_from(readings).unwrap() * 1_000_000_000);
        stats.cpu_stats.cpu_usage.total_usage = readings * 500_000_000;
        stats.cpu_stats.system_cpu_usage = readings * 2_000_000_000;
        stats.cpu_stats.online_cpus = 2;
        stats.memory_stats.usage = 3 << 20;
        stats.memory_stats.limit = 64 << 20;
        stats.memory_stats.stats = [("inactive_file".to_owned(), 1 << 20)].into();
        stats.pids_stats.current = 4;
        Ok(stats)
    }

    async fn container_top(&self, name: &str, ps_arguments: &str) -> Result<json::Top, Error> {
        self.record_call(name, format!("top {name} {ps_arguments}"))?;
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        Ok(json::Top { titles: words(&["PID", "CMD"]), processes: vec![words(&["42", "sh"])] })
    }

    async fn container_changes(&self, name: &str) -> Result<Vec<json::FilesystemChange>, Error> {
        self.record_call(name, format!("diff {name}"))?;
        let change = |kind, path: &str| json::FilesystemChange { kind, path: path.into() };
        Ok(vec![change(json::ChangeKind::Modified, "/etc"), change(json::ChangeKind::Added, "/etc/x")])
    }

    async fn export_container(&self, name: &str) -> Result<ByteStream, Error> {
        self.record_call(name, format!("export {name}"))?;
        Ok(stream::iter([Ok("a tree".into())]).boxed())
    }
}

#[async_trait]
impl Archives for FakeEngine {
    async fn path_stat(&self, name: &str, path: &str) -> Result<json::PathStat, Error> {
        self.record_call(name, format!("stat {name} {path}"))?;
        if path.starts_with("/nowhere") {
            let message = format!("Could not find the file {path} in container {name}");
            return Err(Error::not_found(message));
        }
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();
        let mode = json::PathStat::go_mode(if name == "tmp" { 0o041_777 } else { 0o100_644 });
        Ok(json::PathStat { name, size: 5, mode, ..Default::default() })
    }

    async fn pack(&self, name: &str, path: &str) -> Result<(json::PathStat, ByteStream), Error> {
        let stat = self.path_stat(name, path).await?;
        let archive = self.inner.lock().unwrap().archive.clone();
        Ok((stat, stream::iter([Ok(archive.into())]).boxed()))
    }

    async fn unpack(
        &self,
        name: &str,
        path: &str,
        options: ExtractOptions,
        mut archive: ByteStream,
    ) -> Result<(), Error> {
        self.record_call(name, format!("unpack {name} {path} {options:?}"))?;
        let mut size = 0;
        while let Some(chunk) = archive.next().await {
            let chunk = chunk.map_err(|error| Error::internal(&error))?;
            if size == 0 {
                self.record("the first piece is there".into());
            }
            size += chunk.len();
        }
        self.record(format!("unpacked {size}"));
        Ok(())
    }
}

#[async_trait]
impl Execs for FakeEngine {
    async fn create_exec(&self, name: &str, body: json::ExecBody) -> Result<json::ExecCreated, Error> {
        let container =
            self.record_call(name, format!("exec {name} {:?} {:?}", body.cmd.unwrap(), body.user))?;
        if !container.state.running {
            return Err(Error::conflict(format!("container {name} is not running")));
        }
        let mut inner = self.inner.lock().unwrap();
        inner.exec = json::ExecInspect {
            id: "e0e0".into(),
            container_id: container.id,
            open_stdin: body.attach_stdin,
            exit_code: Some(3),
            ..Default::default()
        };
        inner.exec.process_config.tty = body.tty;
        Ok(json::ExecCreated { id: "e0e0".into() })
    }

    async fn start_exec(&self, id: &str, start: json::ExecStart) -> Result<Option<Session>, Error> {
        let exec = self.exec(id).await?;
        if start.detach {
            self.record(format!("start {id} detached"));
            return Ok(None);
        }
        self.record(format!("start {id} {:?}", start.console_size));
        let process = EchoProcess { is_raw: exec.process_config.tty, listens: exec.open_stdin };
        Ok(Some(process.start()))
    }

    async fn resize_exec(&self, id: &str, size: TerminalSize) -> Result<(), Error> {
        self.exec(id).await?;
        self.record(format!("resize {id} {}x{}", size.rows, size.columns));
        Ok(())
    }

    async fn exec(&self, id: &str) -> Result<json::ExecInspect, Error> {
        let exec = self.inner.lock().unwrap().exec.clone();
        if exec.id == id { Ok(exec) } else { Err(Error::not_found(format!("No such exec instance: {id}"))) }
    }
}

/// A process that prints a greeting. If it reads its input, it then prints that to standard error.
struct EchoProcess {
    is_raw: bool,
    listens: bool,
}

impl EchoProcess {
    /// Starts the process, and returns the session of a client with it.
    fn start(self) -> Session {
        let (process, client) = UnixStream::pair().unwrap();
        let input = ClientInput::Forward { on_eof: EofAction::CloseStdin, keys: None };
        let session = Session::new(client, input, self.is_raw);
        // Writing fails if the client has disconnected.
        tokio::spawn(async move { drop(self.run(process).await) });
        session
    }

    async fn run(self, mut streams: UnixStream) -> std::io::Result<()> {
        streams.write_all(&self.output(Channel::Stdout, "hello\n")).await?;
        if self.listens {
            let mut input = String::new();
            streams.read_to_string(&mut input).await?;
            streams.write_all(&self.output(Channel::Stderr, &format!("heard {input}"))).await?;
        }
        Ok(())
    }

    fn output(&self, channel: Channel, text: &str) -> Vec<u8> {
        let payload = text.as_bytes();
        if self.is_raw { payload.to_vec() } else { Frame { channel, payload }.encode() }
    }
}
