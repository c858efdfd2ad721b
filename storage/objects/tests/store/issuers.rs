//! Temporary credentials from every kind of issuer, each a mock on loopback.

use std::fs;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chrono::{DateTime, Utc};
use storage::store::{StoreRequest, StoreResponse};

use crate::connections::behind;
use crate::mock::{Fault, Mock};
use crate::rig::{DEADLINE, Rig, SECRET, Scratch, Segment, azure, google, s3, wait_until};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Kind {
    Sts,
    Pod,
    Ec2,
    AzureWorkload,
    AzureSecret,
    AzureInstance,
    GoogleUser,
    GoogleInstance,
}

use Kind::{AzureInstance, AzureSecret, AzureWorkload, Ec2, GoogleInstance, GoogleUser, Pod, Sts};

const KINDS: [Kind; 8] =
    [Sts, Pod, Ec2, AzureWorkload, AzureSecret, AzureInstance, GoogleUser, GoogleInstance];

struct Setup {
    kind: Kind,
    store: Mock,
    issuer: Mock,
    /// Has the file `token`.
    folder: Scratch,
    segment: Segment,
}

impl Setup {
    fn new(kind: Kind) -> Self {
        let store = Mock::start();
        let issuer = Mock::start();
        let folder = Scratch::new();
        let setup = Self { kind, store, issuer, folder, segment: Segment::new(0, 1000, 100) };
        // With the line feed that `echo` adds.
        fs::write(setup.folder.0.join("token"), "of-the-file\n").unwrap();
        setup.issue("first", 3600);
        setup
    }

    fn settings(&self) -> String {
        let port = self.store.port;
        let host = format!("127.0.0.1:{}", self.issuer.port);
        let file = self.folder.0.join("token").display().to_string();
        let s3 = s3(port) + ".storage.aws.access.key.id=\n.storage.aws.secret.access.key=\n";
        // AKS ends the authority with a slash.
        let entra = format!(
            "{}$AZURE_AUTHORITY_HOST=http://{host}/\n$AZURE_TENANT_ID=t\n$AZURE_CLIENT_ID=c\n",
            azure(port)
        );
        let google = google(port) + ".storage.gcs.credentials.";
        (match self.kind {
            Sts => format!(
                "{s3}$AWS_ENDPOINT_URL_STS=http://{host}\n$AWS_ROLE_ARN=r\n$AWS_WEB_IDENTITY_TOKEN_FILE={file}"
            ),
            Pod => format!(
                "{s3}$AWS_CONTAINER_CREDENTIALS_FULL_URI=http://{host}/v1\n\
                 $AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE={file}"
            ),
            Ec2 => format!("{s3}$AWS_EC2_METADATA_SERVICE_ENDPOINT=http://{host}/"),
            AzureWorkload => format!("{entra}$AZURE_FEDERATED_TOKEN_FILE={file}"),
            AzureSecret => format!("{entra}$AZURE_CLIENT_SECRET={SECRET}"),
            AzureInstance => format!("{entra}$AZURE_MSI_ENDPOINT=http://{host}/msi\n$IDENTITY_HEADER=h"),
            GoogleUser => format!(
                r#"{google}json={{"type":"authorized_user","client_id":"c","client_secret":"s","refresh_token":"{SECRET}","token_uri":"http://{host}/t"}}"#
            ),
            GoogleInstance => format!("{google}default=true\n$GCE_METADATA_HOST={host}"),
        }) + "\n"
    }

