//! Scheduled jobs as users see them.

use crate::support::{Client, Lab, eventually, eventually_prints};

const CREATE: &str = "service create --no-resolve-image --init";

fn client(lab: &Lab) -> Client<'_> {
    let [drover, _] = Client::both(lab, "m1");
    drover.load("busybox");
    drover
}

fn runs(service: &str, template: &str) -> String {
    format!("service ps --runs --format '{template}' {service}")
}

fn metrics(lab: &Lab) -> String {
    lab.sh("m1", &format!("curl -sS -f http://{}:9323/metrics", lab.address("m1"))).success()
}

#[test]
fn runs_are_reported_with_result_and_output() {
    let lab = Lab::start("schedule-runs", 1, 0);
    let drover = client(&lab);
    drover.run(&format!("{CREATE} --name once --mode replicated-job busybox true")).success();
    assert!(drover.run("service ls").success().lines().next().unwrap().ends_with("PORTS"));
    drover.run("service run once").fails_with(&["schedule"]);
    for (expression, cause) in [("0 25 * * *", "hour"), ("", "is empty"), ("off", "--schedule")] {
        drover.run(&format!("{CREATE} --schedule='{expression}' busybox")).fails_with(&[cause]);
    }

    let schedule = "--schedule '0 3 29 2 *' --schedule-timezone Europe/Berlin";
    drover
        .run(&format!(
            "{CREATE} --name dump {schedule} -e CODE=3 busybox sh -c 'echo code $CODE; exit $CODE'"
        ))
        .success();
    drover.run("service ls").prints(&["NEXT RUN", "-02-29T02:00:00Z (in ", "0/0"]);
    eventually_prints(&["dump: idle; next run"], || drover.run("service why dump"));

    let failed = drover.run("service run dump");
    assert_eq!(failed.code, Some(3));
    failed.fails_with(&["run 1 failed", "    code 3"]);
    drover.run("service ls").prints(&["0/0 (last run failed)"]);
    eventually_prints(&["run 1 failed", "`service run` repeats"], || drover.run("service why dump"));
    let events =
        drover.wait_for_output("events --since 10m --until 0s --filter label=run.failed", "run.failed=1");
    assert!(events.contains("service run "), "{events}");
    let text = metrics(&lab);
    for (name, service, value) in [
        ("job_last_run_failed", "dump", 1),
        ("service_replicas_desired", "dump", 0),
        ("service_replicas_desired", "once", 0),
    ] {
        let line =
            text.lines().find(|line| line.starts_with(&format!("drover_{name}{{service=\"{service}\"")));
        assert!(line.unwrap().ends_with(&format!(" {value}")), "{line:?}");
    }

    drover.run("service update --no-resolve-image --env-add CODE=0 --schedule-paused dump").success();
    drover.run("service run dump").prints(&["run 2 completed after"]);
    assert_eq!(
        drover.run(&runs("dump", "{{.Run}} {{.State}} {{.ExitCode}}")).success(),
        "2 Completed 0\n1 Failed 3"
    );
    let tasks = drover.run(&runs("dump", "{{.Tasks}}")).success();
    let output = |task| drover.run(&format!("service logs --raw {task}")).success();
    assert_eq!(tasks.lines().map(output).collect::<Vec<_>>(), ["code 0", "code 3"]);
    drover.run("service ps dump").prints(&["DESIRED STATE", "DURATION", "(manual)"]);
    drover
        .run("service inspect --pretty dump")
        .prints(&["Time Zone:\tEurope/Berlin", "Last Result:\tcompleted"]);
    eventually("the problem of the failed run has closed", || {
        let text = drover.run("service why dump").into_result()?;
        if text == "dump: idle; next run: paused" { Ok(()) } else { Err(text) }
    });

    let updated = drover.run("service update --schedule none dump");
    assert!(updated.stderr.contains("is a plain job and runs now"), "{}", updated.stderr);
    updated.prints(&["job complete"]);
    drover.run("service run dump").fails_with(&["has no schedule"]);
}

#[test]
fn long_run_is_awaited_through_a_restart_and_ends_at_its_time_limit() {
    let lab = Lab::start("schedule-overlap", 1, 0);
    let drover = client(&lab);
    drover
        .run(&format!("{CREATE} --name slow --schedule '* * * * * *' --schedule-paused busybox sleep 100"))
        .success();

    let waited = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| drover.run("service run slow"));
        drover.wait_for_output("service ls", "1/1");
        drover.run("service run slow").fails_with(&["run"]);
        lab.run_lab("kill", &["--daemon", "m1"]).success();
        lab.run_lab("start", &["m1"]).success();
        eventually("the manager runs", || lab.leader("m1"));

        drover.run("service update --schedule-paused=false slow").success();
        drover.wait_for_output("service ps slow", "times, until");
        drover
            .run("service why --format json slow")
            .prints(&["run skipped", "the previous run had not ended"]);
        drover.run("service update --schedule-paused --schedule-timeout 1s slow").success();
        waiting.join().unwrap()
    });

    assert_eq!(waited.code, Some(124), "{}", waited.stderr);
    drover.run(&runs("slow", "{{.Run}} {{.State}}")).prints(&["1 Timed out", "Skipped"]);
}

#[test]
fn stack_has_schedules_of_its_own_and_of_swarm_cronjob() {
    const FILE: &str = "
services:
  own:
    image: busybox
    command: 'false'
    deploy: {schedule: 0 3 29 2 *, schedule_timeout: 1h}
  adopted:
    image: busybox
    command: echo tick
    deploy:
      replicas: 0
      restart_policy: {condition: none}
      labels: [swarm.cronjob.enable=true, swarm.cronjob.schedule=0/2 * * * * *, swarm.cronjob.skip-running=true]
";
    let lab = Lab::start("schedule-stack", 1, 0);
    let drover = client(&lab);
    let file = lab.host_dir("m1").join("compose.yaml");
    std::fs::write(&file, FILE).unwrap();
    let stack =
        |verb: &str| drover.run(&format!("stack {verb} --resolve-image never -c {} shop", file.display()));
    drover.run("swarm update --cronjob-labels").success();

    stack("deploy --detach=false").success();

    drover.wait_for_output("service logs shop_adopted", "tick");
    drover.run("service run shop_own").fails_with(&["run 1 failed"]);
    drover.run("service update --schedule-paused shop_own").prints(&["job scheduled"]);
    stack("plan").prints(&["keep   service shop_adopted", "keep   service shop_own"]);
    let deployed = stack("deploy --detach=false");
    assert!(deployed.stderr.contains("shop_own stays paused"), "{}", deployed.stderr);
    deployed.success();
    drover.run("stack services shop").prints(&["paused"]);
    // The file takes the pause over, and then drops it.
    for text in [FILE.replace("1h}", "1h, schedule_paused: true}").as_str(), FILE] {
        std::fs::write(&file, text).unwrap();
        stack("deploy --detach=false").success();
    }
    assert!(!drover.run("stack services shop").success().contains("paused"));
    assert_eq!(drover.run(&runs("shop_own", "{{.Run}}")).success(), "1");
    lab.docker("m1", "service update --detach --label-add swarm.cronjob.enable=false shop_adopted").success();
    drover.run("stack services shop").prints(&["paused"]);
    drover.run("service update --schedule-paused=false shop_adopted").success();
    assert!(!drover.run("stack services shop").success().contains("paused"));
}
