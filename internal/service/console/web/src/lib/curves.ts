// Turns a layout into the curves of its arrows.

import type { Layout, Point } from './layout'

export interface Curve {
  line: string
  head: string
  label: Point
  /** Whether the line is horizontal at its label, which then stands above it. */
  level: boolean
}

const headLength = 6

/** through returns a path that is horizontal at each of its points. */
const through = (points: Point[]) =>
  points
    .map((p, i) => {
      if (i === 0) return `M${p.x},${p.y}`
      const middle = (points[i - 1].x + p.x) / 2
      return `C${middle},${points[i - 1].y} ${middle},${p.y} ${p.x},${p.y}`
    })
    .join('')

/** along returns a point on the path through two points. */
function along(a: Point, b: Point, t: number): Point {
  const [across, down] = [1.5 * t * (1 - t) + t ** 3, t * t * (3 - 2 * t)]
  return { x: a.x + (b.x - a.x) * across, y: a.y + (b.y - a.y) * down }
}

/** spread moves the columns apart. The boxes keep their size. */
export function spread(layout: Layout, factor: number): Layout {
  const move = <P extends Point>(p: P) => ({ ...p, x: p.x * factor })
  return {
    ...layout,
    width: layout.width * factor,
    boxes: layout.boxes.map(move),
    arrows: layout.arrows.map((a) => ({ via: a.via.map(move), label: move(a.label) })),
  }
}

function loop({ x, y, height }: Layout['boxes'][number]): Curve {
  const top = y - height / 2
  return {
    line: `M${x + 14},${top}c0,-20 -28,-24 -28,${-headLength}`,
    head: `M${x - 14},${top}l-3.5,${-headLength}h7z`,
    label: { x: x + 36, y: top - 12 },
    level: false,
  }
}

export function curves({ boxes, arrows }: Layout, ends: [from: number, to: number][]): Curve[] {
  const labels: Point[] = []
  const isFree = (p: Point) => !labels.some((l) => Math.abs(l.x - p.x) < 40 && Math.abs(l.y - p.y) < 26)
  return ends.map(([i, j], n) => {
    if (i === j) return loop(boxes[i])
    const [from, to, { via, label }] = [boxes[i], boxes[j], arrows[n]]
    const way = Math.sign(to.x - from.x)
    // An arrow that goes back has its own place on the sides of its boxes.
    const shift = way > 0 ? 0 : 12 * (Math.sign(label.y - (from.y + to.y) / 2) || 1)
    const start = { x: from.x + (way * from.width) / 2, y: from.y + shift }
    const tip = { x: to.x - way * (to.width / 2 + 1), y: to.y + shift }
    const end = { x: tip.x - way * headLength, y: tip.y }
    const head = `M${tip.x},${tip.y}l${-way * headLength},-3.5v7z`

    // Between neighbouring columns, one sweep is calmer than the detour to the place that is reserved for the label.
    if (via.length === 1 && way > 0) {
      const places = [0.5, 0.6, 0.4, 0.7, 0.3, 0.8].map((share) => along(start, end, share))
      const place = places.find(isFree) ?? places[0]
      labels.push(place)
      return { line: through([start, end]), head, label: place, level: Math.abs(start.y - end.y) < 24 }
    }
    labels.push(label)
    const isLevel = via.every((p) => Math.abs(p.y - label.y) < 1) && via.length > 1
    return { line: through([start, ...via, end]), head, label, level: isLevel }
  })
}
