//! Forwarding a port, a blue-green deployment, and a server that joins in a spike.

use super::runbook::Runbook;
use super::{join_token, node_id};
use crate::support::{Lab, eventually};

#[test]
fn recipes_work_as_printed() {
    let lab = Lab::start("recipes", 1, 2);
    let spare = node_id(&lab, "w2");
    lab.drover("w2", "swarm leave").success();
    eventually("the spare server is no node", || {
        lab.drover("m1", &format!("node rm --force {spare}")).into_result()
    });
    let mut page = Runbook::open(&lab, "deploy/recipes");
    page.set("TOKEN", join_token(&lab, "worker"));
    page.set("MANAGER", lab.address("m1"));

    page.follow("Reach a service without a published port");
    page.follow("Blue-green deployment");
    page.follow("A server that joins by itself in a spike");
}
