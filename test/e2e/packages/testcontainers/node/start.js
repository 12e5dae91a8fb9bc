// Starts the image with the module for Node.js in each of its modes, and runs the probe on it. The tag selects the mode.
const { execFileSync } = require('node:child_process')
const { KafkaContainer } = require('@testcontainers/kafka')

async function probe(name, image) {
  // Podman 4.3 lists the image's ports as bindings, and the module waits until all of those are published.
  const container = await new KafkaContainer(image).withExposedPorts(9092, 9464).start()
  execFileSync(process.env.PROBE, [name, `${container.getHost()}:${container.getMappedPort(9093)}`], { stdio: 'inherit' })
  await container.stop()
}

async function main() {
  await probe('KafkaContainer, KRaft', process.env.IMAGE)
  await probe('KafkaContainer, ZooKeeper', process.env.VERSIONED_IMAGE)
}

main()
