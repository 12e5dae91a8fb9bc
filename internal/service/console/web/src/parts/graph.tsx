// A drawing of boxes and arrows, from left to right. The boxes are HTML, so they are real links, and the arrows are SVG.

import { type LucideIcon, Maximize, ZoomIn, ZoomOut } from 'lucide-react'
import { type KeyboardEvent, type PointerEvent, useEffect, useMemo, useRef, useState } from 'react'
import { curves, spread } from '../lib/curves'
import { some, visible } from '../lib/format'
import { useWidth } from '../lib/hooks'
import type { arrange, Layout } from '../lib/layout'
import { Link } from '../lib/router'
import { Note, Skeleton } from './state'

export interface GraphBox {
  id: string
  name: string
  /** A word or two above the name, such as "Topic". */
  kind: string
  icon?: LucideIcon
  /** What holds records is "filled", what is outside the cluster "outside", and what stands for many boxes "many". */
  look?: 'filled' | 'outside' | 'many'
  /** A word on the box's edge, such as "failed". */
  flag?: { tone: 'warn' | 'bad'; text: string }
  /** Whether this is a box that the user has searched for. */
  marked?: boolean
  /** More words, for the tooltip and for screen readers. */
  about?: string
  /** The page that the box opens. Without it, a click calls `open`. */
  to?: string
  open?: () => void
}

export interface GraphArrow {
  from: string
  to: string
  label?: string
  /** A second line of the label. */
  note?: string
  look?: 'active' | 'idle' | 'warn'
  /** The label in full, for the tooltip and for screen readers. */
  about?: string
}

interface Props {
  label: string
  boxes: GraphBox[]
  arrows: GraphArrow[]
  /** Whether the page's search field leads here. */
  searched?: boolean
}

type Ends = [from: number, to: number][]

let loaded: typeof arrange | undefined

/** Graph suits up to about a hundred boxes. It places them again only if their names, kinds, connections or first flag change. */
export function Graph(props: Props) {
  const [state, setState] = useState(loaded ? 'ready' : 'loading')
  useEffect(() => {
    // The size of a box depends on the font. If that fails to load, another one takes its place.
    const font = document.fonts.load('12px Geist').catch(() => {})
    Promise.all([import('../lib/layout'), font]).then(
      ([module]) => {
        loaded = module.arrange
        setState('ready')
      },
      () => setState('failed'),
    )
  }, [])
  if (state === 'failed') {
    const reload = (
      <button type="button" className="button small" onClick={() => location.reload()}>
        Reload the page
      </button>
    )
    return (
      <Note action={reload}>
        <b>The drawing did not load.</b> The node was upgraded after this tab was opened, or it did not answer.
      </Note>
    )
  }
  if (state === 'loading') return <Skeleton rows={4} />
  return props.boxes.length > 0 && <Drawing {...props} />
}

const pen = document.createElement('canvas').getContext('2d')!

function textWidth(text: string, font: string) {
  pen.font = `${font} Geist, system-ui, sans-serif`
  return Math.ceil(pen.measureText(text).width)
}

/** sizeOf must match the styles of .graph-box. A long name takes two lines. */
function sizeOf(name: string, kind: string) {
  const [padding, icon, oneLine, widest] = [20, 17, 88, 160]
  const full = textWidth(name, '550 12px')
  const halves = pieces(name).map((_, i, all) => [all.slice(0, i).join(''), all.slice(i).join('')])
  const wrapped = Math.min(...halves.map((lines) => Math.max(...lines.map((line) => textWidth(line, '550 12px')))))
  const wraps = full > widest || (full > oneLine && wrapped < full)
  const text = Math.max(wraps ? wrapped : full, textWidth(kind, '400 11px') + icon)
  return { width: Math.min(widest, text) + padding, height: wraps ? 62 : 46 }
}

/** pieces splits a name where a line may break. It drops what two lines can never show. */
const pieces = (name: string) => name.slice(0, 100).split(/(?<=[-._/: ])/)

function useLayout(boxes: GraphBox[], arrows: GraphArrow[]) {
  const index = new Map(boxes.map((box, i) => [box.id, i]))
  const drawn = arrows.filter((a) => index.has(a.from) && index.has(a.to))
  const shape = JSON.stringify([
    boxes.map((box) => [visible(box.name), box.kind]),
    drawn.map((a) => [index.get(a.from), index.get(a.to)]),
    boxes.findIndex((box) => box.flag),
  ])
  const placed = useMemo(() => {
    const [texts, ends, troubled] = JSON.parse(shape) as [[string, string][], Ends, number]
    const sizes = texts.map(([name, kind]) => sizeOf(name, kind))
    return { ends, tight: loaded!(sizes, ends, { width: 44, height: 26 }, troubled) }
  }, [shape])
  return { ...placed, drawn }
}

