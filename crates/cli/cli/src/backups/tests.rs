//! The commands against a fake daemon.

use serde_json::json;

use crate::fake::{responses, run, run_with_input};

#[tokio::test]
async fn run_succeeds_only_with_a_result() {
    let progress = r#"{"Progress":{"Subject":"data","Action":"uploading"}}"#;
    for (last, code, out, err) in [
        (r#"{"Result":["data"]}"#, 0, "Saved data\n", "data: uploading\n"),
        (r#"{"Error":"the target is full"}"#, 1, "", "the target is full\n"),
        ("", 1, "", "the outcome of the operation is unknown: see `drover why`\n"),
    ] {
        let lines = json!(format!("{progress}\n{last}\n"));

        let output = run("backup run shop", responses([("POST /drover/backups/run", lines)])).await;

        assert_eq!(output.requests[0].0, "POST /drover/backups/run?stack=shop&run=1");
        assert_eq!((output.code, output.out.as_str()), (code, out));
        assert!(output.err.ends_with(err), "{}", output.err);
    }
}

#[tokio::test]
async fn list_shows_unsaved_data_without_a_target() {
    let subjects =
        json!([{"Name": "data", "Status": "no target"}, {"Name": "/srv", "Status": "not covered"}]);
    let daemon = responses([("GET /drover/backups", json!({"Subjects": subjects}))]);

    let output = run("backup ls --format {{.Name}},{{.Age}},{{.Status}}", daemon).await;

    assert_eq!((output.code, output.out.as_str()), (0, "data,none,no target\n/srv,none,not covered\n"));
    assert!(output.err.contains("drover backup target set"), "{}", output.err);
}

#[tokio::test]
async fn target_of_another_cluster_gets_a_warning() {
    let stored = json!({"Location": "/backups", "ReadOnly": true});
    let daemon = responses([("GET /drover/backups", json!({})), ("POST /drover/backups/target", stored)]);

    let output = run_with_input("backup target set /backups", daemon, "secret\r\n").await;

    assert_eq!(output.requests[1].1["Target"]["Passphrase"], "secret");
    assert!(output.err.contains("belongs to another cluster"), "{}", output.err);
}
