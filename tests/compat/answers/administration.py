"""The part of the list about a node's administration: log dirs, quotas, what is configured, credentials, rights, tokens,
clients' metrics. It comes last, since it sets what others would see."""
import uuid

# As in `requests.py`.
SERVED = {"describe_log_dirs": (1, 5), "alter_replica_log_dirs": (1, 2), "describe_client_quotas": (0, 1), "alter_client_quotas": (0, 1), "list_config_resources": (0, 1),
          "describe_user_scram_credentials": (0, 0), "alter_user_scram_credentials": (0, 0), "describe_acls": (1, 3), "create_acls": (1, 3),
          "delete_acls": (1, 3), "sasl_handshake": (0, 1), "sasl_authenticate": (0, 2), "create_delegation_token": (1, 3),
          "renew_delegation_token": (1, 2), "expire_delegation_token": (1, 2), "describe_delegation_token": (1, 3)}
# Served without being listed, as long as nobody takes them in.
UNLISTED = {"get_telemetry_subscriptions": (0, 0), "push_telemetry": (0, 0)}
MISSING = "no-such-topic"
# So much that nobody here is held up.
MUCH = 1e12


def versions(api):
    low, high = {**SERVED, **UNLISTED}[api]
    return range(low, high + 1)


def build(x):
    for part in (log_dirs, moves, quotas, resources, credentials, rights, login, tokens, telemetry, listeners, loggers, features):
        part(x)


def both(x, api, version, label, body):
    """On either listener."""
    x.call(api, version, label, body)
    x.add(f"controller {api} v{version} {label}", "controller", api, version, body)


def log_dirs(x):
    # What others hold depends on when retention has come by.
    from requests import create, produce, records, topic
    x.call("create_topics", 7, "to be measured", create(topic("sized", 2, 1, [("retention.ms", "-1")])))
    x.add("wait for what is to be measured", "ready", ["sized"])
    x.call("produce", 9, "to be measured", produce("sized", [(0, records()), (1, records((b"x" * 1000,)))]))
    for v in versions("describe_log_dirs"):
        d = lambda label, topics: x.call("describe_log_dirs", v, label, {
            "topics": None if topics is None else [{"topic": t, "partitions": p} for t, p in topics]})
        d("all", None)
        d("none", [])
        d("some", [("sized", [1, 0, 77]), ("one", [0]), (MISSING, [0]), ("small", [])])
        d("twice", [("sized", [1, 1])])


def moves(x):
    """Between log dirs of a node that has one."""
    for v in versions("alter_replica_log_dirs"):
        def a(label, *dirs):
            x.call("alter_replica_log_dirs", v, label, {"dirs": [
                {"path": path, "topics": [{"name": t, "partitions": p} for t, p in topics]} for path, topics in dirs]})
        here = "@log dir"
        a("nothing")
        a("no partitions", (here, [("sized", [])]), (here, []))
        a("where it lies", (here, [("sized", [0, 1])]))
        a("twice", (here, [("sized", [0, 0])]), (here, [("sized", [0])]))
        a("elsewhere", ("/no/such", [("sized", [0, 1])]))
        a("no path", ("", [("sized", [0])]))
        a("missing", (here, [(MISSING, [0])]))
        a("missing partitions", (here, [("sized", [77])]))
        a("long name", (here, [("x" * 240, [0])]))
        a("no name that a topic could have", (here, [("a b", [0])]))


