// The driver for KafkaJS. cases.sh describes its commands.
const { Kafka, CompressionTypes, CompressionCodecs, logLevel } = require('kafkajs')

CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
CompressionCodecs[CompressionTypes.LZ4] = new (require('kafkajs-lz4'))().codec

const codecs = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4 }
const kafka = new Kafka({ brokers: [process.env.BOOTSTRAP], logLevel: logLevel.ERROR })

async function produce(topic, codec, ...times) {
  const producer = kafka.producer()
  await producer.connect()
  const messages = times.map(timestamp => ({ timestamp, value: timestamp.repeat(20) }))
  await producer.send({ topic, compression: codecs[codec], messages })
  await producer.disconnect()
}

async function consume(topic, count) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const last = await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => {
      console.log(`${message.offset} ${message.timestamp} ${message.value}`)
      if (--count === 0) resolve(Number(message.offset))
    }
    consumer.run({ autoCommit: false, eachMessage }).catch(reject)
  })
  await consumer.commitOffsets([{ topic, partition: 0, offset: String(last + 1) }])
  await consumer.disconnect()
}

const commands = { produce, consume }
commands[process.argv[2]](...process.argv.slice(3))
