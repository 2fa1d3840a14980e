//! Cross-origin resource sharing.

use route::{Budget, BudgetExceeded, Cors};

use crate::{FieldList, Fields, Reply, Request};

/// Returns the fields for the response to a request, or the reply to a preflight request.
pub(super) fn check<F: Fields>(
    cors: &Cors,
    request: &Request<'_, F>,
    budget: &mut Budget,
) -> Result<FieldList, Reply> {
    let text = |name| request.fields.first(name).and_then(|it| str::from_utf8(it).ok()).unwrap_or_default();
    let origin = text("origin");
    let mut fields = FieldList::default();
    let mut add = |name, value: &str| {
        if !value.is_empty() {
            fields.append(name, value.as_bytes());
        }
    };
    add("Access-Control-Allow-Origin", allowed_origin(cors, origin, budget)?.unwrap_or_default());
    add("Access-Control-Allow-Credentials", if cors.allows_credentials { "true" } else { "" });
    if request.method != b"OPTIONS" || origin.is_empty() || text("access-control-request-method").is_empty() {
        add("Access-Control-Expose-Headers", &cors.exposed_headers.join(","));
        return Ok(fields);
    }
    add("Access-Control-Allow-Methods", &cors.methods.join(","));
    add("Access-Control-Allow-Headers", &cors.headers.join(","));
    add("Access-Control-Max-Age", &cors.max_age_seconds.map(|it| it.to_string()).unwrap_or_default());
    Err(Reply { status: 200, fields, body: Vec::new() })
}

fn allowed_origin<'o>(
    cors: &'o Cors,
    origin: &'o str,
    budget: &mut Budget,
) -> Result<Option<&'o str>, BudgetExceeded> {
    if let Some(listed) = cors.origins.iter().find(|listed| *listed == "*" || *listed == origin) {
        return Ok(Some(listed));
    }
    for pattern in &cors.origin_patterns {
        if pattern.is_match_within(origin, budget)? {
            return Ok(Some(origin));
        }
    }
    Ok(None)
}

pub(super) fn change_response(cors: &Cors, prepared: &FieldList, fields: &mut impl Fields) {
    prepared.iter().for_each(|(name, value)| fields.set(name, value));
    if cors.adds_vary && !fields.elements("vary", b',').any(|name| name.eq_ignore_ascii_case(b"origin")) {
        let names = fields.values("vary").chain([&b"Origin"[..]]).collect::<Vec<_>>().join(&b',');
        fields.set("Vary", &names);
    }
}
