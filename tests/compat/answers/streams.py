"""Streams groups, for the list `groups`: validation, internal topics, tasks, static members and offset commits.

No step depends on which of several members the assignor gives a task to.
"""
from functools import partial
from typing import Any

from requests import MISSING
from share import Body, call, send, until

VERSIONS = {"streams_group_heartbeat": (0, 1), "streams_group_describe": (0, 1), "streams_group_topology_description_update": (0, 0)}
NO_TASKS: Body = {"active_tasks": [], "standby_tasks": [], "warmup_tasks": []}


def topology(*subtopologies: Body, epoch: int = 0) -> Body:
    return {"epoch": epoch, "subtopologies": [{"subtopology_id": str(index), **fields} for index, fields in enumerate(subtopologies)]}


def joining(group: str, member: str = "a", source: str = "two", **more: Any) -> Body:
    return {"group_id": group, "member_id": member, "member_epoch": 0, "rebalance_timeout_ms": 60000, "process_id": f"process-{member}",
            "topology": topology({"source_topics": [source]}), **NO_TASKS, **more}


class Member:
    def __init__(self, x: Any, version: int, join: Body) -> None:
        self.x, self.version, self.join = x, version, join
        self.ids = {key: join[key] for key in ("group_id", "member_id", "instance_id") if key in join}
        self.epoch = 0

    def beat(self, body: Body, asker: Any) -> Any:
        request = {**(self.ids if self.epoch else self.join), "member_epoch": self.epoch, **body}
        response = send("streams_group_heartbeat", self.version, request, asker)
        if response["error_code"] == 0:
            self.epoch = max(0, response["member_epoch"])
        return response

    def label(self, text: str) -> str:
        return f"streams_group_heartbeat v{self.version} {self.ids['group_id']} {self.ids['member_id']}: {text}"

    def heartbeat(self, label: str, **body: Any) -> None:
        self.x.add(self.label(label), "function", partial(self.beat, body))

    def wait_for_tasks(self) -> None:
        """Only the tasks, since the epoch depends on how many heartbeats saw the topics being created."""
        self.x.add(self.label("until assigned"), "function", lambda asker: until(partial(self.beat, {}, asker), lambda it: it["active_tasks"])["active_tasks"])

    def commit(self, label: str, version: int, epochs_later: int) -> None:
        topics = [{"name": "two", "topic_id": "two", "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
        self.x.add(f"offset_commit v{version} {self.ids['group_id']}: {label}", "function", lambda asker: send(
            "offset_commit", version, {**self.ids, "generation_id_or_member_epoch": self.epoch + epochs_later, "topics": topics}, asker))


def build(x: Any) -> None:
    for version in (0, 1):
        for part in (validation, lifecycle, readiness):
            part(x, version)
    internal_topics(x)
    static_members(x)
    for group in ("not-ready-0", "nobody", ""):
        call(x, "streams_group_topology_description_update", 0, f"of group {group!r}", {"group_id": group, "member_id": "a", "topology_description": {}})


def validation(x: Any, version: int) -> None:
    def reading(**fields: Any) -> Body:
        return {"topology": topology({"source_topics": ["two"], **fields})}

    changes: dict[str, Body] = {
        "no group": {"group_id": ""}, "no member": {"member_id": ""}, "empty instance": {"instance_id": ""}, "empty rack": {"rack_id": ""},
        "no rebalance timeout": {"rebalance_timeout_ms": -1}, "no topology": {"topology": None}, "null tasks": {"active_tasks": None},
        "joining with tasks": {"active_tasks": [{"subtopology_id": "0", "partitions": [0]}]}, "epoch -3": {"member_epoch": -3, "topology": None},
        "epoch -2 without instance": {"member_epoch": -2, "topology": None}, "unknown group": {"member_epoch": 1, "topology": None},
        "a later topology": {"member_epoch": 1}, "a pattern": reading(source_topic_regex=["t.*"]),
        "a changelog with partitions": reading(state_changelog_topics=[{"name": "log", "partitions": 2}]),
        "an internal topic": reading(source_topics=["__consumer_offsets"]), "an illegal name": reading(source_topics=["a b"]),
        "a repartition topic without a writer": reading(repartition_source_topics=[{"name": "again"}]), "a share group": {"group_id": "created"}}
    for label, change in changes.items():
        call(x, "streams_group_heartbeat", version, label, {**joining(f"invalid-{version}"), **change})
    for label, groups in (("unknown", ["nobody"]), ("classic", ["classic"]), ("share", ["created"]), ("no name", [""]), ("none", [])):
        call(x, "streams_group_describe", version, label, {"group_ids": groups})


def lifecycle(x: Any, version: int) -> None:
    group = f"app-{version}"
    describe = {"group_ids": [group], "include_authorized_operations": True, "include_topology_description": version > 0}
    member = Member(x, version, joining(group, rack_id="r1", client_tags=[{"key": "zone", "value": "a"}], user_endpoint={"host": "app", "port": 80}))
    tasks = [{"subtopology_id": "0", "partitions": [0, 1]}]
    member.heartbeat("join")
    member.heartbeat("owning its tasks", **{**NO_TASKS, "active_tasks": tasks})
    member.heartbeat("with task offsets", task_offsets=[{"subtopology_id": "0", "partition": 0, "offset": 5}], endpoint_information_epoch=9)
    member.heartbeat("some lists null", active_tasks=tasks)
    member.heartbeat("an unknown task", **{**NO_TASKS, "active_tasks": [{"subtopology_id": "7", "partitions": [0]}]})
    member.heartbeat("higher epoch", member_epoch=99)
    member.heartbeat("unknown member", member_id="z")
    call(x, "streams_group_heartbeat", version, "another topology", joining(group, "b", "three"))
    call(x, "streams_group_describe", version, "stable", describe)
    for label, commit_version, epochs_later in (("old version", 8, 0), ("current epoch", 9, 0), ("by topic id", 10, 0), ("higher epoch", 9, 1), ("older epoch", 9, -1)):
        member.commit(label, commit_version, epochs_later)
    x.call("offset_fetch", 9, "a streams group", {"groups": [{"group_id": group, "topics": None}]})
    x.call("offset_delete", 0, "a source topic", {"group_id": group, "topics": [{"name": "two", "partitions": [{"partition_index": 0}]}]})
    x.call("delete_groups", 2, "a streams group with members", {"groups_names": [group]})
    x.call("consumer_group_describe", 1, "a streams group", {"group_ids": [group]})
    member.heartbeat("shutdown", shutdown_application=True)
    member.heartbeat("leave", member_epoch=-1)
    call(x, "streams_group_describe", version, "empty", describe)
    x.call("delete_groups", 2, "an empty streams group", {"groups_names": [group]})
    call(x, "streams_group_describe", version, "deleted", describe)


def readiness(x: Any, version: int) -> None:
    group = f"not-ready-{version}"
    Member(x, version, joining(group, source=MISSING)).heartbeat("missing source")
    call(x, "streams_group_describe", version, "not ready", {"group_ids": [group]})
    uneven = topology({"source_topics": ["two", "three"], "copartition_groups": [{"source_topics": [0, 1]}]})
    Member(x, version, joining(f"uneven-{version}", topology=uneven)).heartbeat("not copartitioned")


def internal_topics(x: Any) -> None:
    changelog = {"name": "count-store-changelog", "topic_configs": [{"key": "cleanup.policy", "value": "compact"}]}
    count = topology({"source_topics": ["three"], "repartition_sink_topics": ["count-repartition"]},
                     {"repartition_source_topics": [{"name": "count-repartition"}], "state_changelog_topics": [changelog]})
    member = Member(x, 1, joining("count", topology=count))
    member.heartbeat("internal topics are missing")
    member.wait_for_tasks()
    x.add("streams_group_describe v1 internal topics", "function",
          lambda asker: send("streams_group_describe", 1, {"group_ids": ["count"]}, asker)["groups"][0]["topology"])
    x.call("describe_configs", 4, "of a changelog", {"resources": [{"resource_type": 2, "resource_name": changelog["name"], "configuration_keys": ["cleanup.policy"]}]})
    Member(x, 1, joining("classic")).heartbeat("converts a group that has only offsets")
    x.call("offset_fetch", 9, "after the conversion", {"groups": [{"group_id": "classic", "topics": None}]})


def static_members(x: Any) -> None:
    first, second = (Member(x, 1, joining("static", name, instance_id="i", process_id="p")) for name in "ab")
    first.heartbeat("join")
    second.heartbeat("the instance is taken")
    first.heartbeat("leave for now", member_epoch=-2)
    second.heartbeat("take over")
    call(x, "streams_group_heartbeat", 1, "the replaced member", {**first.ids, "member_epoch": 2})