def quotas(x):
    def entity(**parts):
        return [{"entity_type": kind.replace("_", "-"), "entity_name": name} for kind, name in parts.items()]

    def alter(v, label, entries, only=False):
        entries = [{"entity": e, "ops": [{"key": k, "value": 0 if value is None else value, "remove": value is None} for k, value in ops]} for e, ops in entries]
        x.call("alter_client_quotas", v, label, {"entries": entries, "validate_only": only})

    for v in versions("alter_client_quotas"):
        a = lambda label, *entries, only=False: alter(v, label, entries, only)
        a("set", (entity(user="anna"), [("producer_byte_rate", MUCH), ("consumer_byte_rate", MUCH)]), (entity(user=None), [("request_percentage", 1e6 + 0.5)]),
          (entity(client_id="c"), [("producer_byte_rate", MUCH)]), (entity(user="anna", client_id="c"), [("controller_mutation_rate", MUCH)]),
          (entity(user="anna", client_id=None), [("producer_byte_rate", MUCH)]), (entity(ip="10.1.2.3"), [("connection_creation_rate", MUCH / 1e6)]),
          (entity(ip=None), [("connection_creation_rate", MUCH / 1e6)]))
        a("only checked", (entity(user="bert"), [("producer_byte_rate", MUCH)]), only=True)
        a("removed", (entity(user="anna"), [("consumer_byte_rate", None)]), (entity(user="nobody"), [("consumer_byte_rate", None)]))
        a("unknown key", (entity(user="anna"), [("no.such", 1)]))
        a("another's key", (entity(ip="10.1.2.3"), [("producer_byte_rate", 1)]))
        a("zero", (entity(user="anna"), [("producer_byte_rate", 0)]))
        a("a fraction", (entity(user="anna"), [("producer_byte_rate", 1.5)]))
        a("unknown entity", (entity(group="g"), [("producer_byte_rate", MUCH)]))
        a("ip and user", (entity(ip="10.1.2.3", user="anna"), [("connection_creation_rate", MUCH)]))
        a("no entity", ([], [("producer_byte_rate", MUCH)]))
        a("nothing")
    exact, default, any_name = 0, 1, 2
    for v in versions("describe_client_quotas"):
        def d(label, *components, strict=False):
            x.call("describe_client_quotas", v, label, {"strict": strict, "components": [
                {"entity_type": t, "match_type": kind, "match": match} for t, kind, match in components]})
        d("all")
        d("all and strict", strict=True)
        for strict in (False, True):
            how = " strictly" if strict else ""
            d("a user" + how, ("user", exact, "anna"), strict=strict)
            d("the default user" + how, ("user", default, None), strict=strict)
            d("all users" + how, ("user", any_name, None), strict=strict)
            d("a user's clients" + how, ("user", exact, "anna"), ("client-id", any_name, None), strict=strict)
            d("all addresses" + how, ("ip", any_name, None), strict=strict)
        d("an unknown user", ("user", exact, "nobody"))
        d("an address and a user", ("ip", exact, "10.1.2.3"), ("user", exact, "anna"))
        d("no type", ("", exact, "anna"))
        d("unknown type", ("group", exact, "g"))
        d("twice", ("user", exact, "anna"), ("user", any_name, None))
        d("exactly none", ("user", exact, None))
        d("a default with a name", ("user", default, "anna"))
        d("any with a name", ("user", any_name, "anna"))
        d("kind 9", ("user", 9, "anna"))


def resources(x):
    topic, broker, logger, metrics, group = 2, 4, 8, 16, 32
    for kind, name, key, value in ((metrics, "slow", "interval.ms", "3600000"), (metrics, "another", "match", "client_id=nobody"),
                                   (group, "configured", "consumer.session.timeout.ms", "50000")):
        x.call("incremental_alter_configs", 1, f"to be listed: {name}", {"validate_only": False, "resources": [
            {"resource_type": kind, "resource_name": name, "configs": [{"name": key, "config_operation": 0, "value": value}]}]})
    x.call("list_config_resources", 0, "all", {})
    for label, kinds in (("all", []), ("topics", [topic]), ("brokers", [broker]), ("loggers", [logger]), ("metrics", [metrics]), ("groups", [group]),
                         ("some", [metrics, group]), ("twice", [metrics, metrics]), ("unknown", [0]), ("odd", [99]), ("one odd", [metrics, 99])):
        x.call("list_config_resources", 1, label, {"resource_types": kinds})


def credentials(x):
    def salted(mechanism):
        return bytes(range(64 if mechanism == 2 else 32))

    def a(label, deletions=(), upsertions=()):
        both(x, "alter_user_scram_credentials", 0, label, {
            "deletions": [{"name": name, "mechanism": m} for name, m in deletions],
            "upsertions": [{"name": name, "mechanism": m, "iterations": i, "salt": b"salt", "salted_password": salted(m)}
                           for name, m, i in upsertions]})
    a("set", upsertions=[("anna", 1, 4096), ("bert", 2, 8192)])
    a("another of one", upsertions=[("anna", 2, 5000)])
    a("twice", upsertions=[("anna", 1, 4096), ("anna", 2, 4096)])
    a("few iterations", upsertions=[("anna", 1, 4095), ("carl", 1, 16385)])
    a("unknown mechanism", upsertions=[("anna", 9, 4096)], deletions=[("bert", 0)])
    a("no name", upsertions=[("", 1, 4096)])
    a("gone that was not there", deletions=[("nobody", 1)])
    a("nothing")
    for label, users in (("all", None), ("none", []), ("one", ["anna"]), ("unknown", ["nobody", "bert"]), ("twice", ["anna", "anna"]), ("no name", [""])):
        body = {"users": users if users is None else [{"name": u} for u in users]}
        # On its controller's listener Kafka never answers a request for all.
        (x.call if users is None else lambda *step: both(x, *step))("describe_user_scram_credentials", 0, label, body)


