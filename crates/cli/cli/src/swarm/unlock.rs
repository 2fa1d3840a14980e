//! `swarm unlock`

use anyhow::{Context as _, Result, bail};
use client::{Context, Route};
use engine_json::{Info, UnlockKey};

pub(super) async fn run(context: &mut Context) -> Result<()> {
    let info: Info = context.engine.get(Route::new("/info")).await?;
    match info.swarm.local_node_state.as_str() {
        "locked" => {}
        "inactive" => bail!("this node is not part of a swarm"),
        _ => bail!("swarm is not locked"),
    }
    let unlock_key =
        context.console.prompt_secret("Please enter unlock key: ").await.context("read the unlock key")?;
    let request = UnlockKey { unlock_key };
    let Err(error) = context.engine.post_raw(Route::new("/swarm/unlock"), &request).await else {
        return Ok(());
    };
    // The daemon also reports an error if the key is right, but the manager cannot start, such as without its address.
    match context.engine.get::<Info>(Route::new("/info")).await {
        Ok(Info { swarm, .. }) if swarm.local_node_state == "error" => {
            context.console.write_error_line(&format!(
                "This manager is unlocked, but has not started yet: {}\n\
                 The daemon keeps trying. To restore the cluster on this host, run\n\
                 `drover swarm init --force-new-cluster`.",
                swarm.error
            ));
            Ok(())
        }
        Ok(_) | Err(_) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use client::fake::Responses;
    use serde_json::json;

    use crate::fake::{responses, run_with_input};

    /// The responses of a locked manager that answers a key with an error, and has this state afterwards.
    fn locked_manager(next_state: &str) -> Responses {
        let info = |state: &str| json!({"Swarm": {"LocalNodeState": state, "Error": "no such address"}});
        let mut fake_responses =
            responses([("GET /info", info("locked")), ("GET /info #2", info(next_state))]);
        fake_responses.insert("POST /swarm/unlock".into(), (500, json!({"message": "it failed"})));
        fake_responses
    }

    #[tokio::test]
    async fn manager_that_cannot_start_is_still_unlocked() {
        let unlocked = run_with_input("swarm unlock", locked_manager("error"), "SWMKEY-1-x\n").await;
        let locked = run_with_input("swarm unlock", locked_manager("locked"), "SWMKEY-1-x\n").await;

        assert_eq!(unlocked.requests[1].1, json!({"UnlockKey": "SWMKEY-1-x"}));
        assert_eq!(unlocked.code, 0);
        assert!(
            unlocked.err.starts_with("This manager is unlocked, but has not started yet: no such address\n"),
            "{}",
            unlocked.err
        );
        assert_eq!((locked.code, locked.err.as_str()), (1, "Error response from daemon: it failed\n"));
    }
}
