"""librdkafka's default producer, which is not idempotent. It prints its history until standard input ends; see README.md.

With `heavy` it is idempotent, and its records are so large that followers fetch them on a separate connection.
With `fast` it sends 50 records a second, not 20.
With `ordered` each partition has a producer with one request in flight. That producer also writes to a single replica on node 1,
so it learns of a new leader there while the old leader has not responded.
With `one-replica` or `acks-1` it sends 50 records a second, and closes the connection to a paused broker with its requests in flight."""

import sys
import threading
import time

import security
from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

IS_HEAVY = sys.argv[2:] == ["heavy"]
TOPIC, RECORDS_PER_SECOND, RECORD_BYTES = ("heavy", 8, 13_000) if IS_HEAVY else ("plain", 20, 1000)
IS_IMPATIENT = sys.argv[2:] in (["one-replica"], ["acks-1"])
if IS_IMPATIENT:
    TOPIC = sys.argv[2]
if IS_IMPATIENT or sys.argv[2:] == ["fast"]:
    RECORDS_PER_SECOND = 50
IS_ORDERED = sys.argv[2:] == ["ordered"]
if IS_ORDERED:
    TOPIC = "ordered"
SINGLE_TOPIC = "single"
ORDERED = {"max.in.flight.requests.per.connection": 1, "topic.metadata.refresh.interval.ms": 1000, "metadata.max.age.ms": 900_000}
PARTITIONS, TIMEOUT_S = 6, 120
COMMON = {"bootstrap.servers": sys.argv[1], "broker.address.family": "v4", "log_level": 0, "reconnect.backoff.max.ms": 500}
COMMON |= security.librdkafka()
# A write to a full disk fails only when it needs a new block.
PADDING = {"padding": bytes(RECORD_BYTES)}

failures: list[str] = []


def tell(event: str) -> None:
    print(event, flush=True)


def on_delivery(error: KafkaError | None, message: Message) -> None:
    if error:
        failures.append(error.name())
    else:
        tell(f"written {int(message.value())} {message.offset()}")


def work(producers: list[Producer]) -> int:
    """Returns the number of records. Prints `progress` after each round of the partitions, unless records pile up."""
    stdin_reader = threading.Thread(target=sys.stdin.read, daemon=True)
    stdin_reader.start()
    value = 0
    while stdin_reader.is_alive():
        tell(f"write {value} {value % PARTITIONS} 0 -")
        producer = producers[value % len(producers)]
        producer.produce(TOPIC, value=str(value), partition=value % PARTITIONS, headers=PADDING, on_delivery=on_delivery)
        if IS_ORDERED:
            producer.produce(SINGLE_TOPIC, value="", partition=0)
        value += 1
        time.sleep(1 / RECORDS_PER_SECOND)
        for producer in producers:
            producer.poll(0)
        if value % PARTITIONS == 0 and sum(map(len, producers)) < PARTITIONS:
            tell("progress")
    return value


def drain() -> None:
    settings = {"group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "error", "enable.partition.eof": True}
    consumer, deadline = Consumer({**COMMON, **settings}), time.monotonic() + TIMEOUT_S
    consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in range(PARTITIONS)])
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
    topic = NewTopic(TOPIC, PARTITIONS, -1)
    if TOPIC == "one-replica":
        topic = NewTopic(TOPIC, PARTITIONS, replica_assignment=[[1 + partition % 3] for partition in range(PARTITIONS)])
    admin.create_topics([topic])[TOPIC].result()
    if IS_ORDERED:
        admin.create_topics([NewTopic(SINGLE_TOPIC, 1, replica_assignment=[[1]])])[SINGLE_TOPIC].result()
    del admin
    tell("ready")
    settings = {**COMMON, "enable.idempotence": IS_HEAVY, **(ORDERED if IS_ORDERED else {})}
    if IS_IMPATIENT:
        settings |= {"socket.timeout.ms": 2500, "acks": 1 if TOPIC == "acks-1" else -1}
    producers = [Producer(settings) for _ in range(PARTITIONS if IS_ORDERED else 1)]
    count = work(producers)
    pending = sum(producer.flush(TIMEOUT_S) for producer in producers)
    drain()
    if pending or failures:
        sys.exit(f"{pending} records are pending, and {len(failures)} failed: {set(failures)}")
    tell(f"{count} records")


main()