def rights(x):
    for v in versions("describe_acls"):
        f = lambda **more: {"resource_type_filter": 1, "resource_name_filter": None, "pattern_type_filter": 1 if v else 3, "principal_filter": None,
                            "host_filter": None, "operation": 1, "permission_type": 1, **more}
        both(x, "describe_acls", v, "all", f())
        both(x, "describe_acls", v, "unknown type", f(resource_type_filter=0))
        both(x, "describe_acls", v, "odd operation", f(operation=99))
        one = {"resource_type": 2, "resource_name": "one", "resource_pattern_type": 3, "principal": "User:anna", "host": "*", "operation": 3, "permission_type": 3}
        both(x, "create_acls", v, "two", {"creations": [one, {**one, "operation": 4}]})
        both(x, "create_acls", v, "for any", {"creations": [{**one, "operation": 1}]})
        both(x, "create_acls", v, "unknown operation", {"creations": [one, {**one, "operation": 0}]})
        both(x, "create_acls", v, "nothing", {"creations": []})
        g = {"resource_type_filter": 2, "resource_name_filter": "one", "pattern_type_filter": 3, "principal_filter": None, "host_filter": None,
             "operation": 1, "permission_type": 1}
        both(x, "delete_acls", v, "two", {"filters": [g, {**g, "operation": 3}]})
        both(x, "delete_acls", v, "odd permission", {"filters": [g, {**g, "permission_type": 77}]})
        both(x, "delete_acls", v, "nothing", {"filters": []})


def login(x):
    """Where nobody has to log in."""
    for v in versions("sasl_handshake"):
        both(x, "sasl_handshake", v, "plain", {"mechanism": "PLAIN"})
    for v in versions("sasl_authenticate"):
        both(x, "sasl_authenticate", v, "plain", {"auth_bytes": b"\0anna\0secret"})


def tokens(x):
    for v in versions("create_delegation_token"):
        both(x, "create_delegation_token", v, "own", {"renewers": [], "max_lifetime_ms": -1, "owner_principal_type": None, "owner_principal_name": None})
        both(x, "create_delegation_token", v, "another's", {"renewers": [{"principal_type": "User", "principal_name": "bert"}], "max_lifetime_ms": 1000,
                                                            "owner_principal_type": "User", "owner_principal_name": "anna"})
        both(x, "describe_delegation_token", v, "all", {"owners": None})
        both(x, "describe_delegation_token", v, "none", {"owners": []})
    for v in versions("renew_delegation_token"):
        both(x, "renew_delegation_token", v, "unknown", {"hmac": b"token", "renew_period_ms": 1000})
        both(x, "expire_delegation_token", v, "unknown", {"hmac": b"token", "expiry_time_period_ms": -1})


def telemetry(x):
    """A client that is new, and what it may not do."""
    x.add("telemetry of a client", "telemetry", [
        ("subscriptions", {}), ("subscriptions again", {}), ("metrics", {"metrics": b"some"}), ("metrics again", {"metrics": b"some"}),
        ("the last metrics", {"metrics": b"some", "terminating": True}), ("metrics behind the last", {"metrics": b""})])
    x.add("telemetry of another subscription", "telemetry", [("subscriptions", {}), ("metrics", {"subscription_id": 5}), ("subscriptions again", {}), ("metrics again", {})])
    x.add("telemetry in an unknown codec", "telemetry", [("subscriptions", {}), ("metrics", {"compression_type": 9}), ("subscriptions again", {})])
    x.add("telemetry of one that has not asked", "telemetry", [("metrics", {"subscription_id": 5}), ("subscriptions", {})])
    x.add("telemetry that is too large", "telemetry", [("subscriptions", {}), ("metrics", {"metrics": bytes((1 << 20) + 1)})])
    for label, last in (("no id", 0), ("a reserved id", 1)):
        x.call("push_telemetry", 0, label, {"client_instance_id": uuid.UUID(int=last), "subscription_id": 0, "terminating": False, "compression_type": 0, "metrics": b""})


