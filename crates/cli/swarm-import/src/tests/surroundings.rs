//! Settings outside of the spec of a service.

use super::*;

#[test]
fn job_keeps_the_time_zone_of_its_scheduler() {
    for (schedule, expected) in [("@daily", "CRON_TZ=Asia/Tokyo @daily"), ("TZ=UTC @daily", "TZ=UTC @daily")]
    {
        let mut sides = Sides::new();
        sides
            .service("swarm-cronjob", json!({"TaskTemplate": {"ContainerSpec": {"Env": ["TZ=Asia/Tokyo"]}}}));
        sides.service("job", json!({"Labels": {"swarm.cronjob.schedule": schedule}}));

        let plan = sides.plan();

        assert_eq!(plan.group("job").unwrap().services[0].spec["Labels"]["swarm.cronjob.schedule"], expected);
    }
}

#[test]
fn firewall_rules_block_only_groups_with_published_ports() {
    let mut sides = Sides::new();
    sides.dockerd("b").firewall_rules.push("-j DROP".into());
    sides.service("web", json!({"EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 80}]}}));
    sides.service("worker", json!({}));

    let plan = sides.plan();

    assert_eq!(plan.group("web").unwrap().risks(), [Risk::FirewallRules]);
    assert!(plan.group("worker").unwrap().risks().is_empty());
}
