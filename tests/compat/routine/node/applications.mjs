// Starts the applications that stdin names, and prints what they see; see ../README.md.
import { AsyncLocalStorage } from 'node:async_hooks'
import { createRequire } from 'node:module'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

export const require = createRequire(`${process.env.NPM_DIR}/x.js`)

const CLOSE_MS_MAX = 5000

// An exception in a library's own callback would end a real application's process. Here it ends only that application.
const crash = new AsyncLocalStorage()
process.on('uncaughtException', error => {
  console.error(error)
  if (!crash.getStore()) process.exit(1)
  crash.getStore()(error)
})

// `kindOf` names an error's kind. A role gets a function `defer`, whose callbacks run after it has failed.
export async function main (roles, kindOf) {
  console.log('ready')
  for await (const line of createInterface({ input: process.stdin })) supervise(roles, kindOf, line.split(' '))
  process.exit(0)
}

async function supervise (roles, kindOf, [name, role, topic, pauseMs, bootstrap]) {
  for (;;) {
    let hasFailed = false
    const tell = text => hasFailed || console.log(`${name} ${text}`.replace(/\s+/g, ' ').trim())
    const app = {
      name,
      topic,
      bootstrap: bootstrap.split(','),
      pause: () => hasFailed ? new Promise(() => {}) : sleep(Number(pauseMs)),
      progress: (partition = '') => tell(`progress ${partition}`),
      report: error => tell(`error ${kindOf(error)}: ${error.message}`)
    }
    const closers = []
    let fail
    const failure = new Promise(resolve => { fail = resolve })
    await crash.run(fail, async () => {
      roles[role](app, close => closers.push(close)).catch(fail)
      app.report(await failure)
      hasFailed = true
      await Promise.race([Promise.allSettled(closers.map(async close => close())), sleep(CLOSE_MS_MAX)])
    })
    await sleep(1000)
  }
}
