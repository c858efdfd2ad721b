"""Share groups, for the list `groups`: the share coordinator, membership, sessions, acknowledgements and offsets."""
import base64
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from caselib import batch
from requests import MISSING, alter, create, produce, records, topic

Body = dict[str, Any]
# First offset, last offset, types.
Ack = tuple[int, int, list[int]]

VERSIONS = {
    "share_group_heartbeat": (1, 1), "share_group_describe": (1, 1), "share_fetch": (1, 2), "share_acknowledge": (1, 2),
    "initialize_share_group_state": (0, 0), "read_share_group_state": (0, 0), "write_share_group_state": (0, 1),
    "delete_share_group_state": (0, 0), "read_share_group_state_summary": (0, 1), "describe_share_group_offsets": (0, 1),
    "alter_share_group_offsets": (0, 0), "delete_share_group_offsets": (0, 0),
}
GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
GROUP = 32


def until(attempt: Callable[[], Any], holds: Callable[[Any], object]) -> Any:
    """The first result of which something holds, or the last one after 20 seconds."""
    end = time.time() + 20
    while not holds(result := attempt()) and time.time() < end:
        time.sleep(0.02)
    return result


def ordered(value: Any) -> Any:
    """Sorts the lists that Kafka fills from hash tables."""
    if isinstance(value, dict):
        return {key: ordered(item) for key, item in value.items()}
    if not isinstance(value, list):
        return value
    items = [ordered(item) for item in value]
    if all(isinstance(item, int | str) for item in items):
        return sorted(items)
    keys = ("partition_index", "partition", "topic_name", "topic", "member_id", "subtopology_id", "name", "key", "status_code")
    return sorted(items, key=lambda item: [item[key] for key in keys if key in item])


def send(api: str, version: int, body: Body, asker: Any) -> Any:
    return ordered(asker.shared().call(api, version, asker.fill(body)))


def call(x: Any, api: str, version: int, label: str, body: Body) -> None:
    x.add(f"{api} v{version} {label}", "function", partial(send, api, version, body))


def configure(x: Any, group: str, configs: dict[str, str]) -> None:
    def run(asker: Any) -> Any:
        response = send("incremental_alter_configs", 1, alter(GROUP, group, [(key, 0, value) for key, value in configs.items()]), asker)
        body = {"resources": [{"resource_type": GROUP, "resource_name": group, "configuration_keys": list(configs)}]}
        until(lambda: asker.shared().call("describe_configs", 4, body).results[0].configs, lambda found: {c.name: c.value for c in found} == configs)
        # For the other shards.
        time.sleep(0.05)
        return response

    x.add(f"configure {group}", "function", run)


