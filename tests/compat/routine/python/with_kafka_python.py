"""Applications of kafka-python; see ../README.md."""

import itertools
import time
from contextlib import closing

from applications import Application, main
from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import KafkaError

# If a rejoin completes between two polls, kafka-python 3.0.12 never resumes its heartbeats. A poll returns at the first records.
POLL_MS = 3_600_000


def produce(app: Application) -> None:
    with closing(KafkaProducer(bootstrap_servers=app.bootstrap.split(","))) as producer:
        for key in itertools.count():
            try:
                producer.send(app.topic, b"x", b"%d" % key).get()
                app.tell("progress")
            except KafkaError as error:
                app.report(error)
            time.sleep(app.pause_s)


def subscribe(app: Application, **required: object) -> KafkaConsumer:
    return KafkaConsumer(app.topic, bootstrap_servers=app.bootstrap.split(","), group_id=app.name, **required)


def consume(app: Application) -> None:
    with closing(subscribe(app)) as consumer:
        while True:
            app.progress(source.partition for source in consumer.poll(POLL_MS))


def copy(app: Application) -> None:
    with (
        closing(subscribe(app, enable_auto_commit=False, isolation_level="read_committed")) as consumer,
        closing(KafkaProducer(bootstrap_servers=app.bootstrap.split(","), transactional_id=app.name)) as producer,
    ):
        producer.init_transactions()
        while True:
            if not (batches := consumer.poll(POLL_MS)):
                continue
            producer.begin_transaction()
            for record in itertools.chain(*batches.values()):
                producer.send("output", record.value, record.key)
            offsets = {source: OffsetAndMetadata(batch[-1].offset + 1, "", -1) for source, batch in batches.items()}
            producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
            producer.commit_transaction()
            app.progress(source.partition for source in batches)
            time.sleep(app.pause_s)


main(produce, consume, copy)
