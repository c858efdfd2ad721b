"""The list about rights: every API, in its oldest and newest version, from a user without ACLs, from one with Describe on
everything, from one with exactly the rights that it needs, and from users who each lack one of those. Then delegation tokens.

The node has the authorizer. Its first listener is PLAINTEXT and ANONYMOUS a super user; the secure one and the controller's take
PLAIN, with each user's name as the password. Authorized requests change as little as they can.
"""
import base64
import hashlib
import hmac
import time
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from caselib.codec import TABLE, ZERO_ID, encode_request
from caselib.wire import Closed
from groups import VERSIONS
from requests import (
    BUILT,
    List,
    alter,
    create,
    describe,
    fetch,
    offsets,
    produce,
    records,
    topic,
)
from share import stored, wait_for_coordinator
from streams import joining

Body = dict[str, Any]
# Resource type, name, operation.
Right = tuple[int, str, int]
# API, label, body, rights.
Row = tuple[str, str, Body, list[Right]]

TOPIC, GROUP, CLUSTER, TRANSACTION, TOKEN, USER = range(2, 8)
READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT_WRITE = range(3, 13)
CREATE_TOKENS, DESCRIBE_TOKENS = 13, 14
# The newest stable version, where the schema has a newer one.
NEWEST = {"init_producer_id": 5}
# These need no right: every connection of this list sends them.
LOGIN = {"sasl_handshake", "sasl_authenticate"}
OTHER_ID = uuid.UUID(int=77)


def cluster(operation: int) -> list[Right]:
    return [(CLUSTER, "kafka-cluster", operation)]


def on_topic(operation: int, name: str = "t") -> list[Right]:
    return [(TOPIC, name, operation)]


def on_group(operation: int, name: str = "g") -> list[Right]:
    return [(GROUP, name, operation)]


def named(**more: Any) -> list[Body]:
    return [{"name": "t", "topic": "t", "topic_id": "t", **more}]


def data_rows() -> Iterator[Row]:
    for name in ("t", "missing"):
        yield "produce", name, produce(name, [(0, records())]), on_topic(WRITE, name)
        yield "fetch", name, fetch(name, [(1, 0)]), on_topic(READ, name)
        yield "list_offsets", name, offsets(name, [(1, -1)]), on_topic(DESCRIBE, name)
        by_name = {"topics": [{"name": name, "topic_id": ZERO_ID}], "include_topic_authorized_operations": True}
        if name == "t":
            yield "metadata", name, by_name, on_topic(DESCRIBE)
        yield "describe_topic_partitions", name, {"topics": [{"name": name}]}, on_topic(DESCRIBE, name)
        yield "describe_producers", name, {"topics": [{"name": name, "partition_indexes": [1]}]}, on_topic(READ, name)
        rows = [{"name": name, "partitions": [{"partition_index": 1, "offset": 0}]}]
        yield "delete_records", name, {"topics": rows, "timeout_ms": 5000}, on_topic(DELETE, name)
    yield "fetch", "as a follower", fetch("t", [(1, 0)], replica=7), cluster(CLUSTER_ACTION)
    epochs = {"replica_id": -1, "topics": named(partitions=[{"partition": 1, "current_leader_epoch": -1, "leader_epoch": 5}])}
    yield "offset_for_leader_epoch", "by topic", epochs, on_topic(DESCRIBE)
    yield "offset_for_leader_epoch", "by cluster", epochs, cluster(CLUSTER_ACTION)