class Member:
    """A member with its epochs in the group and in its share session, which has a connection of its own."""

    def __init__(self, x: Any, group: str, name: str, source: str, version: int = 2) -> None:
        self.x, self.source, self.version = x, source, version
        self.ids = {"group_id": group, "member_id": name}
        self.epoch = self.session_epoch = 0
        self.conn: Any = None

    def step(self, api: str, label: str, action: Callable[[Any], Any]) -> None:
        version = 1 if api == "share_group_heartbeat" else self.version
        self.x.add(f"{api} v{version} {self.ids['group_id']} {self.ids['member_id']}: {label}", "function", action)

    def beat(self, body: Body, asker: Any) -> Any:
        response = send("share_group_heartbeat", 1, {**self.ids, "member_epoch": self.epoch, **body}, asker)
        if response["error_code"] == 0:
            self.epoch = max(0, response["member_epoch"])
        return response

    def heartbeat(self, label: str, **body: Any) -> None:
        self.step("share_group_heartbeat", label, partial(self.beat, body))

    def join(self) -> None:
        """Heartbeats until the partitions have been initialized and assigned."""
        body = {"subscribed_topic_names": [self.source]}
        self.step("share_group_heartbeat", "until assigned", lambda asker: until(
            partial(self.beat, body, asker), lambda response: response["error_code"] or (response["assignment"] or {}).get("topic_partitions")))

    def request(self, api: str, acks: Iterable[Ack], partition: int, more: Body, asker: Any) -> Any:
        batches = [{"first_offset": first, "last_offset": last, "acknowledge_types": types} for first, last, types in acks]
        topics = [{"topic_id": self.source, "partitions": [{"partition_index": partition, "acknowledgement_batches": batches}]}]
        body = {**self.ids, "share_session_epoch": self.session_epoch, "topics": topics, **more}
        self.conn = self.conn or asker.fresh()
        response = ordered(self.conn.call(api, self.version, asker.fill(body)))
        if response["error_code"] == 0:
            self.session_epoch = body["share_session_epoch"] + 1
        for entry in (entry for found in response["responses"] for entry in found["partitions"] if "records" in entry):
            entry["batches"] = [f"{it.base_offset}-{it.last_offset}" for it in batch.split(entry.pop("records") or b"")[0]]
        return response

    def fetch(self, label: str, count: int = 10, acks: Iterable[Ack] = (), partition: int = 0, **more: Any) -> None:
        """Waits long, so the step must return records or an error unless it has `max_wait_ms`."""
        limits = {"max_wait_ms": 15000, "min_bytes": 1, "max_bytes": 1 << 20, "max_records": count, "batch_size": 500}
        self.step("share_fetch", label, partial(self.request, "share_fetch", acks, partition, {**limits, **more}))

    def acknowledge(self, label: str, *acks: Ack, partition: int = 0, **more: Any) -> None:
        self.step("share_acknowledge", label, partial(self.request, "share_acknowledge", acks, partition, more))

    def close(self) -> None:
        self.acknowledge("close", share_session_epoch=-1, topics=[])


def queue(x: Any, group: str, version: int = 2, source: str = "jobs", configs: dict[str, str] | None = None) -> Member:
    """The first member of a new group that starts at the earliest offset."""
    configure(x, group, {"share.auto.offset.reset": "earliest", **(configs or {})})
    member = Member(x, group, "a", source, version)
    member.join()
    return member


def build(x: Any) -> None:
    # The records have old timestamps.
    kept = [("retention.ms", "-1"), ("segment.ms", str(2**62))]
    x.call("create_topics", 7, "for queues", create(topic("jobs", 1, 1, kept), topic("paid", 1, 1, kept),
                                                    topic("dlq.jobs", 1, 1, [("errors.deadletterqueue.group.enable", "true")])))
    x.add("wait for the topics of queues", "ready", ["jobs", "paid", "dlq.jobs"])
    for _ in range(8):
        x.call("produce", 9, "ten jobs", produce("jobs", [(0, records([b"job"] * 10))]))
    x.add("wait for the share coordinator", "function", wait_for_coordinator)
    for part in (state, membership, sessions, acquisition, acknowledgements, limits, transactions, offsets):
        part(x)


def wait_for_coordinator(asker: Any) -> str:
    key = "g:" + base64.urlsafe_b64encode(next(iter(asker.ids.values())).bytes).decode().rstrip("=") + ":0"
    find = partial(send, "find_coordinator", 6, {"key_type": 2, "coordinator_keys": [key]}, asker)
    until(find, lambda response: response["coordinators"][0]["error_code"] == 0)
    name = next(iter(asker.ids))
    for number in range(30):
        summary = partial(send, "read_share_group_state_summary", 1, stored(f"wait-{number}", name), asker)
        if until(summary, lambda response: not response["results"][0]["partitions"][0]["error_code"])["results"][0]["partitions"][0]["error_code"]:
            return "never ready"
    return "ready"


def stored(group: str, name: str = "one", **fields: Any) -> Body:
    return {"group_id": group, "topics": [{"topic_id": name, "partitions": [{"partition": 0, **fields}]}]}


