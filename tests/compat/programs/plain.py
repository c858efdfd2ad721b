"""librdkafka's default producer, which is not idempotent, and a rack-aware consumer (KIP-392) in each rack.

    plain.py BOOTSTRAP RACK...

They print their history until standard input ends; see README.md."""

import json
import sys
import threading
import time
from functools import partial

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

TOPIC, PARTITIONS, RECORDS_PER_SECOND, TIMEOUT_S = "plain", 6, 20, 120
COMMON = {"bootstrap.servers": sys.argv[1], "broker.address.family": "v4", "log_level": 0, "reconnect.backoff.max.ms": 500}
RACKS = sys.argv[2:]
# A write to a full disk fails only when it needs a new block.
PADDING = {"padding": bytes(1000)}

failures: list[str] = []
racks_with_a_follower: set[str] = set()


def tell(event: str) -> None:
    print(event, flush=True)


def on_delivery(error: KafkaError | None, message: Message) -> None:
    if error:
        failures.append(error.name())
    else:
        tell(f"written {int(message.value())} {message.offset()}")


def on_statistics(rack: str, text: str) -> None:
    partitions = json.loads(text)["topics"].get(TOPIC, {}).get("partitions", {}).values()
    if any(0 < partition["broker"] != partition["leader"] for partition in partitions):
        racks_with_a_follower.add(rack)


def open_consumer(settings: dict[str, object]) -> Consumer:
    consumer = Consumer({**COMMON, "group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "error", **settings})
    consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in range(PARTITIONS)])
    return consumer


def work(producer: Producer, consumers: list[Consumer]) -> int:
    """Returns the number of records. Prints `progress` once a round of the partitions while all consumers keep up."""
    stdin_reader = threading.Thread(target=sys.stdin.read, daemon=True)
    stdin_reader.start()
    newest = {(reader, partition): -RECORDS_PER_SECOND for reader in range(len(consumers)) for partition in range(PARTITIONS)}
    value = 0
    while stdin_reader.is_alive():
        tell(f"write {value} {value % PARTITIONS} 0 -")
        producer.produce(TOPIC, value=str(value), partition=value % PARTITIONS, headers=PADDING, on_delivery=on_delivery)
        value += 1
        time.sleep(1 / RECORDS_PER_SECOND)
        producer.poll(0)
        for reader, consumer in enumerate(consumers):
            for message in consumer.consume(500, timeout=0):
                if not message.error():
                    tell(f"read {reader} {message.partition()} {message.offset()}:{int(message.value())}")
                    newest[reader, message.partition()] = int(message.value())
        if value % PARTITIONS == 0 and value - min(newest.values()) < RECORDS_PER_SECOND:
            tell("progress")
    return value


def drain() -> None:
    consumer, deadline = open_consumer({"enable.partition.eof": True}), time.monotonic() + TIMEOUT_S
    unfinished = set(range(PARTITIONS))
    while unfinished:
        if time.monotonic() > deadline:
            sys.exit(f"cannot read the partitions {unfinished} to their end")
        for message in consumer.consume(500, timeout=0.1):
            if not message.error():
                tell(f"drained {message.partition()} {message.offset()}:{int(message.value())}")
                tell(f"epoch {message.partition()} {message.offset()} {message.leader_epoch()}")
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())


def main() -> None:
    admin = AdminClient(COMMON)
    admin.create_topics([NewTopic(TOPIC, PARTITIONS, -1)])[TOPIC].result()
    del admin
    tell("ready")
    producer = Producer(COMMON)
    consumers = [
        open_consumer({"client.rack": rack, "statistics.interval.ms": 2000, "stats_cb": partial(on_statistics, rack)}) for rack in RACKS
    ]
    count = work(producer, consumers)
    if producer.flush(TIMEOUT_S) or failures:
        sys.exit(f"{len(producer)} records are pending, and {len(failures)} failed: {set(failures)}")
    if racks_with_a_follower != set(RACKS):
        sys.exit(f"only the consumers in {racks_with_a_follower} have read from a follower")
    drain()
    tell(f"{count} records")


main()
