//! An ingress network with more services than its subnet has addresses.

use std::process::Command;

use crate::support::{Client, CommandOutput, Lab, Service, eventually};

#[test]
fn services_beyond_the_subnet_are_served_and_isolated_while_the_others_keep_running() {
    let lab = Lab::start("overflow", 1, 1);
    lab.sh("m1", "echo y | drover network rm ingress").success();
    lab.drover("m1", "network create --driver overlay --ingress --subnet 10.9.0.0/29 ingress").success();
    Client::both(&lab, "m1")[0].load("busybox");
    let create = |name, node: &str, rest: &str| {
        let route = format!("--route http://{name}.test --label drover.route.port=8080");
        Service::create(&lab, "m1", name, &format!("{route} --constraint node.hostname=={node} {rest}"))
    };
    let first = create("first", "w1", "--replicas 4 drover/whoami");
    let task_ids = || first.wait_until_running(4).0.into_iter().map(|task| task.id).collect::<Vec<_>>();
    let tasks = task_ids();

    let second = create("second", "w1", "--publish 8080:8080 drover/whoami");
    create("probe", "m1", "busybox httpd -f -p 8080").wait_until_running(1);
    second.wait_until_running(1);
    lab.drover("m1", "service update --detach --label-add drover.route=http://new.test second").success();

    for node in lab.addresses(&["m1", "w1"]) {
        for (url, expected) in [
            ("first.test", "service: first"),
            ("new.test", "service: second"),
            ("port.test:8080", "service: second"),
            ("second.test", "no service has a route"),
        ] {
            eventually(url, || {
                let mut curl = Command::new("curl");
                curl.args(["-sS", "-m", "5", "--noproxy", "*", "--connect-to", &format!("::{node}:"), url]);
                let text = CommandOutput::run(&mut curl).into_result()?;
                if text.contains(expected) { Ok(()) } else { Err(text) }
            });
        }
    }
    assert_eq!(task_ids(), tasks);
    assert!(lab.drover("m1", "service inspect second").success().contains("198.19.0.1/16"));
    let routes = lab.sh("m1", "drover exec $(drover ps -q) ip route show dev eth0").success();
    assert!(routes.starts_with("198.18.0.0/16 ") && routes.lines().count() == 1, "{routes}");
    eventually("the networks are as desired", || {
        lab.drover("m1", "network doctor --exit-code").into_result()
    });
}