def state(x: Any) -> None:
    def ranges(*rows: tuple[int, int, int, int]) -> list[Body]:
        return [dict(zip(("first_offset", "last_offset", "delivery_state", "delivery_count"), row, strict=True)) for row in rows]

    for label, key in (("a share-partition", "g:AAAAAAAAAAAAAAAAAAAAAg:0"), ("a bare group", "g"), ("a bad topic id", "g:x:0")):
        for version in (5, 6):
            x.call("find_coordinator", version, label, {"key_type": 2, "coordinator_keys": [key]})
    for v in (0, 1):
        group = f"state-{v}"
        write = partial(call, x, "write_share_group_state", v)
        read = partial(call, x, "read_share_group_state", 0)
        summary = partial(call, x, "read_share_group_state_summary", v)
        read("uninitialized", stored(group))
        write("uninitialized", stored(group))
        summary("uninitialized", stored(group))
        call(x, "initialize_share_group_state", 0, "new", stored(group, state_epoch=5, start_offset=10))
        call(x, "initialize_share_group_state", 0, "older state epoch", stored(group, state_epoch=4, start_offset=0))
        read("initialized", stored(group, leader_epoch=3))
        current = {"state_epoch": 5, "leader_epoch": 3, "start_offset": 10, "delivery_complete_count": 5}
        write("ranges", stored(group, **current, state_batches=ranges((10, 14, 0, 2), (15, 19, 2, 1))))
        write("overlapping", stored(group, **{**current, "start_offset": 11}, state_batches=ranges((12, 16, 4, 1), (20, 21, 2, 1))))
        write("older start", stored(group, **current))
        write("older leader epoch", stored(group, **{**current, "leader_epoch": 2}))
        write("older state epoch", stored(group, **{**current, "state_epoch": 4}))
        read("merged", stored(group, leader_epoch=3))
        read("older leader epoch", stored(group, leader_epoch=2))
        summary("written", stored(group))
        call(x, "delete_share_group_state", 0, "existing", stored(group))
        call(x, "delete_share_group_state", 0, "again", stored(group))
        summary("deleted", stored(group))
    for api in ("initialize_share_group_state", "read_share_group_state", "write_share_group_state", "delete_share_group_state", "read_share_group_state_summary"):
        for label, body in (("no group", stored("")), ("no topics", {"group_id": "g", "topics": []}), ("unknown topic", stored("g", MISSING)),
                            ("no partitions", {"group_id": "g", "topics": [{"topic_id": "one", "partitions": []}]}),
                            ("unknown partition", stored("g", partition=7)), ("negative partition", stored("g", partition=-1))):
            call(x, api, VERSIONS[api][1], label, body)


