//! A tiered topic on real object stores: MinIO with TLS behind a proxy, and Azurite. In each, broker 1 has a
//! workload identity and broker 2 static keys. Only the identity provider is a mock.
//!
//! Each test reruns itself in a network namespace that has only loopback, so the ports are fixed.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use client::{Connection, FetchOptions, ProduceOptions};
use it::cluster::{BOTH, BROKER, eventually, poll};
use it::folder::Folder;
use it::process::Process;
use it::tiered::{EARLIEST_LOCAL, Tiered};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::json;

const STORE_PORT: u16 = 9000;
const PROXY_PORT: u16 = 3128;
const PROVIDER_PORT: u16 = 8080;
const SECRET: &str = "very-secret-key";
/// Set in the namespace. The folder has the store's certificate, the token file and the servers' logs.
const FOLDER_VARIABLE: &str = "STORES_FOLDER";

#[test]
fn minio_with_tls_behind_a_proxy_keeps_a_tiered_topic() {
    let Some(folder) = in_own_network(|folder| {
        let client_hash = URL_SAFE_NO_PAD.encode(shell(folder, "printf kafka | openssl dgst -sha1 -binary"));
        let proxy = format!(
            "-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={PROXY_PORT} -Dhttp.proxyUser=kafka \
             -Dhttp.proxyPassword={SECRET}"
        );
        vec![
            ("KAFKA_OPTS", proxy),
            ("AWS_ENDPOINT_URL_STS", format!("https://127.0.0.1:{STORE_PORT}")),
            ("AWS_ROLE_ARN", format!("arn:minio:iam:eu-west-1::role/{client_hash}")),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", format!("{folder}/token")),
        ]
    }) else {
        return;
    };
    start_openid_provider(&folder);
    let mut minio = Command::new("minio");
    minio.args(["server", "--address", &format!("127.0.0.1:{STORE_PORT}"), "--certs-dir", ".", "data"]).envs(
        [
            ("MINIO_ROOT_USER", "kafka"),
            ("MINIO_ROOT_PASSWORD", SECRET),
            ("MINIO_SITE_REGION", "eu-west-1"),
            ("MINIO_UPDATE", "off"),
            ("MINIO_CALLHOME_ENABLE", "off"),
            ("MINIO_BROWSER", "off"),
            ("MINIO_IDENTITY_OPENID_CONFIG_URL", &format!("http://127.0.0.1:{PROVIDER_PORT}/discovery")),
            ("MINIO_IDENTITY_OPENID_CLIENT_ID", "kafka"),
            ("MINIO_IDENTITY_OPENID_ROLE_POLICY", "readwrite"),
        ],
    );
    let _minio = start_server(&folder, &mut minio, STORE_PORT);
    create_bucket(&folder, "bucket", &format!("--aws-sigv4 aws:amz:eu-west-1:s3 --user kafka:{SECRET}"));
    let config =
        format!("Listen 127.0.0.1\nPort {PROXY_PORT}\nConnectPort {STORE_PORT}\nBasicAuth kafka {SECRET}\n");
    std::fs::write(format!("{folder}/proxy.conf"), config).unwrap();
    let proxy = start_server(&folder, Command::new("tinyproxy").args(["-d", "-c", "proxy.conf"]), PROXY_PORT);

    let settings = [
        ("rsm.config.storage.s3.endpoint.url", &*format!("https://127.0.0.1:{STORE_PORT}")),
        ("rsm.config.storage.s3.bucket.name", "bucket"),
        ("rsm.config.storage.s3.region", "eu-west-1"),
    ];
    let keys = format!(
        "rsm.config.storage.aws.access.key.id=kafka\nrsm.config.storage.aws.secret.access.key={SECRET}"
    );
    let tiered = use_store("s3.S3Storage", &settings, &keys);

    // Neither STS nor the bucket is reached without the proxy.
    drop(proxy);
    for (broker, step) in [(1, "fetching credentials from STS at "), (2, "checked: ")] {
        let args = format!("--remote {}", tiered.cluster[broker].properties().display());
        let printed = tiered.cluster.tool("inspect", &args).unwrap_err();
        let expected =
            format!("{step}127.0.0.1:{STORE_PORT} through the proxy 127.0.0.1:{PROXY_PORT}: connecting");
        assert!(printed.contains(&expected) && !printed.contains(SECRET), "{printed}");
    }
}