def group_rows() -> Iterator[Row]:
    member = {"group_id": "g", "member_id": "nobody", "generation_id": 1, "members": [{"member_id": "nobody"}]}
    commit = {"group_id": "g", "generation_id_or_member_epoch": -1, "topics": named(partitions=[{"partition_index": 0, "committed_offset": 1}])}
    yield "offset_commit", "", commit, on_group(READ) + on_topic(READ)
    wanted = {"group_id": "g", "topics": named(partition_indexes=[0])}
    yield "offset_fetch", "", {**wanted, "groups": [wanted]}, on_group(DESCRIBE) + on_topic(DESCRIBE)
    yield "find_coordinator", "group", {"key": "g", "coordinator_keys": ["g"]}, on_group(DESCRIBE)
    join = {**member, "session_timeout_ms": 1, "protocol_type": "consumer", "protocols": [{"name": "range", "metadata": b""}]}
    yield "join_group", "", join, on_group(READ)
    for api in ("heartbeat", "leave_group", "sync_group"):
        yield api, "", member, on_group(READ)
    yield "describe_groups", "", {"groups": ["g"], "include_authorized_operations": True}, on_group(DESCRIBE)
    yield "list_groups", "by group", {}, on_group(DESCRIBE)
    yield "list_groups", "by cluster", {}, cluster(DESCRIBE)
    yield "delete_groups", "", {"groups_names": ["missing"]}, on_group(DELETE, "missing")
    yield "offset_delete", "", {"group_id": "g", "topics": named(partitions=[{"partition_index": 1}])}, on_group(DELETE) + on_topic(READ)
    beat = {"group_id": "missing", "member_id": "nobody", "member_epoch": 5, "subscribed_topic_names": ["t"]}
    yield "consumer_group_heartbeat", "", beat, on_group(READ, "missing") + on_topic(DESCRIBE)
    yield "consumer_group_describe", "", {"group_ids": ["missing"]}, on_group(DESCRIBE, "missing")


def share_rows() -> Iterator[Row]:
    member = {"group_id": "s", "member_id": "nobody", "member_epoch": 5, "subscribed_topic_names": ["t"]}
    yield "share_group_heartbeat", "", member, on_group(READ, "s") + on_topic(DESCRIBE)
    yield "share_group_describe", "", {"group_ids": ["s"]}, on_group(DESCRIBE, "s")
    absent = named(topic_name="t", partitions=[{"partition_index": 9}])
    yield "share_fetch", "", {**member, "max_records": 1, "batch_size": 1, "topics": absent}, on_group(READ, "s") + on_topic(READ)
    yield "share_acknowledge", "", {**member, "share_session_epoch": 1, "member_id": "other", "topics": absent}, on_group(READ, "s")
    wanted = {"groups": [{"group_id": "s", "topics": named(topic_name="t", partitions=[0])}]}
    yield "describe_share_group_offsets", "", wanted, on_group(DESCRIBE, "s") + on_topic(DESCRIBE)
    yield "alter_share_group_offsets", "", {"group_id": "altered", "topics": absent}, on_group(READ, "altered") + on_topic(READ)
    yield "delete_share_group_offsets", "", {"group_id": "altered", "topics": absent}, on_group(DELETE, "altered") + on_topic(READ)
    yield "find_coordinator", "share", {"key": "s", "key_type": 2, "coordinator_keys": ["s:AAAAAAAAAAAAAAAAAAAAAg:0"]}, cluster(CLUSTER_ACTION)
    for api in VERSIONS:
        if "share_group_state" in api:
            yield api, "", stored("stored", "t"), cluster(CLUSTER_ACTION)


def streams_rows() -> Iterator[Row]:
    join = joining("app", source="missing")
    yield "streams_group_heartbeat", "", join, on_group(READ, "app") + on_topic(DESCRIBE, "missing")
    yield "streams_group_describe", "", {"group_ids": ["app"]}, on_group(DESCRIBE, "app") + on_topic(DESCRIBE, "missing")
    yield "streams_group_topology_description_update", "", {**join, "topology_description": {}}, on_group(READ, "app")


def transaction_rows() -> Iterator[Row]:
    write, look = [(TRANSACTION, "x", WRITE)], [(TRANSACTION, "x", DESCRIBE)]
    who = {"transactional_id": "x", "producer_id": 999_999, "producer_epoch": 0}
    plain = {"transactional_id": None, "transaction_timeout_ms": 60000}
    yield "init_producer_id", "by topic", plain, on_topic(WRITE)
    yield "init_producer_id", "by cluster", plain, cluster(IDEMPOTENT_WRITE)
    yield "init_producer_id", "transactional", {**plain, "transactional_id": "x"}, write
    yield "find_coordinator", "transaction", {"key": "x", "key_type": 1, "coordinator_keys": ["x"]}, look
    batch = records(pid=999_999, epoch=0, seq=0, transactional=True)
    yield "produce", "transactional", produce("t", [(0, batch)], txn="x"), write + on_topic(WRITE)
    topics = named(partitions=[0])
    add = {"transactions": [{**who, "topics": topics}], "v3_and_below_topics": topics, **{f"v3_and_below_{k}": v for k, v in who.items()}}
    yield "add_partitions_to_txn", "as a client", add, write + on_topic(WRITE)
    yield "add_partitions_to_txn", "as a broker", add, cluster(CLUSTER_ACTION)
    yield "add_offsets_to_txn", "", {**who, "group_id": "g"}, write + on_group(READ)
    yield "end_txn", "", who, write
    commit = {**who, "group_id": "g", "topics": named(partitions=[{"partition_index": 9}])}
    yield "txn_offset_commit", "", commit, write + on_group(READ) + on_topic(READ)
    markers = {"markers": [{**who, "topics": named(partition_indexes=[9])}]}
    yield "write_txn_markers", "as a broker", markers, cluster(CLUSTER_ACTION)
    yield "write_txn_markers", "as an operator", markers, cluster(ALTER)
    yield "describe_transactions", "", {"transactional_ids": ["x"]}, look
    yield "list_transactions", "", {}, look


