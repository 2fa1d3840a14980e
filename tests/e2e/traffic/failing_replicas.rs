//! A replica that answers with errors, and a request that crashes its replica.

use crate::support::{Client, Lab, Service, eventually, fetch, fetch_from_replicas, fetch_path};

/// A web server that answers with its slot and its task, and is killed by a request for `/cgi-bin/crash`.
const CRASHING: &str = r##"--env 'SLOT={{.Task.Slot}}' busybox sh -c '
    mkdir -p /www/cgi-bin; cd /www
    printf "slot: $SLOT\ntask: $SLOT\n" >index.html
    printf "#!/bin/sh\nkill -9 \$(cat /pid) \$PPID\n" >cgi-bin/crash; chmod +x cgi-bin/crash
    httpd -f -p 80 & echo $! >/pid; wait'"##;

#[test]
fn crashing_request_stops_two_replicas_or_one_without_retries() {
    let lab = Lab::start("crashing", 1, 0);
    Client::both(&lab, "m1")[0].load("busybox");
    let host = lab.address("m1");

    for (name, port, option, left) in [("once", 8080, "", 4), ("never", 8081, "--retries 0", 5)] {
        let publish = format!("--publish published={port},target=80,app_protocol=http");
        let flags =
            format!("--no-resolve-image --replicas 6 --restart-condition none {publish} {option} {CRASHING}");
        let service = Service::create(&lab, "m1", name, &flags);
        service.wait_until_running(6);
        eventually("all replicas answer", || fetch_from_replicas(host, port, 6));

        let error = fetch_path(host, port, "/cgi-bin/crash").unwrap_err();

        assert!(error.contains("502 Bad Gateway"), "{error}");
        fetch_from_replicas(host, port, left).unwrap();
        service.wait_until("the crashes are reported", |tasks| {
            tasks.iter().filter(|task| task.is_running()).count() == left
        });
    }
}

#[test]
fn few_requests_fail_while_one_of_four_replicas_answers_503() {
    let lab = Lab::start("outlier", 1, 0);
    let flags =
        "--replicas 4 --publish published=8080,target=8080,app_protocol=http drover/whoami --fail-slot 2";
    Service::create(&lab, "m1", "web", flags).wait_until_running(4);
    eventually("the port answers", || fetch(lab.address("m1"), 8080));

    let failed = (0..1500).filter(|_| fetch(lab.address("m1"), 8080).is_err()).count();

    assert!(failed < 15, "{failed} of 1500");
    let metrics = format!("curl -sS --unix-socket {} http://localhost/metrics", lab.socket("m1").display());
    lab.sh("m1", &metrics).prints(&["drover_ingress_ejected_replicas{service=\"web\"} 1"]);
}