def membership(x: Any) -> None:
    join = {"group_id": "members", "member_id": "a", "member_epoch": 0, "subscribed_topic_names": ["two"]}
    changes: dict[str, Body] = {
        "no group": {"group_id": ""}, "no member": {"member_id": ""}, "null topics": {"subscribed_topic_names": None}, "empty rack": {"rack_id": ""},
        "no topics": {"subscribed_topic_names": []}, "epoch -2": {"member_epoch": -2}, "unknown group": {"member_epoch": 1},
        "leaving an unknown group": {"member_epoch": -1}}
    for label, change in changes.items():
        call(x, "share_group_heartbeat", 1, label, {**join, **change})
    first, second = Member(x, "members", "a", "two"), Member(x, "members", "b", "three")
    first.heartbeat("join", subscribed_topic_names=["two"], rack_id="r1")
    first.join()
    first.heartbeat("unchanged")
    first.heartbeat("higher epoch", member_epoch=99)
    second.heartbeat("unknown member", member_epoch=1)
    second.join()
    first.heartbeat("after the other has joined")
    describe = partial(call, x, "share_group_describe", 1)
    describe("two members", {"group_ids": ["members"], "include_authorized_operations": True})
    x.call("offset_commit", 8, "makes a classic group", {"group_id": "classic", "generation_id_or_member_epoch": -1, "topics": [
        {"name": "one", "partitions": [{"partition_index": 0, "committed_offset": 1}]}]})
    for label, groups in (("unknown", ["nobody"]), ("classic", ["classic"]), ("no name", [""]), ("none", [])):
        describe(label, {"group_ids": groups})
    call(x, "share_group_heartbeat", 1, "a classic group", {**join, "group_id": "classic"})
    x.call("consumer_group_heartbeat", 1, "a share group", {**join, "rebalance_timeout_ms": 1000, "topic_partitions": []})
    x.call("consumer_group_describe", 1, "a share group", {"group_ids": ["members"]})
    x.call("describe_groups", 6, "a share group", {"groups": ["members"]})
    x.call("offset_fetch", 9, "a share group", {"groups": [{"group_id": "members", "topics": None}]})
    x.call("offset_commit", 9, "a share group", {"group_id": "members", "generation_id_or_member_epoch": -1, "topics": [
        {"name": "one", "partitions": [{"partition_index": 0, "committed_offset": 1}]}]})
    x.call("delete_groups", 2, "a share group with members", {"groups_names": ["members"]})
    for member in (first, second):
        member.heartbeat("leave", member_epoch=-1)
    describe("empty", {"group_ids": ["members"]})
    x.call("delete_groups", 2, "an empty share group", {"groups_names": ["members"]})
    describe("deleted", {"group_ids": ["members"]})
    Member(x, "waiting", "a", MISSING).heartbeat("a missing topic", subscribed_topic_names=[MISSING])


def sessions(x: Any) -> None:
    for v in (1, 2):
        member = queue(x, f"sessions-{v}", v)
        member.fetch("no session", share_session_epoch=1)
        member.acknowledge("no session", (0, 0, [ACCEPT]), share_session_epoch=1)
        member.acknowledge("epoch 0", (0, 0, [ACCEPT]))
        member.fetch("closing no session", share_session_epoch=-1)
        member.fetch("opening with acknowledgements", acks=[(0, 0, [ACCEPT])])
        for label, ids in (("null member", {"member_id": None}), ("long member", {"member_id": "m" * 40}), ("null group", {"group_id": None})):
            member.step("share_fetch", label, partial(member.request, "share_fetch", (), 0, ids))
            member.step("share_acknowledge", label, partial(member.request, "share_acknowledge", (), 0, {**ids, "share_session_epoch": 1}))
        member.fetch("open")
        member.fetch("wrong epoch", share_session_epoch=7)
        member.acknowledge("wrong epoch", (0, 0, [ACCEPT]), share_session_epoch=7)
        member.fetch("incremental", topics=[])
        member.fetch("with acknowledgements", acks=[(0, 9, [ACCEPT])])
        member.fetch("forgetting", topics=[], forgotten_topics_data=[{"topic_id": "jobs", "partitions": [0]}], max_wait_ms=0)
        member.acknowledge("in a forgotten partition", (10, 14, [ACCEPT]))
        member.acknowledge("unknown partition", (0, 0, [ACCEPT]), partition=5)
        member.fetch("adding it again", 100)
        member.acknowledge("closing", (15, 19, [ACCEPT]), share_session_epoch=-1)
        member.fetch("released by the close")
        member.fetch("closing", acks=[(20, 29, [ACCEPT])], share_session_epoch=-1)
        member.fetch("unknown partition", partition=5, max_wait_ms=0)
        member.close()
        member.fetch("unknown topic", topics=[{"topic_id": MISSING, "partitions": [{"partition_index": 0}]}], max_wait_ms=0)
        member.close()


