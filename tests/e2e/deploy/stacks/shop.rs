//! Updates of a stack whose compose file and secret change.

use std::fs;
use std::path::Path;

use crate::support::{Client, Lab, eventually, stack_dir};

/// Tests `stack plan`, which lists changes in advance, and that `stack deploy` keeps manual changes such as a scaled
/// service.
pub(super) fn changes(lab: &Lab, dir: &Path) {
    let drover = Client { lab, host: "m1", program: "drover" };
    for entry in fs::read_dir(stack_dir("shop")).unwrap() {
        let entry = entry.unwrap();
        fs::copy(entry.path(), dir.join(entry.file_name())).unwrap();
    }
    let with = |colour: &str, verb: &str| {
        let file = dir.join("compose.yaml");
        let args = format!("--resolve-image never -c {} shop", file.display());
        lab.workstation("m1", dir, &format!("SHOP_COLOUR={colour} drover stack {verb} {args}"))
    };

    with("red", "deploy --detach=false")
        .prints(&["Creating secret shop_db-password", "Stack shop converged"]);
    drover.wait_for_response(8081, "a red shop");
    eventually("the worker serves the prices", || {
        let page = lab.sh("w1", "curl -sS -m 10 http://127.0.0.1:8081/prices").into_result()?;
        if page.contains("shop_api") { Ok(()) } else { Err(page) }
    });
    drover.run("service scale --detach shop_web=3").success();
    with("red", "deploy -d").prints(&["Keeping service shop_db", "Keeping service shop_api"]);

    fs::write(dir.join("db-password.txt"), "another").unwrap();
    let plan = with("blue", "plan").prints(&[
        "create secret shop_db-password.2",
        "restarts shop_db.1",
        "COLOUR=blue",
    ]);
    let index =
        plan.lines().last().unwrap().split_whitespace().nth(1).unwrap().trim_end_matches(':').to_owned();
    with("blue", &format!("deploy -d --check-index {index}")).prints(&["Updating service shop_db"]);
    with("blue", &format!("deploy -d --check-index {index}"))
        .fails_with(&["has changed since it was planned"]);
    drover.wait_for_response(8081, "a blue shop");
    eventually("the database has its new secret", || {
        let id = lab.drover("m1", "ps -q --filter name=shop_db").into_result()?;
        let output = lab.drover("m1", &format!("exec {id} cat /run/secrets/db-password")).into_result()?;
        if output == "another" { Ok(()) } else { Err(output) }
    });

    fs::write(dir.join("compose.yaml"), "services: {web: {image: nginx, ports: ['8081:80']\n").unwrap();
    with("blue", "deploy").fails_with(&["compose.yaml:2:1:"]);
}
