//! Start order of services: a stack starts in the order of `depends_on`, and is removed in reverse.

use crate::support::{Client, Lab, Service, eventually, image_archive, stack_dir};

#[test]
fn stack_starts_in_dependency_order_and_is_removed_in_reverse() {
    let lab = Lab::start("order", 1, 1);
    lab.load_on_all_hosts(&image_archive("postgres"));
    let [drover, docker] = Client::both(&lab, "m1");
    let file = stack_dir("migration").join("compose.yaml");
    let [web, migrate] = ["shop_web", "shop_migrate"].map(|name| Service::named(&lab, "m1", name));

    // The database stays pending, because no node has the label `disk=fast`.
    drover.run(&format!("stack deploy --detach --resolve-image never -c {} shop", file.display())).success();
    migrate.wait_for_error("waits for shop_db to be healthy");
    web.wait_until("both are made ready", |tasks| {
        tasks.len() == 2 && tasks.iter().all(|task| task.state.starts_with("Ready "))
    });
    web.wait_for_error("waits for shop_migrate to complete");
    docker.run("service ps --no-trunc shop_web").prints(&["waits for shop_migrate to complete"]);
    drover.run("service why shop_web").prints(&["waits for shop_migrate to complete"]);

    // The order is stored in the cluster, and survives a restart of the manager.
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    web.wait_for_error("waits for shop_migrate to complete");

    // A change of the node's status increments its version, so that the client's version may be outdated: retry.
    eventually("a fast disk", || docker.run("node update --label-add disk=fast w1").into_result());
    web.wait_until_running(2);
    let tasks = web.tasks().unwrap();
    assert_eq!(tasks.len(), 2, "no task started before the table existed: {tasks:#?}");
    drover.wait_for_output("service logs --raw shop_web", "a red shoe");
    assert_eq!(migrate.tasks().unwrap().len(), 1, "the database was ready when the job started");

    // A later failure of a dependency does not prevent scaling.
    drover.run("service scale --detach shop_db=0").success();
    eventually("the database has stopped", || {
        let running = lab.drover("w1", "ps -q --filter name=shop_db").into_result()?;
        if running.is_empty() { Ok(()) } else { Err(running) }
    });
    drover.run("service scale --detach shop_web=3").success();
    web.wait_until("a third one was started", |tasks| {
        tasks.iter().any(|task| task.state.starts_with("Failed "))
    });

    let output = drover.run("stack rm --detach=false shop").success();
    let services: Vec<&str> =
        output.lines().filter_map(|line| line.strip_prefix("Removing service ")).collect();
    assert_eq!(services, ["shop_web", "shop_migrate", "shop_db"]);
    lab.wait_until_clean();
}
