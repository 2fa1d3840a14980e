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
    sides.dockerd("a").firewall_unreadable = true;
    sides.assert_prints(&["[firewall-rules]", "has rules on b,", "could not be read on a:"]);

    let plan = sides.plan();

    assert_eq!(plan.group("web").unwrap().risks(), [Risk::FirewallRules]);
    assert!(plan.group("worker").unwrap().risks().is_empty());
}

#[test]
fn builds_with_the_same_content_are_one_image() {
    for (second, risks) in [("same", vec![]), ("other", vec![Risk::AmbiguousImage])] {
        let mut sides = Sides::new();
        sides.service("web", json!({}))["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] = "app:1".into();
        for (node, id, content) in [("a", "first", "same"), ("b", "second", second)] {
            sides.dockerd(node).tags.insert("app:1".into(), id.into());
            sides.dockerd(node).image_contents.insert(id.into(), content.into());
        }

        assert_eq!(sides.plan().groups[0].risks(), risks, "{second}");
    }
}

#[test]
fn mounted_configuration_file_of_traefik_is_a_risk() {
    for (target, is_blocked) in [("/etc/traefik/", true), ("/traefik.toml", true), ("/certificates", false)] {
        let mut sides = Sides::new();
        let container = &mut sides.service("edge", json!({}))["Spec"]["TaskTemplate"]["ContainerSpec"];
        container["Image"] = "traefik:3".into();
        container["Args"] = json!(["--providers.swarm"]);
        container["Mounts"] = json!([{"Type": "bind", "Source": "/srv/edge", "Target": target}]);

        let risks = sides.plan().group("edge").unwrap().risks();

        assert_eq!(risks.contains(&Risk::TraefikSettings), is_blocked, "{target}");
    }
}

#[test]
fn restrictions_in_the_settings_of_traefik_block_a_switch() {
    for (image, field, setting, is_blocked) in [
        ("traefik:3", "Args", "--entryPoints.web.http.middlewares=sso@file", true),
        ("traefik:3", "Command", "--providers.docker.constraints", true),
        ("traefik:3", "Env", "TRAEFIK_PROVIDERS_SWARM_CONSTRAINTS=Label(`a`,`b`)", true),
        ("traefik:3", "Args", "--configFile=/edge.yml", true),
        ("traefik:3", "Env", "TZ=UTC", true),
        ("traefik:3", "Args", "--entrypoints.web.address=:80", false),
        ("app:1", "Args", "--providers.docker.constraints", false),
    ] {
        let mut sides = Sides::new();
        let container = &mut sides.service("edge", json!({}))["Spec"]["TaskTemplate"]["ContainerSpec"];
        container["Image"] = image.into();
        container[field] = json!([setting]);

        let plan = sides.plan();

        assert_eq!(
            plan.group("edge").unwrap().risks().contains(&Risk::TraefikSettings),
            is_blocked,
            "{setting}"
        );
    }
}
