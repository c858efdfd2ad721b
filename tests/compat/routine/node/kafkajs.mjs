// Applications of KafkaJS; see ../README.md.
import { main, require } from './applications.mjs'

const { Kafka } = require('kafkajs')

// The default logger writes to stdout.
const logCreator = () => ({ log }) => console.error(JSON.stringify(log))
const kafka = app => new Kafka({ brokers: app.bootstrap, logCreator })

function kindOf (error) {
  const cause = error.cause ?? error.errors?.[0]
  return cause ? kindOf(cause) : error.type ?? error.name
}

async function producer (app, defer) {
  const producer = kafka(app).producer()
  defer(() => producer.disconnect())
  await producer.connect()
  for (let key = 0; ; key++) {
    await producer.send({ topic: app.topic, messages: [{ key: `${key}`, value: 'x' }] }).then(() => app.progress(), app.report)
    await app.pause()
  }
}

// Rejects when `handle` fails, or when the consumer crashes and does not restart by itself.
async function join (app, defer, options, handle) {
  const consumer = kafka(app).consumer({ groupId: app.name })
  defer(() => consumer.disconnect())
  await consumer.connect()
  await consumer.subscribe({ topic: app.topic })
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart ? app.report(payload.error) : reject(payload.error))
    let hasFailed = false
    const eachBatch = async ({ batch }) => {
      if (hasFailed) return
      await handle(batch).catch(error => { hasFailed = true; reject(error) })
    }
    consumer.run({ ...options, eachBatch }).catch(reject)
  })
}

const consumer = (app, defer) => join(app, defer, {}, async batch => app.progress(batch.partition))

async function copier (app, defer) {
  const producer = kafka(app).producer({ transactionalId: app.name, idempotent: true, maxInFlightRequests: 1 })
  defer(() => producer.disconnect())
  await producer.connect()
  await join(app, defer, { autoCommit: false }, async batch => {
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'output', messages: batch.messages.map(({ key, value }) => ({ key, value })) })
    const partitions = [{ partition: batch.partition, offset: `${Number(batch.lastOffset()) + 1}` }]
    await transaction.sendOffsets({ consumerGroupId: app.name, topics: [{ topic: app.topic, partitions }] })
    await transaction.commit()
    app.progress(batch.partition)
    await app.pause()
  })
}

await main({ producer, consumer, copier }, kindOf)
