"""The list about share groups (KIP-932) and streams groups (KIP-1071): every API in every version, with its errors.

The node assigns at once, without an interval or a first delay (`../src/answers.rs` has its settings).
"""
from functools import partial
from typing import Any

import share
import streams
from requests import List, create, frame, topic

VERSIONS = {**share.VERSIONS, **streams.VERSIONS}


def listed(kinds: list[str], asker: Any) -> list[str]:
    """Without the states, which change when the members' sessions expire."""
    groups = asker.shared().call("list_groups", 5, {"types_filter": kinds}).groups
    return sorted(f"{group.group_id} {group.group_type} {group.protocol_type}" for group in groups)


def build() -> list[Any]:
    x = List()
    x.call("create_topics", 7, "set-up", create(topic("one"), topic("two", 2), topic("three", 3)))
    x.add("wait for topics", "ready", ["one", "two", "three"])
    x.add("wait for producer ids", "ids")
    x.add("wait for the coordinator", "coordinator")
    x.add("wait for the coordinator of transactions", "transactions")
    share.build(x)
    streams.build(x)
    for kinds in (["share"], ["streams"], ["Share", "STREAMS"], ["classic"]):
        x.add(f"list_groups v5 of {kinds}", "function", partial(listed, kinds))
    for api, (low, high) in VERSIONS.items():
        for version in sorted({low - 1, high + 1} - {-1}):
            x.add(f"{api} v{version} unserved", "closed", frame(api, version, {}, max(low, min(high, version))))
    return list(x.steps)
