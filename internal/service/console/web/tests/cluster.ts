// Helpers that use bin/gregor to start real nodes and to run commands.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

const binary = resolve(process.env.GREGOR ?? '../../../../bin/gregor')

/** The tests use 20 consecutive ports, starting with firstPort. */
export const firstPort = Number(process.env.CONSOLE_TEST_PORT ?? 19400)

export const address = (port: number) => `127.0.0.1:${port}`

/** A command connects to the shared test cluster (see shop.ts), unless its arguments include -b. */
const environment = (args: string[]) => (args.includes('-b') ? { ...process.env, GREGOR_CLIENT: '' } : process.env)

/** gregor runs a command, and returns its output. */
export function gregor(args: string[], input?: string | Buffer) {
  const result = spawnSync(binary, args, { input, env: environment(args), encoding: 'utf8', maxBuffer: 1 << 28 })
  if (result.status !== 0) throw new Error(`gregor ${args.join(' ')}: ${result.stderr || result.error}`)
  return result.stdout
}

export async function until(what: string, done: () => boolean | Promise<boolean>) {
  for (const deadline = Date.now() + 60_000; !(await done());) {
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`)
    await new Promise((go) => setTimeout(go, 100))
  }
}

/** Processes owns some running commands, and a directory for their files. */
export class Processes {
  readonly directory = mkdtempSync(join(tmpdir(), 'gregor-console-'))
  private readonly children: ChildProcess[] = []

  start(args: string[], program = binary) {
    const child = spawn(program, args, { env: environment(args), stdio: ['pipe', 'ignore', 'pipe'] })
    child.stdin.on('error', () => {}) // writes to a producer's stdin fail once the producer is stopped
    child.stderr.resume()
    this.children.push(child)
    return child
  }

  /** node starts a node that serves Kafka on the given port, and HTTP on port + 1. */
  async node(port: number, ...options: string[]) {
    const data = join(this.directory, String(port))
    const child = this.start([
      'start',
      '--data-dir',
      data,
      '--listen',
      address(port),
      '--http',
      address(port + 1),
      ...options,
    ])
    let log = ''
    child.stderr.on('data', (text) => {
      log = (log + text).slice(-10_000)
    })
    await until('a node', () => {
      if (child.exitCode !== null) throw new Error(`the node has stopped:\n${log}`)
      return log.includes('msg=serving')
    })
    return child
  }

  async stop() {
    const running = this.children.filter((child) => child.exitCode === null && child.signalCode === null)
    await Promise.all(running.map((child) => child.kill('SIGKILL') && once(child, 'exit')))
    rmSync(this.directory, { recursive: true, force: true })
  }
}
