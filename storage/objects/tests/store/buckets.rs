//! The clients of the three clouds against the mock: their settings, credentials and multipart uploads.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use storage::store::StoreRequest;

use crate::mock::{Fault, Mock};
use crate::rig::{MIB, Rig, SECRET, Scratch, Segment, aiven, data, google, s3, wait_until};

#[test]
fn google_and_azure_round_trip() {
    let small = Segment::new(0, 1000, 100);
    let large = Segment::new(0, 9 * MIB, 100_000);
    let google = aiven("gcs.GcsStorage") + ".storage.gcs.bucket.name=bucket\n.storage.gcs.endpoint.url=URL\n";
    let azure = aiven("azure.AzureBlobStorage") + ".storage.azure.container.name=bucket\n";
    let account = r#"{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}"#;
    for (settings, segment, expected) in [
        (format!("{google}.storage.gcs.credentials.default=false"), &large, "partNumber=2"),
        (format!("{google}.storage.gcs.credentials.json={account}"), &small, "PUT /bucket/"),
        (
            format!(
                "{azure}.storage.azure.connection.string=AccountName=me;AccountKey=a2V5cw==;BlobEndpoint=URL/me;"
            ),
            &large,
            "authorization: SharedKey me:",
        ),
        (
            format!("{azure}.storage.azure.endpoint.url=URL\n.storage.azure.sas.token=sv=1&sig={SECRET}"),
            &small,
            SECRET,
        ),
    ] {
        let mock = Mock::start();
        let rig = Rig::new(
            &(settings.replace("URL", &format!("http://127.0.0.1:{}", mock.port)) + "\n.key.prefix=a/b"),
        );
        mock.state().faults =
            [Some(Fault::Status(403, "AuthenticationFailed")), Some(Fault::LoseResponse)].into();
        rig.round_trip(segment);
        assert!(mock.count(&[expected]) > 0 && !rig.log().contains(SECRET), "{settings}");
    }
}

#[test]
fn s3_uploads_have_the_storage_class_and_rotated_credentials() {
    let mock = Mock::start();
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let file = folder.0.join("credentials");
    fs::write(&file, "aws.access.key.id=first\naws.secret.access.key=1\n").unwrap();
    let rig = Rig::new(&format!(
        "{}.storage.aws.access.key.id=\n.storage.aws.secret.access.key=\n.storage.aws.credentials.file={}\n\
         .storage.s3.storage.class=STANDARD_IA",
        s3(mock.port),
        file.display()
    ));
    rig.copy(&segment);
    assert_eq!(
        mock.count(&["PUT /bucket/orders-", "Credential=first/", "x-amz-storage-class: STANDARD_IA"]),
        3
    );
    let rotated = ["access.key.id=second", "secret.access.key=2", "session.token=token"];
    fs::write(&file, rotated.map(|line| format!("rsm.config.storage.aws.{line}\n")).concat()).unwrap();
    wait_until("the new keys are used", || {
        std::thread::sleep(std::time::Duration::from_millis(100));
        rig.call(StoreRequest::Delete(segment.stored.clone())).unwrap();
        mock.count(&["Credential=second/", "x-amz-security-token: token"]) > 0
    });
}

#[test]
fn unknown_certificate_is_rejected_unless_the_check_is_off() {
    let mock = Mock::with_tls("127.0.0.1");
    let segment = Segment::new(0, 100_000, 1000);
    let settings = s3(mock.port).replace("http://", "https://");
    let rig = Rig::new(&settings);
    let _copy = rig.submit(segment.copy());
    rig.wait_for_log(&format!("127.0.0.1:{}: TLS handshake: invalid peer certificate", mock.port));
    assert_eq!(mock.count(&[]), 0);
    Rig::new(&(settings + ".storage.aws.certificate.check.enabled=false")).round_trip(&segment);
}