/** step returns the box to which a key moves the focus. Left and right follow arrows; up and down stay in the column. */
function step(key: string, at: number, previous: number, { boxes }: Layout, ends: Ends) {
  const here = boxes[at]
  const distance = (i: number) => Math.abs(boxes[i].y - here.y) + Math.round(Math.abs(boxes[i].x - here.x) / 100) * 1e5
  const nearest = (among: number[]) => among.filter((i) => i !== at).sort((a, b) => distance(a) - distance(b))[0]
  const along = (among: number[]) => (previous !== at && among.includes(previous) ? previous : nearest(among))
  const all = [...boxes.keys()]
  switch (key) {
    case 'ArrowRight':
      return along(ends.filter(([from]) => from === at).map(([, to]) => to)) ?? at
    case 'ArrowLeft':
      return along(ends.filter(([, to]) => to === at).map(([from]) => from)) ?? at
    case 'ArrowDown':
      return nearest(all.filter((i) => boxes[i].y > here.y)) ?? at
    case 'ArrowUp':
      return nearest(all.filter((i) => boxes[i].y < here.y)) ?? at
  }
}

/** spoken says what a box is, and what it is connected to. */
function spoken(box: GraphBox, arrows: GraphArrow[], names: Map<string, string>) {
  const list = (word: string, near: 'from' | 'to', far: 'from' | 'to') => {
    const others = arrows.filter((a) => a[near] === box.id)
    const texts = others.map((a) => names.get(a[far]) + (a.about || a.label ? ` (${a.about ?? a.label})` : ''))
    return others.length > 0 && `${word} ${some(texts, 4)}`
  }
  const parts = [
    `${box.kind} ${box.name}`,
    box.flag?.text,
    box.about,
    list('From', 'to', 'from'),
    list('To', 'from', 'to'),
  ]
  return parts.filter(Boolean).map((part) => visible(String(part).replace(/\.$/, '')))
}

/** dragging has the handlers with which a mouse drags the content of an element that scrolls. */
const dragging = {
  onPointerDown(e: PointerEvent) {
    const isOnBackground = e.target !== e.currentTarget && !(e.target as Element).closest('.graph-box')
    if (e.pointerType === 'mouse' && e.button === 0 && isOnBackground) e.currentTarget.setPointerCapture(e.pointerId)
  },
  onPointerMove(e: PointerEvent) {
    if (e.currentTarget.hasPointerCapture(e.pointerId)) e.currentTarget.scrollBy(-e.movementX, -e.movementY)
  },
}

const smallestLegible = 0.8