def broker_rows() -> Iterator[Row]:
    yield from data_rows()
    yield from group_rows()
    yield from transaction_rows()
    yield "describe_configs", "topic", describe(2, "t", ["retention.ms"]), on_topic(DESCRIBE_CONFIGS)
    yield "describe_configs", "group", describe(32, "g", ["consumer.session.timeout.ms"]), on_group(DESCRIBE_CONFIGS)
    yield "describe_configs", "client metrics", describe(16, "m", ["interval.ms"]), cluster(DESCRIBE_CONFIGS)
    yield "incremental_alter_configs", "logger", alter(8, "1", [("root", 0, "INFO")], True), cluster(ALTER_CONFIGS)
    yield "alter_replica_log_dirs", "", {"dirs": [{"path": "/no/such", "topics": named(partitions=[0])}]}, cluster(ALTER)
    yield "describe_log_dirs", "", {"topics": []}, cluster(DESCRIBE)
    yield "describe_client_quotas", "", {}, cluster(DESCRIBE_CONFIGS)
    yield "describe_user_scram_credentials", "", {"users": [{"name": "nobody"}]}, cluster(DESCRIBE)
    yield "describe_cluster", "", {"include_cluster_authorized_operations": True}, cluster(DESCRIBE)
    yield "list_config_resources", "", {"resource_types": [16]}, cluster(DESCRIBE_CONFIGS)
    yield "describe_delegation_token", "", {"owners": []}, []
    yield "push_telemetry", "", {}, []
    yield from share_rows()
    yield from streams_rows()


def shared_rows() -> Iterator[Row]:
    """On the broker's listener, which forwards most of them, and on the controller's."""
    yield "create_topics", "by topic", create(topic("new"), only=True), on_topic(CREATE, "new")
    yield "create_topics", "by cluster", create(topic("new"), only=True), cluster(CREATE)
    gone = {"topic_names": ["missing"], "topics": [{"name": "missing"}], "timeout_ms": 5000}
    yield "delete_topics", "by topic", gone, on_topic(DELETE, "missing")
    yield "delete_topics", "by cluster", gone, cluster(DELETE)
    yield "delete_topics", "by id", {"topic_names": ["t"], "topics": [{"name": None, "topic_id": "t"}], "timeout_ms": 5000}, on_topic(READ)
    yield "create_partitions", "", {"topics": named(count=3, assignments=None), "timeout_ms": 5000, "validate_only": True}, on_topic(ALTER)
    yield "describe_configs", "broker", describe(4, "1", ["num.partitions"]), cluster(DESCRIBE_CONFIGS)
    for api in ("alter_configs", "incremental_alter_configs"):
        yield api, "topic", alter(2, "t", [("retention.ms", 0, "5")], True), on_topic(ALTER_CONFIGS)
        yield api, "broker", alter(4, "", [("log.retention.ms", 0, "5")], True), cluster(ALTER_CONFIGS)
        yield api, "group", alter(32, "g", [("consumer.session.timeout.ms", 0, "50000")], True), on_group(ALTER_CONFIGS)
        yield api, "client metrics", alter(16, "m", [("interval.ms", 0, "5000")], True), cluster(ALTER_CONFIGS)
    rule = {"resource_type": TOPIC, "resource_name": "t", "resource_pattern_type": 3, "principal": "User:other", "host": "*", "operation": READ, "permission_type": 3}
    found = {"resource_type_filter": 1, "resource_name_filter": None, "pattern_type_filter": 1, "principal_filter": "User:other",
             "host_filter": None, "operation": 1, "permission_type": 1}
    yield "describe_acls", "", {**found, "principal_filter": "User:nobody"}, cluster(DESCRIBE)
    yield "create_acls", "", {"creations": [rule]}, cluster(ALTER)
    yield "delete_acls", "", {"filters": [found]}, cluster(ALTER)
    yield "elect_leaders", "", {"topic_partitions": named(partitions=[0]), "timeout_ms": 5000}, cluster(ALTER)
    yield "alter_partition_reassignments", "", {"topics": named(partitions=[{"partition_index": 0, "replicas": None}])}, cluster(ALTER)
    yield "list_partition_reassignments", "", {"topics": None}, cluster(DESCRIBE)
    quota = {"entity": [{"entity_type": "user", "entity_name": "other"}], "ops": [{"key": "producer_byte_rate", "value": 1000.0}]}
    yield "alter_client_quotas", "", {"entries": [quota], "validate_only": True}, cluster(ALTER_CONFIGS)
    yield "alter_user_scram_credentials", "", {"deletions": [{"name": "nobody", "mechanism": 1}]}, cluster(ALTER)
    yield "describe_quorum", "", {"topics": [{"topic_name": "other", "partitions": [{"partition_index": 0}]}]}, cluster(DESCRIBE)
    yield "update_features", "", {"feature_updates": [{"feature": "group.version", "max_version_level": 1}]}, cluster(ALTER)
    yield "unregister_broker", "", {"broker_id": 77}, cluster(ALTER)
    yield "unregister_controller", "", {"controller_id": 77}, cluster(ALTER)
    for api in ("add_raft_voter", "remove_raft_voter"):
        yield api, "", {"cluster_id": "other", "voter_id": 77, "voter_directory_id": OTHER_ID, "timeout_ms": 5000}, cluster(ALTER)
    yield "renew_delegation_token", "", {"hmac": b"none"}, []
    yield "expire_delegation_token", "", {"hmac": b"none"}, []


