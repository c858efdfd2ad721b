//! The client against scripted servers on loopback.

use super::*;
use serde_json::json;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

const LONG: Duration = Duration::from_mins(1);

/// Returns the URL and the requests. `respond` maps the number of a request to a status and a body.
fn serve(respond: impl Fn(usize) -> (u16, String) + Send + 'static) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for (index, mut socket) in listener.incoming().map(Result::unwrap).enumerate() {
            let lines = BufReader::new(&socket).lines().map(Result::unwrap);
            let _ = sender.send(Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n"));
            let (status, body) = respond(index);
            let _ = write!(
                socket,
                "HTTP/1.1 {status} X\r\nlocation: /moved\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    (url, requests)
}

fn configure(settings: &[(&str, &str)]) -> Result<SchemaRegistry, String> {
    SchemaRegistry::configure("", &|key| Some(settings.iter().find(|it| it.0 == key)?.1)).map(Option::unwrap)
}

fn document(references: &[&str]) -> (u16, String) {
    let references =
        Vec::from_iter(references.iter().map(|it| json!({"name": it, "subject": it, "version": 1})));
    (200, json!({"schema": "\"int\"", "references": references}).to_string())
}

#[test]
fn references_are_fetched_once_and_only_from_the_registry() {
    let (other, other_requests) = serve(|_| document(&[]));
    let (url, requests) =
        serve(move |index| if index == 0 { document(&[&other, &other]) } else { document(&[]) });
    let registry = configure(&[("url", &(url.replace("//", "//a:%40@") + "/api/"))]).unwrap();
    assert!(
        registry.schema(7.into(), "t-value", LONG).is_ok()
            && registry.schema(7.into(), "t-value", LONG).is_ok()
    );
    let [root, reference] = Vec::from_iter(requests.try_iter()).try_into().unwrap();
    assert!(
        root.starts_with("GET /api/schemas/ids/7?subject=t-value ") && root.contains("Basic YTpA"),
        "{root}"
    );
    assert!(reference.starts_with("GET /api/subjects/http%3A%2F%2F127.0.0.1%3A"), "{reference}");
    assert_eq!(other_requests.try_iter().count(), 0);
}

#[test]
fn bad_response_gives_a_message_after_bounded_requests() {
    let check = |respond: fn(usize) -> (u16, String), cause: &str, request_count: usize| {
        let (url, requests) = serve(respond);
        let error =
            configure(&[("url", &url)]).unwrap().schema(1.into(), "t-value", LONG).unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("secret"), "{error}");
        assert_eq!(requests.try_iter().count(), request_count, "{error}");
    };
    check(|_| (404, "secret".into()), "has no schema 1", 2);
    check(|_| (401, "secret".into()), "credentials", 1);
    check(|_| (302, "secret".into()), "redirect", 1);
    check(|_| (200, "secret".into()), "response has no schema", 1);
    check(|_| (200, "x".repeat(3 << 20)), "larger than 1 MiB", 1);
    check(|_| document(&["a"]), "circular", 2);
    check(|_| document(&["../config"]), "malformed", 1);
    check(|index| document(&[&index.to_string()]), "more than 100 references", 101);
}

#[test]
fn status_error_names_the_server() {
    for status in [302, 401, 403, 500, 503] {
        let (url, _requests) = serve(move |_| (status, String::new()));
        let error =
            configure(&[("url", &url)]).unwrap().schema(1.into(), "t-value", LONG).unwrap_err().to_string();
        assert!(error.contains(url.trim_start_matches("http://")), "{error}");
    }
}

/// The paths that were requested since the last call.
fn paths(requests: &Receiver<String>) -> Vec<String> {
    requests.try_iter().map(|request| request.split(' ').nth(1).unwrap().to_owned()).collect()
}

#[test]
fn id_is_looked_up_and_cached_for_each_subject_with_references_in_its_context() {
    let (url, requests) = serve(|index| match index {
        0 => {
            let references = ["a", ":.other:b"].map(|it| json!({"name": it, "subject": it, "version": 1}));
            (
                200,
                json!({"subject": ":.shop:t-value", "schema": "\"long\"", "references": references})
                    .to_string(),
            )
        }
        1 => document(&["c"]),
        _ => document(&[]),
    });
    let registry = configure(&[("url", &url)]).unwrap();
    let [value, key, again] =
        ["t-value", "t-key", "t-value"].map(|it| registry.schema(1.into(), it, LONG).unwrap());
    assert!(Arc::ptr_eq(&value, &again) && !Arc::ptr_eq(&value, &key));
    let expected = [
        "/schemas/ids/1?subject=t-value",
        "/subjects/%3A.shop%3Aa/versions/1?deleted=true",
        "/subjects/%3A.shop%3Ac/versions/1?deleted=true",
        "/subjects/%3A.other%3Ab/versions/1?deleted=true",
        "/schemas/ids/1?subject=t-key",
    ];
    assert_eq!(paths(&requests), expected);
}

#[test]
fn id_outside_the_subject_is_looked_up_alone_unless_it_is_denied() {
    for (status, is_found) in [(404, true), (403, false)] {
        let (url, _requests) =
            serve(move |index| if index == 0 { (status, String::new()) } else { document(&[]) });
        assert_eq!(configure(&[("url", &url)]).unwrap().schema(1.into(), "t-value", LONG).is_ok(), is_found);
    }
}

#[test]
fn latest_version_is_not_cached() {
    let (url, requests) =
        serve(|index| if index == 0 { (404, String::new()) } else { (200, r#"{"id":7}"#.into()) });
    let mut lookups = configure(&[("url", &url)]).unwrap().lookups(LONG);
    assert_eq!([(); 3].map(|()| lookups.latest("t-key")), [Ok(None), Ok(Some(7)), Ok(Some(7))]);
    assert_eq!(paths(&requests)[0], "/subjects/t-key/versions/latest");
}

#[test]
fn requests_for_a_latest_version_wait_for_their_turn() {
    let (url, _requests) = serve(|_| {
        std::thread::sleep(Duration::from_millis(50));
        (200, r#"{"id":7}"#.into())
    });
    let registry = configure(&[("url", &url)]).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..3 * LOADS_MAX {
            scope.spawn(|| assert_eq!(registry.lookups(LONG).latest("t-key"), Ok(Some(7))));
        }
    });
}

#[test]
fn second_url_takes_over_from_a_failing_one() {
    let (first, first_requests) = serve(|_| (503, String::new()));
    let (second, requests) = serve(|_| document(&[]));
    let registry = configure(&[("url", &format!("{first}, {second}")), (config::TOKEN, "t")]).unwrap();
    assert!(
        registry.schema(1.into(), "t-value", LONG).is_ok()
            && registry.schema(2.into(), "t-value", LONG).is_ok()
    );
    assert_eq!(first_requests.try_iter().count(), 1);
    assert!(requests.recv().unwrap().contains("authorization: Bearer t"));
}

#[test]
fn slow_response_times_the_caller_out_and_still_reaches_the_cache() {
    let (release, released) = channel::<()>();
    let (url, requests) = serve(move |_| {
        let _ = released.recv();
        document(&[])
    });
    let registry = configure(&[("url", &url)]).unwrap();
    let mut lookups = registry.lookups(Duration::from_millis(50));
    assert!(
        (1..1000).all(|id| matches!(lookups.get(id.into(), "t-value"), Err(SchemaError::Unavailable(_))))
    );
    drop(release);
    assert!(registry.schema(1.into(), "t-value", LONG).is_ok() && lookups.get(1.into(), "t-value").is_ok());
    assert_eq!(requests.try_iter().count(), 1);
}

#[test]
fn malformed_setting_is_rejected_without_its_value() {
    for setting in [
        ("url", "file:///secret"),
        ("url", "http://localhost:1/secret@127.0.0.1"),
        (config::USER_INFO, "secret"),
        (config::TOKEN, "secret\r\nx: y"),
    ] {
        let error = configure(&[setting, ("url", "http://127.0.0.1:1")]).unwrap_err();
        assert!(error.contains(setting.0) && !error.contains("secret"), "{error}");
    }
}