#[test]
fn azurite_keeps_a_tiered_topic() {
    let Some(folder) = in_own_network(|folder| {
        vec![
            ("AZURE_AUTHORITY_HOST", format!("http://127.0.0.1:{PROVIDER_PORT}/")),
            ("AZURE_TENANT_ID", "tenant".into()),
            ("AZURE_CLIENT_ID", "kafka".into()),
            ("AZURE_FEDERATED_TOKEN_FILE", format!("{folder}/token")),
        ]
    }) else {
        return;
    };
    // Azurite checks a token's audience, issuer and times, but not its signature.
    let token = |lifetime_s: u64| {
        let from_s = now_s() - 60;
        let until_s = now_s() + lifetime_s;
        let aud = "https://storage.azure.com";
        let iss = "https://sts.windows.net/tenant/";
        unsigned_token(&json!({"aud": aud, "iss": iss, "iat": from_s, "nbf": from_s, "exp": until_s})) + ".AA"
    };
    std::fs::write(format!("{folder}/token"), "assertion\n").unwrap();
    // The lifetime is short, so that the broker renews its token during the test.
    start_provider(move |path| {
        assert_eq!(path, "/tenant/oauth2/v2.0/token");
        json!({"access_token": token(30), "expires_in": 4})
    });
    let key = STANDARD.encode(SECRET);
    let mut azurite = Command::new("azurite-blob");
    azurite
        .args(["--blobHost", "127.0.0.1", "--blobPort", &STORE_PORT.to_string(), "--inMemoryPersistence"])
        .args(["--disableTelemetry", "--oauth", "basic", "--cert", "public.crt", "--key", "private.key"])
        .env("AZURITE_ACCOUNTS", format!("kafka:{key}"));
    let _azurite = start_server(&folder, &mut azurite, STORE_PORT);
    let options = format!("--oauth2-bearer {} -H x-ms-version:2023-11-03", token(600));
    create_bucket(&folder, "kafka/bucket?restype=container", &options);

    let settings = [
        ("rsm.config.storage.azure.endpoint.url", &*format!("https://127.0.0.1:{STORE_PORT}/kafka")),
        ("rsm.config.storage.azure.account.name", "kafka"),
        ("rsm.config.storage.azure.container.name", "bucket"),
    ];
    use_store("azure.AzureBlobStorage", &settings, &format!("rsm.config.storage.azure.account.key={key}"));
}