def acquisition(x: Any) -> None:
    first, second = queue(x, "modes"), Member(x, "modes", "b", "jobs")
    first.fetch("rounded up to a batch", 15)
    first.fetch("cut by the batch size", 30, batch_size=15)
    first.fetch("record limit", 3, share_acquire_mode=1)
    second.fetch("the rest of that batch", 7, share_acquire_mode=1)
    second.fetch("one byte", 100, max_bytes=1)
    first.acknowledge("release", (5, 7, [RELEASE]))
    second.fetch("released records first", 13)
    second.fetch("nothing left", max_wait_ms=50)
    latest = Member(x, "latest", "a", "jobs")
    latest.join()
    latest.fetch("starts at the end", max_wait_ms=300)


def acknowledgements(x: Any) -> None:
    for v in (1, 2):
        member, other = queue(x, f"acks-{v}", v), Member(x, f"acks-{v}", "b", "jobs", v)
        member.fetch("twenty", 20)
        other.fetch("ten")
        cases: dict[str, list[Ack]] = {
            "another member's": [(20, 21, [ACCEPT])], "beyond": [(70, 71, [ACCEPT])], "descending": [(5, 6, [ACCEPT]), (1, 2, [ACCEPT])],
            "first above last": [(3, 2, [ACCEPT])], "too few types": [(0, 2, [ACCEPT, ACCEPT])], "no types": [(0, 2, [])], "type 9": [(0, 0, [9])],
            "touching": [(8, 10, [ACCEPT]), (10, 11, [ACCEPT])], "renew unannounced": [(0, 0, [RENEW])],
            "partly another member's": [(19, 20, [ACCEPT])], "each type": [(0, 3, [ACCEPT, GAP, REJECT, RELEASE])],
            "released": [(3, 3, [ACCEPT])], "below the start": [(0, 1, [ACCEPT])], "two ranges": [(5, 6, [ACCEPT]), (8, 9, [REJECT])],
            "accepted": [(5, 5, [ACCEPT])]}
        for label, acks in cases.items():
            member.acknowledge(label, *acks)
        member.fetch("with a bad acknowledgement", 1, acks=[(20, 21, [ACCEPT])])
        if v == 2:
            member.acknowledge("renew", (10, 12, [RENEW]), is_renew_ack=True)
            member.fetch("renew with limits", acks=[(10, 12, [RENEW])], is_renew_ack=True)
            member.fetch("renew", 0, acks=[(10, 12, [RENEW])], is_renew_ack=True, max_wait_ms=0, min_bytes=0, max_bytes=0)
    member = queue(x, "no-renewal", configs={"share.renew.acknowledge.enable": "false"})
    member.fetch("ten")
    member.acknowledge("renew", (0, 9, [RENEW]), is_renew_ack=True)


def limits(x: Any) -> None:
    def letters(asker: Any) -> Any:
        body = {"replica_id": -1, "max_wait_ms": 100, "min_bytes": 1, "topics": [{"topic": "dlq.jobs", "partitions": [{"partition": 0, "partition_max_bytes": 1 << 20}]}]}

        def read() -> list[Any]:
            data = asker.shared().call("fetch", 12, body).responses[0].partitions[0].records
            return [record for it in batch.split(data or b"")[0] for record in it.records()]

        found = until(read, lambda found: len(found) >= 2)
        return sorted(str((key, value, [header for header in headers if "message" not in str(header[0])])) for _, _, key, value, headers in found)

    member = queue(x, "limit", configs={"share.delivery.count.limit": "2", "errors.deadletterqueue.topic.name": "dlq.jobs",
                                        "errors.deadletterqueue.copy.record.enable": "true"})
    member.fetch("first delivery")
    member.acknowledge("reject one and release one", (0, 0, [REJECT]), (1, 1, [RELEASE]), (2, 9, [ACCEPT]))
    member.fetch("second delivery", 1, share_acquire_mode=1)
    member.acknowledge("release at the limit", (1, 1, [RELEASE]))
    x.add("dead letters", "function", letters)
    member.fetch("after the archived records")
    for key, value in (("share.delivery.count.limit", "11"), ("share.record.lock.duration.ms", "1"), ("share.auto.offset.reset", "never"),
                       ("share.isolation.level", "some"), ("errors.deadletterqueue.topic.name", "__own"), ("streams.num.standby.replicas", "3")):
        x.call("incremental_alter_configs", 1, f"{key}={value}", alter(GROUP, "limit", [(key, 0, value)]))


