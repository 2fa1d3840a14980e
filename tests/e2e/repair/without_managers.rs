//! Nodes that keep serving while the only manager is off, and one whose daemon stays dead.

use std::time::Duration;

use crate::support::{Lab, Service, eventually, eventually_prints, eventually_within, image_archive};

const NGINX: &str = r#"echo "server { listen 80; location / { proxy_pass http://api:8080; } }" >/etc/nginx/conf.d/default.conf
exec nginx -g "daemon off;"
"#;
const HEALTH: &str = "curl -sS -o /dev/null -w '%{http_code}' --max-time 5 http://127.0.0.1:8099/";

/// Waits until twenty requests in a row pass nginx on the worker and reach the internal service.
fn wait_until_served(lab: &Lab) {
    let requests =
        "for i in $(seq 20); do curl -sSf -o /dev/null --max-time 1 http://127.0.0.1:8080/ || exit 1; done";
    let (_, time) = eventually("all requests succeed", || lab.sh("w1", requests).into_result());
    println!("served after {time:?}");
}

#[test]
fn worker_avoids_the_dead_manager_and_restarts_a_crashed_replica() {
    let lab = Lab::start_for_faults("no-manager", 1, 1);
    lab.load_on_all_hosts(&image_archive("nginx"));
    lab.drover("m1", "swarm update --health-port 8099").success();
    lab.drover("m1", "network create -d overlay back").success();
    let spread = "--network back --replicas 2 --replicas-max-per-node 1";
    let api = Service::create(&lab, "m1", "api", &format!("{spread} drover/whoami"));
    let (before, _) = api.wait_until_running(2);
    let flags = format!("{spread} --no-resolve-image --publish 8080:80 nginx sh -c '{NGINX}'");
    let front = Service::create(&lab, "m1", "front", &flags);
    front.wait_until_running(2);
    wait_until_served(&lab);
    let container = lab.drover("w1", "ps -q -f name=api").success();
    let pid = || lab.drover("w1", &format!("inspect -f '{{{{.State.Pid}}}}' {}", container.trim())).success();

    lab.run_lab("kill", &["m1"]).success();
    // The first crash comes before the worker has noticed the loss of its manager.
    for _ in 0..2 {
        let crashed = pid();
        lab.drover("w1", &format!("kill {}", container.trim())).success();

        wait_until_served(&lab);
        assert!(![crashed.trim(), "0"].contains(&pid().trim()));
    }

    let front_container = lab.drover("w1", "ps -q -f name=front").success();
    let addresses =
        lab.drover("w1", &format!("exec {} getent hosts tasks.api", front_container.trim())).success();
    assert_eq!(addresses.lines().count(), 1, "{addresses}");
    assert_eq!(lab.sh("w1", HEALTH).success(), "200");
    if crate::support::is_full_size() {
        std::thread::sleep(Duration::from_secs(600));
        wait_until_served(&lab);
    }

    lab.run_lab("kill", &["--daemon", "w1"]).success();
    assert_eq!(lab.sh("w1", HEALTH).success(), "200");
    eventually_within(90, "the health check fails", || {
        let status = lab.sh("w1", HEALTH).success();
        if status == "503" { Ok(()) } else { Err(status) }
    });
    lab.run_lab("start", &["w1", "m1"]).success();

    eventually_prints(&["200"], || lab.sh("w1", HEALTH));
    let on_manager = before.iter().find(|task| task.node == "m1").unwrap();
    api.wait_until("the manager knows of its reboot", |tasks| {
        !tasks.iter().any(|task| task.id == on_manager.id && task.is_running())
    });
    let (after, _) = api.wait_until_running(2);
    let on_worker = before.iter().find(|task| task.node == "w1").unwrap();
    assert!(after.iter().any(|task| task.id == on_worker.id), "{after:?}");
    front.wait_until_running(2);
    wait_until_served(&lab);
}
