"""Applications of confluent-kafka; see ../README.md."""

import itertools
import time
from collections.abc import Callable
from contextlib import closing

from applications import Application, class_name, main
from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)


def kind_of(error: Exception) -> str:
    return error.args[0].name() if isinstance(error, KafkaException) else class_name(error)


def produce(app: Application) -> None:
    def on_delivery(error: KafkaError | None, _: Message) -> None:
        if error:
            app.report(KafkaException(error))
        else:
            app.tell("progress")

    producer = Producer({"bootstrap.servers": app.bootstrap})
    for key in itertools.count():
        producer.produce(app.topic, b"x", str(key), on_delivery=on_delivery)
        producer.flush()
        time.sleep(app.pause_s)


def subscribe(app: Application, required: dict[str, bool]) -> Consumer:
    consumer = Consumer({"bootstrap.servers": app.bootstrap, "group.id": app.name, **required})
    consumer.subscribe([app.topic])
    return consumer


def poll(app: Application, consumer: Consumer) -> list[Message]:
    first = consumer.poll(1)
    messages = [] if first is None else [first, *consumer.consume(500, 0)]
    for message in messages:
        if message.error():
            app.report(KafkaException(message.error()))
    return [message for message in messages if not message.error()]


def consume(app: Application) -> None:
    with closing(subscribe(app, {})) as consumer:
        while True:
            app.progress(record.partition() for record in poll(app, consumer))


def copy(app: Application) -> None:
    def retry(call: Callable[..., None], *arguments: object) -> None:
        """librdkafka asks the application to repeat a call that has failed with a retriable error."""
        while True:
            try:
                return call(*arguments)
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise
                app.report(error)

    producer = Producer({"bootstrap.servers": app.bootstrap, "transactional.id": app.name})
    retry(producer.init_transactions)
    with closing(subscribe(app, {"enable.auto.commit": False})) as consumer:
        while True:
            if not (records := poll(app, consumer)):
                continue
            producer.begin_transaction()
            for record in records:
                producer.produce("output", record.value(), record.key())
            ends = {record.partition(): record.offset() + 1 for record in records}
            offsets = [TopicPartition(app.topic, partition, end) for partition, end in ends.items()]
            retry(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
            retry(producer.commit_transaction)
            app.progress(ends)
            time.sleep(app.pause_s)


main(produce, consume, copy, kind_of)
