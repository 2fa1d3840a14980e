use super::*;
use crate::Mode;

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
fn change_applies_to_another_spec() {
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

        assert_eq!(TuningChange::is_whole_change(&from, &to), is_whole, "{after}");
        assert_eq!(TuningChange::between(&from, &to).apply(&spec(other)), spec(expected), "{after}");
    }
}

#[test]
fn earlier_spec_gets_the_tuning_that_is_valid_for_it() {
    let valid = |words: &str| {
        let mut spec = spec(words);
        spec.task.container.image = "web".into();
        spec
    };
    for (running, earlier, expected) in [
        (["2 d.retries=1", "2 d.retries=1", "2 d.retries=1"], "3", "3"),
        (["2", "5", "2"], "3", "2"),
        (["d.retries=1", "d.retries=0", ""], "d.retries=0", ""),
        (["", "d.retries=1", ""], "d.retries=0", "d.retries=0"),
        // The earlier version has no reservation from which autoscaling could derive a target.
        (["", "4 d.retries=0", "4 d.retries=0 d.autoscale=1..9"], "", "4 d.retries=0"),
    ] {
        let (specs, mut tuning) = (running.map(valid), Tuning::default());

        specs.windows(2).for_each(|pair| tuning.record(&pair[0], &pair[1]));

        assert_eq!(*tuning.apply(&specs[2], &valid(earlier).into()), valid(expected), "{running:?}");
    }
}
