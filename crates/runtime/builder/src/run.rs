//! Execution of the command of `RUN` in a container.

use std::sync::Arc;

use dockerfile::{Command, HereDocument, Run, Scope};
use engine::{AttachOptions, DiskUsageQuery, Secrets, WaitCondition};
use engine_json::Frame;
use engine_json::container::{Config, HostConfig, LogConfig, Resources};
use image::{Digest, PinnedLayer, StagedImage, shell_command};
use serde_json::json;
use tokio::io::{AsyncReadExt, DuplexStream};

use crate::build::{Build, run_blocking};
use crate::cache_directory::{CacheDirectory, CacheLock};
use crate::execution::StageExecution;
use crate::mount::StepMount;
use crate::mount_setup::MountSetup;
use crate::progress::{ClassicEvent, Event, Reporter, StepId};
use crate::stage::StageState;
use crate::{Error, build_args, cache_key};

const OUTPUT_BYTES: usize = 64 << 10;
/// The highest value: when the host runs out of memory, the kernel kills steps first.
const OOM_SCORE_ADJ: i64 = 1000;

/// A `RUN` that is ready to be executed.
#[derive(Debug)]
pub(crate) struct RunStep {
    /// Its key in the build cache.
    pub(crate) key: Digest,
    /// The directories of its cache mounts.
    pub(crate) caches: Vec<CacheDirectory>,
    /// The files that it starts with.
    image: Arc<StagedImage>,
    config: Config,
    /// The here-document that is executed as a program, because it names its interpreter.
    script: Option<HereDocument>,
    network: String,
    mounts: Vec<StepMount>,
}

impl RunStep {
    /// Combines the instruction with the state of its stage.
    pub(crate) fn new(
        run: &Run,
        stage: &StageState,
        scope: &Scope,
        build: &Build<'_>,
        mounts: Vec<StepMount>,
    ) -> Result<Self, Error> {
        let (image_config, request) = (&stage.config.config, build.request);
        let mut config = Config {
            cmd: Some(words(run, &image_config.shell)),
            env: [image_config.env.clone(), scope.run_args()].concat(),
            user: image_config.user.clone(),
            working_dir: image_config.working_dir.clone(),
            hostname: request.build_args.get(build_args::HOSTNAME).cloned().unwrap_or_default(),
            ..Config::default()
        };
        let (script, network) = (script(run).cloned(), request.network_of(run).to_owned());
        let inputs = json!({
            "run": config.cmd,
            "script": script.as_ref().map(|script| &script.content),
            "env": config.env,
            "user": config.user,
            "working_dir": config.working_dir,
            "hostname": config.hostname,
            "network": network,
            "hosts": request.extra_hosts,
            "mounts": mounts.iter().map(|mount| &mount.key_input).collect::<Vec<_>>(),
        });
        // The variables for proxies are no part of the key.
        config.env.extend(scope.predefined_args());
        let caches = mounts.iter().filter_map(|mount| mount.cache.clone()).collect();
        let image = Arc::new(stage.stage_files(&build.builder.images)?);
        Ok(Self { key: cache_key::step(stage, &inputs), caches, image, config, script, network, mounts })
    }

    fn command(&self) -> String {
        self.config.cmd.as_deref().unwrap_or_default().join(" ")
    }

    /// Runs the command, and returns the layer with its changes.
    pub(crate) async fn execute(
        &self,
        stage: &StageExecution<'_>,
        step: StepId,
        locks: Vec<CacheLock>,
    ) -> Result<Option<PinnedLayer>, Error> {
        let build = stage.build;
        let mut setup = MountSetup::default();
        for mount in &self.mounts {
            build.set_up_mount(mount, &mut setup).await?;
        }
        let targets = setup.targets();
        if let Some(script) = &self.script {
            setup.add_script(&script_path(script), &script.content, &build.builder.directory)?;
        }
        let MountSetup { mounts, secrets, agents, guards } = setup;
        let mut config = self.config.clone();
        // First, so that an `ENV` takes precedence.
        config.env.splice(..0, agents.first().map(|path| format!("SSH_AUTH_SOCK={path}")));
        let resources = step_resources(build).await?;
        let host_config = HostConfig {
            network_mode: self.network.clone(),
            extra_hosts: build.request.extra_hosts.clone(),
            shm_size: build.request.shm_size,
            resources,
            oom_score_adj: OOM_SCORE_ADJ,
            mounts,
            log_config: LogConfig { kind: "none".to_owned(), ..LogConfig::default() },
            ..HostConfig::default()
        };
        let guard = Arc::new((self.image.clone(), guards, locks));
        let container = build.containers.create(self.image.id, config, host_config, guard).await?;
        stage.report(ClassicEvent::Container(container.id.clone())).await?;
        let code = run_container(build, &container.id, secrets, step).await?;
        if code != 0 {
            let inspected = build.containers.engine.inspect(&container.id, DiskUsageQuery::Skip).await;
            if inspected.is_ok_and(|container| container.state.oom_killed) {
                return Err(Error::OutOfMemory { command: self.command(), code });
            }
            return Err(Error::CommandFailed { command: self.command(), code, output: String::new() });
        }
        if !targets.is_empty() {
            container.remove_mountpoints(targets).await?;
        }
        Ok(build.containers.engine.take_layer(&container.id).await?)
    }
}

