//! Accepts the connections of an HTTP listener, bounds their number and lifetime, and reads their requests.

use crate::admin::server::HttpResponse;
use crate::admin::socket::Socket;
use console::Peer;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use shards::ListenerTls;
use std::cell::Cell;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

pub const CONNECTIONS_MAX: usize = 64;
/// Covers a connection's single request and its response.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a connection may stay without a request while another waits for its slot.
const IDLE_TIMEOUT: Duration = Duration::from_millis(250);
/// The backoff after a failed accept.
pub const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Marks the request of a client with a verified certificate.
#[derive(Clone)]
pub struct Certified;

/// Passes each request to `route`, until the process ends.
pub async fn accept(
    listener: TcpListener,
    tls: Option<Arc<ListenerTls>>,
    route: impl AsyncFn(Request<Incoming>, Peer) -> HttpResponse + 'static,
) {
    let route = Rc::new(route);
    let capacity = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut silent: Vec<(JoinHandle<()>, Rc<Cell<bool>>)> = Vec::new();
    loop {
        let Ok((socket, client)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        // Idle connections are closed in favour of a new one, which may be a liveness probe.
        let permit = tokio::time::timeout(IDLE_TIMEOUT, capacity.clone().acquire_owned()).await;
        silent.retain(|(task, has_request)| !task.is_finished() && !has_request.get());
        let permit = match permit {
            Ok(permit) => permit,
            Err(_) => {
                silent.drain(..).for_each(|(task, _)| task.abort());
                capacity.clone().acquire_owned().await
            }
        };
        let has_request = Rc::new(Cell::new(false));
        let route = route.clone();
        let tls = tls.clone();
        let calls = has_request.clone();
        let task = tokio::task::spawn_local(async move {
            let served = serve(socket, client, tls.as_deref(), &*route, &calls);
            let _ = tokio::time::timeout(REQUEST_TIMEOUT, served).await;
            drop(permit);
        });
        silent.push((task, has_request));
    }
}

async fn serve(
    stream: TcpStream,
    client: SocketAddr,
    tls: Option<&ListenerTls>,
    route: &impl AsyncFn(Request<Incoming>, Peer) -> HttpResponse,
    has_request: &Cell<bool>,
) {
    let Ok(socket) = Socket::accept(stream, tls).await else { return };
    let peer = Peer { address: client, has_tls: socket.has_tls() };
    let has_certificate = socket.has_certificate;
    let service = service_fn(|mut request: Request<Incoming>| async move {
        has_request.set(true);
        if has_certificate {
            request.extensions_mut().insert(Certified);
        }
        Ok::<_, Infallible>(route(request, peer).await)
    });
    let mut http = http1::Builder::new();
    // One request per connection, so that earlier requests do not use up a later one's timeout.
    http.timer(TokioTimer::new()).keep_alive(false);
    // Errors are ignored, since a client may disconnect in the middle of a response.
    let _ = http.serve_connection(TokioIo::new(socket), service).await;
}
