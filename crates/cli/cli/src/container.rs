//! The commands on containers, of which `logs` may stand for `service logs`.

use anyhow::Result;
use client::Context;
use container_cli::TopLevelCommand;

pub(crate) async fn run(context: &mut Context, command: TopLevelCommand) -> Result<()> {
    if let TopLevelCommand::Logs(arguments) = &command
        && let Some(service) = container_cli::service::find(&context.engine, &arguments.container).await?
    {
        return service_cli::service::logs::run_with_container_flags(context, service, arguments).await;
    }
    command.run(context).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{self, Responses};

    fn cluster() -> Responses {
        let task = |slot: u32, state: &str, desired: &str| json!({"ID": format!("t{slot}"), "Slot": slot, "Status": {"State": state}, "DesiredState": desired});
        let tasks = [
            task(4, "running", "running"),
            task(1, "running", "shutdown"),
            task(2, "starting", "running"),
            task(3, "running", "running"),
        ];
        fake::responses([
            ("GET /services/db", json!({"ID": "s1", "Spec": {"Name": "db"}})),
            ("GET /tasks", json!(tasks)),
        ])
    }

    #[tokio::test]
    async fn service_name_ranks_between_container_names_and_id_prefixes() {
        let of_service = ["POST /containers/t3/exec", "GET /services/s1/logs"];
        let of_container = ["POST /containers/db/exec", "GET /containers/c1/logs"];
        for (status, container, expected) in [
            (404, json!({"message": "No such container: db"}), of_service),
            (400, json!({"message": "several ids have this prefix"}), of_service),
            (200, json!({"Id": "db01", "Name": "/other"}), of_service),
            (200, json!({"Id": "c1", "Name": "/db"}), of_container),
        ] {
            for (line, expected) in ["exec db true", "container logs db"].into_iter().zip(expected) {
                let mut responses = cluster();
                responses.insert("GET /containers/db/json".into(), (status, container.clone()));

                let requests = fake::run(line, responses).await.requests;

                assert!(
                    requests.iter().any(|request| request.0.starts_with(expected)),
                    "{container}: {requests:?}"
                );
            }
        }
    }

    #[tokio::test]
    async fn unknown_name_is_a_missing_container() {
        let missing = (404, json!({"message": "No such container: s"}));
        for service in [
            (404, json!({"message": "service s not found"})),
            (503, json!({"message": "This node is not a swarm manager."})),
            (200, json!({"ID": "s1", "Spec": {"Name": "db"}})),
        ] {
            for line in ["exec s true", "logs s"] {
                let responses = Responses::from([
                    ("GET /containers/s/json".into(), missing.clone()),
                    ("POST /containers/s/exec".into(), missing.clone()),
                    ("GET /services/s".into(), service.clone()),
                ]);

                let outcome = fake::run(line, responses).await;

                assert_eq!(outcome.err, "Error response from daemon: No such container: s\n");
                assert_eq!(outcome.code, 1);
            }
        }
    }

    #[tokio::test]
    async fn exec_needs_a_running_task() {
        let mut responses = cluster();
        responses.insert("GET /tasks".into(), (200, json!([])));

        let outcome = fake::run("exec db true", responses).await;

        assert_eq!(outcome.err, "service db has no running task: see `drover service why db`\n");
    }

    #[tokio::test]
    async fn exec_takes_a_starting_task_if_none_runs() {
        let mut responses = cluster();
        let task = json!({"ID": "t1", "Status": {"State": "starting"}, "DesiredState": "running"});
        responses.insert("GET /tasks".into(), (200, json!([task])));

        let requests = fake::run("exec db true", responses).await.requests;

        assert!(
            requests.iter().any(|request| request.0.starts_with("POST /containers/t1/exec")),
            "{requests:?}"
        );
    }
}
