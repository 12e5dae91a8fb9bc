import { Check, Ellipsis, type LucideIcon } from 'lucide-react'
import { type KeyboardEvent, type ReactNode, useEffect, useRef, useState } from 'react'

export interface Item {
  label: string
  run: () => void
  icon?: LucideIcon
  /** Makes the item a check box. The menu stays open when it is toggled. */
  checked?: boolean
}

interface Props {
  label: string
  className?: string
  /** An item that is false is left out, and "-" is a separator. */
  items: (Item | '-' | false | undefined)[]
  children?: ReactNode
}

/** Menu is a button that opens a list of actions. */
export function Menu({ label, className = 'button', items, children }: Props) {
  const [open, setOpen] = useState(false)
  const root = useRef<HTMLDivElement>(null)
  const buttons = () => [...root.current!.querySelectorAll<HTMLElement>('button')]
  const close = () => {
    setOpen(false)
    buttons()[0].focus()
  }
  useEffect(() => {
    if (!open) return
    root.current!.querySelector<HTMLElement>('.items button')?.focus()
    const outside = (e: Event) => root.current?.contains(e.target as Node) || setOpen(false)
    addEventListener('pointerdown', outside)
    return () => removeEventListener('pointerdown', outside)
  }, [open])
  const onKey = (e: KeyboardEvent) => {
    const all = buttons().slice(1)
    const at = all.indexOf(e.target as HTMLElement)
    const next = { ArrowDown: (at + 1) % all.length, ArrowUp: at - 1, Home: 0, End: -1 }[e.key]
    if (next !== undefined) all.at(next)?.focus()
    if (e.key === 'Escape' || e.key === 'Tab') close()
    if (next !== undefined || e.key === 'Escape') e.preventDefault()
  }
  if (!items.some(Boolean)) return null
  return (
    <div className="menu" ref={root}>
      <button
        type="button"
        className={className}
        aria-label={children ? undefined : label}
        aria-haspopup="menu"
        aria-expanded={open}
        onClick={() => setOpen(!open)}
      >
        {children ?? <Ellipsis />}
      </button>
      {open && (
        <div className="items" role="menu" aria-label={label} onKeyDown={onKey}>
          {items.map((item, i) =>
            item === '-' ? <hr key={i} /> : item && <Entry key={i} item={item} close={close} />,
          )}
        </div>
      )}
    </div>
  )
}

function Entry({ item, close }: { item: Item; close: () => void }) {
  const plain = item.checked === undefined
  const role = plain ? { role: 'menuitem' } : { role: 'menuitemcheckbox', 'aria-checked': item.checked }
  const click = () => {
    if (plain) close()
    item.run()
  }
  return (
    <button type="button" {...role} onClick={click}>
      {item.icon ? <item.icon /> : !plain && <Check style={{ visibility: item.checked ? 'visible' : 'hidden' }} />}
      <span className="cut">{item.label}</span>
    </button>
  )
}
