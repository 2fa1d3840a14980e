//! The body that a backend sends over HTTP/1 or HTTP/2.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use h2::Reason;
use hyper::body::{Body, Frame};
use load_balancer::PoolMember;

use super::backend_connection::Download;
use crate::http::connection_pool::{self, Scope};

pub(super) enum BackendBody {
    /// With the pool that the connection returns to, unless it is there already.
    Http1(crate::http1_client::Download, Option<(Scope, Arc<PoolMember>)>),
    Http2(Download),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum BodyError {
    #[error(transparent)]
    Http1(crate::http1_client::Error),
    #[error(transparent)]
    Http2(h2::Error),
}

impl BackendBody {
    pub(super) fn http1(
        mut download: crate::http1_client::Download,
        scope: Scope,
        member: &Arc<PoolMember>,
    ) -> BackendBody {
        // A short body has arrived with its head.
        let Some(stream) = download.take_connection() else {
            return BackendBody::Http1(download, Some((scope, member.clone())));
        };
        connection_pool::put(scope, member, stream);
        BackendBody::Http1(download, None)
    }
}

impl BodyError {
    /// Returns `true` if the backend's connection has failed within the body. A failed upload causes other errors.
    pub(super) fn is_broken_connection(&self) -> bool {
        match self {
            BodyError::Http1(error) => *error != crate::http1_client::Error::RequestBody,
            BodyError::Http2(error) => error.is_io() || error.is_go_away(),
        }
    }

    /// Returns the code with which the client's stream is reset.
    pub(super) fn reason(&self) -> Reason {
        match self {
            BodyError::Http1(_) => Reason::INTERNAL_ERROR,
            BodyError::Http2(error) => error.reason().unwrap_or(Reason::INTERNAL_ERROR),
        }
    }
}

impl Body for BackendBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match self.get_mut() {
            BackendBody::Http1(download, pool) => {
                let polled = Pin::new(&mut *download).poll_frame(context);
                if let Some(((scope, member), stream)) = pool.as_ref().zip(download.take_connection()) {
                    connection_pool::put(*scope, member, stream);
                }
                polled.map_err(BodyError::Http1)
            }
            BackendBody::Http2(download) => Pin::new(download).poll_frame(context).map_err(BodyError::Http2),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            BackendBody::Http1(download, _) => download.is_end_stream(),
            BackendBody::Http2(download) => download.is_end_stream(),
        }
    }
}
