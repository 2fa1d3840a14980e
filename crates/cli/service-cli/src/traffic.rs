//! The recent requests of services.

use std::collections::BTreeMap;

use client::{EngineClient, Route};
use engine_json::extension::{TrafficSummary, UsageReport};

/// Returns the traffic by the names of services. There is none if the daemon refuses the request.
pub async fn fetch(engine: &EngineClient) -> BTreeMap<String, TrafficSummary> {
    // The decoder of `get` accepts no numbers as keys.
    let body = engine.get_raw(Route::new("/drover/usage")).await.unwrap_or_default();
    serde_json::from_slice::<UsageReport>(&body).map(|report| report.traffic_summaries()).unwrap_or_default()
}