def controller_rows() -> Iterator[Row]:
    yield from shared_rows()
    action, stranger = cluster(CLUSTER_ACTION), {"cluster_id": "other", "broker_id": 77, "broker_epoch": 5}
    log = {"topics": [{**dict.fromkeys(("topic", "topic_name", "name"), "__cluster_metadata"), "topic_id": uuid.UUID(int=1), "partitions": [{}]}]}
    for api in ("fetch", "vote", "begin_quorum_epoch", "end_quorum_epoch", "fetch_snapshot"):
        yield api, "", {**stranger, **log}, action
    for api in ("update_raft_voter", "alter_partition", "broker_registration", "broker_heartbeat", "allocate_producer_ids", "assign_replicas_to_dirs"):
        yield api, "", stranger, action
    yield "controller_registration", "", {"controller_id": 77, "incarnation_id": OTHER_ID}, action
    yield "describe_cluster", "", {"endpoint_type": 2, "include_cluster_authorized_operations": True}, cluster(ALTER)
    inner = encode_request("renew_delegation_token", 2, {"hmac": b"none"}, 1, "answers")
    for label, principal in (("for a user", b"\0\0\5User\5none\0\0"), ("for a token", b"\0\0\5User\5none\1\0")):
        yield "envelope", label, {"request_data": inner, "request_principal": principal, "client_host_address": bytes([127, 0, 0, 1])}, action


def log_in(asker: Any, port: int, user: str) -> Any:
    conn = asker.fresh(port)
    conn.call("sasl_handshake", 1, {"mechanism": "PLAIN"})
    assert conn.call("sasl_authenticate", 2, {"auth_bytes": f"\0{user}\0{user}".encode()}).error_code == 0, user
    return conn


def fit(fields: list[Any], value: Any) -> Any:
    """Without the fields that this API does not have, so that several APIs can share a body."""
    if isinstance(value, list):
        return [fit(fields, item) for item in value]
    if isinstance(value, dict):
        return {field.name: fit(field.fields, value[field.name]) for field in fields if field.name in value}
    return value


def call(is_controller: bool, user: str, api: str, version: int, body: Body, asker: Any) -> Any:
    conn = log_in(asker, asker.controller if is_controller else asker.secure, user)
    try:
        return conn.call(api, version, asker.fill(fit(TABLE.request[api].fields, body)))
    finally:
        conn.close()


