//! The body of an OTLP request (`ExportTraceServiceRequest`) in JSON. Pure.

use ingress::Span;
use serde_json::{Value, json};

/// The span kind of a server.
const KIND_SERVER: u32 = 2;
const STATUS_ERROR: u32 = 2;

/// Returns the request for the spans of a host.
pub(crate) fn request(hostname: &str, spans: &[Span]) -> Value {
    let resource = json!({ "attributes": [
        text("service.name", "drover-ingress"),
        text("service.version", env!("CARGO_PKG_VERSION")),
        text("host.name", hostname),
    ] });
    let spans: Vec<Value> = spans.iter().map(span).collect();
    let scope_spans = json!([{ "scope": { "name": "drover" }, "spans": spans }]);
    json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": scope_spans }] })
}

fn span(span: &Span) -> Value {
    let Span {
        trace_id,
        span_id,
        parent_id,
        started_ns,
        ended_ns,
        method,
        scheme,
        host,
        path,
        status,
        port,
        service,
        task,
    } = span;
    let is_error = *status >= 500;
    json!({
        "traceId": trace_id,
        "spanId": span_id,
        "parentSpanId": parent_id,
        "name": format!("{method} {service}"),
        "kind": KIND_SERVER,
        // Numbers of 64 bits are strings in JSON.
        "startTimeUnixNano": started_ns.to_string(),
        "endTimeUnixNano": ended_ns.to_string(),
        "attributes": [
            text("http.request.method", method),
            text("url.path", path),
            number("http.response.status_code", *status),
            number("server.port", *port),
            text("url.scheme", scheme),
            text("server.address", host),
            text("drover.service.name", service),
            text("drover.task.id", task),
        ],
        "status": if is_error { json!({ "code": STATUS_ERROR }) } else { json!({}) },
    })
}

fn text(key: &str, value: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}

fn number(key: &str, value: u16) -> Value {
    json!({ "key": key, "value": { "intValue": value.to_string() } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_ids_times_and_attributes() {
        let span = Span {
            trace_id: "0af7651916cd43dd8448eb211c80319c".into(),
            span_id: "b7ad6b7169203331".into(),
            parent_id: String::new(),
            started_ns: 1_700_000_000_000_000_001,
            ended_ns: 1_700_000_000_000_000_002,
            method: "GET".into(),
            scheme: "https".into(),
            host: "shop.test".into(),
            path: "/a".into(),
            status: 503,
            port: 80,
            service: "web".into(),
            task: "t1".into(),
        };

        let request = request("m1", &[span]);

        let span = &request["resourceSpans"][0]["scopeSpans"][0]["spans"][0];
        assert_eq!(span["startTimeUnixNano"], "1700000000000000001");
        assert_eq!((&span["name"], &span["status"]["code"]), (&json!("GET web"), &json!(2)));
        let status = json!({ "key": "http.response.status_code", "value": { "intValue": "503" } });
        assert_eq!(span["attributes"][2], status);
        assert_eq!(span["attributes"][4], text("url.scheme", "https"));
        assert_eq!(span["attributes"][5], text("server.address", "shop.test"));
    }
}
