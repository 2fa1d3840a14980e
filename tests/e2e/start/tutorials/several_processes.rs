//! A container with several processes: cron and its jobs.

use std::fs;

use crate::support::{Client, Lab, eventually};

/// The job and its schedule, on an image with cron.
const DOCKERFILE: &str = r#"FROM cron
COPY --chmod=644 <<'EOF' /etc/cron.d/report
* * * * * root echo "report of $(date +\%H:\%M)" >/proc/1/fd/1
EOF
CMD ["cron", "-f"]
"#;

#[test]
fn cron_and_its_job_run_in_one_container() {
    let lab = Lab::start("cron", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("cron");
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("Dockerfile"), DOCKERFILE).unwrap();
    docker.run(&format!("build -t report {}", dir.path().display())).success();
    for (client, name) in [(drover, "one"), (docker, "two")] {
        client.run(&format!("run -d --init --name {name} report")).success();
        assert!(client.wait_for_output(&format!("top {name}"), "cron -f").contains("PID"));
        orphans_are_reaped(client, name);
    }
    for (client, name) in [(drover, "one"), (docker, "two")] {
        let logs = || client.run(&format!("logs {name}")).success();
        eventually("the job has reported twice", || {
            let text = logs();
            if text.lines().filter(|line| line.starts_with("report of ")).count() >= 2 {
                Ok(())
            } else {
                Err(text)
            }
        });
        client.run(&format!("rm -f {name}")).success();
    }
    lab.wait_until_clean();
}

/// The init process adopts processes whose parent has exited, and has to reap them.
fn orphans_are_reaped(client: Client<'_>, name: &str) {
    client.run(&format!("exec {name} sh -c '(sleep 0.1 & ) ; exit 0'")).success();
    eventually("no zombie process remains", || {
        let text = client.run(&format!("top {name} -eo pid,stat,args")).success();
        if text.contains(" Z") || text.contains("sleep") { Err(text) } else { Ok(()) }
    });
}
