// Writes a person to each topic with the serializers from @confluentinc/schemaregistry, or prints the people that all
// clients have written.
//
// Usage: schemas.js write|read BOOTSTRAP REGISTRY
const { create, createFileRegistry, createMutableRegistry, fromJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const registry = require('@confluentinc/schemaregistry')
const { Kafka, logLevel } = require('kafkajs')

const [action, bootstrap, url] = process.argv.slice(2)
const clients = 3
const avro = { type: 'record', name: 'Person', namespace: 'compat', fields: [{ name: 'name', type: 'string' }, { name: 'age', type: 'int' }] }
const json = { title: 'Person', type: 'object', properties: { name: { type: 'string' }, age: { type: 'integer' } }, required: ['name', 'age'] }
const file = {
  name: 'person.proto', package: 'compat', syntax: 'proto3',
  messageType: [{
    name: 'Person', field: [
      { name: 'name', number: 1, type: 'TYPE_STRING', label: 'LABEL_OPTIONAL' },
      { name: 'age', number: 2, type: 'TYPE_INT32', label: 'LABEL_OPTIONAL' }]
  }]
}
const Person = createFileRegistry(fromJson(FileDescriptorSetSchema, { file: [file] })).getMessage('compat.Person')

const client = new registry.SchemaRegistryClient({ baseURLs: [url] })
const latest = { useLatestVersion: true, autoRegisterSchemas: false }
const value = registry.SerdeType.VALUE
const person = { name: 'JavaScript', age: 29 }
const formats = {
  avro: {
    schema: { schemaType: 'AVRO', schema: JSON.stringify(avro) }, person,
    serializer: new registry.AvroSerializer(client, value, latest), deserializer: new registry.AvroDeserializer(client, value, {})
  },
  json: {
    schema: { schemaType: 'JSON', schema: JSON.stringify(json) }, person,
    serializer: new registry.JsonSerializer(client, value, latest), deserializer: new registry.JsonDeserializer(client, value, {})
  },
  protobuf: {
    person: create(Person, person),
    serializer: new registry.ProtobufSerializer(client, value, { autoRegisterSchemas: true, registry: createMutableRegistry(Person) }),
    deserializer: new registry.ProtobufDeserializer(client, value, {})
  }
}

const kafka = new Kafka({ clientId: 'schemas', brokers: [bootstrap], logLevel: logLevel.ERROR })

async function write(topic, format) {
  if (format.schema) await client.register(topic + '-value', format.schema)
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value: await format.serializer.serialize(topic, format.person) }] })
  await producer.disconnect()
}

async function read(topic, format) {
  const consumer = kafka.consumer({ groupId: 'javascript' })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  const people = []
  await new Promise((resolve, reject) => consumer.run({
    eachMessage: async ({ message }) => {
      try {
        people.push(await format.deserializer.deserialize(topic, message.value))
      } catch (e) {
        reject(e)
      }
      if (people.length === clients) resolve()
    }
  }))
  await consumer.disconnect()
  return people.map(p => p.name + ' ' + p.age).sort()
}

async function main() {
  for (const [name, format] of Object.entries(formats)) {
    if (action === 'write') await write('people-' + name, format)
    else for (const p of await read('people-' + name, format)) console.log(name, p)
  }
}

main().then(() => process.exit(0), e => {
  console.error(e)
  process.exit(1)
})
