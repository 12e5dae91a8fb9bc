// The welcome page, which helps a new user get started with an empty cluster.

import { useIsMutating } from '@tanstack/react-query'
import { Cable, Play, Plus } from 'lucide-react'
import type { ReactNode } from 'react'
import { get, queries, send, statusOf, useChange, useLive, useSession } from '../api/client'
import type { Cluster, List, Topic } from '../api/types'
import { plural, shell } from '../lib/format'
import { Link } from '../lib/router'
import { language, useStore } from '../lib/store'
import { Source } from '../parts/code'
import { Command, CopyButton } from '../parts/command'
import { Section } from '../parts/page'
import { ErrorNote, Note } from '../parts/state'
import { toast, toastError } from '../parts/toast'

/**
 * Each sample consists of a Datagen connector and a topic with the same name. The interval is the longest pause between
 * two records, in milliseconds.
 */
const samples = [
  { name: 'sample-orders', quickstart: 'orders', interval: 400 },
  { name: 'sample-payments', quickstart: 'transactions', interval: 500 },
  { name: 'sample-clicks', quickstart: 'pageviews', interval: 50 },
]

async function addSamples() {
  for (const { name, quickstart, interval } of samples) {
    await send('PUT', `/connect/connectors/${name}/config`, {
      'connector.class': 'DatagenConnector',
      'kafka.topic': name,
      quickstart,
      'max.interval': interval,
      iterations: 600_000 / (interval / 2), // ten minutes
      'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
      'value.converter': 'io.confluent.connect.avro.AvroConverter',
    })
  }
  await samplesArrived().catch(toastError) // the welcome page may be gone by now
  await queries.refetchQueries({ type: 'active', predicate: (q) => q.queryKey[0] !== 'preview' })
}

/** samplesArrived waits until each sample topic has records. It fails if a connector fails, or after a minute. */
async function samplesArrived() {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
    const { items } = await get<List<Topic>>('/v1/topics?q=sample-')
    if (samples.every((s) => items.some((t) => t.name === s.name && t.records > 0))) return
    if ((await get<Cluster>('/v1/cluster')).connectors_failed > 0) break
    await new Promise((done) => setTimeout(done, 300))
  }
  throw new Error('the sample data has not arrived: see the Connectors page for the cause')
}

/** useSamplesStarting reports whether addSamples is running. It outlasts the welcome page, which the overview replaces. */
const useSamplesStarting = () => useIsMutating({ predicate: (m) => m.options.mutationFn === addSamples }) > 0

async function removeSamples() {
  const remove = (to: string) => send('DELETE', to).catch((e) => (statusOf(e) === 404 ? null : Promise.reject(e)))
  for (const { name } of samples) await send('PUT', `/connect/connectors/${name}/stop`)
  await new Promise((done) => setTimeout(done, 2000)) // a task that is still running would create its topic again
  // Delete the offsets, so that the connectors start from the beginning if the sample data is added again.
  for (const { name } of samples) await remove(`/connect/connectors/${name}/offsets`)
  for (const { name } of samples) {
    await remove(`/v1/topics/${name}`)
    await remove(`/registry/subjects/${name}-value`)
  }
  for (const { name } of samples) await remove(`/connect/connectors/${name}`)
}

/** SampleNote offers to remove the sample data, if there is any. */
export function SampleNote({ cluster }: { cluster: Cluster }) {
  const session = useSession()
  const names = useLive<string[]>(cluster.connectors > 0 && session.can('alter') && '/connect/connectors', {
    every: 10_000,
  }).data
  const remove = useChange(removeSamples, () => toast('The sample data is gone.'))
  if (useSamplesStarting()) return <Note tone="">Starting the sample data…</Note>
  if (!remove.isPending && !samples.every((s) => names?.includes(s.name))) return null
  const button = (
    <button
      type="button"
      className="button small"
      disabled={remove.isPending}
      onClick={() => remove.mutate(undefined, { onError: toastError })}
    >
      Remove the sample data
    </button>
  )
  return (
    <Note tone="" action={button}>
      <b>This cluster has sample data:</b> three topics, with their connectors and schemas. Start with{' '}
      <Link className="strong accent" to="/topics/sample-orders?order=live">
        sample-orders
      </Link>
      .
    </Note>
  )
}

