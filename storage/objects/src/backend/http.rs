//! The HTTP client under `object_store`: HTTP/1.1 with pooled connections, trusting the system's roots.
//!
//! Invariant: only the status and the error code of an error response are passed on, because stores echo key
//! ids, session tokens and signatures in the rest.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_body_util::{BodyExt, Limited};
use hyper::Method;
use hyper::header::{HeaderMap, HeaderValue, USER_AGENT};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector as TcpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use md5::{Digest, Md5};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::slices::slices;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// S3 closes a connection after 20 idle seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
const ERROR_BODY_BYTES_MAX: usize = 64 << 10;
/// The buffer size of each connection. It does not count towards the cache's capacity.
const SOCKET_BUFFER_BYTES: usize = 128 << 10;

#[derive(Clone, Debug)]
pub struct Http {
    client: Client<HttpsConnector<TcpConnector>, HttpRequestBody>,
    /// Whether uploads get `Content-MD5`, which `object_store` cannot send. The header is added after
    /// signing; S3 requires a signature only of `Host` and `x-amz-*`.
    sends_md5: bool,
}

impl Http {
    pub fn new(checks_certificates: bool) -> Result<Self, String> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| error.to_string())?;
        let builder = if checks_certificates {
            let mut roots = RootCertStore::empty();
            // If the JVM trust store fails to load, no CA is trusted. The node logs a warning about that at
            // startup.
            roots.add_parsable_certificates(
                tls::jvm::Options::of_process().default_trusted().unwrap_or_default(),
            );
            builder.with_root_certificates(roots)
        } else {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate(algorithms)))
        };
        let mut tcp = TcpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let tls = HttpsConnectorBuilder::new().with_tls_config(builder.with_no_client_auth());
        let mut client = Client::builder(TokioExecutor::new());
        client
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .http1_max_buf_size(SOCKET_BUFFER_BYTES);
        Ok(Self {
            client: client.build(tls.https_or_http().enable_http1().wrap_connector(tcp)),
            sends_md5: false,
        })
    }

    pub fn with_md5(self, sends_md5: bool) -> Self {
        Self { sends_md5, ..self }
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
        let agent = HeaderValue::from_static(concat!("corelog/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(agent);
        if self.sends_md5 && request.method() == Method::PUT {
            let digest = content_md5(request.body().clone()).await?;
            request.headers_mut().insert("content-md5", digest);
        }
        let response = self
            .client
            .request(request)
            .await
            .map_err(|error| HttpError::new(HttpErrorKind::Request, error))?;
        let (head, body) = response.into_parts();
        let body = if head.status.is_success() {
            HttpResponseBody::new(body.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error)))
        } else {
            let text = Limited::new(body, ERROR_BODY_BYTES_MAX).collect().await.map(|body| body.to_bytes());
            let text = text.unwrap_or_default();
            error_code(&head.headers, &String::from_utf8_lossy(&text)).unwrap_or_default().to_owned().into()
        };
        Ok(HttpResponse::from_parts(head, body))
    }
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

/// Extracts the error code, which S3, Google and Azure all put into the XML element `Code`. Azure also sends
/// it in a header, which is present even in a response to HEAD.
fn error_code<'a>(headers: &'a HeaderMap, body: &'a str) -> Option<&'a str> {
    let code = match headers.get("x-ms-error-code") {
        Some(code) => code.to_str().ok()?,
        None => body.split_once("<Code>")?.1.split_once("</Code>")?.0,
    };
    (code.len() <= 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some(code)
}

/// For `aws.certificate.check.enabled=false`.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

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
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
