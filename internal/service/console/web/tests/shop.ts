// The cluster that the tests share: three secure nodes with the topics, schemas and programs of a small shop.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { address, firstPort, gregor, Processes } from './cluster'

export const url = `https://${address(firstPort + 1)}`
export const password = 'correct horse battery'

export const paymentSchema = (...more: object[]) =>
  JSON.stringify({
    type: 'record',
    name: 'Payment',
    namespace: 'eu.shop.payments',
    fields: [
      { name: 'paymentId', type: 'long' },
      { name: 'orderId', type: 'string' },
      { name: 'status', type: 'string' },
      { name: 'amount', type: 'double' },
      { name: 'currency', type: 'string' },
      ...more,
    ],
  })

export const reason = { name: 'reason', type: 'string', default: '' }

let seed = 1
function random(n: number) {
  seed = (seed * 48271) % 2147483647
  return seed % n
}

/** payment returns the key and the JSON text of a payment. Its id does not fit into a JavaScript number. */
function payment(orderId = `ord_${(0x100000 + random(0xefffff)).toString(16)}`) {
  const declined = random(5) === 0
  const why = declined ? ['issuer_unavailable', 'insufficient_funds', 'do_not_honour'][random(3)] : ''
  const id = 9007199254740993217n + BigInt(random(1e6))
  const amount = `${random(2400)}.${10 + random(90)}`
  return {
    key: `merchant-${random(3) ? 1000 + random(9000) : 8841}`,
    value:
      `{"paymentId":${id},"orderId":"${orderId}","status":"${declined ? 'DECLINED' : 'PAID'}",` +
      `"amount":${amount},"currency":"EUR","reason":"${why}"}`,
  }
}

/** line returns a line for "gregor produce --json". It inserts the value as it is. */
const line = ({ value, ...rest }: { value: string; [field: string]: unknown }) =>
  `${JSON.stringify(rest).slice(0, -1)},"value":${value}}\n`

async function startNodes(shop: Processes) {
  const settings = [`connector.files.dir=${process.env.SHOP_FILES}`, 'console.name=shop-eu']
  const options = settings.flatMap((setting) => ['--set', setting])
  await shop.node(firstPort, '--secure', ...options)
  process.env.GREGOR_CLIENT = join(shop.directory, String(firstPort), 'secrets', 'admin.properties')
  process.env.GREGOR_REGISTRY = `${url}/registry`
  process.env.GREGOR_CONNECT = `${url}/connect`
  for (const port of [firstPort + 2, firstPort + 4]) {
    await shop.node(port, '--join', /gregor1-\S+/.exec(gregor(['cluster', 'invite']))![0], ...options)
  }
}

function addUsers(file: (name: string, text: string) => string, directory: string) {
  for (const user of ['mara', 'ann']) {
    gregor(['user', 'create', user, '--password-file', file('password', password), '--dir', join(directory, user)])
  }
  gregor(['role', 'add', 'admin', 'mara'])
  gregor(['user', 'allow', 'ann', '--consume', 'orders', '--group', 'billing'])
}

function addTopics(file: (name: string, text: string) => string) {
  gregor(['topic', 'create', 'payments', 'clicks', '-p', '12'])
  gregor(['topic', 'create', 'orders', 'shipments', 'orders-dead-letters', '-p', '3', '-c', 'retention.ms=2592000000'])
  gregor(['topic', 'create', 'customer-profiles', '-p', '6', '-c', 'cleanup.policy=compact'])
  gregor(['schema', 'register', 'payments-value', file('v1.avsc', paymentSchema({ name: 'issuer', type: 'string' }))])
  gregor(['schema', 'register', 'payments-value', file('v2.avsc', paymentSchema(reason))])

  // A day of payments, with more of them in the daytime.
  const history = []
  for (let time = Date.now() - 86_400_000; time < Date.now() - 1000;) {
    const headers = [{ key: 'source', value: 'checkout-api' }]
    history.push(line({ ...payment(history.length === 700 ? 'ord_0c1f93' : undefined), headers, timestamp: time }))
    time += 1 + random(Math.round(7000 + 4500 * Math.cos((time / 86_400_000) * 2 * Math.PI)))
  }
  gregor(['produce', 'payments', '--json', '--value-schema', 'payments-value'], history.join(''))
  gregor(['produce', 'orders', '--json'], Array.from({ length: 300 }, () => line(payment())).join(''))
  gregor([
    'produce',
    'orders-dead-letters',
    '-H',
    '__connect.errors.topic=shipments',
    'timeout 1',
    'timeout 2',
    'invalid',
  ])
}

function startPrograms(shop: Processes) {
  gregor(['consume', 'payments', '-g', 'payments-settlement', '-n', '15000']) // the group then stops, and falls behind
  gregor(['consume', 'orders', '-g', 'billing', '-e'])
  shop.start(['consume', 'payments', '-g', 'fraud-detector'])
  shop.start(['consume', 'clicks', '-g', 'analytics-loader'])
  gregor([
    'connector',
    'create',
    'name=web-clicks',
    'connector.class=DatagenConnector',
    'kafka.topic=clicks',
    'quickstart=pageviews',
    'max.interval=1000',
    'value.converter=AvroConverter',
  ])
  breakConnector('orders-to-archive')
  gregor(['topic', 'create', 'dlq.packers', '-c', 'errors.deadletterqueue.group.enable=true'])
  gregor(['config', 'set', '--group', 'packers', 'errors.deadletterqueue.topic.name=dlq.packers'])
  gregor(['group', 'reset', 'packers', '--create', '--share', '--topic', 'orders', '--to', 'earliest'])
  gregor(['topic', 'create', 'reminders', '-p', '2', '-c', 'timed.delivery.enable=true'])
  gregor(['produce', 'reminders', 'call back', '--delay', '3h'])
  gregor(['quota', 'set', 'user=ann', '--consume', '20MB', '--cpu', '50'])
  const producer = shop.start([
    'produce',
    'payments',
    '--json',
    '--value-schema',
    'payments-value',
    '-H',
    'source=checkout-api',
  ])
  return setInterval(
    () => producer.stdin.write(Array.from({ length: 4 + random(12) }, () => line(payment())).join('')),
    1000,
  )
}

/**
 * breakConnector creates a connector that fails because a directory is in the way of its output file. It returns the
 * path of that directory, which the caller can remove to fix the connector.
 */
export function breakConnector(name: string) {
  const obstacle = join(process.env.SHOP_FILES!, `${name}.txt`)
  mkdirSync(obstacle)
  gregor([
    'connector',
    'create',
    `name=${name}`,
    'connector.class=FileStreamSink',
    'topics=orders',
    `file=${obstacle}`,
    'value.converter=StringConverter',
    'key.converter=StringConverter',
  ])
  return obstacle
}

/** openShop is Playwright's global setup. It returns the function that stops everything. */
export default async function openShop() {
  const shop = new Processes()
  const file = (name: string, text: string) => {
    writeFileSync(join(shop.directory, name), text)
    return join(shop.directory, name)
  }
  try {
    process.env.SHOP_FILES = join(shop.directory, 'files')
    mkdirSync(process.env.SHOP_FILES)
    await startNodes(shop)
    addUsers(file, shop.directory)
    addTopics(file)
    const traffic = startPrograms(shop)
    return () => {
      clearInterval(traffic)
      return shop.stop()
    }
  } catch (error) {
    await shop.stop()
    throw error
  }
}