const programs = (address: string): Record<string, string> => ({
  Go: `client, err := kgo.NewClient(kgo.SeedBrokers("${address}"), kgo.AllowAutoTopicCreation())
if err != nil {
\tlog.Fatal(err)
}
record := &kgo.Record{Topic: "hello", Value: []byte("world")}
err = client.ProduceSync(ctx, record).FirstErr() // returns when the record is on disk`,
  Java: `Map<String, Object> config = Map.of("bootstrap.servers", "${address}");
try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
\tproducer.send(new ProducerRecord<>("hello", "world")).get(); // returns when the record is on disk
}`,
  Python: `from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": "${address}"})
producer.produce("hello", b"world")
producer.flush()  # returns when the record is on disk`,
  JavaScript: `import { Kafka } from "kafkajs"

const producer = new Kafka({ brokers: ["${address}"] }).producer()
await producer.connect()
await producer.send({ topic: "hello", messages: [{ value: "world" }] }) // returns when the record is on disk
await producer.disconnect()`,
  Rust: `let producer: FutureProducer = ClientConfig::new().set("bootstrap.servers", "${address}").create()?;
let record = FutureRecord::<(), _>::to("hello").payload("world");
producer.send(record, Timeout::Never).await.map_err(|(e, _)| e)?; // returns when the record is on disk`,
  kcat: `echo world | kcat -b ${address} -P -t hello`,
})

/** The children are warnings, for example about a disk that is filling up. */
export function Welcome({ cluster, children }: { cluster: Cluster; children: ReactNode }) {
  const session = useSession()
  const sample = useChange(addSamples)
  const starting = useSamplesStarting()
  const connectors = session.has('connectors') && session.can('alter')
  const usual = session.user !== '' || /^(localhost|127\.0\.0\.1):9092$/.test(session.bootstrap)
  const noticed = cluster.connections ? (
    <span className="state accent">A program has connected: {plural(cluster.connections, 'connection')}.</span>
  ) : (
    'This page notices when it does.'
  )
  return (
    <div className="welcome stack">
      <div>
        <h1>Your cluster is ready{cluster.warnings > 0 && `, with ${plural(cluster.warnings, 'warning')}`}</h1>
        <p>
          It listens on <b>{session.bootstrap}</b>
          {session.kafka && ` and speaks Kafka ${session.kafka}`}. What would you like to do first?
        </p>
      </div>
      <div className="start">
        {connectors && (
          <button type="button" className="first" disabled={starting} onClick={() => sample.mutate()}>
            <Play />
            <span className="strong">{starting ? 'Starting the sample data…' : 'Look around with sample data'}</span>
            <span className="muted">
              A small shop: orders, payments and clicks, for ten minutes. One click removes it.
            </span>
          </button>
        )}
        {!session.read_only && (
          <Link to="/create/topic">
            <Plus />
            <span className="strong">Create a topic</span>
            <span className="muted">One name is enough.</span>
          </Link>
        )}
        {connectors && (
          <Link to="/create/connector">
            <Cable />
            <span className="strong">Bring data in</span>
            <span className="muted">From PostgreSQL, MariaDB, files, MQTT or another Kafka.</span>
          </Link>
        )}
      </div>
      <ErrorNote error={sample.error} />
      <Section title="Connect a program" beside={noticed}>
        {session.user ? (
          <p className="muted" style={{ marginBottom: 12 }}>
            Programs have to log in to this cluster. <Link to="/access">Create a user</Link> to get a settings file for
            each kind of client.
          </p>
        ) : (
          <Programs address={session.bootstrap} />
        )}
        <Command
          text={`echo world | ${shell('gregor', 'produce', 'hello', '--create', !usual && '-b', !usual && session.bootstrap)}`}
        />
      </Section>
      {children}
    </div>
  )
}

function Programs({ address }: { address: string }) {
  const all = programs(address)
  const chosen = useStore(language)
  const text = all[chosen] ?? all.Go
  return (
    <div className="code">
      <div className="languages">
        {Object.keys(all).map((name) => (
          <button
            key={name}
            type="button"
            className="language"
            aria-pressed={name === chosen}
            onClick={() => language.set(name)}
          >
            {name}
          </button>
        ))}
        <span className="push">
          <CopyButton text={text} label="Copy the code" />
        </span>
      </div>
      <pre className="json">
        <Source text={text} />
      </pre>
    </div>
  )
}
