// Starts Debian's PostgreSQL for a test.

import { execFileSync } from 'node:child_process'
import { chownSync, globSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** PostgreSQL refuses to run as root. */
const owner = () => (process.getuid!() === 0 ? Number(execFileSync('id', ['-u', 'postgres'])) : undefined)

/** Postgres is a server without TLS. The password of its user postgres is "secret". */
export class Postgres {
  private readonly directory = mkdtempSync(join(tmpdir(), 'gregor-postgres-'))
  private readonly data = join(this.directory, 'data')
  private readonly uid = owner()

  constructor(readonly port: number) {
    const password = join(this.directory, 'password')
    writeFileSync(password, 'secret')
    if (this.uid !== undefined) chownSync(this.directory, this.uid, -1)
    this.run('initdb', '-D', this.data, '-U', 'postgres', '--auth=scram-sha-256', '--pwfile', password, '--no-sync')
    const options = `-p ${port} -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c wal_level=logical`
    this.run('pg_ctl', 'start', '-D', this.data, '-l', join(this.directory, 'log'), '-o', options)
  }

  private run(program: string, ...args: string[]) {
    const path = globSync(`/usr/lib/postgresql/*/bin/${program}`).at(-1)
    if (!path) throw new Error('PostgreSQL is not installed')
    const env = { PGPASSWORD: 'secret' }
    return execFileSync(path, args, { uid: this.uid, cwd: '/', env, encoding: 'utf8', stdio: 'pipe' }).trim()
  }

  query(sql: string) {
    return this.run('psql', '-h', '127.0.0.1', '-p', String(this.port), '-U', 'postgres', '-Atc', sql)
  }

  stop() {
    this.run('pg_ctl', 'stop', '-D', this.data, '-m', 'immediate')
    rmSync(this.directory, { recursive: true, force: true })
  }
}
