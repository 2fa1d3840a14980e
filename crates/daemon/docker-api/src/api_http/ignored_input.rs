//! Warnings about input that has no effect: fields of bodies, `drover.*` labels and query parameters.
//!
//! Each becomes a `Warning` header. Those about the body are also added to the warnings in the body of the response, if
//! it has any, since clients print these.
//!
//! `engine_json::ignored_fields` finds the fields. Query parameters are ignored if the handler has not read them.
//! dockerode sends each option both as a parameter and as a field, and one of the two is enough.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::backend::{ApiError, Status};
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine_json::ApiVersion;
use engine_json::ignored_fields::{
    Handling, IgnoredField, RequestBody, WARNINGS_MAX, WarningsField, shorten,
};
use http::header;
use http_body_util::BodyExt;
use serde_json::Value;

use crate::api_http::request::Query;
use crate::api_http::respond;

/// The values with which clients send query parameters that the user has not set.
const UNSET_VALUES: [&str; 7] = ["", "0", "false", "False", "null", "[]", "{}"];

/// The input of one request that has had no effect so far.
#[derive(Debug, Clone, Default)]
pub struct IgnoredInput(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    unread_parameters: BTreeSet<String>,
    read_parameters: BTreeSet<String>,
    /// The names at the top level of the body that are also unread parameters.
    repeated_names: BTreeSet<String>,
    fields: Vec<IgnoredField>,
    label_warnings: Vec<String>,
    warnings_field: Option<WarningsField>,
}

impl IgnoredInput {
    /// Records that a query parameter is used.
    pub fn mark_read(&self, parameter: &str) {
        let mut state = self.lock();
        let read = state.unread_parameters.take(parameter);
        state.read_parameters.extend(read);
    }

    /// Records the ignored fields of a body, which was decoded from `sent`. Fails for fields that are refused.
    pub fn check_body<T: RequestBody>(
        &self,
        body: &T,
        sent: &[u8],
        version: ApiVersion,
    ) -> Result<(), ApiError> {
        let sent: Value = serde_json::from_slice(sent).unwrap_or_default();
        let fields = engine_json::ignored_fields::find(body, &sent, version);
        if let Some(IgnoredField { path, reason, .. }) =
            fields.iter().find(|it| it.handling == Handling::Refuse)
        {
            return Err(ApiError::new(Status::NotImplemented, format!("{path} is not supported: {reason}")));
        }
        let mut state = self.lock();
        state.repeated_names = state
            .unread_parameters
            .iter()
            .filter(|name| sent.get(name.as_str()).is_some())
            .cloned()
            .collect();
        state.fields = fields;
        state.label_warnings = body.label_warnings();
        state.label_warnings.truncate(WARNINGS_MAX);
        state.warnings_field = T::WARNINGS_FIELD;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Handles a request, and adds the warnings to a successful response.
pub async fn report(mut request: Request, handle: impl AsyncFnOnce(Request) -> Response) -> Response {
    let input = IgnoredInput::default();
    if request.uri().query().is_some() {
        let query = Query::from_uri(request.uri()).unwrap_or_default();
        let set_parameters = query.names().filter(|name| !UNSET_VALUES.contains(&query.text(name)));
        input.lock().unread_parameters = set_parameters.map(str::to_owned).collect();
    }
    request.extensions_mut().insert(input.clone());
    let (method, uri) = (request.method().clone(), request.uri().clone());

    let mut response = handle(request).await;

    if response.status().is_client_error() || response.status().is_server_error() {
        return response;
    }
    let State {
        unread_parameters,
        read_parameters,
        repeated_names,
        mut fields,
        label_warnings,
        warnings_field,
    } = std::mem::take(&mut *input.lock());
    fields.retain(|field| !read_parameters.contains(&field.path));
    for name in unread_parameters.difference(&repeated_names).take(WARNINGS_MAX) {
        let reason = engine_json::ignored_fields::parameter_reason(uri.path(), name);
        respond::add_warning(&mut response, &format!("the parameter {} is ignored: {reason}", shorten(name)));
    }
    label_warnings.iter().for_each(|warning| respond::add_warning(&mut response, warning));
    let mut for_user = label_warnings;
    for IgnoredField { path, handling, reason } in fields {
        let warning = format!("{path} is ignored: {reason}");
        respond::add_warning(&mut response, &warning);
        if handling == Handling::Warn {
            tracing::info!(%method, path = uri.path(), "{warning}");
            for_user.push(warning);
        }
    }
    match warnings_field {
        Some(field) if !for_user.is_empty() => add_to_body(response, field, for_user).await,
        Some(_) | None => response,
    }
}

async fn add_to_body(response: Response, field: WarningsField, warnings: Vec<String>) -> Response {
    let (mut parts, body) = response.into_parts();
    let bytes = match body.collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => return ApiError::internal(format!("read the response: {error}")).into_response(),
    };
    let Ok(Value::Object(mut object)) = serde_json::from_slice(&bytes) else {
        return Response::from_parts(parts, Body::from(bytes));
    };
    match field {
        WarningsField::List => {
            let existing = object.get("Warnings").and_then(Value::as_array).cloned().unwrap_or_default();
            let all = existing.into_iter().chain(warnings.into_iter().map(Value::from));
            object.insert("Warnings".to_owned(), all.collect());
        }
        WarningsField::Text => {
            let existing = object.get("Warning").and_then(Value::as_str).filter(|text| !text.is_empty());
            let all: Vec<_> = existing.map(str::to_owned).into_iter().chain(warnings).collect();
            object.insert("Warning".to_owned(), all.join("\n").into());
        }
    }
    parts.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(parts, Body::from(format!("{}\n", Value::Object(object))))
}
