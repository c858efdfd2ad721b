//! Rule files against a few beans. `compat jmx` compares whole scrapes with the exporter itself.

use super::*;
use crate::metrics::mbeans::{Attribute, Datum};
use base64::Engine;
use expect_test::{Expect, expect};

const JAR: &str = "jmx_prometheus_javaagent-1.6.0.jar";

/// A rule file that is removed with this value.
struct File(String);

impl File {
    fn new(text: &str) -> Self {
        let thread = format!("{:?}", std::thread::current().id()).replace(['(', ')'], "");
        let path = std::env::temp_dir().join(format!("corelog-rules-{}-{thread}", std::process::id()));
        std::fs::write(&path, text).unwrap();
        Self(path.display().to_string())
    }
}

impl Drop for File {
    fn drop(&mut self) {
        std::fs::remove_file(&self.0).unwrap();
    }
}

fn beans(state: i8) -> Vec<MBean> {
    let bean = |name: &str, attributes: &[(&'static str, Datum)]| {
        let attribute = |(name, value): &(&'static str, Datum)| Attribute {
            name,
            description: name,
            value: value.clone(),
        };
        MBean { name: name.to_owned(), attributes: attributes.iter().map(attribute).collect() }
    };
    let meter = |count| {
        [
            ("Count", Datum::Long(count)),
            ("OneMinuteRate", Datum::Double(2e7)),
            ("RateUnit", Datum::TimeUnit("SECONDS")),
        ]
    };
    vec![
        bean("kafka.server:type=Topics,name=BytesInPerSec,topic=a", &meter(10)),
        bean("kafka.server:type=Topics,name=BytesInPerSec,topic=b", &meter(20)),
        bean("kafka.server:type=KafkaServer,name=BrokerState", &[("Value", Datum::Byte(state))]),
        bean("kafka.server:type=raft-metrics", &[("current-state", Datum::Text("leader".into()))]),
        bean("kafka.log:type=LogManager,logDirectory=\"/a,b\"", &[("Value", Datum::Int(0))]),
        bean("java.lang:type=Memory", &[("HeapMemoryUsage", Datum::Usage(5))]),
    ]
}

fn scrape(exporter: &Exporter, state: i8, own: Option<&str>) -> String {
    exporter.rules.try_lock().unwrap().text(&beans(state), own, Instant::now() + SCRAPE_TIMEOUT)
}

fn series(text: &str) -> String {
    let is_of_rules = |line: &&str| !["# HELP", "jmx_", "jvm_"].iter().any(|it| line.contains(it));
    text.lines().filter(is_of_rules).map(|line| format!("{line}\n")).collect()
}

/// The second scrape comes from the cache.
fn check(jar: &str, rules: &str, expected: Expect) {
    let file = File::new(rules);
    let exporter = load(&file.0, jar).unwrap();
    let [first, second] = [(); 2].map(|()| series(&scrape(&exporter, 3, None)));
    assert_eq!(first, second);
    expected.assert_eq(&first);
}

fn error(rules: &str) -> String {
    let file = File::new(rules);
    load(&file.0, JAR).unwrap_err().replace(&file.0, "F")
}

#[test]
fn file_without_rules_gives_the_default_format() {
    check(
        JAR,
        "blacklistObjectNames: ['*:topic=b,*']",
        expect![[r##"
        # TYPE java_lang_Memory_HeapMemoryUsage_committed untyped
        java_lang_Memory_HeapMemoryUsage_committed 5.0
        # TYPE java_lang_Memory_HeapMemoryUsage_init untyped
        java_lang_Memory_HeapMemoryUsage_init 0.0
        # TYPE java_lang_Memory_HeapMemoryUsage_max untyped
        java_lang_Memory_HeapMemoryUsage_max -1.0
        # TYPE java_lang_Memory_HeapMemoryUsage_used untyped
        java_lang_Memory_HeapMemoryUsage_used 5.0
        # TYPE kafka_log_LogManager_Value untyped
        kafka_log_LogManager_Value{logDirectory="\"/a,b\""} 0.0
        # TYPE kafka_server_KafkaServer_Value untyped
        kafka_server_KafkaServer_Value{name="BrokerState"} 3.0
        # TYPE kafka_server_Topics_Count untyped
        kafka_server_Topics_Count{name="BytesInPerSec",topic="a"} 10.0
        # TYPE kafka_server_Topics_OneMinuteRate untyped
        kafka_server_Topics_OneMinuteRate{name="BytesInPerSec",topic="a"} 2.0E7
    "##]],
    );
}

#[test]
fn first_matching_rule_gives_the_name_labels_and_value() {
    let rules = r#"
lowercaseOutputName: yes
lowercaseOutputLabelNames: true
whitelistObjectNames: ["kafka.server:*"]
excludeObjectNameAttributes:
  "kafka.server:name=BytesInPerSec,type=Topics,topic=b": [OneMinuteRate]
rules:
- &counter
  pattern: kafka.(\w+)<type=(.+), name=(?<what>\p{Alpha}+)PerSec, (.+)=(.+)><>Count
  name: Kafka_$1_${what}--$20
  type: COUNTER
  labels: {"$4": $5, Fixed: \$1, empty: ""}
- <<: *counter
  pattern: '(?i)(SERVER)<()()(topic)?.*topic=(.)><>one_minute_rate'
  attrNameSnakeCase: true
  name: rate
  type: GAUGE
  valueFactor: 0.001
- {pattern: '<>current-state: (.+)', name: state, value: 1, labels: {state: $1}, cache: false}
- {pattern: 'BrokerState><>Value: (.+)', name: cached, labels: {value: $1}, cache: true}
- {pattern: '(?<!name=BrokerState)><>RateUnit', name: ""}
- pattern: .*
"#;
    check(
        JAR,
        rules,
        expect![[r##"
        # TYPE cached untyped
        cached{value="<cache>"} 3.0
        # TYPE kafka_server_bytesin_topics0_total counter
        kafka_server_bytesin_topics0_total{fixed="$1",topic="a"} 10.0
        kafka_server_bytesin_topics0_total{fixed="$1",topic="b"} 20.0
        # TYPE rate gauge
        rate{fixed="$1"} 20000.0
        # TYPE state untyped
        state{state="leader"} 1.0
    "##]],
    );
}

#[test]
fn total_suffix_and_equal_labels_follow_the_release_of_the_jar() {
    let rules =
        "rules: [{pattern: <>Count, name: count, type: COUNTER}, {pattern: State, name: state_total}]";
    check(
        "/opt/1.2/jmx_prometheus_javaagent-0.14.0.jar",
        rules,
        expect![[r#"
        # TYPE count counter
        count 10.0
        # TYPE state_total untyped
        state_total 3.0
    "#]],
    );
    check(
        "jmx_prometheus_javaagent_java6-0.17.2.jar",
        rules,
        expect![[r#"
        # TYPE count_total counter
        count 10.0
        # TYPE state_total untyped
        state_total 3.0
    "#]],
    );
    check(
        "jmx_exporter.jar",
        rules,
        expect![[r##"
        # TYPE count_total counter
        count_total{_objectname="kafka.server<type=Topics, name=BytesInPerSec, topic=a><>Count"} 10.0
        count_total{_objectname="kafka.server<type=Topics, name=BytesInPerSec, topic=b><>Count"} 20.0
        # TYPE state untyped
        state 3.0
    "##]],
    );
}

#[test]
fn counter_of_exporter_0_20_declares_no_name_twice() {
    check(
        "0.20.0",
        "rules: [{pattern: <>Count, name: a, type: COUNTER}, {pattern: State, name: a_total, type: GAUGE}]",
        expect![[r#"
        # TYPE a untyped
        a 10.0
        # TYPE a_total gauge
        a_total 3.0
    "#]],
    );
}

#[test]
fn keys_and_enums_that_an_old_exporter_does_not_know_have_no_effect() {
    let rules = "excludeObjectNames: ['*:name=BrokerState,*']
rules:
- {pattern: 'State><>Value: (.+)', name: state, labels: {a: $1}, cache: true}
- {pattern: RateUnit, name: unit, value: 1}";
    check(
        "0.12.0",
        rules,
        expect![[r#"
        # TYPE state untyped
        state{a="3"} 3.0
    "#]],
    );
    check(
        "0.20.0",
        rules,
        expect![[r#"
        # TYPE unit untyped
        unit 1.0
    "#]],
    );
}

#[test]
fn customizers_add_labels_and_metrics() {
    let rules = r#"{"includeObjectNames": ["*:topic=a,*"], "inferCounterTypeFromName": true, "metricCustomizers": [
        {"mbeanFilter": {"domain": "kafka.server", "properties": {"type": "Topics"}},
         "attributesAsLabels": ["RateUnit"], "extraMetrics": [{"name": "up_total", "value": true}]}]}"#;
    check(
        JAR,
        rules,
        expect![[r##"
        # TYPE kafka_server_Topics_Count untyped
        kafka_server_Topics_Count{RateUnit="SECONDS",name="BytesInPerSec",topic="a"} 10.0
        # TYPE kafka_server_Topics_OneMinuteRate untyped
        kafka_server_Topics_OneMinuteRate{RateUnit="SECONDS",name="BytesInPerSec",topic="a"} 2.0E7
        # TYPE kafka_server_Topics_up_total counter
        kafka_server_Topics_up_total{RateUnit="SECONDS",name="BytesInPerSec",topic="a"} 1.0
    "##]],
    );
}

#[test]
fn rule_that_tests_or_captures_the_value_follows_it() {
    let file = File::new(
        "rules: [{pattern: 'State><>Value: 3', name: running}, {pattern: 'State><>(.+)', name: other, labels: {a: $1}}]",
    );
    let exporter = load(&file.0, JAR).unwrap();
    let last =
        [1, 3, 6].map(|state| series(&scrape(&exporter, state, None)).lines().last().unwrap().to_owned());
    assert_eq!(last, ["other{a=\"Value: 1\"} 1.0", "running 3.0", "other{a=\"Value: 6\"} 6.0"]);
}

#[test]
fn shared_port_keeps_its_series_and_gains_the_others() {
    let file = File::new(
        "rules:
         - {pattern: 'topic=(.)><>Count', name: bytes_count, labels: {topic: $1}}
         - {pattern: 'topic=(.)><>One', name: bytes, labels: {topic: $1, quantile: '0.5'}, type: GAUGE}
         - {pattern: State, name: state}",
    );
    let own = "# HELP bytes Ours.\n# TYPE bytes summary\nbytes{topic=\"a\",user=\"\",quantile=\"0.50\"} 7\n\
               bytes_count{topic=\"a\"} 8\n# HELP z Ours.\n# TYPE z gauge\nz 1\n";
    expect![[r##"
        # TYPE bytes summary
        bytes{topic="a",user="",quantile="0.50"} 7
        bytes_count{topic="a"} 8
        bytes{quantile="0.5",topic="b"} 2.0E7
        bytes_count{topic="b"} 20.0
        # TYPE z gauge
        z 1
        # TYPE state untyped
        state 3.0
    "##]]
    .assert_eq(&series(&scrape(&load(&file.0, JAR).unwrap(), 3, Some(own))));
}

#[test]
fn agent_port_has_the_released_jvm_series_and_no_others() {
    let file = File::new("rules: []");
    let text = scrape(&load(&file.0, JAR).unwrap(), 3, None);
    let jvm: Vec<&str> = text.lines().filter(|line| line.starts_with("jvm_")).collect();
    assert_eq!(jvm, ["jvm_memory_used_bytes{area=\"heap\"} 5", "jvm_memory_bytes_used{area=\"heap\"} 5"]);
}

#[test]
fn changed_file_is_reloaded_unless_it_is_invalid() {
    let file = File::new("rules: [{pattern: State, name: one}]");
    let exporter = load(&file.0, JAR).unwrap();
    assert!(scrape(&exporter, 3, None).contains("\none 3.0\n"));
    for (text, failures) in [("rules: [{pattern: State, name: other}]", 0), ("rules: [", 1)] {
        std::fs::write(&file.0, text).unwrap();
        let text = scrape(&exporter, 3, None);
        assert!(
            text.contains("\nother 3.0\n") && text.contains("\njmx_config_reload_success_total 1\n"),
            "{text}"
        );
        assert!(text.contains(&format!("\njmx_config_reload_failure_total {failures}\n")), "{text}");
    }
}

/// `chown` and `chmod` leave the modification time and the size as they are.
#[test]
fn failed_reload_is_retried_when_only_the_change_time_moves() {
    let file = File::new("rules: []");
    let exporter = load(&file.0, JAR).unwrap();
    for (end, is_loaded) in [(' ', false), (']', true)] {
        // The kernel's file times advance in ticks.
        std::thread::sleep(Duration::from_millis(20));
        std::fs::write(&file.0, format!("rules: [{{pattern: State, name: other}}{end}")).unwrap();
        std::fs::File::open(&file.0).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        assert_eq!(scrape(&exporter, 3, None).contains("\nother 3.0\n"), is_loaded);
    }
}

/// A read also fails for reasons outside the file, such as a lack of descriptors.
#[test]
fn failed_reload_is_retried_without_a_change_and_counted_once() {
    let file = File::new("rules: []");
    let exporter = load(&file.0, JAR).unwrap();
    std::fs::write(&file.0, "rules: [").unwrap();
    for _ in 0..2 {
        assert!(scrape(&exporter, 3, None).contains("\njmx_config_reload_failure_total 1\n"));
    }
    std::fs::write(&file.0, "rules: [{pattern: State, name: other}]").unwrap();
    exporter.rules.try_lock().unwrap().stamp = crate::os::stamp_of(&file.0);
    assert!(scrape(&exporter, 3, None).contains("\nother 3.0\n"));
}

#[test]
fn invalid_file_is_named_with_its_line() {
    let aliases: String = (0..30).map(|n| format!("a{}: &a{} [*a{n}, *a{n}]\n", n + 1, n + 1)).collect();
    let errors = [
        "rules:\n- pattern: a\n name: b\n",
        "rules:\n- name: a\n  pattern: (b\n",
        "rules:\n- pattern: a\n- pattern: '[z-a]'\n",
        "rules:\n- pattern: a\n- name: b\n",
        "rules:\n- pattern: a\n  labels: {a: b}\n",
        "rules:\n- a\n",
        "\nrules: a\n",
        "\n\nlowercaseOutputName: maybe\n",
        "includeObjectNames:\n- kafka.server\n",
        "text",
        "a: b\n---\nc: d\n",
        "rules:\n- pattern: (a{999}){999}\n",
        &"[".repeat(100).chars().chain("]".repeat(100).chars()).collect::<String>(),
        &format!("a0: &a0 {}\n{aliases}", "x".repeat(1000)),
        "httpServer:\n  authentication:\n    plugin: {class: a.B}\n",
        "httpServer:\n  authentication:\n",
        "httpServer:\n  authentication:\n    basic: {username: a, algorithm: MD5, passwordHash: ab}\n",
        "httpServer:\n  authentication:\n    basic:\n      username: a\n      password: ${CORELOG_UNSET}\n",
        "httpServer:\n  ssl:\n    mutualTls: true\n",
    ];
    expect![[r#"
        F:3: invalid YAML: while parsing a block mapping, did not find expected key
        F:3: the pattern is not a valid regular expression: Opening parenthesis without closing parenthesis
        F:3: the pattern has an invalid character class, or is too large
        F:3: a rule with `name` needs `pattern`
        F:2: a rule with `labels` needs `name`
        F:2: a rule must be a mapping of `key: value`
        F:2: rules must be a list
        F:3: lowercaseOutputName must be true or false
        F:2: kafka.server is not an object name, such as kafka.server:type=Name,*
        F:1: the file must be a mapping of `key: value`
        F:3: a second YAML document
        F:2: the pattern has an invalid character class, or is too large
        F:1: the YAML is too large or too deeply nested
        F:12: the YAML is too large or too deeply nested
        F:3: authentication supports only basic
        F:2: basic is missing
        F:3: the algorithm is not supported
        F:5: the variable in password has no value
        F:3: ssl supports only keyStore, trustStore, certificate, mutualTLS, protocols, ciphers
    "#]]
    .assert_eq(&errors.map(|rules| error(rules) + "\n").concat());
}

#[test]
fn failing_rule_loses_only_its_own_series() {
    let file = File::new(
        r"rules: [{pattern: State, name: a_$1}, {pattern: '^(?=j)(.*)*\1!', name: b}, {pattern: Count, name: c}]",
    );
    let text = scrape(&load(&file.0, "0.20.0").unwrap(), 3, Some(""));
    assert!(text.contains("\njmx_scrape_error 1\n") && text.ends_with("\nc 10.0\n"), "{text}");
}

#[test]
fn scrape_stops_at_its_deadline() {
    let config = Config::read(&yaml::parse("").unwrap(), NEWEST).unwrap();
    let mut cache = Cache::default();
    let error = Scrape::run(&config, &mut cache, &beans(3), Instant::now() - Duration::from_millis(1)).error;
    assert_eq!((error, cache.count()), (Some(Error::TimedOut), 0));
}

#[test]
fn cache_forgets_old_attributes_while_scrapes_time_out() {
    let config = Config::read(&yaml::parse("").unwrap(), NEWEST).unwrap();
    let mut cache = Cache::default();
    let beans = beans(3);
    Scrape::run(&config, &mut cache, &beans, Instant::now() + SCRAPE_TIMEOUT);
    let counts = [(); 10].map(|()| {
        Scrape::run(&config, &mut cache, &beans, Instant::now() - Duration::from_millis(1));
        cache.count()
    });
    assert!(counts[0] > 0 && counts[9] == 0, "{counts:?}");
}

#[test]
fn shared_port_serves_its_own_series_in_time_while_the_rules_are_busy() {
    let file = File::new("");
    let exporter = load(&file.0, JAR).unwrap();
    let _busy = exporter.rules.try_lock().unwrap();
    let deadline = Instant::now() + scrape_timeout(Some("0.01"));
    let text = exporter.text(Arc::new(Snapshot::new(beans(3))), Some("own 1\n".to_owned()), deadline);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    assert_eq!(runtime.block_on(text), "own 1\njmx_scrape_error 1\n");
    let headers = ["10", "600", "0", "-1", "NaN", "inf", "1e300", "soon"];
    assert_eq!(headers.map(|it| scrape_timeout(Some(it)).as_secs()), [8, 30, 30, 30, 30, 30, 30, 30]);
}

#[test]
fn small_file_that_would_take_much_memory_is_rejected() {
    let anchors: String = (0..30).map(|n| format!("&a{n} [")).collect();
    let errors = [
        format!("a: &a {}\nb: {anchors}{}{}", "x".repeat(1000), "*a,".repeat(100), "]".repeat(30)),
        format!("rules:\n- pattern: '{}'", "(?=a{9999})".repeat(200)),
        format!("rules:\n- {{pattern: a, name: {}}}", "$0".repeat(100)),
    ];
    expect![[r#"
        F:2: the YAML is too large or too deeply nested
        F:2: the patterns up to this one are too large together
        F:2: the rule's name, labels, help and value are too long
    "#]]
    .assert_eq(&errors.map(|rules| error(&rules) + "\n").concat());
    let rule = yaml::parse("pattern: a{200}").unwrap();
    let mut budget = 400;
    let mut read = || rule::Rule::read(&rule, NEWEST, &mut budget, &mut Vec::new()).is_ok();
    assert_eq!([read(), read()], [true, false]);
}

#[test]
fn notes_name_the_rules_that_will_match_nothing() {
    let file = File::new(
        r"jmxUrl: service:jmx:rmi:///jndi/rmi://127.0.0.1:5555/jmxrmi
excludeObjectNames: ['kafka.utils:*']
rules:
- pattern: kafka.server<type=BrokerTopicMetrics, name=BytesInPerSec, topic=orders-(\d+)><>Count
- pattern: 'kafka.server<type=Produce, client-id=(.+)><>byte-rate: \d'
- pattern: java.lang<type=Memory><HeapMemoryUsage>used
- {pattern: ^kafka.server<.*><>one_minute_rate, attrNameSnakeCase: true}
- pattern: kafka.server<type=SessionExpireListener, name=(.+)><>Count
- pattern: java.nio.*
- pattern: kafka.utils<
- {pattern: name=BrokerState><>Value, name: a_$1, lables: {}}",
    );
    let notes = load(&file.0, JAR).unwrap().notes().join("\n").replace(&file.0, "F");
    expect![[r#"
        F:1: jmxUrl has no effect: the rules apply to this node
        F:8: the rule will match nothing: kafka.server<type=SessionExpireListener, name=(.+)><>Count
        F:9: the rule will match nothing: java.nio.*
        F:10: the rule will match nothing: kafka.utils<
        F:11: $1 is no group of the pattern; the rule gives no series
        F:11: unknown key lables in a rule"#]]
    .assert_eq(&notes);
}

#[test]
fn http_server_accepts_only_its_user_in_each_form_of_the_password() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    for form in [
        "password: 'se:cret'",
        "algorithm: SHA-256, salt: pepper, passwordHash: 9421ed847a44ad4674f878bd77e03bac8be44eb57ba67ff9c73afcb1738c5b81",
        "algorithm: PBKDF2WithHmacSHA512, salt: pepper, iterations: 10, passwordHash: '84:5A:13:09:4E:43:36:B2'",
    ] {
        let file = File::new(&format!("httpServer: {{authentication: {{basic: {{username: a, {form}}}}}}}"));
        let exporter = load(&file.0, JAR).unwrap();
        let accepted =
            ["a:wrong", "a:se:cret\0", "b:se:cret", "a:se:cret", "a:wrong", "a"].map(|credentials| {
                let header =
                    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(credentials));
                runtime.block_on(exporter.accepts(header.as_bytes()))
            });
        assert_eq!(
            (exporter.has_users(), accepted),
            (true, [false, false, false, true, false, false]),
            "{form}"
        );
    }
}

#[test]
fn http_server_ssl_becomes_kafkas_keys() {
    let file = File::new("httpServer: {ssl: {keyStore: {filename: a.jks, password: b}, mutualTLS: true}}");
    let tls = load(&file.0, JAR).unwrap().tls().unwrap();
    let tls: Vec<String> = tls.iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(tls, ["ssl.client.auth=required", "ssl.keystore.location=a.jks", "ssl.keystore.password=b"]);
}
