//! JSON arrays that are streamed, so that their length does not determine the memory of the daemon.
//!
//! Each chunk of the body has complete items: `[a,b`, then `,c,d`, and at last `]`.

use std::io;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http::StatusCode;
use serde::Serialize;
use serde_json::Value;

use crate::api_http::respond;

/// The size after which a chunk ends.
const CHUNK_BYTES: usize = 64 << 10;
const END: &[u8] = b"]\n";

/// The extension of responses with such a body.
#[derive(Debug, Clone, Copy)]
pub struct StreamedArray;

/// Responds with 200 and an array, whose items are produced as fast as the client reads them.
pub fn respond(items: impl Iterator<Item = impl Serialize + Send> + Send + 'static) -> Response {
    let mut items = items.peekable();
    if items.peek().is_none() {
        return respond::ok(&Value::Array(Vec::new()));
    }
    let mut separator = b'[';
    let chunks = std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        for item in items.by_ref() {
            chunk.push(std::mem::replace(&mut separator, b','));
            if let Err(error) = serde_json::to_writer(&mut chunk, &item) {
                return Some(Err(io::Error::from(error)));
            }
            if chunk.len() >= CHUNK_BYTES {
                break;
            }
        }
        (!chunk.is_empty()).then(|| Ok(Bytes::from(chunk)))
    });
    let body = Body::from_stream(stream::iter(chunks.chain([Ok(Bytes::from_static(END))])));
    let mut response = respond::typed(StatusCode::OK, "application/json", body);
    response.extensions_mut().insert(StreamedArray);
    response
}

/// Changes each item in the body of a response with [`StreamedArray`].
pub fn map(body: Body, change: impl Fn(&mut Value) + Send + 'static) -> Body {
    let map_chunk = move |chunk: Result<Bytes, axum::Error>| -> io::Result<Bytes> {
        let chunk = chunk.map_err(io::Error::other)?;
        let Some((separator, items)) = chunk.split_first().filter(|_| chunk != END) else { return Ok(chunk) };
        let mut items: Vec<Value> = serde_json::from_slice(&[b"[", items, b"]"].concat())?;
        items.iter_mut().for_each(&change);
        let mut changed = serde_json::to_vec(&items)?;
        changed[0] = *separator;
        changed.pop();
        Ok(changed.into())
    };
    Body::from_stream(body.into_data_stream().map(map_chunk))
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn items_are_produced_as_they_are_read() {
        let mut endless = respond(0u64..).into_body();

        let first = endless.frame().await.unwrap().unwrap().into_data().unwrap();

        assert!(first.starts_with(b"[0,1,") && first.len() < 2 * CHUNK_BYTES);
    }

    #[tokio::test]
    async fn every_item_is_changed() {
        for count in [1u64, 2, 50_000] {
            let body = map(respond(0..count).into_body(), |item| *item = (item.as_u64().unwrap() + 1).into());

            let items: Vec<u64> = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap();

            assert!(items.into_iter().eq(1..=count), "{count}");
        }
    }
}
