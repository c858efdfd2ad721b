// Applications of @platformatic/kafka; see ../README.md.
import { pathToFileURL } from 'node:url'
import { main, require } from './applications.mjs'

const { Consumer, Producer, FetchIsolationLevels } = await import(pathToFileURL(require.resolve('@platformatic/kafka')).href)

const base = app => ({ clientId: app.name, bootstrapBrokers: app.bootstrap })

// An error lists those of all attempts. The last one has made the library give up.
// A response counts by its first error.
function kindOf (error) {
  const cause = error.errors?.at(error.response ? 0 : -1)
  return cause ? kindOf(cause) : error.apiId ?? error.code ?? error.name
}

async function producer (app, defer) {
  const producer = new Producer(base(app))
  defer(() => producer.close())
  for (let key = 0; ; key++) {
    const messages = [{ topic: app.topic, key: Buffer.from(`${key}`), value: Buffer.from('x') }]
    await producer.send({ messages }).then(() => app.progress(), app.report)
    await app.pause()
  }
}

async function subscribe (app, defer, required) {
  const consumer = new Consumer({ ...base(app), groupId: app.name })
  defer(() => consumer.close(true))
  consumer.on('error', app.report)
  return [consumer, await consumer.consume({ topics: [app.topic], ...required })]
}

async function consumer (app, defer) {
  const [, stream] = await subscribe(app, defer, {})
  for await (const record of stream) app.progress(record.partition)
}

async function copier (app, defer) {
  const producer = new Producer({ ...base(app), idempotent: true, transactionalId: app.name })
  defer(() => producer.close())
  const required = { mode: 'committed', autocommit: false, isolationLevel: FetchIsolationLevels.READ_COMMITTED }
  const [consumer, stream] = await subscribe(app, defer, required)
  for await (const first of stream) {
    const batch = [first]
    while (stream.readableLength > 0) batch.push(stream.read())
    const lasts = new Map(batch.map(record => [record.partition, record]))
    const transaction = await producer.beginTransaction()
    await transaction.send({ messages: batch.map(({ key, value }) => ({ topic: 'output', key, value })) })
    await transaction.addConsumer(consumer)
    for (const record of lasts.values()) await transaction.addOffset(record)
    await transaction.commit()
    for (const partition of lasts.keys()) app.progress(partition)
    await app.pause()
  }
}

await main({ producer, consumer, copier }, kindOf)