def grant(rights: dict[str, list[Right]], asker: Any) -> str:
    creations = [{"resource_type": kind, "resource_name": name, "resource_pattern_type": 3, "principal": f"User:{user}", "host": "*",
                  "operation": operation, "permission_type": 3} for user, held in rights.items() for kind, name, operation in held]
    assert all(row.error_code == 0 for row in asker.shared().call("create_acls", 3, {"creations": creations}).results)
    every = {"resource_type_filter": 1, "resource_name_filter": None, "pattern_type_filter": 1, "principal_filter": None, "host_filter": None,
             "operation": 1, "permission_type": 1}
    wait(lambda: sum(len(it.acls) for it in asker.shared().call("describe_acls", 3, every).resources) == len(creations))
    return "ready"


def wait(holds: Callable[[], bool]) -> None:
    """Then a moment longer, for the other shards."""
    end = time.time() + 30
    while not holds():
        assert time.time() < end, "timed out"
        time.sleep(0.02)
    time.sleep(0.2)


class Tokens:
    """The tokens of the list by label. Responses name them by that label, and give times relative to the issue time."""

    def __init__(self) -> None:
        self.known: dict[str, Any] = {}

    def plain(self, token: Body) -> Body:
        label = next((label for label, it in self.known.items() if (it.token_id, it.hmac) == (token["token_id"], token["hmac"])), None)
        if label is None:
            return token
        issued = self.known[label].issue_timestamp_ms
        return {**{key: value - issued if "timestamp" in key else value for key, value in token.items()}, "token_id": label, "hmac": len(token["hmac"])}

    def count(self, asker: Any) -> int:
        return len(call(False, "node", "describe_delegation_token", 3, {"owners": None}, asker).tokens)

    def create(self, label: str, is_controller: bool, user: str, version: int, body: Body, asker: Any) -> Body:
        before, response = self.count(asker), call(is_controller, user, "create_delegation_token", version, body, asker)
        if response.error_code == 0:
            self.known[label] = response
            wait(lambda: self.count(asker) > before)
        return self.plain(response)

    def describe(self, user: str, version: int, owners: list[str] | None, asker: Any) -> Body:
        named_owners = None if owners is None else [{"principal_type": "User", "principal_name": name} for name in owners]
        response = call(False, user, "describe_delegation_token", version, {"owners": named_owners}, asker)
        return {**response, "tokens": sorted(map(self.plain, response.tokens), key=lambda token: str(token["token_id"]))}

    def change(self, api: str, user: str, label: str, period_ms: int, asker: Any) -> Body:
        token = self.known[label]
        response = call(False, user, api, 2, {"hmac": token.hmac, "renew_period_ms": period_ms, "expiry_time_period_ms": period_ms}, asker)
        time.sleep(0.2)
        if response.error_code == 0:
            response["expiry_timestamp_ms"] = f"in {round((response.expiry_timestamp_ms / 1000 - time.time()) / 600) * 10} minutes"
        return dict(response)

    def use(self, label: str, is_right: bool, asker: Any) -> list[Any]:
        """Logs in with SCRAM-SHA-256; then the hours of the session, and the error codes of some requests."""
        token, conn = self.known[label], asker.fresh(asker.secure)
        conn.call("sasl_handshake", 1, {"mechanism": "SCRAM-SHA-256"})
        first = f"n={token.token_id},r=nonce,tokenauth=true"
        response = conn.call("sasl_authenticate", 2, {"auth_bytes": f"n,,{first}".encode()})
        if response.error_code:
            return [response.error_code]
        challenge = response.auth_bytes.decode()
        nonce, salt, rounds = (field[2:] for field in challenge.split(","))
        salted = hashlib.pbkdf2_hmac("sha256", base64.b64encode(token.hmac if is_right else b"wrong"), base64.b64decode(salt), int(rounds))
        key, last = hmac.digest(salted, b"Client Key", "sha256"), f"c=biws,r={nonce}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{last}".encode(), "sha256")
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
        response = conn.call("sasl_authenticate", 2, {"auth_bytes": f"{last},p={proof}".encode()})
        seen = [rounds, response.error_code, round(response.session_lifetime_ms / 3_600_000)]
        try:
            seen.append(conn.call("metadata", 12, {"topics": [{"name": "t"}]}).topics[0].error_code)
            seen += [conn.call(f"{verb}_delegation_token", 2, {}) for verb in ("create", "describe", "renew", "expire")]
        except Closed:
            seen.append("closed")
        return seen


