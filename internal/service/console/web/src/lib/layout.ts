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

/** arrange takes arrows as pairs of indexes into boxes. It leaves no room for an arrow from a box to itself. */
export function arrange(boxes: Size[], arrows: [from: number, to: number][], label: Size): Layout {
  const graph = new Graph({ multigraph: true })
  graph.setGraph({ rankdir: 'LR', nodesep: 26, edgesep: 6, ranksep: 8, marginx: 14, marginy: 28 })
  for (const [i, size] of boxes.entries()) graph.setNode(`${i}`, { ...size })
  for (const [i, [from, to]] of arrows.entries()) {
    if (from !== to) graph.setEdge(`${from}`, `${to}`, { ...label, labelpos: 'c' }, `${i}`)
  }
  layout(graph)
  const { width, height } = graph.graph()
  return {
    width,
    height,
    boxes: boxes.map((size, i) => ({ ...size, x: graph.node(`${i}`).x, y: graph.node(`${i}`).y })),
    arrows: arrows.map(([from, to], i) => {
      if (from === to) return { via: [], label: { x: 0, y: 0 } }
      const { points, x, y } = graph.edge(`${from}`, `${to}`, `${i}`)
      return { via: points.slice(1, -1), label: { x, y } }
    }),
  }
}
