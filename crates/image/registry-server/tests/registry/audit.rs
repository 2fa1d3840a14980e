//! Records of pushes and deletions.

use std::sync::{Arc, Mutex};

use registry_server::{Action, Audit, Operation, Outcome};

use crate::support::TestRegistry;

#[derive(Clone, Default)]
struct Records(Arc<Mutex<Vec<(Operation, Outcome)>>>);

impl Audit for Records {
    fn record(&self, operation: Operation) -> Box<dyn FnOnce(Outcome) + Send> {
        let records = self.0.clone();
        Box::new(move |outcome| records.lock().unwrap().push((operation, outcome)))
    }
}

#[tokio::test]
async fn pushes_and_deletions_have_records_of_bounded_size() {
    let records = Records::default();
    let registry = TestRegistry::start_with(|registry| registry.with_audit(Arc::new(records.clone()))).await;

    let digest = registry.push_image("shop", "1", b"layer").await;
    registry.get("/v2/shop/manifests/1").await;
    registry.send("DELETE", "/v2/shop/manifests/1", &[("origin", "http://web.test")], "").await;
    registry.send("DELETE", &format!("/v2/shop/manifests/{digest}"), &[], "").await;
    registry.send("DELETE", &format!("/v2/shop/manifests/{}", "x".repeat(20_000)), &[], "").await;

    let records = records.0.lock().unwrap().clone();
    let summary = |(operation, outcome): &(Operation, Outcome)| {
        (operation.action, operation.object.clone(), outcome.status)
    };
    let expected = [
        (Action::Push, "shop:1".to_owned(), 201),
        (Action::Delete, "shop:1".to_owned(), 403),
        (Action::Delete, format!("shop@{digest}"), 202),
        (Action::Delete, format!("shop:{}", "x".repeat(507)), 404),
    ];
    assert_eq!(records.iter().map(summary).collect::<Vec<_>>(), expected);
    assert_eq!(records[3].1.error.len(), 512);
    assert!(records[0].0.client.unwrap().ip().is_loopback());
}