def add_tokens(x: Any, rights: dict[str, list[Right]]) -> None:
    tokens = Tokens()
    rights.update({"owner": on_topic(READ), "requester": [(USER, "User:owner", CREATE_TOKENS)], "auditor": [(USER, "User:owner", DESCRIBE_TOKENS)]})

    def step(label: str, action: Callable[..., Any], *args: Any) -> None:
        x.add(f"tokens: {label}", "function", partial(action, *args))

    renewer = {"renewers": [{"principal_type": "User", "principal_name": "renewer"}], "owner_principal_name": None, "owner_principal_type": None}
    for_owner = {"owner_principal_type": "User", "owner_principal_name": "owner", "max_lifetime_ms": 7_200_000}
    for label, is_controller, user, version, body in (
            ("own", False, "owner", 3, renewer), ("old", False, "none", 1, {"max_lifetime_ms": 2**62}), ("short", False, "owner", 2, {"max_lifetime_ms": 1}),
            ("requested", False, "requester", 3, for_owner), ("at the controller", True, "requester", 3, for_owner),
            *((f"for another, as {user}, at {where}", where == "the controller", user, 3, for_owner)
              for user in ("none", "describer") for where in ("a broker", "the controller")),
            ("a group as renewer", False, "owner", 3, {**renewer, "renewers": [{"principal_type": "Group", "principal_name": "g"}]})):
        step(f"create {label}", tokens.create, label, is_controller, user, version, body)
    for user in ("none", "describer", "owner", "renewer", "requester", "auditor"):
        for version, owners in ((3, None), (1, ["renewer"]), (3, ["requester", "nobody"])):
            step(f"describe v{version} {owners} as {user}", tokens.describe, user, version, owners)
    for label, is_right in (("own", True), ("own", False), ("old", True), ("requested", True), ("short", True)):
        step(f"log in with {label}, password {is_right}", tokens.use, label, is_right)
    for verb, user, label, period_ms in (
            ("renew", "none", "own", -1), ("renew", "node", "own", -1), ("renew", "requester", "requested", -1), ("renew", "renewer", "own", 3_600_000),
            ("renew", "owner", "own", 2**62), ("renew", "owner", "requested", -1), ("renew", "owner", "short", -1), ("renew", "none", "short", -1),
            ("expire", "none", "own", -1), ("expire", "requester", "requested", -1), ("expire", "owner", "short", 5), ("expire", "owner", "short", -1),
            ("expire", "owner", "own", 2**63 - 1), ("expire", "renewer", "own", -1), ("renew", "owner", "own", -1)):
        step(f"{verb} {label} by {period_ms} as {user}", tokens.change, f"{verb}_delegation_token", user, label, period_ms)
    step("log in with a removed token", tokens.use, "own", True)


def build() -> list[Any]:
    x, users = List(), {}
    rights = {"describer": [(kind, "*", DESCRIBE) for kind in (TOPIC, GROUP, TRANSACTION, TOKEN)] + cluster(DESCRIBE)}

    def user_with(held: list[Right]) -> str:
        name = users.setdefault(tuple(held), f"user{len(users)}")
        rights[name] = held
        return name

    x.call("create_topics", 7, "set-up", create(topic("t", 2)))
    for label, *step in (("topic", "ready", ["t"]), ("producer ids", "ids"), ("groups", "coordinator"), ("transactions", "transactions"),
                         ("share groups", "function", wait_for_coordinator), ("ACLs", "function", partial(grant, rights))):
        x.add(f"wait for {label}", *step)
    listed = {"api_versions", "create_delegation_token", *LOGIN}
    for is_controller, rows in ((False, [*broker_rows(), *shared_rows()]), (True, list(controller_rows()))):
        for api, label, body, needed in rows:
            listed.add(api)
            columns = {"no rights": "none", "Describe": "describer"}
            if len(needed) > 1:
                columns.update({f"without right {n + 1}": user_with(needed[:n] + needed[n + 1:]) for n in range(len(needed))})
            if needed:
                columns["the rights"] = user_with(needed)
            span = TABLE.request[api].versions
            for version in sorted({span.lo, NEWEST.get(api, span.hi)}):
                for column, user in columns.items():
                    words = ["controller" * is_controller, api, f"v{version}", label]
                    x.add(f"{' '.join(filter(None, words))}: {column}", "function", partial(call, is_controller, user, api, version, body))
    assert set(VERSIONS) <= listed and BUILT <= {TABLE.key[api] for api in listed}, "an API has no row"
    add_tokens(x, rights)
    return list(x.steps)
