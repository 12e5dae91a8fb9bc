import { Database, Layers } from 'lucide-react'
import type { Application, Operator } from '../api/types'
import { path } from '../lib/router'
import { Graph, type GraphArrow, type GraphBox } from '../parts/graph'

/** plainName shortens a name that the library has made up, such as KSTREAM-MAPVALUES-0000000004, to "mapvalues". */
function plainName(name: string) {
  const made = /^(?:KSTREAM|KTABLE|COGROUPKSTREAM)-([A-Z-]+)-\d{10}(.*)$/.exec(name)
  return made ? (made[1] + made[2]).toLowerCase().replaceAll('-', ' ') : name
}

/** endsOf returns the boxes that stand for a source or a sink: its topics. A repartition topic thus joins both. */
function endsOf(app: Application, o: Operator): GraphBox[] {
  if (o.topics.length === 0) {
    const chosen = o.kind === 'sink' && app.chooses_outputs && app.incomplete.length === 0
    const name = o.pattern || (chosen ? 'chosen for each record' : 'not shown')
    return [{ id: `operator:${o.name}`, name, kind: 'Topics', icon: Layers, look: 'many', about: o.name }]
  }
  return o.topics.map((topic) => {
    const internal = app.internal_topics.some((t) => t.name === topic)
    return {
      id: `${internal ? 'internal' : o.kind}:${topic}`,
      name: internal ? plainName(topic.slice(app.name.length + 1).replace(/-repartition$/, '')) : topic,
      kind: internal ? 'Repartition' : o.kind === 'source' ? 'Input' : 'Output',
      icon: Layers,
      look: 'filled',
      about: internal ? topic : undefined,
      to: path`/topics/${topic}`,
    }
  })
}

export function Topology({ app }: { app: Application }) {
  const shapes = new Map<string, GraphBox[]>()
  for (const o of app.topology) {
    const operator = {
      id: `operator:${o.name}`,
      name: plainName(o.name),
      kind: `Subtopology ${o.subtopology}`,
      about: o.name,
    }
    shapes.set(o.name, o.kind === 'processor' ? [operator] : endsOf(app, o))
  }
  const boxes = new Map([...shapes.values()].flat().map((box) => [box.id, box]))
  const arrows = new Map<string, GraphArrow>()
  const connect = (arrow: GraphArrow) => arrows.set(JSON.stringify([arrow.from, arrow.to]), arrow)
  for (const o of app.topology) {
    for (const from of shapes.get(o.name)!) {
      for (const to of o.next.flatMap((name) => shapes.get(name) ?? [])) connect({ from: from.id, to: to.id })
      for (const store of app.stores.filter((s) => o.stores.includes(s.name))) {
        const id = `store:${store.name}`
        const to = store.changelog ? path`/topics/${store.changelog.name}` : undefined
        boxes.set(id, {
          id,
          name: plainName(store.name),
          kind: 'Store',
          icon: Database,
          look: 'filled',
          about: store.kind,
          to,
        })
        connect({ from: from.id, to: id, look: 'idle', about: 'uses the store' })
      }
    }
  }
  return <Graph label="Topology" boxes={[...boxes.values()]} arrows={[...arrows.values()]} />
}
