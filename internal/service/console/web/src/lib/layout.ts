// Places the boxes of a drawing in columns. This module and its library are loaded only when a page shows a drawing,
// so other modules must import it with import(), or only its types.

import { Graph, layout } from '@dagrejs/dagre'

export interface Point {
  x: number
  y: number
}

export interface Size {
  width: number
  height: number
}

/** A Layout has the centre of each box, and the points between the ends of each arrow, in the order of the input. */
export interface Layout extends Size {
  boxes: (Point & Size)[]
  arrows: { via: Point[]; label: Point }[]
}

type Ends = [from: number, to: number][]

/** margin is the room above and below a part. Neighbouring parts share it. */
const margin = 40

/** partsOf returns the indexes of the boxes in each connected part. */
function partsOf(count: number, arrows: Ends) {
  const parent = [...Array(count).keys()]
  const root = (i: number): number => (parent[i] === i ? i : root(parent[i]))
  for (const [from, to] of arrows) parent[root(from)] = root(to)
  return [...Map.groupBy(parent.keys(), root).values()]
}

/**
 * arrange takes arrows as pairs of indexes into boxes. It leaves no room for an arrow from a box to itself. Each connected
 * part has rows of its own. The box with the index `first` comes into the upper half of the first part.
 */
export function arrange(boxes: Size[], arrows: Ends, label: Size, first = -1): Layout {
  const whole: Layout = { width: 0, height: margin, boxes: [], arrows: [] }
  const parts = partsOf(boxes.length, arrows)
  parts.sort((a, b) => +b.includes(first) - +a.includes(first) || b.length - a.length)
  for (const part of parts) {
    const own = [...arrows.keys()].filter((n) => part.includes(arrows[n][0]))
    const ends: Ends = own.map((n) => [part.indexOf(arrows[n][0]), part.indexOf(arrows[n][1])])
    const sizes = part.map((i) => boxes[i])
    const placed = arrangePart(sizes, ends, label, part.indexOf(first), parts.length > 1 || boxes.length > 14)
    const top = whole.height - margin
    const lower = <P extends Point>(p: P) => ({ ...p, y: p.y + top })
    for (const [i, box] of placed.boxes.entries()) whole.boxes[part[i]] = lower(box)
    for (const [i, a] of placed.arrows.entries())
      whole.arrows[own[i]] = { via: a.via.map(lower), label: lower(a.label) }
    whole.width = Math.max(whole.width, placed.width)
    whole.height = top + placed.height
  }
  return whole
}

function arrangePart(boxes: Size[], arrows: Ends, label: Size, first: number, isCrowded: boolean): Layout {
  const graph = new Graph({ multigraph: true })
  const nodesep = isCrowded ? 24 : 48
  graph.setGraph({ rankdir: 'LR', align: 'UL', nodesep, edgesep: 6, ranksep: 8, marginx: 14, marginy: margin })
  for (const [i, size] of boxes.entries()) graph.setNode(`${i}`, { ...size })
  for (const [i, [from, to]] of arrows.entries()) {
    if (from !== to) graph.setEdge(`${from}`, `${to}`, { ...label, labelpos: 'c' }, `${i}`)
  }
  layout(graph)
  const { width, height } = graph.graph()
  const centres = boxes.map((size, i) => ({ ...size, x: graph.node(`${i}`).x, y: graph.node(`${i}`).y }))
  const columns = Map.groupBy(centres, (box) => box.x)

  // The library is as likely to reverse the order of a column as to keep it.
  const descents = [...columns.values()].flatMap((column) => column.slice(1).map((box, i) => box.y > column[i].y))
  const isReversed = first >= 0 ? centres[first].y > height / 2 : descents.filter(Boolean).length < descents.length / 2
  const upright = ({ x, y }: Point) => ({ x, y: isReversed ? height - y : y })
  return {
    width,
    height,
    boxes: centres.map((box) => ({
      ...upright(box),
      width: Math.max(...columns.get(box.x)!.map((other) => other.width)),
      height: box.height,
    })),
    arrows: arrows.map(([from, to], i) => {
      if (from === to) return { via: [], label: { x: 0, y: 0 } }
      const edge = graph.edge(`${from}`, `${to}`, `${i}`)
      return { via: edge.points.slice(1, -1).map(upright), label: upright(edge) }
    }),
  }
}
