//! Containers that the daemon runs for itself, with the programs of a user's image. They have no record, appear in no list,
//! and end with the daemon.

use std::time::Duration;

use container::{Containers, Removal, Resources, Spec, Streams};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::OwnedWriteHalf;

use crate::exec::new_id;
use crate::piped_exec::Output;
use crate::{Engine, Error};

const ID_PREFIX: &str = "helper-";
const MEMORY_BYTES: u64 = 512 << 20;
const PROCESSES_MAX: u64 = 64;
/// An eighth of the default.
const CPU_SHARES: u64 = 128;
/// Takes a password from the first line of the input, so that it is in no stored spec. The end of the input kills the
/// program, also if the daemon dies.
const SCRIPT: &str = r#"IFS= read -r PGPASSWORD; export PGPASSWORD; exec 3<&0
(read -r _ <&3; kill -KILL $$) >/dev/null 2>&1 &
exec "$@" </dev/null 3<&-"#;

/// A running helper. Dropping it removes the container.
pub(crate) struct HelperContainer {
    containers: Containers,
    id: String,
    output: Output,
    input: Option<OwnedWriteHalf>,
}

impl Engine {
    /// Starts a helper with the image, arguments, user, mounts and network of a spec. `owner` names the container or the
    /// copy that it works for.
    pub(crate) async fn start_helper(
        &self,
        owner: &str,
        spec: Spec,
        password: &str,
    ) -> Result<HelperContainer, Error> {
        let id = format!("{}{:.12}", id_prefix(owner), new_id().as_str());
        let shell = ["sh", "-c", SCRIPT, "sh"].map(String::from);
        let spec = Spec {
            id: id.clone(),
            args: [&shell[..], &spec.args].concat(),
            resources: Resources {
                memory_bytes: Some(MEMORY_BYTES),
                cpu_shares: Some(CPU_SHARES),
                pids: Some(PROCESSES_MAX),
                ..Resources::default()
            },
            capabilities_drop: vec!["ALL".to_owned()],
            no_new_privileges: true,
            oom_score_adj: Some(1000),
            init: true,
            open_stdin: true,
            stdin_once: true,
            discard_log: true,
            ..spec
        };
        let password = format!("{}\n", password.lines().next().unwrap_or_default());
        // A cancelled start would leave the container behind.
        self.run_to_completion(move |engine| async move {
            let containers = engine.containers().clone();
            containers.define(&spec).await?;
            let (output, input) = containers.attach(&id, Streams::ALL).await?.into_split();
            let mut helper =
                HelperContainer { containers, id, output: Output::new(output), input: Some(input) };
            helper.containers.start(&helper.id).await?;
            if let Some(input) = &mut helper.input {
                let _exit_status_explains_it = input.write_all(password.as_bytes()).await;
            }
            Ok(helper)
        })
        .await
    }

    /// Stops the helpers of an owner, and waits for their end.
    pub(crate) async fn stop_helpers(&self, owner: &str, grace: Duration) {
        for id in self.helper_ids(&id_prefix(owner)) {
            let _has_ended = self.containers().stop(&id, None, grace).await;
        }
    }

    /// Returns the command lines of the processes in the helpers of an owner. It blocks.
    pub(crate) fn helper_process_titles(&self, owner: &str) -> Vec<String> {
        let helpers = self.helper_ids(&id_prefix(owner));
        let pids = helpers.iter().flat_map(|id| self.containers().process_list(id)());
        pids.filter_map(|pid| std::fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()).collect()
    }

    /// Removes the helpers of a former daemon.
    pub(crate) async fn remove_former_helpers(&self) {
        for id in self.helper_ids(ID_PREFIX) {
            remove(self.containers(), &id).await;
        }
    }

    fn helper_ids(&self, prefix: &str) -> Vec<String> {
        self.containers()
            .list()
            .into_iter()
            .map(|status| status.id)
            .filter(|id| id.starts_with(prefix))
            .collect()
    }
}

impl HelperContainer {
    /// Returns the next part of standard output. `None` means that it is complete, and that the exit status is 0.
    pub(crate) async fn read(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let chunk = self.output.read().await;
        if !matches!(chunk, Ok(Some(_))) {
            self.output.check_exit(self.containers.wait(&self.id).await?.code)?;
        }
        chunk
    }

    /// Waits for a successful end, and discards the output.
    pub(crate) async fn wait(&mut self) -> Result<(), Error> {
        while self.read().await?.is_some() {}
        Ok(())
    }

    /// Returns once the program can write nothing more.
    pub(crate) async fn kill(self) {
        remove(&self.containers, &self.id).await;
    }
}

impl Drop for HelperContainer {
    fn drop(&mut self) {
        drop(self.input.take());
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let (containers, id) = (self.containers.clone(), self.id.clone());
            runtime.spawn(async move { remove(&containers, &id).await });
        }
    }
}

fn id_prefix(owner: &str) -> String {
    format!("{ID_PREFIX}{owner:.25}-")
}

async fn remove(containers: &Containers, id: &str) {
    match containers.remove(id, Removal::Forced).await {
        Ok(()) | Err(container::Error::NotFound { .. }) => {}
        Err(error) => tracing::warn!(container = id, %error, "failed to remove a helper container"),
    }
}