def listeners(x):
    """Opened and closed while the broker runs. One that is there keeps its address whatever is written, so any port does."""
    broker, set_, delete = 4, 0, 1
    names = ["PLAINTEXT", "EXTERNAL", "CONTROLLER"]
    plain = ",".join(f"{n}:PLAINTEXT" for n in names)

    def on(*names):
        return ",".join(f"{n}://127.0.0.1:{port}" for port, n in enumerate(names, 1))

    def a(label, *changes, name="1", only=False):
        x.call("incremental_alter_configs", 1, "listeners: " + label, {"validate_only": only, "resources": [
            {"resource_type": broker, "resource_name": name, "configs": [
                {"name": key, "config_operation": delete if value is None else set_, "value": value} for key, value in changes]}]})

    def wait(key, word, is_there=True):
        x.add(f"wait for {key} {'with' if is_there else 'without'} {word}", "configured", key, word, is_there)
    a("no protocol", ("listeners", on(*names, "NEW")))
    a("protocol", ("listener.security.protocol.map", plain + ",NEW:PLAINTEXT"))
    wait("listener.security.protocol.map", "NEW")
    a("only checked", ("listeners", on(*names, "NEW")), only=True)
    a("of all brokers", ("listeners", on(*names, "NEW")), name="")
    a("another", ("listeners", on(*names) + ",NEW://127.0.0.1:0"))
    wait("listeners", "NEW")
    a("twice", ("listeners", on(*names, "NEW", "NEW")))
    a("two of one port", ("listeners", on(*names) + ",NEW://127.0.0.1:1"))
    a("without one that is advertised", ("listeners", on("PLAINTEXT", "CONTROLLER", "NEW")))
    a("without the controller's", ("listeners", on("PLAINTEXT", "EXTERNAL", "NEW")))
    a("none", ("listeners", ""))
    a("other protocol", ("listener.security.protocol.map", plain + ",NEW:SASL_PLAINTEXT"))
    a("no protocol for one that is there", ("listener.security.protocol.map", plain))
    a("advertised", ("advertised.listeners", on("PLAINTEXT", "EXTERNAL")))
    own = "listener.name.new.sasl.server.max.receive.size"
    a("something of its own", (own, "5"))
    wait(own, "")
    a("others, where one has something of its own", ("listeners", on(*names, "NEW") + ",EXTERNAL2://127.0.0.1:0"), ("listener.security.protocol.map", plain + ",NEW:PLAINTEXT,EXTERNAL2:PLAINTEXT"))
    a("nothing of its own", (own, None))
    wait(own, "", False)
    a("gone", ("listeners", None))
    wait("listeners", "NEW", False)
    a("gone with its protocol", ("listener.security.protocol.map", None))


def loggers(x):
    """By the names of Kafka's classes. The whole list is another with each run of a broker."""
    logger, set_, delete, append = 8, 0, 1, 2
    apis, cleaner, root = "kafka.server.KafkaApis", "org.apache.kafka.storage.internals.log.LogCleaner", "root"

    def a(label, *changes, op=set_, name="1"):
        x.call("incremental_alter_configs", 1, "loggers: " + label, {"validate_only": False, "resources": [
            {"resource_type": logger, "resource_name": name, "configs": [
                {"name": key, "config_operation": delete if value is None else op, "value": value} for key, value in changes]}]})
        x.call("describe_configs", 4, "after loggers: " + label, {"resources": [
            {"resource_type": logger, "resource_name": "1", "configuration_keys": [apis, cleaner, root, "state.change.logger"]}]})
    a("one", (apis, "DEBUG"))
    a("root", (root, "WARN"))
    a("several", (apis, "ERROR"), (cleaner, "TRACE"))
    a("one unknown", (apis, "INFO"), ("kafka.server.NoSuch", "INFO"))
    a("a package", ("kafka.server", "INFO"))
    a("other case", (apis, "info"))
    a("no level", (apis, "OFF"))
    a("appended", (apis, "INFO"), op=append)
    a("gone", (apis, None), (cleaner, None))
    a("gone that was not set", (apis, None))
    a("gone that is not known", ("kafka.server.NoSuch", None))
    a("root gone", (root, None))
    a("twice", (apis, "INFO"), (apis, "DEBUG"))
    a("another broker", (apis, "INFO"), name="9")
    a("root as before", (root, "INFO"))


def features(x):
    """Nothing is changed: what would be granted is what holds already, or is only checked."""
    up, down, unsafe = 1, 2, 3
    for v in range(3):
        def u(label, *updates, only=False):
            both(x, "update_features", v, label, {"timeout_ms": 10000, "validate_only": only, "feature_updates": [
                {"feature": name, "max_version_level": level, "allow_downgrade": how != up, "upgrade_type": how} for name, level, how in updates]})
        u("none")
        u("as it is", ("group.version", 1, up))
        u("unknown", ("no.such", 1, up))
        u("too high", ("transaction.version", 99, up))
        u("negative", ("group.version", -1, down))
        u("down as if up", ("transaction.version", 1, up))
        u("one of two", ("group.version", 1, up), ("no.such", 1, up))
        u("kraft.version as it is", ("kraft.version", 0, up))
        u("kraft.version too high", ("kraft.version", 2, up))
        u("metadata.version far down", ("metadata.version", 7, down))
        if v > 0:
            u("kraft.version checked", ("kraft.version", 1, up), only=True)
            u("kraft.version up as if down", ("kraft.version", 1, down), only=True)
            u("down checked", ("transaction.version", 1, down), only=True)
            u("metadata.version unsafe", ("metadata.version", 7, unsafe), only=True)
            u("no such type", ("group.version", 1, 9), only=True)
