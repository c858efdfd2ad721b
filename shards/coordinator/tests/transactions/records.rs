//! Records of `__transaction_state`, byte by byte.

use coordinator::messages::LogRecord;
use coordinator::transactions::state::Transaction;
use coordinator::transactions::{Record, Transactions};
use protocol::{ProducerId, Timestamp};

/// The older format has only one producer id and no client transaction version.
#[test]
fn record_format_follows_transaction_version() {
    let new =
        Transaction::new(ProducerId(5)).renewed(None, 60_000, Timestamp(1)).expect("it has epochs left");
    for (version, format) in [(0, 0), (1, 1), (2, 1)] {
        let record = new.record("x", version);
        let mut key = Vec::new();
        let mut value = Vec::new();
        assert!(record.encode_to(&mut key, &mut value).expect("it can be written"));
        assert_eq!(key, [0, 0, 0, 1, b'x']);
        assert_eq!(value[..2], [0, format]);
        let read = Record::decode(&key, Some(&value)).expect("it can be read");
        assert_eq!(read, Some(record));
    }
}

#[test]
fn unknown_transaction_records_are_skipped() {
    assert_eq!(Record::decode(&[0, 7, 0, 0], None), Ok(None));
    let record = Transaction::new(ProducerId(5)).record("x", 2);
    let Record::Transaction(key, Some(mut value), version) = record else { panic!("it has a value") };
    value.transaction_status = 7;
    let mut transactions = Transactions::new();
    transactions.replay(Record::Transaction(key, Some(value), version));
    assert_eq!(transactions.get("x"), None);
}
