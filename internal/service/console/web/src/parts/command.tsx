import { Check, Copy, type LucideIcon } from 'lucide-react'
import { useState } from 'react'
import { toast } from './toast'

/** copy puts text on the clipboard, and reports whether that worked. */
export async function copy(text: string) {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    toast('The browser does not let this page use the clipboard. Select the text and copy it.', true)
    return false
  }
}

export function CopyButton({ text, label, icon: Icon = Copy }: { text: string; label: string; icon?: LucideIcon }) {
  const [copied, setCopied] = useState(false)
  const click = async () => {
    setCopied(await copy(text))
    setTimeout(() => setCopied(false), 1500)
  }
  return (
    <button type="button" className="button plain small" aria-label={label} title={label} onClick={click}>
      {copied ? <Check /> : <Icon />}
    </button>
  )
}

/** Command shows a shell command that the user can copy. */
export function Command({ text }: { text: string }) {
  return (
    <div className="command">
      <span>{text}</span>
      <CopyButton text={text} label="Copy the command" />
    </div>
  )
}
