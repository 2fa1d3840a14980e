use super::*;

/// Parses labels, in which `d.` and `t.` stand for the prefixes of Drover and Traefik.
fn spec(words: &str) -> ServiceSpec {
    let pairs = words.split_whitespace().filter_map(|word| word.split_once('='));
    let labels = pairs.map(|(name, text)| {
        let prefix = if name.starts_with("d.") { "drover" } else { "traefik.http" };
        (format!("{prefix}{}", &name[1..]), text.to_owned())
    });
    ServiceSpec {
        name: "web".into(),
        labels: labels.collect(),
        mode: Mode::Replicated { replicas: words.split(' ').find_map(|word| word.parse().ok()).unwrap_or(1) },
        task: crate::TaskSpec {
            container: Default::default(),
            resources: None,
            restart: None,
            placement: None,
            networks: Vec::new(),
            log_driver: None,
            force_update: 0,
        },
        update: None,
        rollback: None,
        endpoint: Default::default(),
    }
}

#[test]
fn tuning_is_carried_over_to_another_spec() {
    let office = "t.routers.a.rule=x t.routers.a.middlewares=o t.middlewares.o.ipAllowList.sourceRange=::1";
    let gzip = "t.routers.a.rule=x t.routers.a.middlewares=z t.middlewares.z.compress=true";
    for (before, after, is_whole, other, expected) in [
        ("1", "5", true, "2 d.autoscale=2..3", "3 d.autoscale=2..3"),
        ("4 d.retries=0", "4 d.autoscale=3..6", true, "d.retries=0", "3 d.autoscale=3..6"),
        ("", "d.retries=0 d.route=a", false, "2", "2 d.retries=0"),
        ("d.route=a", "d.route=a d.route.use=o", true, "", ""),
        (
            "d.route=a",
            "d.route=a d.route.use=o",
            true,
            "d.route=b d.route.use=s",
            "d.route=b d.route.use=s,o",
        ),
        (
            "d.route=a",
            "d.route=a d.route.allow=::1",
            true,
            "d.routes.x=a",
            "d.routes.x=a d.routes.x.allow=::1",
        ),
        ("d.route=a d.route.use=o,s", "d.route=a d.route.use=o", false, "d.route=a", "d.route=a"),
        ("d.route=a d.route.use=o", "d.route=a", false, "d.route=a d.route.use=o", "d.route=a d.route.use=o"),
        ("t.routers.a.rule=x", office, true, "t.routers.a.rule=x", office),
        ("t.routers.a.rule=x", gzip, false, "t.routers.a.rule=x", "t.routers.a.rule=x"),
    ] {
        let (from, to) = (spec(before), spec(after));

        assert_eq!(Tuning::is_whole_change(&from, &to), is_whole, "{after}");
        assert_eq!(Tuning::between(&from, &to).apply(&spec(other)), spec(expected), "{after}");
    }
}
