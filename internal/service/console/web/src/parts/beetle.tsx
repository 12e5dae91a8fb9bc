const legs =
  'M7.6 4.2 5.4 1.6M12.4 4.2l2.2-2.6M4.4 10.6 1.6 9.2M4 14.4H1.2M4.9 17.8l-2.3 1.8M15.6 10.6l2.8-1.4M16 14.4h2.8' +
  'M15.1 17.8l2.3 1.8'
const body =
  'M10 3.4c1.9 0 3.1 1 3.3 2.6H6.7c.2-1.6 1.4-2.6 3.3-2.6ZM9.4 7.2v13.7c-3-.3-5-3-5-6.7 0-3.1 1-5.6 2.6-7Z' +
  'm1.2 0h2.4c1.6 1.4 2.6 3.9 2.6 7 0 3.7-2 6.4-5 6.7Z'

export function Beetle() {
  return (
    <svg viewBox="0 0 20 22" aria-hidden="true">
      <path d={legs} fill="none" stroke="currentColor" strokeWidth="1.5" strokeLinecap="round" />
      <path d={body} fill="currentColor" />
    </svg>
  )
}

/** favicon returns the URL of the browser tab's icon, whose colour shows the cluster's state. */
export function favicon(tone: '' | 'warn' | 'bad') {
  const colour = { '': '#2a9199', warn: '#dd8b0b', bad: '#d5402f' }[tone]
  const paths = `<path d="${legs}" stroke="${colour}" stroke-width="1.5"/><path d="${body}" fill="${colour}"/>`
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="-1 0 22 22">${paths}</svg>`
  return `data:image/svg+xml,${encodeURIComponent(svg)}`
}
