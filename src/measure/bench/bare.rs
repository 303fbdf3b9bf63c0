//! Runs the bare servers that nacre is compared with. They only use the library `hyper` and answer with constants, so
//! they show how little any server that is based on this library can cost on this machine.

use std::convert::Infallible;
use std::future::ready;
use std::io::{self, Write as _};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{TcpListener, TcpStream};

use super::configurations::bare_catalog;
use super::server::STARTED;
use crate::error::{Error, Result};
use crate::grpc::payload::Payload;
use crate::measure::bench::flags::LightnessFlags;

/// Runs a bare server. It answers with the file that the flags name. Without a file it answers `ok`, and a request for
/// a configuration with the text of [`bare_catalog`].
///
/// # Errors
/// [`Error::Setup`] when the server can't open a port. Otherwise this function never returns.
pub(super) fn run(flags: &LightnessFlags) -> Result<Infallible> {
    let serve = async {
        let mut answer = flags.bare_answer.as_ref().map_or(Ok(b"ok".to_vec()), std::fs::read)?;
        if flags.bare_grpc {
            answer = grpc_message(&answer);
        }
        // Static bytes have no reference count, which the threads would have to share.
        let answer = Bytes::from_static(answer.leak());
        let text = Bytes::from_static(bare_catalog().text(0, 1).leak().as_bytes());
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        writeln!(io::stdout(), "{STARTED} on {}", listener.local_addr()?)?;
        loop {
            let (stream, _) = listener.accept().await?;
            stream.set_nodelay(true)?;
            // The results are ignored, because the load generator at the other end reports broken connections.
            if flags.bare_grpc {
                tokio::spawn(serve_grpc(stream, answer.clone()));
            } else {
                tokio::spawn(serve_http(stream, answer.clone(), text.clone()));
            }
        }
    };
    let result: io::Result<Infallible> = tokio::runtime::Runtime::new().and_then(|runtime| runtime.block_on(serve));
    result.map_err(|error| Error::Setup(format!("the bare server has failed: {error}")))
}

async fn serve_http(stream: TcpStream, answer: Bytes, text: Bytes) -> hyper::Result<()> {
    let respond = |request: Request<_>| {
        let body = if request.uri().path().ends_with("/configs") { text.clone() } else { answer.clone() };
        ready(Ok::<_, Infallible>(Response::new(Full::new(body))))
    };
    http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(respond)).await
}

/// Answers each call when its request has ended. So the stream that every client opens stays silent.
async fn serve_grpc(stream: TcpStream, message: Bytes) -> hyper::Result<()> {
    let respond = move |mut request: Request<Incoming>| {
        let message = message.clone();
        async move {
            while request.body_mut().frame().await.transpose()?.is_some() {}
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from_static("0"));
            let mut response = Response::new(Full::new(message).with_trailers(ready(Some(Ok(trailers)))));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
            Ok::<_, hyper::Error>(response)
        }
    };
    http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service_fn(respond)).await
}

/// Returns the answer to a query with this content, in the form of an uncompressed gRPC message.
fn grpc_message(json: &[u8]) -> Vec<u8> {
    let envelope = Payload::new("QueryServiceResponse", Vec::new()).envelope(json.len());
    let length = (envelope.len() + json.len()) as u32;
    [&[0][..], &length.to_be_bytes(), &envelope, json].concat()
}
