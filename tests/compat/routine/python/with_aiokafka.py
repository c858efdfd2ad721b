"""Applications of aiokafka, each with an event loop of its own; see ../README.md."""

import asyncio
import itertools

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.errors import KafkaError
from applications import Application, main


async def produce(app: Application) -> None:
    async with AIOKafkaProducer(bootstrap_servers=app.bootstrap) as producer:
        for key in itertools.count():
            try:
                await producer.send_and_wait(app.topic, b"x", b"%d" % key)
                app.tell("progress")
            except KafkaError as error:
                app.report(error)
            await asyncio.sleep(app.pause_s)


def subscribe(app: Application, **required: object) -> AIOKafkaConsumer:
    return AIOKafkaConsumer(app.topic, bootstrap_servers=app.bootstrap, group_id=app.name, **required)


async def consume(app: Application) -> None:
    async with subscribe(app) as consumer:
        async for record in consumer:
            app.progress([record.partition])


async def copy(app: Application) -> None:
    async with (
        subscribe(app, enable_auto_commit=False, isolation_level="read_committed") as consumer,
        AIOKafkaProducer(bootstrap_servers=app.bootstrap, transactional_id=app.name) as producer,
    ):
        while True:
            if not (batches := await consumer.getmany(timeout_ms=1000)):
                continue
            async with producer.transaction():
                for record in itertools.chain(*batches.values()):
                    await producer.send("output", record.value, record.key)
                offsets = {source: batch[-1].offset + 1 for source, batch in batches.items()}
                await producer.send_offsets_to_transaction(offsets, app.name)
            app.progress(source.partition for source in batches)
            await asyncio.sleep(app.pause_s)


main(
    lambda app: asyncio.run(produce(app)),
    lambda app: asyncio.run(consume(app)),
    lambda app: asyncio.run(copy(app)),
)
