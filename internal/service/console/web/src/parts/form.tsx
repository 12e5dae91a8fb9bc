import { ChevronDown, Search } from 'lucide-react'
import { type ComponentProps, type ReactNode, useId, useRef } from 'react'
import { useKeys } from '../lib/keys'
import { setParams, useParam } from '../lib/router'

/** Labelled puts a label above a field, and an explanation or an error below it. */
export function Labelled(p: { label: ReactNode; help?: ReactNode; error?: string | false; children: ReactNode }) {
  return (
    <div className="labelled">
      {/* biome-ignore lint/a11y/noLabelWithoutControl: the children are the control */}
      <label>
        <span className="label">{p.label}</span>
        {p.children}
      </label>
      {p.error ? <p className="bad">{p.error}</p> : p.help && <p className="faint">{p.help}</p>}
    </div>
  )
}

type InputProps = { value: string; set: (value: string) => void; mono?: boolean; first?: boolean }

/** Input is a single-line text field. In a dialog, the field that has the "first" prop gets the focus. */
export function Input({ set, mono, first, ...rest }: InputProps & ComponentProps<'input'>) {
  return (
    <input
      className={mono ? 'field mono' : 'field'}
      data-first={first || undefined}
      autoComplete="off"
      autoCapitalize="off"
      spellCheck={false}
      onChange={(e) => set(e.target.value)}
      {...rest}
    />
  )
}

export type Options<T extends string> = readonly (readonly [value: T, label: string])[]

interface ChoiceProps<T extends string> {
  label?: string
  value: T
  options: Options<T>
  set: (value: T) => void
}

export function Select<T extends string>({ label, value, options, set }: ChoiceProps<T>) {
  return (
    <span className="field select">
      <select aria-label={label} value={value} onChange={(e) => set(e.target.value as T)}>
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
      <ChevronDown />
    </span>
  )
}

/** Choice shows a few options side by side. */
export function Choice<T extends string>({ label, value, options, set }: ChoiceProps<T>) {
  const name = useId()
  return (
    <fieldset>
      <legend className="label">{label}</legend>
      <span className="choice">
        {options.map(([option, text]) => (
          <label key={option}>
            <input type="radio" name={name} checked={option === value} onChange={() => set(option)} />
            {text}
          </label>
        ))}
      </span>
    </fieldset>
  )
}

export function Checkbox(p: { checked: boolean; set: (checked: boolean) => void; children: ReactNode }) {
  return (
    <label className="check">
      <input type="checkbox" checked={p.checked} onChange={(e) => p.set(e.target.checked)} />
      {p.children}
    </label>
  )
}

/** Filter is a search box bound to the URL's q parameter. The down arrow key moves the focus to the first row. */
export function Filter({ label }: { label: string }) {
  const input = useRef<HTMLInputElement>(null)
  useKeys({ '/': () => input.current?.select() })
  return (
    <span className="field filter">
      <Search />
      <input
        ref={input}
        aria-label={label}
        placeholder={label}
        spellCheck={false}
        value={useParam('q')}
        onChange={(e) => setParams({ q: e.target.value })}
        onKeyDown={(e) => {
          if (e.key === 'Escape') e.currentTarget.blur()
          if (e.key !== 'ArrowDown' && e.key !== 'Enter') return
          e.preventDefault()
          document.querySelector<HTMLElement>('[data-row]')?.focus()
        }}
      />
      <kbd>/</kbd>
    </span>
  )
}

export const matches = (filter: string, ...texts: string[]) =>
  texts.some((text) => text.toLowerCase().includes(filter.trim().toLowerCase()))
