//! Aiven's layout on a real S3 server, which checks signatures and the rules of multipart uploads.

use it::seaweedfs::SeaweedFs;
use storage::store::{StoreError, StoreRequest};

use crate::rig::{COMPRESSED, MIB, Rig, SECRET, Segment, encrypted, s3};

const CHECKSUMS: &str = ".storage.aws.checksum.check.enabled=true\n";
/// A starved server can complete an abandoned upload after the retried one was deleted.
const LONG_ATTEMPTS: &str = ".storage.s3.api.call.attempt.timeout=60000\n";

#[test]
fn plain_compressed_and_encrypted_segments_round_trip_with_multipart_uploads() {
    let Some(server) = SeaweedFs::start(SECRET) else { return };
    // The large segment takes two 5 MiB upload parts and a shorter last part, or one part fewer if it is
    // compressed.
    let small = Segment::new(0, 1000, 100);
    let large = Segment::new(500, 11 * MIB, 50_000);
    for transform in [String::new(), COMPRESSED.to_owned(), encrypted() + CHECKSUMS, encrypted() + COMPRESSED]
    {
        let rig = Rig::new(&(s3(server.port()) + LONG_ATTEMPTS + &transform + ".key.prefix=cluster one/"));
        rig.round_trip(&small);
        rig.round_trip(&large);
    }
    let rig = Rig::new(
        &(s3(server.port()) + ".storage.aws.secret.access.key=wrong\n.storage.s3.api.call.timeout=1000"),
    );
    assert_eq!(rig.call(StoreRequest::Delete(small.stored.clone())), Err(StoreError::Unavailable));
}