def transactions(x: Any) -> None:
    x.call("init_producer_id", 4, "for queues", {"transactional_id": "payer", "transaction_timeout_ms": 60000, "producer_id": -1, "producer_epoch": -1})
    who = {"transactional_id": "payer", "producer_id": "@payer", "producer_epoch": "@payer"}

    def three(sequence: int, identity: Callable[[str], tuple[int, int]]) -> Any:
        pid, epoch = identity("@payer")
        return records([b"paid"] * 3, pid=pid, epoch=epoch, seq=sequence, transactional=True)

    for number, is_committed in enumerate((True, False, True)):
        add = {"v3_and_below_topics": [{"name": "paid", "partitions": [0]}], **{f"v3_and_below_{key}": value for key, value in who.items()}}
        x.call("add_partitions_to_txn", 3, "for queues", add)
        x.call("produce", 9, "in a transaction", produce("paid", [(0, partial(three, 3 * number))], txn="payer"))
        x.call("end_txn", 3, "for queues", {**who, "committed": is_committed})
        x.add("settled payer", "settled", "payer")
    for level in ("read_uncommitted", "read_committed"):
        queue(x, level, source="paid", configs={"share.isolation.level": level}).fetch("transactions", 100)


def offsets(x: Any) -> None:
    def describe(label: str, group: str, topics: list[tuple[str, list[int]]] | None = None) -> None:
        named = None if topics is None else [{"topic_name": name, "partitions": partitions} for name, partitions in topics]
        for version in (0, 1):
            call(x, "describe_share_group_offsets", version, label, {"groups": [{"group_id": group, "topics": named}]})

    def change(label: str, group: str, name: str, partition: int, offset: int) -> None:
        topics = [{"topic_name": name, "partitions": [{"partition_index": partition, "start_offset": offset}]}]
        call(x, "alter_share_group_offsets", 0, label, {"group_id": group, "topics": topics})

    def delete(label: str, group: str, *names: str) -> None:
        call(x, "delete_share_group_offsets", 0, label, {"group_id": group, "topics": [{"topic_name": name} for name in names]})

    member = queue(x, "offsets")
    describe("before the first fetch", "offsets")
    member.fetch("twenty", 20)
    member.acknowledge("the first ten", (0, 9, [ACCEPT]))
    member.acknowledge("five more", (15, 19, [ACCEPT]))
    describe("all", "offsets")
    describe("named", "offsets", [("jobs", [0]), ("two", [0, 1]), (MISSING, [0])])
    describe("no topics", "offsets", [])
    change("with members", "offsets", "jobs", 0, 5)
    delete("with members", "offsets", "jobs")
    member.close()
    member.heartbeat("leave", member_epoch=-1)
    for group in ("nobody", "classic", ""):
        describe(f"of group {group!r}", group)
        describe(f"named, of group {group!r}", group, [("jobs", [0])])
        delete(f"of group {group!r}", group, "jobs")
    for group in ("classic", ""):
        change(f"of group {group!r}", group, "jobs", 0, 5)
    change("unknown topic", "offsets", MISSING, 0, 5)
    change("unknown partition", "offsets", "jobs", 7, 5)
    change("rewind", "offsets", "jobs", 0, 5)
    describe("rewound", "offsets")
    change("creates the group", "created", "jobs", 0, 70)
    describe("created", "created")
    call(x, "share_group_describe", 1, "created", {"group_ids": ["created"]})
    delete("no topics", "offsets")
    delete("existing, without state and missing", "offsets", "jobs", "two", MISSING)
    describe("deleted", "offsets")
