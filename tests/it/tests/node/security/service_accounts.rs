//! Nodes log in to one another with service account tokens, as Strimzi configures them. The issuer is a mock
//! of the Kubernetes API on loopback.

use std::fs::{read_to_string, rename};

use it::cluster::{BOTH, BROKER, Cluster, Voters};
use it::folder::Folder;

use super::mechanisms::{DATA, MODULE};
use super::{connect_to, data, providers, wait_for_line};

const LOGIN: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";
const VALIDATOR: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";

fn client(token_file: &str) -> String {
    format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.login.callback.handler.class={LOGIN}\n\
         sasl.jaas.config={MODULE} oauth.access.token.location=\"{token_file}\";\n\
         ssl.truststore.type=PEM\nssl.truststore.location={}\n",
        data("ca.crt")
    )
}

/// Replaces the issuer's key and both tokens of the pods.
fn rotate(folder: &Folder, key: &str) {
    let read = |kind| read_to_string(format!("{DATA}/{key}.{kind}")).unwrap();
    for (name, text) in [("jwks", read("json")), ("api-token", format!("api-{key}")), ("token", read("jwt"))]
    {
        rename(folder.file("next", &text), folder.join(name)).unwrap();
    }
}

fn cluster(folder: &Folder) -> Cluster {
    let [jwks, api_token, token] = ["jwks", "api-token", "token"].map(|name| folder.join(name));
    let expected = api_token.clone();
    let port = providers::mock(move |request| {
        let bearer = format!("authorization: Bearer {}\r\n", read_to_string(&expected).unwrap_or_default());
        // The API server does not serve its keys as `application/json`.
        let is_served = request.contains(&bearer) && !request.contains("application/json");
        if is_served { (200, read_to_string(&jwks).unwrap()) } else { (401, String::new()) }
    });
    let entry = format!(
        "{MODULE} oauth.check.access.token.type=\"false\" oauth.custom.claim.check=\"@.aud anyof ['kafka']\" \
         oauth.valid.issuer.uri=\"test-issuer\" oauth.jwks.endpoint.uri=\"https://127.0.0.1:{port}/openid/v1/jwks\" \
         oauth.username.claim=\"sub\" oauth.ssl.truststore.location={:?} oauth.ssl.truststore.type=\"PEM\" \
         oauth.include.accept.header=\"false\" oauth.server.bearer.token.location={api_token:?} \
         oauth.access.token.location={token:?};",
        data("ca.crt")
    );
    let of_listener = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("oauthbearer.sasl.mechanism", "OAUTHBEARER"),
        ("oauthbearer.sasl.server.callback.handler.class", VALIDATOR),
        ("oauthbearer.sasl.login.callback.handler.class", LOGIN),
        ("oauthbearer.sasl.jaas.config", &entry),
    ];
    let prefixed = ["plaintext", "controller"]
        .map(|name| of_listener.map(|(key, value)| (format!("listener.name.{name}.{key}"), value)));
    let keystore = data("server.pem");
    let truststore = data("ca.crt");
    let mut settings = vec![
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", keystore.as_str()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", truststore.as_str()),
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL"),
        ("sasl.enabled.mechanisms", ""),
        ("sasl.mechanism.inter.broker.protocol", "OAUTHBEARER"),
        ("sasl.mechanism.controller.protocol", "OAUTHBEARER"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:alice"),
        ("corelog.shards", "1"),
    ];
    settings.extend(prefixed.iter().flatten().map(|(key, value)| (key.as_str(), *value)));
    let mut cluster = Cluster::format("accounts", &[BOTH, BROKER], Voters::Static, &settings);
    cluster.connect_as(&client(token.to_str().unwrap()));
    cluster
}

#[test]
fn nodes_authenticate_with_rotating_service_account_tokens() {
    let folder = Folder::new("accounts");
    rotate(&folder, "rsa");
    let mut cluster = cluster(&folder);
    cluster.start(cluster.ids());
    cluster.create("t", 2, 2);
    assert_eq!(cluster[1].times_logged("oauthbearer.sasl.mechanism"), 0);
    let ports = [cluster[1].controller(), cluster[1].address(), cluster[2].address()].map(|it| it.port());
    let accepted = |name| ports.map(|port| connect_to(port, &client(&format!("{DATA}/{name}.jwt"))).is_ok());
    assert_eq!([accepted("rsa"), accepted("other-audience")], [[true; 3], [false; 3]]);
    wait_for_line(&mut cluster[2], &["SASL authentication failed", "oauth.custom.claim.check"]);

    // Node 2 keeps running. It needs its new token to reach the controller, and the new key to accept node 1.
    assert!(cluster[1].stop().success());
    rotate(&folder, "ec");
    cluster.start([1]);
    cluster.create("u", 1, 2);
    cluster.wait_for("t", "node 1 is in sync again", |partition| partition.isr.len() == 2);
    assert_eq!([accepted("ec"), accepted("rsa")], [[true; 3], [false; 3]]);
}
