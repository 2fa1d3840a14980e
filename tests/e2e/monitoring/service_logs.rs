//! Service logs: both clients follow the replicas on several hosts, while a daemon is restarted and a host is lost.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::support::{BackgroundProcess, Client, Lab, Service, box_archive, eventually};

#[test]
fn followed_logs_survive_failures_of_daemons_and_hosts() {
    let lab = Lab::start_for_faults("logs", 1, 2);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let count = "i=0; while :; do i=$((i+1)); echo line $i; busybox usleep 20000; done";
    let flags = "--mode global --container-label team=blue --log-driver json-file --log-opt labels=team --stop-grace-period 100ms";
    let service = Service::create(&lab, "m1", "talk", &format!("{flags} test/box:1 sh -c '{count}'"));
    let (tasks, _) = service.wait_until_running(3);
    let (flood, _stalled) = flood(&lab);
    let clients = Client::both(&lab, "m1");
    for task in &tasks {
        clients[0].wait_for_output(&format!("service logs --raw {}", task.id), "line 2");
    }
    clients.iter().for_each(|client| options(*client, &tasks.first().unwrap().id));
    let followed = clients.map(|client| FollowedLog::start(client, dir.path()));
    followed.iter().for_each(|log| log.wait_for_more_lines(&["m1", "w1", "w2"]));

    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.run_lab("start", &["w1"]).success();
    followed.iter().for_each(|log| log.wait_for_more_lines(&["m1", "w1", "w2"]));
    lab.run_lab("kill", &["w2"]).success();

    for log in &followed {
        log.wait_for_text("incomplete log stream: node w2 is not connected to any manager");
        log.wait_for_more_lines(&["m1", "w1"]);
    }
    for client in clients {
        let output = client.run("service logs --tail 1 talk");
        assert!(output.is_success() && output.stderr.contains("node w2"), "{output:?}");
        assert_eq!(output.stdout.lines().count(), 2, "one line of each reachable host: {output:?}");
    }
    let nodes = lab.nodes("m1").unwrap();
    assert!(["m1", "w1"].iter().all(|host| nodes[*host].0 == "Ready"), "{nodes:?}");
    [service, flood].iter().for_each(Service::remove);
}

/// Starts a service with a large output, and clients that do not read it, as `less` does. Neither the nodes nor other
/// readers may be affected.
fn flood(lab: &Lab) -> (Service<'_>, Vec<BackgroundProcess>) {
    let script = "line=$(busybox printf %011000d 0); i=0; while [ $i -lt 1500 ]; do echo $line; i=$((i+1)); done; sleep 1000";
    let flags = format!("--mode global --stop-grace-period 100ms test/box:1 sh -c '{script}'");
    let flood = Service::create(lab, "m1", "flood", &flags);
    flood.wait_until_running(3);
    let client = || lab.command_on("m1", &["sh", "-c", "drover service logs -f flood | sleep 1000"]);
    (flood, (0..3).map(|_| BackgroundProcess::start(client())).collect())
}

fn options(client: Client<'_>, task: &str) {
    let lines = |args: &str| -> Vec<String> {
        client.run(&format!("service logs {args}")).success().lines().map(str::to_owned).collect()
    };
    let short = &task[..12];

    assert_eq!(lines("--tail 2 talk").len(), 6, "two of each task");
    assert!(lines(&format!("--raw --tail 1 {task}"))[0].starts_with("line "));
    assert!(lines(&format!("--tail 1 {short}"))[0].contains(&format!(".{short}@")));
    assert!(lines(&format!("--no-trunc --tail 1 {task}"))[0].contains(&format!(".{task}@")));
    assert!(!lines(&format!("--no-task-ids --tail 1 {task}"))[0].contains(short));
    assert!(!lines(&format!("--no-resolve --tail 1 {task}"))[0].contains("talk"));
    assert!(lines(&format!("--details --tail 1 {task}"))[0].contains("| team=blue line "));
    let timed = lines(&format!("--timestamps --tail 1 {task}"));
    let timestamp = timed[0].split(' ').next().unwrap();
    assert!(timestamp.starts_with("20") && timestamp.ends_with('Z'), "{timed:?}");
    let since = lines(&format!("--raw --since {timestamp} {task}"));
    assert!(timed[0].ends_with(&since[0]), "{timed:?} {since:?}");
}

/// A client that writes a followed log to a file.
struct FollowedLog {
    file: PathBuf,
    _client: BackgroundProcess,
}

impl FollowedLog {
    fn start(client: Client<'_>, dir: &Path) -> Self {
        let file = dir.join(client.program);
        let line = format!("exec {} service logs -f --tail 5 talk > {} 2>&1", client.program, file.display());
        Self {
            _client: BackgroundProcess::start(client.lab.command_on(client.host, &["sh", "-c", &line])),
            file,
        }
    }

    fn text(&self) -> String {
        std::fs::read_to_string(&self.file).unwrap_or_default()
    }

    fn wait_for_text(&self, expected: &str) {
        eventually(&format!("{} has {expected:?}", self.file.display()), || {
            let text = self.text();
            if text.contains(expected) {
                Ok(())
            } else {
                Err(text[text.len().saturating_sub(500)..].to_owned())
            }
        });
    }

    /// Returns the last line number per host. Panics if a line of a task is missing or duplicate.
    fn last_line_numbers(&self) -> BTreeMap<String, u64> {
        let mut last = BTreeMap::new();
        let text = self.text();
        // The last line may be incomplete.
        let complete_lines = &text[..text.rfind('\n').map_or(0, |end| end + 1)];
        for line in complete_lines.lines() {
            let Some((from, number)) = line.split_once("| line ") else { continue };
            let host = from.trim().rsplit('@').next().unwrap().to_owned();
            let number = number.parse().unwrap_or_else(|_| panic!("incomplete line: {line:?}"));
            let previous = last.insert(host, number);
            assert!(previous.is_none_or(|before| before + 1 == number), "after {previous:?} comes {line:?}");
        }
        last
    }

    /// Waits until each of the hosts has logged further lines.
    fn wait_for_more_lines(&self, hosts: &[&str]) {
        let before = self.last_line_numbers();
        eventually(&format!("{} has more of {hosts:?}", self.file.display()), || {
            let now = self.last_line_numbers();
            let has_more = |host: &&str| now.get(*host) > before.get(*host).map(|last| last + 5).as_ref();
            if hosts.iter().all(has_more) { Ok(()) } else { Err(format!("{before:?} {now:?}")) }
        });
    }
}

#[test]
fn tail_of_a_replica_continues_into_its_former_tasks() {
    let lab = Lab::start("logtail", 1, 0);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    let command = "sh -c 'echo $V.1; echo $V.2; sleep 1000'";
    let flags = "--env V=old --stop-grace-period 100ms --update-monitor 100ms";
    Service::create(&lab, "m1", "talk", &format!("{flags} test/box:1 {command}"));
    let [drover, docker] = Client::both(&lab, "m1");
    drover.wait_for_output("service logs talk", "old.2");
    drover.run("service update --env-add V=new talk").success();
    drover.wait_for_output("service logs talk", "new.2");

    for (count, expected) in [(1, "new.2"), (3, "old.2\nnew.1\nnew.2"), (9, "old.1\nold.2\nnew.1\nnew.2")] {
        assert_eq!(docker.run(&format!("service logs --raw --tail {count} talk")).success(), expected);
    }
}
