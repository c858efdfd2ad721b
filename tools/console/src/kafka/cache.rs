//! Short-lived caches, which keep open pages from loading the brokers.

use crate::access::lock;
use crate::call::{Call, Failure};
use std::any::Any;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// One value. Concurrent calls wait for one load instead of repeating it.
#[derive(Debug)]
pub struct Cached<T>(Mutex<Option<(Instant, Arc<T>)>>);

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> Cached<T> {
    pub fn get(
        &self,
        age_max: Duration,
        load: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<Arc<T>, Failure> {
        let mut entry = lock(&self.0);
        if let Some((_, value)) = entry.as_ref().filter(|(loaded, _)| loaded.elapsed() < age_max) {
            return Ok(Arc::clone(value));
        }
        let value = Arc::new(load()?);
        *entry = Some((Instant::now(), Arc::clone(&value)));
        Ok(value)
    }

    pub fn clear(&self) {
        *lock(&self.0) = None;
    }
}

/// A response of its route's type.
type Body = Arc<dyn Any + Send + Sync>;

/// The latest responses, by route and query.
#[derive(Debug, Default)]
pub struct Responses(Mutex<VecDeque<Response>>);

#[derive(Debug)]
struct Response {
    path: Vec<String>,
    query: Vec<(String, String)>,
    expires: Instant,
    body: Body,
}

const RESPONSES_COUNT_MAX: usize = 8;

impl Responses {
    pub fn get(&self, call: &Call) -> Option<Body> {
        let mut responses = lock(&self.0);
        let now = Instant::now();
        responses.retain(|response| response.expires > now);
        let found =
            responses.iter().find(|response| response.path == call.path && response.query == call.query);
        found.map(|response| Arc::clone(&response.body))
    }

    pub fn insert(&self, call: &Call, body: Body, age_max: Duration) {
        let mut responses = lock(&self.0);
        responses.truncate(RESPONSES_COUNT_MAX - 1);
        let path = call.path.clone();
        let query = call.query.clone();
        responses.push_front(Response { path, query, expires: Instant::now() + age_max, body });
    }

    pub fn clear(&self) {
        lock(&self.0).clear();
    }
}
