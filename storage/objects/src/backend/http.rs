//! The HTTP client of a store and of the issuer of its credentials: HTTP/1.1 with pooled connections. It
//! verifies certificates as every other client of a node does.

use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::{Method, Response};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use md5::{Digest, Md5};
use metadata::config::Props;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tls::proxy::{Proxies, Rules};

use super::connector::Connector;
use super::response::{Document, RequestError, check_headers};
use crate::slices::slices;

/// S3 closes a connection after 20 idle seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit of an error response, and of a response with credentials.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// The buffer size of each connection. It does not count towards the cache's capacity.
const SOCKET_BUFFER_BYTES: usize = 128 << 10;

#[derive(Clone)]
pub struct Http {
    client: Client<HttpsConnector<Connector>, HttpRequestBody>,
    connector: Connector,
    tls: Arc<ClientConfig>,
    /// Whether uploads get `Content-MD5`, which `object_store` cannot send. The header is added after
    /// signing; S3 requires a signature only of `Host` and `x-amz-*`.
    sends_md5: bool,
}

impl Http {
    /// `rules` choose the proxy from the JVM options and variables in `environment`.
    pub fn new(rules: Rules, environment: &Props, checks_certificates: bool) -> Result<Self, String> {
        // As in a JVM, the trust store is read once. If that fails, each handshake fails with the reason.
        static TLS: LazyLock<Result<Arc<ClientConfig>, String>> =
            LazyLock::new(|| Ok(tls::Context::load(&tls::Settings::of_client(&|_| None)?)?.client_config()));
        let mut tls = TLS.clone()?;
        if !checks_certificates {
            let schemes = tls.crypto_provider().signature_verification_algorithms.supported_schemes();
            Arc::make_mut(&mut tls).dangerous().set_certificate_verifier(Arc::new(AnyCertificate(schemes)));
        }
        let proxies = Arc::new(Proxies::new(environment.clone()));
        Ok(Self::with_connector(Connector { proxies, rules }, tls))
    }

    pub fn without_proxy(&self) -> Self {
        Self::with_connector(
            Connector { rules: Rules::Direct, ..self.connector.clone() },
            Arc::clone(&self.tls),
        )
    }

    pub fn with_md5(self, sends_md5: bool) -> Self {
        Self { sends_md5, ..self }
    }

    /// The host and port of `url` for an error message, with its proxy.
    pub fn peer(&self, url: &str) -> String {
        self.connector.peer(url)
    }

    /// Returns the body of a short, successful response.
    pub async fn fetch_text(&self, request: HttpRequest) -> Result<String, RequestError> {
        let body = collect(self.send(request).await?.into_body(), TEXT_BYTES_MAX).await?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    fn with_connector(connector: Connector, tls: Arc<ClientConfig>) -> Self {
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .http1_max_buf_size(SOCKET_BUFFER_BYTES)
            .build(HttpsConnector::from((connector.clone(), Arc::clone(&tls))));
        Self { client, connector, tls, sends_md5: false }
    }

    /// A status other than 2xx is an error.
    async fn send(&self, mut request: HttpRequest) -> Result<Response<Incoming>, RequestError> {
        let headers = self.connector.headers(request.uri());
        request.headers_mut().extend(headers);
        let response = self.client.request(request).await.map_err(|error| {
            // The connector names its own steps.
            RequestError::during(
                if error.is_connect() { "TLS handshake" } else { "sending the request" },
                &error,
            )
        })?;
        if response.status().is_success() {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = collect(body, TEXT_BYTES_MAX).await.unwrap_or_default();
        Err(RequestError::rejected(head.status, &head.headers, &body))
    }

    async fn send_to_store(&self, request: HttpRequest) -> Result<HttpResponse, RequestError> {
        let document = Document::of_request(request.method(), request.uri());
        let (head, body) = self.send(request).await?.into_parts();
        check_headers(&head.headers)?;
        let body = match document {
            Some(document) => document.check(head.status, collect(body, document.len_max()).await?)?.into(),
            None => HttpResponseBody::new(body.map_err(|it| HttpError::new(HttpErrorKind::Interrupted, it))),
        };
        Ok(HttpResponse::from_parts(head, body))
    }
}

impl HttpConnector for Http {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Http {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if self.sends_md5 && request.method() == Method::PUT {
            let digest = content_md5(request.body().clone()).await?;
            request.headers_mut().insert("content-md5", digest);
        }
        self.send_to_store(request).await.map_err(|error| HttpError::new(HttpErrorKind::Request, error))
    }
}

impl fmt::Debug for Http {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Http")
    }
}

async fn collect(body: Incoming, len_max: usize) -> Result<Bytes, RequestError> {
    let collected = Limited::new(body, len_max).collect().await;
    collected
        .map(|body| body.to_bytes())
        .map_err(|error| RequestError::during("reading the response", &*error))
}

async fn content_md5(mut body: HttpRequestBody) -> Result<HeaderValue, HttpError> {
    let mut digest = Md5::new();
    while let Some(frame) = body.frame().await {
        let piece = frame?.into_data().unwrap_or_default();
        slices(piece.len()).for_each(|range| digest.update(&piece[range]));
        std::thread::yield_now();
    }
    Ok(HeaderValue::try_from(STANDARD.encode(digest.finalize())).expect("base64 is valid in a header"))
}

/// For `aws.certificate.check.enabled=false`. The signature of an unchecked certificate would prove nothing.
#[derive(Debug)]
struct AnyCertificate(Vec<SignatureScheme>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.clone()
    }
}
