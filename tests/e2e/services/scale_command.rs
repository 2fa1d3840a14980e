//! What commands say about replicas that do not fit, and simultaneous commands.

use std::thread;

use crate::support::{Lab, Service};

#[test]
fn commands_report_the_replicas_that_do_not_fit() {
    let lab = Lab::start("scale-capacity", 1, 0);
    let file = tempfile::NamedTempFile::new().unwrap();
    let deploy = |replicas: u32| {
        let limits = "placement: {max_replicas_per_node: 2}, update_config: {monitor: 100ms}";
        let web = format!(
            "image: drover/whoami, environment: [N={replicas}], deploy: {{replicas: {replicas}, {limits}}}"
        );
        std::fs::write(&file, format!("services: {{web: {{{web}}}}}")).unwrap();
        lab.drover(
            "m1",
            &format!("stack deploy --detach=false --resolve-image never -c {} shop", file.path().display()),
        )
    };
    deploy(1).prints(&["Stack shop converged"]);

    let fitting = lab.drover("m1", "service scale shop_web=2");
    let by_docker = lab.docker("m1", "service scale --detach shop_web=5");
    let by_drover = lab.drover("m1", "service scale --detach shop_web=4");

    assert!(fitting.is_success() && fitting.stderr.is_empty(), "{fitting:?}");
    for (output, count) in [(by_docker, 5), (by_drover, 4)] {
        assert!(output.stderr.contains(&format!("2 of {count} replicas fit")), "{output:?}");
        assert!(output.stderr.contains("raise --replicas-max-per-node"), "{output:?}");
        assert_eq!(output.success(), format!("shop_web scaled to {count}"));
    }
    let update = |flags: &str| lab.drover("m1", &format!("service update {flags} shop_web"));
    for output in [update("--label-add x=y"), update("--force"), deploy(4), deploy(4)] {
        assert!(output.stderr.contains("2 of 4 replicas run, and the rest wait"), "{output:?}");
        output.prints(&["updated, with waiting replicas"]);
    }
    let why = lab.drover("m1", "service why shop_web").success();
    assert!(why.contains("2 of 4 run") && !why.contains("updating"), "{why}");
}

#[test]
fn simultaneous_commands_succeed_and_lose_no_change() {
    const COUNT: usize = 6;
    let lab = Lab::start("scale-simultaneous", 1, 0);
    let drover = |args: &str| lab.drover("m1", args).success();
    Service::create(&lab, "m1", "web", "--constraint node.role==worker drover/whoami");

    for command in [
        "service scale --detach web=#",
        "service update --detach --label-add key#=1 web",
        "node update --label-add key#=1 m1",
        "swarm join-token --rotate worker",
    ] {
        thread::scope(|scope| {
            for number in 0..COUNT {
                scope.spawn(move || drover(&command.replace('#', &number.to_string())));
            }
        });
    }

    for object in ["service inspect web", "node inspect m1"] {
        let labels = drover(&format!("{object} --format '{{{{json .Spec.Labels}}}}'"));
        assert_eq!(labels.matches("key").count(), COUNT, "{labels}");
    }
}
