//! Remembers schemas, ids without a usable schema, and an outage of the registry. It reads no clock.
//!
//! Invariant: failures never evict a schema, so records with random ids cost other topics no reload.

use decode::{Schema, SchemaError, SchemaId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const ENTRIES_MAX: usize = 512;
const SIZE_BYTES_MAX: usize = 64 << 20;
/// An id changes its schema only when the registry is reset. The old schema serves until the new one loads.
const REFRESH_AGE: Duration = Duration::from_mins(5);
const FAILURE_AGE_MAX: Duration = Duration::from_secs(30);
const OUTAGE_BACKOFF: Duration = Duration::from_secs(2);

/// An id is unique only within a context, which the registry finds from the subject. A GUID needs none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub id: SchemaId,
    pub subject: Option<String>,
}

/// A schema with its size in memory.
pub type Loaded = Result<(Schema, usize), SchemaError>;

#[derive(Default)]
pub struct Cache {
    schemas: BTreeMap<Key, Entry>,
    /// Each with the time at which it expires.
    failures: BTreeMap<Key, (Instant, SchemaError)>,
    outage: Option<(Instant, SchemaError)>,
}

struct Entry {
    schema: Arc<Schema>,
    size_bytes: usize,
    loaded_at: Instant,
    used_at: Instant,
}

impl Key {
    pub fn new(id: SchemaId, subject: &str) -> Self {
        Self { id, subject: id.number().map(|_| subject.to_owned()) }
    }
}

impl Cache {
    pub fn get(&mut self, key: &Key, now: Instant) -> Option<Result<Arc<Schema>, SchemaError>> {
        if let Some(entry) = self.schemas.get_mut(key) {
            entry.used_at = now;
            return Some(Ok(Arc::clone(&entry.schema)));
        }
        self.failure(key, now).cloned().map(Err)
    }

    pub fn needs_load(&self, key: &Key, now: Instant) -> bool {
        self.schemas.get(key).is_none_or(|it| now >= it.loaded_at + REFRESH_AGE)
            && self.failure(key, now).is_none()
    }

    pub fn insert(&mut self, key: Key, loaded: Loaded, now: Instant) {
        match loaded {
            Ok((schema, size_bytes)) => {
                self.schemas.remove(&key);
                self.evict_for(size_bytes);
                self.schemas.insert(
                    key,
                    Entry { schema: Arc::new(schema), size_bytes, loaded_at: now, used_at: now },
                );
            }
            Err(error @ SchemaError::Unavailable(_)) => self.outage = Some((now + OUTAGE_BACKOFF, error)),
            Err(error) => {
                if self.failures.len() == ENTRIES_MAX {
                    self.failures.clear();
                }
                self.failures.insert(key, (now + FAILURE_AGE_MAX, error));
            }
        }
    }

    fn failure(&self, key: &Key, now: Instant) -> Option<&SchemaError> {
        let mut known = self.failures.get(key).into_iter().chain(&self.outage);
        known.find(|(expiry, _)| now < *expiry).map(|(_, error)| error)
    }

    fn evict_for(&mut self, size_bytes: usize) {
        while (self.schemas.len() == ENTRIES_MAX
            || size_bytes + self.schemas.values().map(|it| it.size_bytes).sum::<usize>() > SIZE_BYTES_MAX)
            && let Some((oldest, _)) = self.schemas.iter().min_by_key(|(_, it)| it.used_at)
        {
            self.schemas.remove(&oldest.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(id: i32) -> Key {
        Key::new(id.into(), "t-value")
    }

    fn loaded(size: usize) -> Loaded {
        Ok((Schema::parse(decode::Format::JsonSchema, "{}", &[]).unwrap(), size))
    }

    #[test]
    fn least_recently_used_schema_is_evicted_but_not_by_failures() {
        let mut cache = Cache::default();
        let now = Instant::now();
        (1..=4).for_each(|id| cache.insert(key(id), loaded(SIZE_BYTES_MAX / 4), now));
        cache.get(&key(1), now + OUTAGE_BACKOFF);
        cache.insert(key(5), loaded(1), now);
        (6..2000).for_each(|id| cache.insert(key(id), Err(SchemaError::Unusable(String::new())), now));
        assert_eq!(Vec::from_iter(cache.schemas.keys().cloned()), [1, 3, 4, 5].map(key));
        assert!(cache.failures.len() <= ENTRIES_MAX);
        assert!(!cache.needs_load(&key(1999), now) && cache.needs_load(&key(1999), now + FAILURE_AGE_MAX));
        (6..600).for_each(|id| cache.insert(key(id), loaded(1), now));
        assert_eq!(cache.schemas.len(), ENTRIES_MAX);
    }

    #[test]
    fn outage_backs_off_all_loads_and_keeps_old_schemas() {
        let mut cache = Cache::default();
        let start = Instant::now();
        cache.insert(key(1), loaded(1), start);
        let now = start + REFRESH_AGE;
        assert!(cache.needs_load(&key(1), now));
        cache.insert(key(1), Err(SchemaError::Unavailable(String::new())), now);
        assert!(cache.get(&key(1), now).unwrap().is_ok() && cache.get(&key(2), now).unwrap().is_err());
        assert!(!cache.needs_load(&key(2), now) && cache.needs_load(&key(2), now + OUTAGE_BACKOFF));
    }
}