/// Returns the resources of a step, which runs in the cgroup of builds unless the request names another one.
async fn step_resources(build: &Build<'_>) -> Result<Resources, Error> {
    let mut resources = build.request.resources.clone();
    if resources.cgroup_parent.is_empty() {
        let cgroup = build.containers.engine.containers().background_cgroup();
        cgroup.name().clone_into(&mut resources.cgroup_parent);
        // Hosts that lack a controller build too.
        if let Err(error) = run_blocking(move || cgroup.prepare()).await? {
            let warning =
                format!("cannot limit the CPU and memory of builds: {}", format::error_chain(&error));
            build.progress.send(Event::Warning(warning)).await?;
        }
    }
    Ok(resources)
}

/// Starts a container and forwards its output. Returns its exit code.
async fn run_container(build: &Build<'_>, id: &str, secrets: Secrets, step: StepId) -> Result<i32, Error> {
    let engine = build.containers.engine;
    let options = AttachOptions { stream: true, stdout: true, stderr: true, ..AttachOptions::default() };
    let session = engine.attach(id, &options).await?;
    let exit = engine.wait(id, WaitCondition::NextExit)?;
    engine.start_with_secrets(id, secrets).await?;
    let (ours, theirs) = tokio::io::duplex(OUTPUT_BYTES);
    let relay = async {
        // The session ends with the output of the container.
        if let Err(error) = session.run(theirs).await {
            tracing::debug!(container = id, %error, "the output of a build step ended early");
        }
    };
    tokio::join!(forward(ours, &build.progress, step), relay).0?;
    Ok(exit.await)
}

/// Forwards the frames of an attached container.
async fn forward(mut stream: DuplexStream, progress: &Reporter, step: StepId) -> Result<(), Error> {
    let mut buffer = Vec::new();
    while stream.read_buf(&mut buffer).await.unwrap_or(0) > 0 {
        while let Ok(Some((frame, length))) = Frame::decode(&buffer) {
            progress.send(Event::Log { step, channel: frame.channel, bytes: frame.payload.to_vec() }).await?;
            buffer.drain(..length);
        }
    }
    Ok(())
}

/// Returns the words to execute. A here-document alone is the text for the shell; with a command, the shell reads it.
pub(crate) fn words(run: &Run, shell: &[String]) -> Vec<String> {
    if let Some(script) = script(run) {
        return vec![script_path(script)];
    }
    let Command::Shell(text) = &run.command else { return shell_command(&run.command, shell) };
    let command = match run.here_documents.as_slice() {
        [] => text.clone(),
        [document] if is_here_document(text) => document.content.clone(),
        documents => {
            let content = documents.iter().map(|document| format!("\n{}{}", document.content, document.name));
            text.clone() + &content.collect::<String>()
        }
    };
    shell_command(&Command::Shell(command), shell)
}

/// Returns the here-document that names its interpreter, if it is the whole command.
fn script(run: &Run) -> Option<&HereDocument> {
    match (&run.command, run.here_documents.as_slice()) {
        (Command::Shell(text), [document])
            if is_here_document(text) && document.content.starts_with("#!") =>
        {
            Some(document)
        }
        _ => None,
    }
}

fn is_here_document(text: &str) -> bool {
    let name = text.strip_prefix("<<").map(|rest| rest.trim_start_matches('-').trim_start());
    name.is_some_and(|name| !name.contains(char::is_whitespace))
}

fn script_path(script: &HereDocument) -> String {
    format!("/dev/pipes/{}", script.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(text: &str) -> Run {
        let file = dockerfile::Dockerfile::parse(&format!("FROM a\n{text}")).unwrap();
        match &file.stages[0].instructions[0].kind {
            dockerfile::InstructionKind::Run(run) => run.clone(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn here_documents_are_scripts_or_input() {
        let last = |text: &str| words(&run(text), &[]).pop().unwrap();

        assert_eq!(last("RUN echo a"), "echo a");
        assert_eq!(last("RUN <<EOF\na\nb\nEOF"), "a\nb\n");
        assert_eq!(last("RUN cat <<EOF > /x\na\nEOF"), "cat <<EOF > /x\na\nEOF");
        assert_eq!(script(&run("RUN <<X\n#!/bin/python\nX")).unwrap().content, "#!/bin/python\n");
        assert!(script(&run("RUN cat <<X\n#!/bin/python\nX")).is_none());
    }
}
