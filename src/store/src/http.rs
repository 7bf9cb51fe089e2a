//! Sends the requests of `object_store` by the node's HTTP client.
//!
//! Invariant: an answer is at most [`ANSWER_BYTES_MAX`] longer than the range that was asked for.

use async_trait::async_trait;
use http_body_util::{BodyExt, Limited};
use hyper::header::RANGE;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use ottla_security::http::{Body, Client, Failure, Request};
use std::sync::Arc;

pub(crate) const ANSWER_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Debug)]
pub(crate) struct Connector(pub Arc<Client>);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let limit = ANSWER_BYTES_MAX.saturating_add(range_bytes(&request).unwrap_or(0));
        let request = Request::try_from(request.map(Body::wrap))
            .map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, Failure::from(error)))?;
        // Every request of a store may be repeated: an object is only ever written with the same bytes.
        let response = self.0.send(request).await.map_err(|error| HttpError::new(HttpErrorKind::Request, error))?;
        let interrupted = |error| HttpError::new_boxed(HttpErrorKind::Interrupted, error);
        let response = hyper::Response::<Body>::from(response);
        Ok(response
            .map(|body| HttpResponseBody::new(Limited::new(body.map_err(Failure::from), limit).map_err(interrupted))))
    }
}

fn range_bytes(request: &HttpRequest) -> Option<usize> {
    let (first, last) = request.headers().get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
    last.parse::<usize>().ok()?.checked_sub(first.parse().ok()?)
}
