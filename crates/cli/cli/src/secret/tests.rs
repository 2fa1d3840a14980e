//! Requests and output of the commands; the output is that of the docker CLI 28.2.2.

use serde_json::{Value, json};

use crate::fake::{responses, run};

#[tokio::test]
async fn secret_is_created_from_a_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "hunter2").unwrap();
    let fake_responses = || responses([("POST /secrets/create", json!({"ID": "abc"}))]);
    let path = file.path().display();

    let created =
        run(&format!("secret create -l a=b -l c --template-driver golang key {path}"), fake_responses())
            .await;
    let with_driver = run("secret create -d vault key", fake_responses()).await;
    let nothing = run("secret create key", fake_responses()).await;
    let both = run(&format!("secret create -d vault key {path}"), fake_responses()).await;
    let missing = run("config create site /nope", fake_responses()).await;

    assert_eq!(created.out, "abc\n");
    assert_eq!(
        created.requests[0].1,
        json!({"Name": "key", "Labels": {"a": "b", "c": ""}, "Data": "aHVudGVyMg==", "Templating": {"Name": "golang"}})
    );
    assert_eq!(with_driver.requests[0].1["Driver"], json!({"Name": "vault"}));
    assert_eq!(nothing.err, "name the file that holds the secret, or - for standard input\n");
    assert_eq!(both.err, "When using secret driver secret data must be empty\n");
    assert!(missing.err.starts_with("error reading content from \"/nope\": "), "{}", missing.err);
}

fn secret_json(id: &str, name: &str) -> Value {
    json!({"ID": id, "Version": {"Index": 7}, "CreatedAt": "2024-01-02T03:04:05Z", "UpdatedAt": "2024-01-02T03:04:05Z",
        "Spec": {"Name": name, "Labels": {"a": "b"}, "Data": "eA=="}})
}

#[tokio::test]
async fn configs_are_listed_inspected_and_removed() {
    let fake_responses = || {
        responses([
            ("GET /configs", json!([secret_json("c2", "site10"), secret_json("c1", "site2")])),
            ("GET /configs/site2", secret_json("c1", "site2")),
            ("DELETE /configs/site2", json!(null)),
        ])
    };

    let table = run("config ls -f label=a", fake_responses()).await;
    let quiet = run("config ls -q", fake_responses()).await;
    let output = run("config inspect -f {{.Spec.Name}} site2 nope", fake_responses()).await;
    let pretty = run("config inspect --pretty site2", fake_responses()).await;
    let removed = run("config rm nope site2", fake_responses()).await;

    assert!(
        table.out.starts_with("ID        NAME      CREATED       UPDATED\nc1        site2     "),
        "{}",
        table.out
    );
    assert_eq!(quiet.out, "c1\nc2\n");
    assert_eq!((output.code, output.out.as_str()), (1, "site2\n"));
    assert_eq!(
        pretty.out,
        "ID:\t\t\tc1\nName:\t\t\tsite2\nLabels:\n - a=b\nCreated at:            \t2024-01-02 03:04:05 +0000 utc\n\
         Updated at:            \t2024-01-02 03:04:05 +0000 utc\nData:\nx\n"
    );
    assert_eq!((removed.code, removed.out.as_str()), (1, "site2\n"));
}

#[tokio::test]
async fn service_inspect_shows_secrets_and_configs() {
    let file = |name: &str| json!({"Name": name, "UID": "0", "GID": "0", "Mode": 292});
    let container = json!({"Image": "nginx",
        "Configs": [{"File": file("/etc/site"), "ConfigID": "c1", "ConfigName": "site"}],
        "Secrets": [{"File": file("key"), "SecretID": "s1", "SecretName": "key"}]});
    let web = json!({"ID": "w1", "Spec": {"Name": "web", "TaskTemplate": {"ContainerSpec": container}}});

    let output = run("service inspect --pretty web", responses([("GET /services/web", web)])).await;

    let files = "Configs:\n Target:\t/etc/site\n  Source:\tsite\nSecrets:\n Target:\tkey\n  Source:\tkey\n";
    assert!(output.out.contains(files), "{}", output.out);
}
