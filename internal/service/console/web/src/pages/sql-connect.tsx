import { shell } from '../lib/format'
import { Command } from '../parts/command'

/** Connect shows how other tools reach the node's PostgreSQL port. */
export function Connect({ url }: { url: string }) {
  return (
    <aside className="beside" aria-label="Connect">
      <p>Grafana, pandas, JDBC and other PostgreSQL clients can read topics and views with this connection string.</p>
      <div className="stack">
        <Command text={shell('psql', url)} />
        {url.includes('sslrootcert') && <p>The file ca.pem must hold the certificate of the cluster's authority.</p>}
      </div>
    </aside>
  )
}
