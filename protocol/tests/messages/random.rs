//! Random but valid encodings of every message: the codec reads and writes them back.

use bodies::Tables;
use bodies::random::body;
use protocol::Rng;

use crate::{entries, hex};

#[test]
fn random_bodies_of_every_version_decode_and_encode_byte_for_byte() {
    let tables = Tables::read();
    let mut rng = Rng::new(1);
    for entry in entries::ENTRIES {
        for version in entry.first..=entry.last {
            assert_eq!((entry.flexible)(version), tables[entry.name].flexible.contains(version));
            for _ in 0..10 {
                let bytes = body(&tables[entry.name], version, &mut rng);
                let what = format!("{}/{} v{version}: {}", entry.family, entry.name, hex(&bytes));
                let (rest, encoded) =
                    (entry.round_trip)(&bytes, version).unwrap_or_else(|error| panic!("{what}: {error}"));
                assert_eq!(rest, 0, "{what}");
                assert_eq!(hex(&encoded.expect(&what)), hex(&bytes), "{what}");
            }
        }
        for version in [entry.first - 1, entry.last + 1, i16::MIN, i16::MAX] {
            assert!((entry.decode)(&[0; 64], version).is_err());
            assert!((entry.encoded_default)(version).is_err());
        }
    }
}
