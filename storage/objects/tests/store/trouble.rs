//! Stores that are slow, down, throttling or denying access, and copies that are throttled or cancelled.

use std::assert_matches;
use std::fs;
use std::sync::atomic::Ordering::Relaxed;

use objects::{Limits, Operation};
use storage::store::{StoreError, StoreRequest, StoreResponse};

use crate::mock::{Fault, Mock};
use crate::rig::{DEADLINE, MIB, Rig, SECRET, Scratch, Segment, aiven_folder, local, read, s3, wait_until};

const IMPATIENT: &str = ".storage.s3.api.call.timeout=2000\n";

#[test]
fn every_request_is_retried_after_every_fault() {
    let segment = Segment::new(0, 1000, 100);
    let faults = [Fault::Status(503, "SlowDown"), Fault::Status(403, "AccessDenied"), Fault::LoseResponse];
    for fault in faults.into_iter().chain([Fault::Status(404, "NoSuchBucket")]) {
        let mock = Mock::start();
        let rig = Rig::new(&s3(mock.port));
        mock.state().faults = [Some(fault), None].repeat(8).into();
        let stored = rig.copy(&segment);
        assert_eq!(rig.log_of(&stored), segment.log);
        assert_eq!(rig.call(StoreRequest::Delete(stored)), Ok(StoreResponse::Deleted));
        assert!(mock.state().objects.is_empty());
        let metrics = rig.store.metrics();
        assert_eq!(
            Operation::ALL.map(|operation| metrics.of(operation).errors.load(Relaxed)),
            [2, 3, 3],
            "{fault:?}"
        );
        let log = rig.log();
        assert!(
            log.contains("remote store request failed; retrying")
                && log.contains("remote store responds again")
        );
    }
}

#[test]
fn response_that_is_cut_or_never_comes_is_retried() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let stored = Rig::new(&s3(mock.port)).copy(&segment);
    let rig = Rig::new(&(s3(mock.port) + ".storage.s3.api.call.attempt.timeout=1000"));
    mock.state().faults = [Some(Fault::Hang), None, Some(Fault::CutBody)].into();
    assert_eq!(rig.log_of(&stored), segment.log);
    assert!(rig.log().contains("no response within 1000 ms"), "{}", rig.log());
}

#[test]
fn denied_access_is_logged_without_secrets_and_never_passes_for_a_deletion() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let secrets = format!(".storage.aws.session.token={SECRET}\n.key.prefix=hidden/\n.key.prefix.mask=true");
    let rig = Rig::new(&(s3(mock.port) + IMPATIENT + &secrets));
    mock.state().lasting_fault = Some(("", Fault::Status(403, "AccessDenied")));
    let stored = &segment.stored;
    let requests = [segment.copy(), StoreRequest::Read(read(stored, stored.base, 1))];
    for result in requests.map(|request| rig.submit(request)) {
        assert_eq!(result.recv_timeout(DEADLINE), Ok(Err(StoreError::Unavailable)));
    }
    assert_eq!(rig.call(StoreRequest::Delete(stored.clone())), Err(StoreError::Unavailable));
    let log = rig.log();
    assert!(
        log.contains("remote store is unavailable") && log.contains("403 Forbidden: AccessDenied"),
        "{log}"
    );
    assert!(log.contains("<prefix>/orders") && !log.contains(SECRET) && !log.contains("hidden"), "{log}");
}

#[test]
fn parts_are_retried_and_a_failed_upload_is_aborted() {
    let mock = Mock::start();
    let segment = Segment::new(0, 6 * MIB, 100_000);
    let rig = Rig::new(&s3(mock.port));
    mock.state().faults = [None, Some(Fault::Status(500, "InternalError")), Some(Fault::LoseResponse)].into();
    assert!(rig.log_of(&rig.copy(&segment)) == segment.log);

    let mock = Mock::start();
    mock.state().lasting_fault = Some(("partNumber=2", Fault::Status(503, "SlowDown")));
    assert_eq!(Rig::new(&(s3(mock.port) + IMPATIENT)).call(segment.copy()), Err(StoreError::Unavailable));
    let state = mock.state();
    assert!(state.objects.is_empty() && state.uploads.is_empty());
}

#[test]
fn throttled_segment_copy_is_cancelled_by_deletion_and_resumed_by_a_higher_quota() {
    let mock = Mock::start();
    let segment = Segment::new(0, 2 * MIB, 100_000);
    let rig = Rig::new(&(s3(mock.port) + "remote.log.manager.copy.max.bytes.per.second=1"));
    let throttled_ms = || rig.store.metrics().copy_throttle_ms.load(Relaxed);
    let copy = rig.submit(segment.copy());
    wait_until("the copy is throttled", || throttled_ms() > 0);
    assert_eq!(rig.call(StoreRequest::Delete(segment.stored.clone())), Ok(StoreResponse::Deleted));
    assert_eq!(copy.recv_timeout(DEADLINE), Ok(Err(StoreError::Abandoned)));
    assert!(mock.state().objects.is_empty());

    let before = throttled_ms();
    let copy = rig.submit(segment.copy());
    wait_until("the copy is throttled", || throttled_ms() > before);
    rig.store.set_limits(Limits {
        copy_bytes_per_second: 1 << 30,
        fetch_bytes_per_second: 1 << 30,
        copies_count: 1,
    });
    assert_matches!(copy.recv_timeout(DEADLINE), Ok(Ok(StoreResponse::Copied { .. })));
}

