// Starts the image with the module for Node.js in each of its modes, and runs the probe on it. The tag selects the mode.
const { execFileSync } = require('node:child_process')
const { KafkaContainer } = require('@testcontainers/kafka')

async function probe(name, image) {
  const container = await new KafkaContainer(image).start()
  execFileSync(process.env.PROBE, [name, `${container.getHost()}:${container.getMappedPort(9093)}`], { stdio: 'inherit' })
  await container.stop()
}

async function main() {
  await probe('KafkaContainer, KRaft', process.env.IMAGE)
  await probe('KafkaContainer, ZooKeeper', process.env.VERSIONED_IMAGE)
}

main()
