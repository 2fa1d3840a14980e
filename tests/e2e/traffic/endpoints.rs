//! The life cycle of endpoints: undeclared ports, DNS caches, overload and failed health checks.

use std::time::{Duration, Instant};

use crate::support::{Lab, Service, eventually, eventually_within, image_archive};

/// Shorter than the time after which a replica gets traffic although its port was not detected.
const READY_SECONDS_MAX: u64 = 45;

/// A task outlasts its DNS answers only if another replica remains, all nodes withdraw it within 2 s, and
/// the daemon that has answered has not restarted since.
#[test]
fn replica_waits_for_an_undeclared_port_and_outlasts_its_dns_answers() {
    let lab = start("undeclared");
    let flags = "--no-resolve-image --init --network back -e SLOT={{.Task.Slot}}";
    let program = "until [ $SLOT = 1 -o -e /go ]; do sleep 0.1; done; exec httpd -f -h /etc";
    let web = Service::create(&lab, "m1", "web", &format!("{flags} busybox sh -c '{program}'"));
    eventually_within(READY_SECONDS_MAX, "the first replica answers", || get(&lab, "web"));

    // Only a replica that is created after the discovery of the port waits for it.
    eventually("a new replica waits", || {
        lab.drover("m1", "service scale --detach web=1").success();
        web.wait_until("one replica is left", |tasks| tasks.len() == 1);
        lab.drover("m1", "service scale --detach web=2").success();
        web.wait_until_running(2);
        lab.sh("m1", "drover service ps --no-trunc web | grep 'waits for port 80'").into_result()
    });

    let first = get(&lab, "web").unwrap();
    (0..8).for_each(|_| assert_eq!(get(&lab, "web").unwrap(), first));
    lab.sh("m1", "drover exec $(drover ps -q -f name=web.2) touch /go").success();
    eventually_within(READY_SECONDS_MAX, "the new replica answers", || {
        get(&lab, "web").and_then(|page| if page == first { Err(page) } else { Ok(()) })
    });

    let asked_at = Instant::now();
    get(&lab, "tasks.web").unwrap();
    lab.drover("m1", "service scale --detach web=1").success();
    web.wait_until("one replica is left", |tasks| tasks.len() == 1);
    assert!(asked_at.elapsed() >= Duration::from_secs(2), "the replica was gone before its TTL");
}

#[test]
fn overloaded_replica_keeps_serving_and_one_that_hangs_is_withdrawn_before_it_stops() {
    let lab = start("overload");
    // The check has a timeout of its own. Because of the volume, no successor starts.
    let flags = "--no-resolve-image --init --network back --mount source=data,target=/data --restart-delay 0s \
                 --stop-grace-period 1h --health-interval 200ms --health-retries 3 \
                 --health-cmd 'if [ -e /slow ]; then sleep 2; false; fi'";
    let web = Service::create(
        &lab,
        "m1",
        "web",
        &format!("{flags} busybox sh -c 'echo $$ >/pid; exec httpd -f -h /etc'"),
    );
    let (page, _) = eventually("the replica answers", || get(&lab, "web"));
    let id = lab.drover("m1", "ps -q -f name=web").success();
    let load = "for i in $(seq 2000); do timeout 2 wget -qO /dev/null http://web/hostname; sleep 0.1; done";
    lab.drover("m1", &format!("exec -d client sh -c '{load}'")).success();

    lab.drover("m1", &format!("exec {id} touch /slow")).success();

    eventually("the overload is a problem", || lab.sh("m1", "drover why | grep 'so slowly'").into_result());
    assert_eq!(get(&lab, "web").unwrap(), page);

    lab.drover("m1", &format!("exec {id} sh -c 'kill -STOP $(cat /pid)'")).success();

    eventually("the replica does not count", || lab.sh("m1", "drover service ls | grep 0/1").into_result());
    eventually("the virtual IP has no backend", || {
        lab.sh("m1", "drover exec client timeout 5 wget -qO- http://web/ 2>&1 | grep refused").into_result()
    });
    eventually("the failure is a problem", || lab.sh("m1", "drover why | grep unhealthy").into_result());
    lab.drover("m1", &format!("kill {id}")).success();
    web.wait_for_error("unhealthy container");
    eventually("its replacement answers", || get(&lab, "web"));
}

#[test]
fn replica_that_answers_its_check_with_a_late_error_is_unhealthy() {
    let lab = start("late-error");
    let flags = "--no-resolve-image --init --network back --mount source=data,target=/data --health-interval 200ms \
                 --health-cmd 'if [ -e /broken ]; then sleep 2; wget -qO- http://127.0.0.1/missing; fi'";
    let web = Service::create(&lab, "m1", "web", &format!("{flags} busybox httpd -f -h /etc"));
    let load = "for i in $(seq 1000); do timeout 2 wget -qO /dev/null http://web/hostname; sleep 0.2; done";
    lab.drover("m1", &format!("exec -d client sh -c '{load}'")).success();
    eventually("the replica answers", || get(&lab, "web"));

    lab.sh("m1", "drover exec $(drover ps -q -f name=web) touch /broken").success();

    eventually("it is stopped", || lab.sh("m1", "drover service ps web | grep Failed").into_result());
    web.wait_for_error("unhealthy container");
}

#[test]
fn replicas_whose_checks_time_out_together_stop_one_after_the_other() {
    let lab = start("timeouts");
    // Without an init process, `sleep` ignores the stop signal.
    let flags = "--no-resolve-image --replicas 2 --restart-delay 0s --stop-grace-period 1h --health-retries 1 \
                 --health-interval 500ms --health-cmd 'if [ -e /slow ]; then sleep 4; false; fi'";
    Service::create(&lab, "m1", "web", &format!("{flags} busybox sleep 999")).wait_until_running(2);
    let containers = [1, 2].map(|slot| lab.drover("m1", &format!("ps -q -f name=web.{slot}")).success());
    let wait_for = |expected: &str| {
        let tasks = "$(drover service ps -q -f desired-state=running web)";
        let script = format!("drover inspect --type task -f '{{{{.Status.Message}}}}' {tasks} | xargs");
        eventually(expected, || {
            lab.sh("m1", &script).into_result().and_then(|it| if it == expected { Ok(()) } else { Err(it) })
        });
    };

    for (container, expected) in containers.iter().zip(["unhealthy started", "unhealthy unresponsive"]) {
        lab.drover("m1", &format!("exec {container} touch /slow")).success();
        wait_for(expected);
    }

    lab.drover("m1", &format!("kill {}", containers[0])).success();
    wait_for("started unhealthy");
}

fn start(name: &str) -> Lab {
    let lab = Lab::start(name, 1, 0);
    lab.load_on_all_hosts(&image_archive("busybox"));
    lab.drover("m1", "network create -d overlay --attachable back").success();
    lab.drover("m1", "run -d --init --pull never --name client --network back busybox sleep 999").success();
    lab
}

fn get(lab: &Lab, host: &str) -> Result<String, String> {
    lab.drover("m1", &format!("exec client timeout 5 wget -qO- http://{host}/hostname")).into_result()
}
