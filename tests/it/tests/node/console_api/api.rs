//! A client of the console's JSON routes.

use it::cluster::eventually;
use serde_json::{Value, json};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The error is `code: message`.
pub type Response = Result<Value, String>;

pub struct Api {
    pub address: SocketAddr,
    cookie: String,
    token: String,
}

impl Api {
    pub fn open(address: SocketAddr) -> Self {
        let mut api = Self { address, cookie: String::new(), token: String::new() };
        eventually("the admin server listens", || TcpStream::connect(address).ok());
        api.token = eventually("the console serves", || api.get("session", &[]).ok())["csrfToken"]
            .as_str()
            .unwrap()
            .into();
        api
    }

    pub fn sign_in(&self, user: &str, password: &str) -> Self {
        let body = json!({"mechanism": "PLAIN", "username": user, "password": password});
        let (head, session) = self.send("POST", "session", &body.to_string());
        let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        let token = session.unwrap()["csrfToken"].as_str().unwrap().into();
        Self { address: self.address, cookie: cookie.unwrap().into(), token }
    }

    pub fn get(&self, route: &str, query: &[(&str, &str)]) -> Response {
        let encode = |text: &str| text.bytes().fold(String::new(), |text, byte| format!("{text}%{byte:02X}"));
        let query: Vec<String> =
            query.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect();
        self.send("GET", &format!("{route}?{}", query.join("&")), "").1
    }

    /// Polls until the response satisfies `holds`, since responses are cached.
    #[track_caller]
    pub fn until(&self, route: &str, query: &[(&str, &str)], holds: impl Fn(&Value) -> bool) -> Value {
        let deadline = std::time::Instant::now() + Duration::from_mins(1);
        loop {
            match self.get(route, query) {
                Ok(response) if holds(&response) => return response,
                other => assert!(
                    std::time::Instant::now() < deadline,
                    "{route}: {}",
                    other.map_or_else(|e| e, |v| v.to_string())
                ),
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Polls until `table` of the list at `list`, such as `partitions/rows`, is `expected`. The parts of one
    /// response come from separate requests and caches, so one part does not show that another is current.
    #[track_caller]
    pub fn until_rows(
        &self,
        route: &str,
        query: &[(&str, &str)],
        list: &str,
        names: &str,
        expected: &[&str],
    ) -> Value {
        self.until(route, query, |it| {
            it.pointer(&format!("/{list}"))
                .is_some_and(|rows| rows.is_array() && table(rows, names) == expected)
        })
    }

    /// Polls until `fields` of the response is `expected`.
    #[track_caller]
    pub fn until_fields(&self, route: &str, query: &[(&str, &str)], names: &str, expected: &str) -> Value {
        self.until(route, query, |it| fields(it, names) == expected)
    }

    pub fn post(&self, route: &str, body: Value) -> Response {
        self.send("POST", route, &body.to_string()).1
    }

    fn send(&self, method: &str, path: &str, body: &str) -> (String, Response) {
        let headers = [
            ("host", "localhost"),
            ("connection", "close"),
            ("cookie", &self.cookie),
            ("x-csrf-token", &self.token),
            ("content-type", "application/json"),
        ];
        let request = it::http::encode(method, &format!("/console/api/{path}"), &headers, body);
        let it::http::Response { head, body, .. } =
            it::http::send(self.address, &request, Duration::from_mins(1)).unwrap();
        let body: Value = serde_json::from_str(&body).unwrap_or_else(|_| panic!("{head}\n{body}"));
        let result = match body.get("error") {
            Some(error) => {
                Err(format!("{}: {}", error["code"].as_str().unwrap(), error["message"].as_str().unwrap()))
            }
            None => Ok(body),
        };
        (head, result)
    }
}

/// The code of a response that must be an error.
pub fn code(response: Response) -> String {
    response.unwrap_err().split(':').next().unwrap().to_owned()
}

/// Fields of an object, such as `name key/data`, separated by spaces.
pub fn fields(row: &Value, names: &str) -> String {
    let field = |name: &str| match row.pointer(&format!("/{name}")) {
        Some(Value::String(text)) => text.clone(),
        other => other.unwrap_or(&Value::Null).to_string(),
    };
    names.split(' ').map(field).collect::<Vec<_>>().join(" ")
}

pub fn table(rows: &Value, names: &str) -> Vec<String> {
    rows.as_array().unwrap().iter().map(|row| fields(row, names)).collect()
}