#[test]
fn google_access_token_is_reloaded_from_its_file() {
    let mock = Mock::start();
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let file = folder.0.join("credentials");
    fs::write(&file, r#"{"access_token":"first"}"#).unwrap();
    let rig = Rig::new(&format!(
        "{}.storage.gcs.bucket.name=bucket\n.storage.gcs.endpoint.url=http://127.0.0.1:{}\n.storage.gcs.credentials.path={}",
        aiven("gcs.GcsStorage"),
        mock.port,
        file.display()
    ));
    rig.copy(&segment);
    assert_eq!(mock.count(&["PUT ", "authorization: Bearer first"]), 3);
    fs::write(&file, r#"{"access_token":"second"}"#).unwrap();
    wait_until("the new token is used", || {
        std::thread::sleep(std::time::Duration::from_millis(100));
        rig.call(StoreRequest::Delete(segment.stored.clone())).unwrap();
        mock.count(&["authorization: Bearer second"]) > 0
    });
}

#[test]
fn google_service_account_file_is_reloaded() {
    let mock = Mock::start();
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let file = folder.0.join("credentials");
    let key = fs::read_to_string(data("private.pem")).unwrap();
    let write = |id: &str| {
        let json = serde_json::json!({
            "type": "service_account", "client_email": "e", "private_key_id": id, "private_key": key,
        });
        fs::write(&file, json.to_string()).unwrap();
    };
    let uses_count = |id: &str| {
        let header = URL_SAFE_NO_PAD.encode(format!(r#"{{"typ":"JWT","alg":"RS256","kid":"{id}"}}"#));
        mock.count(&[&format!("authorization: Bearer {header}.")])
    };
    write("first");
    let rig = Rig::new(&format!("{}.storage.gcs.credentials.path={}", google(mock.port), file.display()));
    fs::write(&file, "{").unwrap();
    std::thread::sleep(std::time::Duration::from_millis(1100));
    rig.copy(&segment);
    assert_eq!(uses_count("first"), mock.count(&[]));
    write("second");
    wait_until("the new key is used", || {
        std::thread::sleep(std::time::Duration::from_millis(100));
        rig.call(StoreRequest::Delete(segment.stored.clone())).unwrap();
        uses_count("second") > 0
    });
}

#[test]
fn azure_deletion_in_a_missing_container_is_retried() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&format!(
        "{}.storage.azure.container.name=bucket\n.storage.azure.endpoint.url=http://127.0.0.1:{}\n\
         .storage.azure.sas.token=sv=1&sig={SECRET}",
        aiven("azure.AzureBlobStorage"),
        mock.port
    ));
    // Azure's batch request succeeds, but its subrequest returns 404.
    mock.state().faults = [None, Some(Fault::Status(404, "ContainerNotFound"))].into();
    rig.call(StoreRequest::Delete(segment.stored.clone())).unwrap();
    assert!(rig.log().contains("ContainerNotFound"), "{}", rig.log());
    assert!(mock.state().requests[1].starts_with("GET ") && mock.count(&["comp=batch"]) == 4);
}

#[test]
fn s3_uploads_have_checksums_if_configured_or_once_the_bucket_demands_them() {
    let small = Segment::new(0, 1000, 100);
    let large = Segment::new(0, 6 * MIB, 100_000);
    for (is_enabled, fault, count) in
        [(false, None, 0), (true, None, 7), (false, Some(Fault::Status(400, "InvalidRequest")), 7)]
    {
        let mock = Mock::start();
        let rig = Rig::new(&format!("{}.storage.aws.checksum.check.enabled={is_enabled}", s3(mock.port)));
        mock.state().faults = [fault].into();
        rig.copy(&small);
        rig.copy(&large);
        assert_eq!(mock.count(&["PUT ", "x-amz-checksum-sha256: "]), count, "{fault:?}");
    }
}

#[test]
fn s3_uploads_have_content_md5_with_the_legacy_plugin() {
    for is_enabled in [true, false] {
        let mock = Mock::start();
        mock.state().demands_md5 = is_enabled;
        let rig = Rig::new(&format!("{}.storage.s3.legacy.md5.plugin.enabled={is_enabled}", s3(mock.port)));
        rig.round_trip(&Segment::new(0, 1000, 100));
        rig.copy(&Segment::new(0, 6 * MIB, 100_000));
        assert_eq!(mock.count(&["content-md5: "]), if is_enabled { 7 } else { 0 });
    }
}
