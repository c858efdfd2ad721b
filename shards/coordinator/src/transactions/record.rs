//! The records of `__transaction_state`, as Apache Kafka 4.4 writes them.

use protocol::transaction::Key;
use protocol::transaction::transaction_log::{TransactionLogKey, TransactionLogValue};
use protocol::wire::{DecodeError, EncodeError, Reader};

use crate::messages::LogRecord;

/// One record. Without a value it is a tombstone.
#[derive(Clone, PartialEq, Debug)]
pub enum Record {
    /// The state of a transactional id, and the version that the value is written in.
    Transaction(TransactionLogKey<'static>, Option<TransactionLogValue<'static>>, i16),
}

impl Record {
    /// Returns `None` for a record of an unknown type.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, DecodeError> {
        if !key.starts_with(&i16::to_be_bytes(TransactionLogKey::TYPE)) {
            return Ok(None);
        }
        let Key::TransactionLog(key) = Key::decode_framed(key)?.into_owned();
        let Some(bytes) = value else { return Ok(Some(Self::Transaction(key, None, 0))) };
        let mut reader = Reader::new(bytes);
        let version = reader.i16()?;
        let value = TransactionLogValue::decode(&mut reader, version)?.into_owned();
        Ok(Some(Self::Transaction(key, Some(value), version)))
    }
}

impl LogRecord for Record {
    fn encode_to(&self, key_out: &mut Vec<u8>, value_out: &mut Vec<u8>) -> Result<bool, EncodeError> {
        let Self::Transaction(key, value, version) = self;
        Key::from(TransactionLogKey { transactional_id: (*key.transactional_id).into() })
            .encode_framed(key_out)?;
        if let Some(value) = value {
            value_out.extend_from_slice(&version.to_be_bytes());
            value.encode(value_out, *version)?;
        }
        Ok(value.is_some())
    }

    fn subject(&self) -> &str {
        let Self::Transaction(key, ..) = self;
        &key.transactional_id
    }
}
