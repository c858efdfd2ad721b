//! Reads beans through a Jolokia agent, with `search` and `read`.

use super::protocols::Beans;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

pub struct Client {
    http: tls::http::Client,
    url: String,
    authorization: Option<String>,
}

impl Client {
    pub fn new(url: &str, tls: &tls::Settings, user: Option<(&str, &str)>) -> Result<Self, String> {
        let basic = |(name, password)| format!("Basic {}", STANDARD.encode(format!("{name}:{password}")));
        let mut http = tls::http::Client::new(tls)?;
        http.proxy_rules = tls::proxy::Rules::Direct;
        Ok(Self { http, url: url.to_owned(), authorization: user.map(basic) })
    }

    fn request(&self, body: &Value) -> Result<Value, String> {
        let mut headers = vec![("content-type", "application/json")];
        headers.extend(self.authorization.as_deref().map(|value| ("authorization", value)));
        let response = self.http.post(&self.url, &headers, body.to_string().as_bytes())?;
        if response.status != 200 {
            return Err(format!("{}: HTTP status {}", self.http.server(&self.url), response.status));
        }
        let mut result: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match result["status"].as_u64() {
            Some(200) => Ok(result["value"].take()),
            Some(status) => Err(format!("Jolokia's status is {status}")),
            None => Err("the response is not Jolokia's".to_owned()),
        }
    }
}

impl Beans for Client {
    fn names(&mut self, pattern: &str) -> Result<Vec<String>, String> {
        let found = self.request(&json!({"type": "search", "mbean": pattern}))?;
        Ok(found.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect())
    }

    fn number(&mut self, bean: &str, attribute: &str) -> Result<Option<f64>, String> {
        Ok(self.request(&json!({"type": "read", "mbean": bean, "attribute": attribute}))?.as_f64())
    }
}
