//! Use of the stacks, and updates under load.

use super::Stacks;
use crate::support::{Client, Load, Service};

/// Tests the main function of each stack.
pub(super) fn use_all_stacks(stacks: &Stacks<'_>) {
    let site = |port| stacks.site(port);
    site(8080).wait_for_page("/", &["service: echo_echo", "header host: echo"]);
    site(8090).wait_for_page("/", &["<h2>m1 (manager)</h2>", "<h2>w1 (worker)</h2>", "echo_visualizer.1"]);
    for service in ["users", "orders", "search"] {
        site(8082).wait_for_page(&format!("/{service}"), &[&format!("service: gateway_{service}")]);
    }
    site(8083).wait_for_page("/", &["service: overrides_app"]);
    site(8089).wait_for_page("/", &["few rights"]);

    site(8085).wait_for_page("/", &["cats, dogs"]);
    assert_eq!(site(8085).post("/cats", ""), "a vote for cats\n");
    site(8086).wait_for_page("/", &["cats: 1"]);

    site(8084).wait_for_page("/", &["hello, visitor"]);
    site(8084).post("/", "it is nice here");
    site(8084).wait_for_page("/", &["it is nice here"]);

    let manager = Client { lab: stacks.lab, host: "m1", program: "drover" };
    for progress in ["(2/2 completed)", "(6/6 completed)"] {
        manager.wait_for_output("stack services jobs", progress);
    }
    for host in ["m1", "w1"] {
        stacks.wait_for_exec_output(
            "logs_store",
            &format!("grep -m1 '{host} /logs_chatter' /logs/all"),
            "says hello",
        );
        manager.wait_for_output("service logs --raw collectors_load", &format!("{host} "));
    }
    let table = "CREATE TABLE IF NOT EXISTS posts (text TEXT); SELECT 17 AS made";
    stacks.wait_for_exec_output("blog_db", &format!("mariadb -uroot -pnot-a-secret blog -e '{table}'"), "17");
    stacks.wait_for_exec_output("blog_dump", "ls /from", "blog");
}

/// Scales and updates stacks under load. No request may fail, and no message of the queue may be lost.
pub(super) fn update_under_load(stacks: &Stacks<'_>) {
    let lab = stacks.lab;
    let hosts = lab.addresses(&lab.hosts());
    let [echo, votes] = [8080, 8085].map(|port| Load::start(&hosts, port));
    let queue = stacks.site(8087);
    queue.wait_for_page("/", &["done 0"]);

    const MESSAGES: usize = 200;
    (0..MESSAGES).for_each(|number| drop(queue.post(&format!("/{number}"), "")));
    lab.drover("m1", "service scale --detach queue_worker=5 echo_echo=6").success();
    stacks.deploy("docker", "voting", "OPTIONS=cats,dogs,birds").prints(&["Updating service voting_vote"]);
    stacks.deploy("drover", "guestbook", "GREETING=welcome ZONE=CET").prints(&[
        "Keeping service guestbook_cache",
        "Updating service guestbook_db",
        "Updating service guestbook_api",
    ]);
    Service::named(lab, "m1", "echo_echo").wait_until_running(6);
    stacks.site(8085).wait_for_page("/", &["birds"]);
    Service::named(lab, "m1", "voting_vote").wait_until_running(2);
    lab.drover("m1", "service scale --detach echo_echo=2").success();
    Service::named(lab, "m1", "echo_echo").wait_until_running(2);

    queue.wait_for_page("/", &[&format!("waiting 0, done {MESSAGES} ")]);
    stacks.wait_for_exec_output("queue_queue", "redis-cli exists twice", "0");
    stacks.site(8084).wait_for_page("/", &["welcome, visitor", "it is nice here"]);
    echo.stop().assert_no_failures();
    votes.stop().assert_no_failures();
}
