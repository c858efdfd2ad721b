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
const REFRESH_AGE: Duration = Duration::from_secs(300);
const FAILURE_AGE_MAX: Duration = Duration::from_secs(30);
const OUTAGE_BACKOFF: Duration = Duration::from_secs(2);

/// A schema with its size in memory.
pub type Loaded = Result<(Schema, usize), SchemaError>;

#[derive(Default)]
pub struct Cache {
    schemas: BTreeMap<SchemaId, Entry>,
    /// Each with the time at which it expires.
    failures: BTreeMap<SchemaId, (Instant, SchemaError)>,
    outage: Option<(Instant, SchemaError)>,
}

struct Entry {
    schema: Arc<Schema>,
    size_bytes: usize,
    loaded_at: Instant,
    used_at: Instant,
}

impl Cache {
    pub fn get(&mut self, id: SchemaId, now: Instant) -> Option<Result<Arc<Schema>, SchemaError>> {
        if let Some(entry) = self.schemas.get_mut(&id) {
            entry.used_at = now;
            return Some(Ok(Arc::clone(&entry.schema)));
        }
        self.failure(id, now).cloned().map(Err)
    }

    pub fn needs_load(&self, id: SchemaId, now: Instant) -> bool {
        self.schemas.get(&id).is_none_or(|it| now >= it.loaded_at + REFRESH_AGE)
            && self.failure(id, now).is_none()
    }

    pub fn insert(&mut self, id: SchemaId, loaded: Loaded, now: Instant) {
        match loaded {
            Ok((schema, size_bytes)) => {
                self.schemas.remove(&id);
                self.evict_for(size_bytes);
                self.schemas
                    .insert(id, Entry { schema: Arc::new(schema), size_bytes, loaded_at: now, used_at: now });
            }
            Err(error @ SchemaError::Unavailable(_)) => self.outage = Some((now + OUTAGE_BACKOFF, error)),
            Err(error) => {
                if self.failures.len() == ENTRIES_MAX {
                    self.failures.clear();
                }
                self.failures.insert(id, (now + FAILURE_AGE_MAX, error));
            }
        }
    }

    fn failure(&self, id: SchemaId, now: Instant) -> Option<&SchemaError> {
        let mut known = self.failures.get(&id).into_iter().chain(&self.outage);
        known.find(|(expiry, _)| now < *expiry).map(|(_, error)| error)
    }

    fn evict_for(&mut self, size_bytes: usize) {
        while (self.schemas.len() == ENTRIES_MAX
            || size_bytes + self.schemas.values().map(|it| it.size_bytes).sum::<usize>() > SIZE_BYTES_MAX)
            && let Some((&oldest, _)) = self.schemas.iter().min_by_key(|(_, it)| it.used_at)
        {
            self.schemas.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loaded(size: usize) -> Loaded {
        Ok((Schema::parse(decode::Format::JsonSchema, "{}", &[]).unwrap(), size))
    }

    #[test]
    fn least_recently_used_schema_is_evicted_but_not_by_failures() {
        let (mut cache, now) = (Cache::default(), Instant::now());
        (1..=4).for_each(|id| cache.insert(id.into(), loaded(SIZE_BYTES_MAX / 4), now));
        cache.get(1.into(), now + OUTAGE_BACKOFF);
        cache.insert(5.into(), loaded(1), now);
        (6..2000).for_each(|id| cache.insert(id.into(), Err(SchemaError::Unusable(String::new())), now));
        assert_eq!(Vec::from_iter(cache.schemas.keys().copied()), [1, 3, 4, 5].map(SchemaId::from));
        assert!(cache.failures.len() <= ENTRIES_MAX);
        assert!(!cache.needs_load(1999.into(), now) && cache.needs_load(1999.into(), now + FAILURE_AGE_MAX));
        (6..600).for_each(|id| cache.insert(id.into(), loaded(1), now));
        assert_eq!(cache.schemas.len(), ENTRIES_MAX);
    }

    #[test]
    fn outage_backs_off_all_loads_and_keeps_old_schemas() {
        let (mut cache, start) = (Cache::default(), Instant::now());
        cache.insert(1.into(), loaded(1), start);
        let now = start + REFRESH_AGE;
        assert!(cache.needs_load(1.into(), now));
        cache.insert(1.into(), Err(SchemaError::Unavailable(String::new())), now);
        assert!(cache.get(1.into(), now).unwrap().is_ok() && cache.get(2.into(), now).unwrap().is_err());
        assert!(!cache.needs_load(2.into(), now) && cache.needs_load(2.into(), now + OUTAGE_BACKOFF));
    }
}
