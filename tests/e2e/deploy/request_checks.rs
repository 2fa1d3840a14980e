//! Updates to a version that runs, but answers with errors.

use crate::support::{Lab, Service, eventually, fetch};

#[test]
fn version_that_answers_503_is_rolled_back_unless_the_update_opts_out() {
    let lab = Lab::start("verdict", 1, 0);
    let flags = "--publish published=8080,target=8080,app_protocol=http --update-probes / \
                 --update-monitor 60s --update-failure-action rollback --rollback-monitor 1ms drover/whoami";
    Service::create(&lab, "m1", "web", flags).wait_until_running(1);
    let request = || fetch(lab.address("m1"), 8080);
    eventually("the port answers", request);
    let update = |flags: &str| lab.drover("m1", &format!("service update --args=--fail-slot=1 {flags} web"));

    update("").fails_with(&["request check of web: worse"]);

    lab.drover("m1", "service history web").prints(&["automatic rollback", "worse ("]);
    eventually("the previous version answers", request);

    update("--skip-request-check --update-monitor 2s").success();

    eventually("the errors are a problem", || {
        assert!(request().is_err());
        let text = lab.drover("m1", "why").stdout;
        let is_named = text.contains("revision 4") && text.contains("a rollback of the service");
        if is_named { Ok(()) } else { Err(text) }
    });
}
