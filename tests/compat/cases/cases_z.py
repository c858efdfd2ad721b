"""Z. Intended differences: bugs of Apache Kafka 4.4.0 that Corelog does not have; docs/reference/differences.md lists them.

Each case states both results. On Kafka it passes only if the bug shows, and on Corelog only if it does not.
"""
import time
from collections.abc import Callable
from typing import Any

from caselib import batch as B
from caselib import errors as E
from caselib.case import Case

CORELOG_VERSION_TAG = 10000


def differs(t: Case, ticket: str, got: object, *, kafka: object, corelog: object) -> None:
    request = {"client_software_name": "cases", "client_software_version": "1", "wants_corelog_version": True}
    is_corelog = CORELOG_VERSION_TAG in t.call("api_versions", 3, request)["_tagged"]
    t.eq(got, corelog if is_corelog else kafka, f"{ticket} on {'Corelog' if is_corelog else 'Kafka'}")
    t.note(f"intended difference {ticket}")


def until(t: Case, what: str, attempt: Callable[[], Any]) -> Any:
    end = time.time() + 30
    while not (result := attempt()):
        t.ok(time.time() < end, f"not within 30 s: {what}")
        time.sleep(0.1)
    return result


def x201_a_batch_above_the_burst_of_the_fetch_quota_is_delivered(t: Case) -> None:
    client, topic = t.name("client"), t.topic()
    entity = [{"entity_type": "client-id", "entity_name": client}]

    def set_quota(remove: bool) -> None:
        ops = [{"key": "consumer_byte_rate", "value": 1000.0, "remove": remove}]
        t.error(t.call("alter_client_quotas", 1, {"entries": [{"entity": entity, "ops": ops}]}).entries[0].error_code, E.NONE, "AlterClientQuotas")

    def throttled_fetch() -> Any:
        response = t.conn(t.leader(topic), client_id=client).call("fetch", 12, t.fetch_body([(topic, 0, 0)]))
        return response if response.throttle_time_ms else None

    t.put(topic, B.batch([bytes(50_000)]))
    set_quota(False)
    t.cleanups.append(lambda: set_quota(True))
    topics = until(t, "a throttled fetch", throttled_fetch).responses
    differs(t, "KAFKA-21397", any(row.records for it in topics for row in it.partitions), kafka=False, corelog=True)


def x202_max_timestamp_ignores_deleted_records(t: Case) -> None:
    topic = t.topic(retention_ms=-1)
    for times in ([10, 90, 20], [50], [30]):
        t.put(topic, B.batch([b"v"] * len(times), times=times))
    t.error(t.delete_records(topic, 2).error_code, E.NONE, "DeleteRecords")
    row = t.offset(topic, -3)
    differs(t, "KAFKA-21425", (row.offset, row.timestamp), kafka=(1, 90), corelog=(3, 50))


def x203_a_rejection_at_group_max_size_ends_the_join_phase(t: Case) -> None:
    t.setting("group.max.size", 2)
    group = t.group()
    first, member, _ = t.member(group, session=60_000)
    second, third = t.group_conn(group), t.group_conn(group)
    ids = [t.join(conn, group, two_step=False, session=60_000).member_id for conn in (second, third)]

    def has_rejoined() -> bool:
        """With two members waiting, a new one is rejected. Before that it is rejected for its protocol."""
        return bool(t.join(third, group, kind="other").error_code == E.GROUP_MAX_SIZE_REACHED)

    t.send_join(second, group, ids[0], session=60_000, rebalance=60_000)
    until(t, "a rebalance", lambda: state(t, group) == "PreparingRebalance")
    t.send_join(first, group, member, session=60_000, rebalance=60_000)
    until(t, "both members wait", has_rejoined)
    t.error(t.join(third, group, ids[1]).error_code, E.GROUP_MAX_SIZE_REACHED, "the third member")
    differs(t, "KAFKA-21362", state(t, group), kafka="PreparingRebalance", corelog="CompletingRebalance")
    first.close()


def state(t: Case, group: str) -> str:
    return str(t.coordinator(group).call("describe_groups", 5, {"groups": [group]}).groups[0].group_state)


def x204_a_static_streams_member_does_not_bring_a_task_into_a_process_twice(t: Case) -> None:
    group, source, changelog = t.group(), t.topic(), t.topic()
    t.error(t.alter(32, group, ("streams.num.standby.replicas", 0, "1")).error_code, E.NONE, "the group's config")
    t.wait_config(32, group, "streams.num.standby.replicas", "1")
    subtopology = {"subtopology_id": "0", "source_topics": [source], "state_changelog_topics": [{"name": changelog}]}
    epochs: dict[str, int] = {}

    def heartbeat(member: str, **fields: Any) -> Any:
        request = {"group_id": group, "member_id": member, "member_epoch": epochs.get(member, 0), **fields}
        response = t.settle(lambda: t.coordinator(group).call("streams_group_heartbeat", 0, request))
        t.error(response.error_code, E.NONE, f"the heartbeat of {member}")
        epochs[member] = response.member_epoch
        return response

    def join(member: str, process: str, instance: str | None) -> Any:
        return heartbeat(member, process_id=process, instance_id=instance, rebalance_timeout_ms=60_000,
                         topology={"subtopologies": [subtopology]}, active_tasks=[], standby_tasks=[], warmup_tasks=[])

    if not join("a", "one", "i").active_tasks:
        until(t, "the active task", lambda: heartbeat("a").active_tasks)
    if not join("b", "two", None).standby_tasks:
        until(t, "the standby task", lambda: heartbeat("b").standby_tasks)
    heartbeat("a", member_epoch=-2, instance_id="i")
    differs(t, "KAFKA-21306", bool(join("c", "two", "i").active_tasks), kafka=True, corelog=False)
