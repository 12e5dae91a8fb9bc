// Sends one record with idempotence, and then 20 at once.
const { Kafka } = require("kafkajs")

async function main(name) {
  const producer = new Kafka({ clientId: name, brokers: [process.env.BOOTSTRAP] }).producer({ idempotent: true })
  const send = (n) => producer.send({ topic: name, messages: [{ value: `record ${n}` }] })
  await producer.connect()
  await send(0)
  await Promise.all(Array.from({ length: 20 }, (_, n) => send(n + 1)))
  await producer.disconnect()
}

main(process.argv[2])
