//! Responses that look like something they are not, or that `object_store` would panic on.

use storage::store::{StoreError, StoreRequest, StoreResponse};

use crate::mock::{Fault, Mock};
use crate::rig::{DEADLINE, MIB, Rig, SECRET, Segment, clouds, read, s3, wait_until};

const NO_ROUTE: Fault = Fault::Raw("HTTP/1.1 404 Not Found\r\nconnection: close\r\n\r\n404 page not found\n");

#[test]
fn status_404_without_the_code_of_a_missing_object_is_an_outage() {
    let segment = Segment::new(0, 1000, 100);
    for fault in [NO_ROUTE, Fault::Status(404, "NotFound"), Fault::Status(404, "ResourceNotFound")] {
        let mock = Mock::start();
        for settings in clouds(mock.port) {
            let rig = Rig::new(&settings);
            let stored = rig.copy(&segment);
            mock.state().faults = [Some(fault)].into();
            assert_eq!(rig.log_of(&stored), segment.log);
            mock.state().faults = [Some(fault); 2].into();
            assert_eq!(rig.call(StoreRequest::Delete(stored.clone())), Ok(StoreResponse::Deleted));
            assert!(mock.state().objects.is_empty(), "{settings}");
            assert!(rig.log().contains(&format!("127.0.0.1:{}: 404 Not Found", mock.port)), "{}", rig.log());
            assert_eq!(rig.records(read(&stored, stored.base, 1)), Err(StoreError::NotFound));
        }
    }
}

#[test]
fn audit_does_not_take_the_404_of_an_ingress_for_a_missing_object() {
    let mock = Mock::start();
    let rig = Rig::new(&s3(mock.port));
    rig.copy(&Segment::new(0, 1000, 100));
    // After the listing, each orphan is looked up again.
    mock.state().faults = [None, Some(NO_ROUTE), Some(NO_ROUTE)].into();
    assert_eq!(rig.store.audit(|| Ok(Vec::new())).unwrap().orphaned.len(), 3);
}

#[test]
fn topic_that_is_named_like_an_error_code_is_copied_in_parts() {
    let mock = Mock::start();
    let mut segment = Segment::new(0, 9 * MIB, 100_000);
    segment.stored.topic = "InternalErrors.SlowDown.NoSuchKey".into();
    for settings in clouds(mock.port) {
        let rig = Rig::new(&settings);
        assert!(rig.log_of(&rig.copy(&segment)) == segment.log);
        assert!(!rig.log().contains("failed"), "{}", rig.log());
    }
}

#[test]
fn completion_that_fails_after_status_200_is_retried() {
    let mock = Mock::start();
    let segment = Segment::new(0, 6 * MIB, 100_000);
    let rig = Rig::new(&s3(mock.port));
    let error = format!("\n<Error><Code>InternalError</Code><ETag>{SECRET}</ETag></Error>").leak();
    mock.state().faults = [None, None, None, Some(Fault::Body(error)), Some(Fault::Body("<html/>"))].into();
    assert!(rig.log_of(&rig.copy(&segment)) == segment.log);
    assert_eq!(mock.count(&["POST ", "uploadId="]), 3);
    assert!(rig.log().contains("200 OK: InternalError") && !rig.log().contains(SECRET), "{}", rig.log());
}

#[test]
fn response_with_an_absurd_length_range_or_index_is_a_failed_request() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let [s3, _, azure] = clouds(mock.port).map(|settings| Rig::new(&settings));
    let stored = s3.copy(&segment);

    let range = "HTTP/1.1 206 -\r\nconnection: close\r\ncontent-length: 0\r\n\
                 content-range: bytes 0-18446744073709551615/1\r\n\r\n";
    mock.state().faults = [None, Some(Fault::Raw(range))].into();
    assert_eq!(s3.log_of(&stored), segment.log);

    let length =
        "HTTP/1.1 200 OK\r\ncontent-length: 9000000000000000000\r\n\r\n".to_owned() + &"x".repeat(MIB);
    let token = format!(
        "<ListBucketResult><NextContinuationToken>{}</NextContinuationToken></ListBucketResult>",
        "x".repeat(70_000)
    );
    for fault in [Fault::Raw(length.leak()), Fault::Body(token.leak())] {
        mock.state().faults = [Some(fault)].into();
        assert!(s3.store.audit(|| Ok(Vec::new())).unwrap_err().contains("reading the response"));
    }

    let batch = "HTTP/1.1 202 -\r\nconnection: close\r\ncontent-type: multipart/mixed; boundary=b\r\n\r\n\
                 --b\r\nContent-ID: 7\r\n\r\nHTTP/1.1 404 Not Found\r\nx-ms-version: 1\r\n\r\n\r\n--b--\r\n";
    mock.state().faults = [Some(Fault::Raw(batch))].into();
    let deletion = azure.submit(StoreRequest::Delete(stored));
    wait_until("the objects are deleted", || mock.state().objects.is_empty());
    assert_eq!(deletion.recv_timeout(DEADLINE), Ok(Ok(StoreResponse::Deleted)));
    assert!(azure.log().contains("the body is malformed"), "{}", azure.log());
}