    /// `token` is written into JSON or XML as it is.
    fn issue(&self, token: &str, lifetime_s: u64) {
        let expiry = SystemTime::now() + Duration::from_secs(lifetime_s.min(1 << 32));
        let expiry = DateTime::<Utc>::from(expiry).to_rfc3339();
        let document = match self.kind {
            Sts => format!(
                "<Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>\
                 <SessionToken>{token}</SessionToken><Expiration>{expiry}</Expiration></Credentials>"
            ),
            Pod | Ec2 => format!(
                r#"{{"AccessKeyId":"id","SecretAccessKey":"{SECRET}","Token":"{token}","Expiration":"{expiry}"}}"#
            ),
            AzureInstance => format!(r#"{{"access_token":"{token}","expires_in":"{lifetime_s}"}}"#),
            _ => format!(r#"{{"access_token":"{token}","expires_in":{lifetime_s}}}"#),
        };
        self.issuer.state().documents = vec![
            ("/api/token ", "session\n".into()),
            ("/security-credentials/ ", "role\n".into()),
            ("", document),
        ];
    }

    fn deletion(&self) -> StoreRequest {
        StoreRequest::Delete(self.segment.stored.clone())
    }

    /// How many requests to the store had this token.
    fn uses_count(&self, token: &str) -> usize {
        self.store.count(&[&format!(" {token}\r\n")])
    }

    /// Starts a store, and waits until a request fails with this cause for lack of credentials.
    fn assert_fails(&self, settings: &str, cause: &str) {
        let rig = Rig::new(&(self.settings() + settings));
        let deletion = rig.submit(self.deletion());
        rig.wait_for_log(&format!(" at 127.0.0.1:{}: {cause}", self.issuer.port));
        assert!(
            rig.log().contains("fetching credentials from ") && !rig.log().contains(SECRET),
            "{}",
            rig.log()
        );
        assert!(self.store.count(&[]) == 0 && deletion.try_recv() != Ok(Ok(StoreResponse::Deleted)));
    }
}

#[test]
fn each_issuer_gets_its_request_once_and_the_store_its_token() {
    for kind in KINDS {
        let expected: &[&str] = match kind {
            Sts => &[
                "POST / ",
                "Action=AssumeRoleWithWebIdentity&",
                "RoleArn=r&",
                "WebIdentityToken=of-the-file",
            ],
            Pod => &["GET /v1 ", "authorization: of-the-file\r\n"],
            Ec2 => &["GET /latest/meta-data/iam/security-credentials/role ", "metadata-token: session\r\n"],
            AzureWorkload => &["POST /t/oauth2/v2.0/token ", "client_id=c&", "client_assertion=of-the-file"],
            AzureSecret => &["POST /t/oauth2/v2.0/token ", "grant_type=client_credentials&", SECRET],
            AzureInstance => {
                &["GET /msi?api-version=", "&client_id=c ", "metadata: true", "identity-header: h"]
            }
            GoogleUser => &["POST /t ", "grant_type=refresh_token&", SECRET],
            GoogleInstance => &["/service-accounts/default/token ", "metadata-flavor: Google"],
        };
        let setup = Setup::new(kind);
        Rig::new(&setup.settings()).round_trip(&setup.segment);
        assert_eq!(setup.issuer.count(expected), 1, "{kind:?}: {:?}", setup.issuer.state().requests);
        assert_eq!(setup.issuer.count(&["user-agent: corelog/"]), setup.issuer.count(&[]));
        assert_eq!(setup.uses_count("first"), setup.store.count(&[]), "{kind:?}");
    }
}

#[test]
fn rejection_by_an_issuer_names_it_and_never_passes_for_the_stores() {
    let oauth = "HTTP/1.1 401 -\r\nconnection: close\r\n\r\n{\"error\":\"invalid_client\"}";
    for kind in KINDS {
        for (fault, cause) in [
            (Fault::Status(403, "AccessDenied"), "403 Forbidden: AccessDenied"),
            (Fault::Status(404, "NoSuchKey"), "404 Not Found"),
            (Fault::Raw(oauth), "401 Unauthorized: invalid_client"),
        ] {
            let setup = Setup::new(kind);
            setup.issuer.state().lasting_fault = Some(("", fault));
            setup.assert_fails("", cause);
            // No IMDSv1.
            assert!(kind != Ec2 || setup.issuer.count(&["GET "]) == 0);
        }
    }
    let setup = Setup::new(Sts);
    setup.issuer.state().lasting_fault = Some(("", Fault::Hang));
    setup.assert_fails(".storage.s3.api.call.attempt.timeout=500", "no response within 500 ms");
}

#[test]
fn valid_credentials_outlast_an_issuer_that_fails_or_hangs() {
    let faults = [Fault::Status(503, "ServiceUnavailable"), Fault::Hang];
    // All are started first, so that their renewals fall due together.
    let cases = KINDS.into_iter().flat_map(|kind| faults.map(|fault| (kind, fault))).map(|(kind, fault)| {
        let setup = Setup::new(kind);
        setup.issue("first", 290);
        // A request that waited for a fetch would time out before it.
        let rig = Rig::new(&(setup.settings() + ".storage.s3.api.call.attempt.timeout=10000"));
        rig.call(setup.deletion()).unwrap();
        setup.issuer.state().requests.clear();
        setup.issuer.state().lasting_fault = Some(("", fault));
        (setup, rig, fault)
    });
    for (setup, rig, fault) in Vec::from_iter(cases) {
        let delete_until = |what: &str, holds: &dyn Fn() -> bool| {
            wait_until(what, || {
                std::thread::sleep(Duration::from_millis(100));
                let held = holds();
                rig.call(setup.deletion()).unwrap();
                held
            });
        };
        delete_until("a renewal starts", &|| setup.issuer.count(&[]) > 0);
        if let Fault::Status(..) = fault {
            delete_until("the renewal fails", &|| rig.log().contains("using the previous ones"));
        }
        assert!(!rig.log().contains("request failed"), "{}", rig.log());
    }
}

#[test]
fn expired_credentials_are_not_sent_and_requests_resume_with_the_issuer() {
    let setup = Setup::new(AzureWorkload);
    setup.issue("first", 1);
    let rig = Rig::new(&setup.settings());
    rig.call(setup.deletion()).unwrap();
    setup.issuer.state().lasting_fault = Some(("", Fault::Status(503, "ServiceUnavailable")));
    std::thread::sleep(Duration::from_secs(2));
    let before = setup.uses_count("first");
    let deletion = rig.submit(setup.deletion());
    rig.wait_for_log("request failed");
    fs::write(setup.folder.0.join("token"), "replaced").unwrap();
    setup.issue("second", 3600);
    setup.issuer.state().lasting_fault = None;
    assert_eq!(deletion.recv_timeout(DEADLINE), Ok(Ok(StoreResponse::Deleted)));
    assert!(setup.uses_count("first") == before && setup.uses_count("second") > 0);
    assert!(setup.issuer.count(&["client_assertion=replaced"]) > 0);
}

#[test]
fn unusable_token_file_or_response_fails_only_the_request() {
    for kind in [Sts, Pod, AzureWorkload] {
        for content in [format!("{SECRET}\nb").into_bytes(), vec![0xff], vec![b'a'; 70_000]] {
            let setup = Setup::new(kind);
            fs::write(setup.folder.0.join("token"), content).unwrap();
            setup.assert_fails("", "reading the token file");
        }
    }
    for kind in KINDS {
        let setup = Setup::new(kind);
        setup.issue(&format!("{SECRET}{}b", if kind == Sts { "\n" } else { "\\n" }), 3600);
        setup.assert_fails("", "reading the response");
        setup.issue("first", u64::MAX);
        Rig::new(&setup.settings()).copy(&setup.segment);
    }
    for (index, text) in [(0, "a\nb"), (1, "<html>")] {
        let setup = Setup::new(Ec2);
        setup.issuer.state().documents[index].1 = text.to_owned();
        setup.assert_fails("", "encoding the request");
    }
}

#[test]
fn only_sts_and_token_endpoints_are_reached_through_the_proxy() {
    for kind in KINDS {
        let setup = Setup::new(kind);
        let proxy = Mock::start();
        let document = setup.issuer.state().documents[2].1.clone();
        proxy.state().documents = vec![("x-www-form-urlencoded", document)];
        Rig::new(&(setup.settings() + &behind(&proxy))).copy(&setup.segment);
        let is_proxied = matches!(kind, Sts | AzureWorkload | AzureSecret | GoogleUser);
        let proxied_count = proxy.count(&[&format!(" http://127.0.0.1:{}/", setup.issuer.port)]);
        assert_eq!((proxied_count > 0, setup.issuer.count(&[]) > 0), (is_proxied, !is_proxied), "{kind:?}");
        assert_eq!(proxy.count(&["PUT ", "/bucket/"]), 3);
    }
}

fn fabric(setup: &Setup) -> String {
    format!(
        "{}$AZURE_FABRIC_TOKEN_SERVICE_URL=http://127.0.0.1:{}/t\n$AZURE_FABRIC_WORKLOAD_HOST=h\n\
         $AZURE_FABRIC_SESSION_TOKEN=s\n$AZURE_FABRIC_CLUSTER_IDENTIFIER=c\n",
        setup.settings(),
        setup.issuer.port
    )
}

#[test]
fn token_of_fabric_is_used_if_it_fits_into_a_header() {
    let setup = Setup::new(AzureSecret);
    setup.issuer.state().documents = vec![("", "first".to_owned())];
    Rig::new(&fabric(&setup)).copy(&setup.segment);
    assert!(setup.uses_count("first") > 0);
    let headers =
        ["proxy-host: h", "partner-token: s", "cluster-identifier: c", "workload-resource-moniker: c"];
    assert_eq!(
        headers.map(|it| setup.issuer.count(&["GET /t?resource=https", &format!("x-ms-{it}")])),
        [1; 4]
    );
    setup.issuer.state().documents = vec![("", "a\nb".to_owned())];
    let rig = Rig::new(&fabric(&setup));
    let _deletion = rig.submit(setup.deletion());
    rig.wait_for_log("the access token is missing or invalid");
}

/// `object_store` would panic when it adds the lifetime to its clock.
#[test]
fn token_of_fabric_may_have_any_expiry() {
    for exp in ["18446744073709551615", "9223372036854775807", "1e99", "-1"] {
        let setup = Setup::new(AzureSecret);
        let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(format!(r#"{{"exp":{exp}}}"#)));
        setup.issuer.state().documents = vec![("", token.clone())];
        for variable in [String::new(), format!("$AZURE_STORAGE_TOKEN={token}")] {
            let before = setup.uses_count(&token);
            Rig::new(&(fabric(&setup) + &variable)).copy(&setup.segment);
            assert!(setup.uses_count(&token) > before, "{exp}");
        }
    }
}

#[test]
fn token_in_the_environment_is_used_before_one_of_fabric() {
    let setup = Setup::new(AzureSecret);
    let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(format!(r#"{{"exp":{}}}"#, u64::MAX)));
    Rig::new(&format!("{}$AZURE_STORAGE_TOKEN={token}", fabric(&setup))).copy(&setup.segment);
    assert!(setup.uses_count(&token) > 0);
    assert_eq!(setup.issuer.count(&["GET /t"]), 0);
}