#[test]
fn a_segment_copy_is_not_overtaken_by_later_ones_under_the_copy_quota() {
    let folder = Scratch::new();
    let rig = Rig::new(&(local(&folder) + "remote.log.manager.copy.max.bytes.per.second=1"));
    let segments = [0, 1, 2, 3, 4].map(|number| Segment::new(number * 1000, 1000 << number, 100));
    rig.copy(&segments[0]);
    let throttled_ms = || rig.store.metrics().copy_throttle_ms.load(Relaxed);
    let copies = Vec::from_iter(segments[1..].iter().map(|segment| {
        let before = throttled_ms();
        let copy = rig.submit(segment.copy());
        wait_until("the copy is throttled", || throttled_ms() > before + 200);
        copy
    }));
    rig.store.set_limits(Limits {
        copy_bytes_per_second: 20_000,
        fetch_bytes_per_second: 1,
        copies_count: 10,
    });
    // Each sum of the segments' sizes stands for one set of them.
    let sizes = segments.each_ref().map(|segment| segment.log.len() as u64);
    wait_until("all copies have had their turn", || {
        let read = *rig.charged_bytes.lock().unwrap();
        assert!((1..=5).any(|count| sizes[..count].iter().sum::<u64>() == read), "{read} of {sizes:?}");
        read == sizes.iter().sum::<u64>()
    });
    assert!(copies.iter().all(|copy| matches!(copy.recv_timeout(DEADLINE), Ok(Ok(_)))));
}

#[test]
fn copy_charges_each_byte_of_its_log_to_the_local_disk() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 3 << 19, 20_000);
    let rig = Rig::new(&local(&folder));
    rig.copy(&segment);
    assert_eq!(*rig.charged_bytes.lock().unwrap(), segment.log.len() as u64);
}

#[test]
fn deletion_waits_for_the_upload_in_flight() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&s3(mock.port));
    mock.state().is_paused = true;
    let _copy = rig.submit(segment.copy());
    wait_until("the log is sent", || mock.count(&["PUT "]) == 1);
    let deletion = rig.submit(StoreRequest::Delete(segment.stored.clone()));
    mock.state().is_paused = false;
    assert_eq!(deletion.recv_timeout(DEADLINE), Ok(Ok(StoreResponse::Deleted)));
    let state = mock.state();
    assert!(state.objects.is_empty() && state.requests.last().unwrap().starts_with("DELETE"));
}

#[test]
fn local_file_that_is_short_or_gone_abandons_the_copy() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&aiven_folder(&folder));
    fs::remove_file(segment.folder.0.join("snapshot")).unwrap();
    assert_eq!(rig.call(segment.copy()), Err(StoreError::Abandoned));
    fs::write(segment.folder.0.join("log"), &segment.log[..500]).unwrap();
    assert_eq!(rig.call(segment.copy()), Err(StoreError::Abandoned));
    assert!(folder.files().iter().all(|name| !name.ends_with(".rsm-manifest")));
}

#[test]
fn folder_that_is_not_mounted_is_waited_for() {
    let folder = Scratch::new();
    let aside = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&aiven_folder(&folder));
    let stored = rig.copy(&segment);
    fs::rename(&folder.0, &aside.0).unwrap();
    let deletion = rig.submit(StoreRequest::Delete(stored));
    wait_until("the deletion fails", || rig.log().contains("retrying"));
    fs::rename(&aside.0, &folder.0).unwrap();
    assert_eq!(deletion.recv_timeout(DEADLINE), Ok(Ok(StoreResponse::Deleted)));
    assert!(folder.files().is_empty());
}

#[test]
fn upload_whose_completion_loses_its_response_is_not_repeated() {
    let mock = Mock::start();
    let segment = Segment::new(0, 6 * MIB, 100_000);
    let rig = Rig::new(&s3(mock.port));
    mock.state().faults = [None, None, None, Some(Fault::LoseResponse)].into();
    assert!(rig.log_of(&rig.copy(&segment)) == segment.log);
    assert_eq!(mock.count(&["POST ", "uploadId="]), 2);
}

#[test]
fn overlong_upload_id_is_a_failed_request() {
    let mock = Mock::start();
    let segment = Segment::new(0, 6 * MIB, 100_000);
    let rig = Rig::new(&s3(mock.port));
    let body = format!("<Result><UploadId>{}</UploadId></Result>", "x".repeat(70_000));
    mock.state().faults = [Some(Fault::Body(body.leak()))].into();
    assert!(rig.log_of(&rig.copy(&segment)) == segment.log);
}

#[test]
fn throttled_copy_with_huge_parts_leaves_memory_for_reads() {
    let mock = Mock::start();
    let small = Segment::new(0, 1000, 100);
    let large = Segment::new(0, 9 * MIB, 100_000);
    let stored = Rig::new(&s3(mock.port)).copy(&small);
    let settings = ".fetch.chunk.cache.size=8388608\n.storage.s3.multipart.upload.part.size=2000000000\n\
                    remote.log.manager.copy.max.bytes.per.second=1";
    let rig = Rig::new(&(s3(mock.port) + settings));
    let copy = rig.submit(large.copy());
    wait_until("the copy is throttled", || rig.store.metrics().copy_throttle_ms.load(Relaxed) > 0);
    assert_eq!(rig.log_of(&stored), small.log);
    rig.store.set_limits(Limits {
        copy_bytes_per_second: 1 << 30,
        fetch_bytes_per_second: 1,
        copies_count: 1,
    });
    assert_matches!(copy.recv_timeout(DEADLINE), Ok(Ok(StoreResponse::Copied { .. })));
    assert_eq!(mock.count(&["partNumber="]), 2);
}

#[test]
fn segment_whose_folder_name_is_too_long_can_be_deleted() {
    let folder = Scratch::new();
    let mut segment = Segment::new(0, 1000, 100);
    segment.stored.topic = "t".repeat(249).into();
    let deletion = StoreRequest::Delete(segment.stored.clone());
    assert_eq!(Rig::new(&local(&folder)).call(deletion), Ok(StoreResponse::Deleted));
}
