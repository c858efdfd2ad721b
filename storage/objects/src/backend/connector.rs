//! Opens the TCP connection of a request: to its host, or to the proxy that `tls::proxy` chooses. An `https`
//! request gets a tunnel through the proxy, and an `http` request is sent to the proxy itself.

use std::error::Error;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Uri;
use hyper::header::{HeaderMap, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use tls::proxy::{self, Proxies, Proxy, Rules};
use tokio::net::TcpStream;
use tower_service::Service;

use super::response::RequestError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Connector {
    pub proxies: Arc<Proxies>,
    pub rules: Rules,
}

pub struct Stream {
    socket: TokioIo<TcpStream>,
    /// Whether the peer is a proxy that forwards requests, and so needs their whole URL.
    is_proxied: bool,
}

impl Connector {
    /// The host and port of `url` for an error message, with its proxy.
    pub fn peer(&self, url: &str) -> String {
        let Ok(uri) = url.parse::<Uri>() else { return "an invalid URL".to_owned() };
        let port = uri.port_u16().unwrap_or(if has_tls(&uri) { 443 } else { 80 });
        let through = self.proxy(&uri).map(|proxy| format!(" through the proxy {proxy}"));
        format!("{}:{port}{}", uri.host().unwrap_or_default(), through.unwrap_or_default())
    }

    /// The headers that a request needs besides its own. Inside a tunnel it must not have the proxy's
    /// password, which the server would see.
    pub fn headers(&self, uri: &Uri) -> HeaderMap {
        headers(if has_tls(uri) { None } else { self.proxy(uri) }.as_ref())
    }

    fn proxy(&self, uri: &Uri) -> Option<Proxy> {
        self.proxies.for_url(self.rules, &format!("{}://{}", uri.scheme_str()?, uri.authority()?))
    }

    async fn connect(self, uri: Uri) -> Result<Stream, RequestError> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let Some(proxy) = self.proxy(&uri) else {
            let socket = tcp.call(uri).await.map_err(|error| RequestError::during("connecting", &error))?;
            return Ok(Stream { socket, is_proxied: false });
        };
        let failed = |error: &(dyn Error + 'static)| RequestError::during("connecting to the proxy", error);
        let address = format!("http://{proxy}").parse::<Uri>().map_err(|error| failed(&error))?;
        if has_tls(&uri) {
            let mut tunnel = Tunnel::new(address, tcp).with_headers(headers(Some(&proxy)));
            Ok(Stream { socket: tunnel.call(uri).await.map_err(|error| failed(&error))?, is_proxied: false })
        } else {
            Ok(Stream { socket: tcp.call(address).await.map_err(|error| failed(&error))?, is_proxied: true })
        }
    }
}

fn has_tls(uri: &Uri) -> bool {
    uri.scheme_str() == Some("https")
}

fn headers(proxy: Option<&Proxy>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static(proxy::USER_AGENT));
    if let Some(value) = proxy.and_then(Proxy::authorization) {
        headers.insert(PROXY_AUTHORIZATION, value.parse().expect("base64 is valid in a header"));
    }
    headers
}

impl Service<Uri> for Connector {
    type Response = Stream;
    type Error = RequestError;
    type Future = Pin<Box<dyn Future<Output = Result<Stream, RequestError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), RequestError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        self.socket.connected().proxy(self.is_proxied)
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