/// Has both brokers copy, read, expire and delete segments. `keys` are further settings of broker 2.
fn use_store(backend: &str, settings: &[(&str, &str)], keys: &str) -> Tiered {
    let backend = format!("io.aiven.kafka.tieredstorage.storage.{backend}");
    let common = [
        ("remote.log.storage.manager.class.name", "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
        ("rsm.config.chunk.size", "65536"),
        ("rsm.config.key.prefix", "cluster one/"),
        ("rsm.config.storage.backend.class", &backend),
    ];
    let mut tiered = Tiered::format("stores", &[BOTH, BROKER], &[&common, settings].concat());
    crate::set(&tiered.cluster[2], &[keys]);
    tiered.cluster.start([1, 2]);
    tiered.check_bucket();
    check_multipart_uploads(&tiered);
    for node in [1, 2].map(|id| &tiered.cluster[id]) {
        // A retry would hide a request that the store rejects. On a busy host one may time out.
        assert!(node.times_logged("remote store request failed") <= node.times_logged("no response within"));
        assert_eq!(node.times_logged(SECRET), 0);
    }
    tiered
}

/// Each broker leads one partition, whose first segment has two parts. The topic's name is an error code.
fn check_multipart_uploads(tiered: &Tiered) {
    const TOPIC: &str = "InternalErrors";
    const RECORDS_COUNT: u8 = 11;
    let configs =
        "--config remote.storage.enable=true --config segment.bytes=9500000 --config local.retention.bytes=1";
    tiered
        .cluster
        .tool("topics", &format!("--create --topic {TOPIC} --replica-assignment 1,2 {configs}"))
        .unwrap();
    tiered.cluster.wait_for(TOPIC, "it has leaders", |it| it.leader > 0);
    let value = |number: u8| Vec::from_iter((0..900_000_u32).map(|at| (at % 251) as u8 ^ number));
    for partition in [0, 1] {
        let address = tiered.cluster[partition + 1].address();
        let mut connection = Connection::connect(address, "stores", Duration::from_mins(1)).unwrap();
        for number in 0..RECORDS_COUNT {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            batch.append(Timestamp(now_s() as i64 * 1000), None, Some(&value(number)), []);
            let batch = batch.finish();
            let options = ProduceOptions::default();
            eventually("the batch is appended", || {
                connection.produce(TOPIC, partition, &batch, &options).ok()
            });
        }
        patiently("the first segment is only remote", || {
            let start = connection.list_offset(TOPIC, partition, Timestamp(EARLIEST_LOCAL));
            start.ok().filter(|(offset, _)| *offset >= Offset(10))
        });
        for number in 0..RECORDS_COUNT {
            let record = patiently("a record is fetched", || {
                let fetched =
                    connection.fetch(TOPIC, partition, Offset(number.into()), &FetchOptions::default());
                fetched.ok()?.records.into_iter().next()
            });
            assert!(record.value == Some(value(number)), "record {number}");
        }
    }
    tiered.cluster.tool("topics", &format!("--delete --topic {TOPIC}")).unwrap();
    tiered.wait_for_objects("the bucket is empty", |count| count == 0);
}

/// Outside the namespace: writes a self-signed certificate with `CA:TRUE`, reruns the test inside with these
/// variables, and returns `None`. Inside: returns the folder.
fn in_own_network(variables: impl FnOnce(&str) -> Vec<(&'static str, String)>) -> Option<String> {
    if let Ok(folder) = std::env::var(FOLDER_VARIABLE) {
        return Some(folder);
    }
    if !crate::is_full() {
        it::skipped("the long parts services:minio and services:azurite run it");
        return None;
    }
    let folder = Folder::new("stores");
    let path = folder.path().to_str().unwrap();
    shell(
        path,
        "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=store -keyout private.key -out public.crt \
         -addext subjectAltName=IP:127.0.0.1",
    );
    let mut command = Command::new("unshare");
    command.args(["-Urn", "sh", "-c", "ip link set lo up && exec \"$@\"", "sh"]);
    command.arg(std::env::current_exe().unwrap()).args(["--exact", std::thread::current().name().unwrap()]);
    // No identity or proxy of the host may reach the brokers.
    let kept = std::env::vars()
        .filter(|(name, _)| name.starts_with("CORELOG_") || ["PATH", "TMPDIR"].contains(&&**name));
    command.env_clear().envs(kept).envs(variables(path)).envs([("HOME", path), (FOLDER_VARIABLE, path)]);
    command.env("SSL_CERT_FILE", folder.join("public.crt")).env("AWS_EC2_METADATA_DISABLED", "true");
    let has_passed = command.status().unwrap().success();
    assert!(has_passed, "{}", String::from_utf8_lossy(&shell(path, "tail -n 20 ./*.log || true")));
    None
}

fn start_server(folder: &str, command: &mut Command, port: u16) -> Process {
    let log = File::create(Path::new(folder).join(command.get_program()).with_extension("log")).unwrap();
    command.current_dir(folder).stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    let server = Process::start(command);
    patiently("the server listens", || TcpStream::connect(("127.0.0.1", port)).ok());
    server
}

/// For work that takes minutes on a busy host: a server's start, and transfers at the store's low priority.
fn patiently<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let slowly = || {
        attempt().or_else(|| {
            std::thread::sleep(Duration::from_millis(300));
            None
        })
    };
    poll(Duration::from_secs(400), slowly).unwrap_or_else(|| panic!("never saw that {what}"))
}

/// Retries, since MinIO listens before it serves.
fn create_bucket(folder: &str, path: &str, options: &str) {
    let curl = "curl -sS --fail --retry 60 --retry-delay 1 --retry-all-errors --cacert public.crt -X PUT";
    let empty = "-H x-amz-content-sha256:UNSIGNED-PAYLOAD -H content-length:0";
    shell(folder, &format!("{curl} {empty} {options} 'https://127.0.0.1:{STORE_PORT}/{path}'"));
}

/// Serves the discovery document and the key with which MinIO's STS verifies the token file, and writes that
/// file.
fn start_openid_provider(folder: &str) {
    let issuer = format!("http://127.0.0.1:{PROVIDER_PORT}");
    let claims = json!({"iss": issuer, "sub": "broker", "aud": "kafka", "exp": now_s() + 3600});
    let text = unsigned_token(&claims);
    let signature = shell(folder, &format!("printf {text} | openssl dgst -sha256 -sign private.key"));
    std::fs::write(format!("{folder}/token"), format!("{text}.{}\n", URL_SAFE_NO_PAD.encode(signature)))
        .unwrap();
    // The key is a sequence of the modulus, with 256 bytes, and of the exponent, with 5.
    let key = shell(folder, "openssl rsa -in private.key -RSAPublicKey_out -outform DER");
    let modulus = URL_SAFE_NO_PAD.encode(&key[key.len() - 261..key.len() - 5]);
    start_provider(move |path| match path {
        "/keys" => json!({"keys": [{"kty": "RSA", "alg": "RS256", "kid": "k", "n": modulus, "e": "AQAB"}]}),
        _ => json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")}),
    });
}

/// Serves JSON by path until the process ends.
fn start_provider(respond: impl Fn(&str) -> serde_json::Value + Send + 'static) {
    let listener = TcpListener::bind(("127.0.0.1", PROVIDER_PORT)).unwrap();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut input = BufReader::new(&socket);
            let head =
                Vec::from_iter((&mut input).lines().map_while(Result::ok).take_while(|it| !it.is_empty()));
            let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let _ = input.read_exact(&mut vec![0; len.unwrap_or(0)]);
            let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { continue };
            let _ = write!(&socket, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{}", respond(path));
        }
    });
}

fn unsigned_token(claims: &serde_json::Value) -> String {
    let header = json!({"alg": "RS256", "typ": "JWT", "kid": "k"});
    [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Returns the standard output.
fn shell(folder: &str, line: &str) -> Vec<u8> {
    let done = Command::new("sh").args(["-c", line]).current_dir(folder).output().unwrap();
    assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    done.stdout
}