function Drawing({ label, boxes, arrows, searched }: Props) {
  const { tight, ends, drawn } = useLayout(boxes, arrows)
  const [view, room] = useWidth()
  // Steep arrows need more room between the columns.
  const isSteep = ends.some(([from, to]) => Math.abs(tight.boxes[from].y - tight.boxes[to].y) > 300)
  const factor = Math.min(1.8, Math.max(isSteep ? 1.4 : 1, (room - 1) / tight.width))
  const layout = useMemo(() => spread(tight, factor), [tight, factor])
  const lines = useMemo(() => curves(layout, ends), [layout, ends])
  const [chosenZoom, setZoom] = useState<number>()
  const zoom = chosenZoom ?? Math.min(1, Math.max(smallestLegible, (room - 1) / layout.width))
  const zoomBy = (times: number) => setZoom(Math.min(2, Math.max(0.1, zoom * times)))
  const fit = () => setZoom(Math.min(1, (room - 1) / layout.width, (view.current!.clientHeight - 1) / layout.height))

  const [focused, setFocused] = useState<string>()
  const [lit, setLit] = useState<string>()
  const [pointed, setPointed] = useState<number>()
  const previous = useRef(-1)
  const leftmost = layout.boxes.reduce(
    (a, b, i, all) => (b.x < all[a].x || (b.x === all[a].x && b.y < all[a].y) ? i : a),
    0,
  )
  const marked = boxes.find((box) => box.marked)
  const troubled = boxes.find((box) => box.flag?.tone === 'bad') ?? boxes.find((box) => box.flag)
  const stop = boxes.find((box) => box.id === focused) ?? marked ?? troubled ?? boxes[leftmost]
  const element = (i: number) => view.current!.querySelectorAll<HTMLElement>('.graph-box')[i]

  // Show the box of the tab stop. A refresh undoes the scrolling of the user only for a new problem.
  useEffect(() => {
    const { x, y } = layout.boxes[boxes.indexOf(stop)]
    view.current!.scrollTo(x * zoom - room / 2, y * zoom - view.current!.clientHeight / 2)
  }, [marked?.id, troubled?.id, chosenZoom, room > 0])

  function onKeyDown(e: KeyboardEvent) {
    if (e.metaKey || e.ctrlKey || e.altKey) return
    const at = boxes.indexOf(stop)
    const next = step(e.key, at, previous.current, layout, ends)
    if (next !== undefined) {
      if (next !== at) previous.current = at
      element(next).focus()
    } else if (e.key === '+' || e.key === '=') zoomBy(1.25)
    else if (e.key === '-') zoomBy(0.8)
    else if (e.key === '0') fit()
    else return
    e.preventDefault()
  }

  const names = new Map(boxes.map((box) => [box.id, box.name]))
  const classOf = (a: GraphArrow) => `${a.look ?? ''} ${lit && a.from !== lit && a.to !== lit ? 'dim' : ''}`
  const isPointedAt = (a: GraphArrow, i: number) => i === pointed || [a.from, a.to].includes(lit ?? focused ?? '')
  const { width, height } = layout
  const tools = [
    ['Zoom out (−)', ZoomOut, () => zoomBy(0.8)],
    ['Zoom in (+)', ZoomIn, () => zoomBy(1.25)],
    ['Fit (0)', Maximize, fit],
  ] as const
  return (
    <figure className="graph" aria-label={label}>
      <div className="graph-view" ref={view} {...dragging}>
        <div className="graph-paper" style={{ width: width * zoom, height: height * zoom }}>
          <div style={{ width, height, transform: `scale(${zoom})` }}>
            <svg width={width} height={height} aria-hidden="true">
              {drawn.map((a, i) => (
                <g key={i} className={`graph-arrow ${classOf(a)}`}>
                  <path d={lines[i].line} />
                  <path d={lines[i].head} />
                  <path
                    className="reach"
                    d={lines[i].line}
                    onPointerEnter={() => setPointed(i)}
                    onPointerLeave={() => setPointed(undefined)}
                  />
                </g>
              ))}
            </svg>
            {drawn.map((a, i) => (
              <div
                key={i}
                aria-hidden="true"
                className={`graph-label ${lines[i].level ? 'level' : ''} ${classOf(a)} ${isPointedAt(a, i) ? 'pointed' : ''}`}
                style={{ left: lines[i].label.x, top: lines[i].label.y }}
                title={a.about}
              >
                {a.label && <span>{a.label}</span>}
                {a.note && <small>{a.note}</small>}
              </div>
            ))}
            {boxes.map((box, i) => {
              const { x, y, width, height } = layout.boxes[i]
              const words = spoken(box, drawn, names)
              const common = {
                className: `graph-box ${box.look ?? ''} ${box.flag ? `is-${box.flag.tone}` : ''} ${box.marked ? 'marked' : ''}`,
                style: { left: x - width / 2, top: y - height / 2, width, height },
                tabIndex: box === stop ? 0 : -1,
                'data-row': (searched && box === stop) || undefined,
                title: words.join('\n'),
                'aria-label': words.join('. '),
                onKeyDown,
                onFocus: () => setFocused(box.id),
                onMouseEnter: () => setLit(box.id),
                onMouseLeave: () => setLit(undefined),
              }
              return box.to ? (
                <Link key={box.id} to={box.to} {...common}>
                  <Face box={box} />
                </Link>
              ) : (
                <button key={box.id} type="button" onClick={box.open} aria-disabled={!box.open} {...common}>
                  <Face box={box} />
                </button>
              )
            })}
          </div>
        </div>
      </div>
      <div className="graph-tools">
        <span>The arrow keys move from box to box.</span>
        {tools.map(([name, Icon, run]) => (
          <button key={name} type="button" className="button plain small" tabIndex={-1} title={name} onClick={run}>
            <Icon />
          </button>
        ))}
      </div>
    </figure>
  )
}

function Face({ box }: { box: GraphBox }) {
  return (
    <>
      <small>
        {box.icon && <box.icon />}
        {box.kind}
      </small>{' '}
      <b>{pieces(visible(box.name)).flatMap((piece, i) => [piece, <wbr key={i} />])}</b>{' '}
      {box.flag && <span className={`tag ${box.flag.tone}`}>{box.flag.text}</span>}
    </>
  )
}
