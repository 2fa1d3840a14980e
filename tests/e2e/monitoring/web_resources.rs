//! The pages of routes, volumes, networks, secrets, configs, images and activity, for two roles.

use crate::support::{Browser, Lab, Service};

/// What every role sees.
const PAGES: &[(&str, &[&str])] = &[
    ("routes", &["http://shop.test", "ready", "shop-api"]),
    ("services/shop-api/exposure", &["Restrictions", "8080", "none"]),
    ("volumes", &["uploads", "m1", "shop-api.1"]),
    ("backups", &["uploads", "no target", "drover backup target set"]),
    ("networks?q=shop-api", &["backend", "10.77.0.0/24"]),
    ("networks/backend", &["Virtual IP", "shop-api"]),
    ("secrets?q=spare", &["spare", "no service"]),
    ("secrets/password", &["shop-api", "cannot be read back"]),
    ("configs", &["settings", "shop-api"]),
    ("configs/absent", &["There is no config"]),
    ("images", &["drover/whoami", "shop-api"]),
    ("images/stored", &["drover/whoami", "Size"]),
    ("activity?q=shop-api", &["created\troot", "revision 2\troot"]),
];

#[test]
fn pages_of_resources_show_their_services_and_respect_roles() {
    let lab = Lab::start("web-resources", 1, 0);
    let objects = "set -e; drover network create -d overlay --subnet 10.77.0.0/24 backend
        for name in password spare; do echo confidential | drover secret create $name -; done
        echo '<b>confidential</b>' | drover config create settings -";
    lab.sh("m1", objects).success();
    let flags = "--route http://shop.test --label drover.route.port=8080 --network backend --secret password \
                 --config settings --mount source=uploads,target=/data --env KEY=confidential drover/whoami";
    Service::create(&lab, "m1", "shop-api", flags).wait_until_running(1);
    lab.drover("m1", "service update -d --label-add tier=front shop-api").success();
    let browser = Browser::start();
    let show = |page: &str, expected: &[&str]| {
        browser.go(page);
        browser.wait_for("main", &format!("{page} has {expected:?}"), |text| {
            expected.iter().all(|it| text.contains(it))
        })
    };

    let (_ui, link) = lab.open_ui(&lab.host_dir("m1").join("drover-read.sock"));
    browser.open(&link);
    let withheld = ["configs/settings", "activity/audit"].map(|page| (page, &["Only administrators"][..]));
    for (page, expected) in PAGES.iter().chain(&withheld) {
        assert!(!show(page, expected).contains("confidential"), "{page}");
    }

    let (_ui, link) = lab.open_ui(&lab.socket("m1"));
    browser.open(&link);
    for (page, expected) in [
        ("configs/settings", "<b>confidential</b>"),
        ("networks/backend", "Virtual IP"),
        ("activity/audit", "service create shop-api"),
    ] {
        show(page, &[expected]);
        browser.audit(&page.replace('/', "-"));
    }

    browser.go("secrets");
    browser.click("Create a secret");
    browser.type_into("[name=name]", "token");
    browser.type_into("[name=content]", "confidential");
    browser.click("Create");
    show("secrets", &["token"]);

    let unsaved = "service create --detach --name unsaved --replicas 0 --mount type=bind,source=/srv,target=/srv \
                   --mount target=/cache --mount source=shared,target=/shared,volume-opt=type=nfs,volume-opt=device=:/shared \
                   drover/whoami";
    lab.drover("m1", unsaved).success();
    show("backups", &["unsaved: a host path", "unsaved: an anonymous volume", "such as NFS"]);
}
