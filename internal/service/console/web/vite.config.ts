import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig, type Plugin } from 'vite'

/** stamp adds a hash of the sources to the build, so that a Go test can detect a stale build without Node.js. */
const stamp: Plugin = {
  name: 'stamp',
  generateBundle() {
    const sources = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((name) =>
      /\.(tsx?|css)$/.test(name),
    )
    const hash = createHash('sha256')
    for (const name of [
      'index.html',
      'package-lock.json',
      'vite.config.ts',
      ...sources.sort().map((s) => `src/${s}`),
    ]) {
      hash.update(readFileSync(name))
    }
    this.emitFile({ type: 'asset', fileName: 'sources.sha256', source: `${hash.digest('hex')}\n` })
  },
}

// "make console-dev" forwards API requests to this node.
const node = { target: process.env.GREGOR_HTTP ?? 'http://127.0.0.1:9464', secure: false }

export default defineConfig({
  base: './',
  plugins: [stamp],
  server: { proxy: { '/v1/': node, '/registry/': node, '/connect/': node } },
  build: {
    outDir: '../assets',
    emptyOutDir: true,
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    // These browsers support light-dark(), on which the themes depend.
    target: ['chrome123', 'firefox125', 'safari17.5'],
    license: { fileName: 'licenses-of-libraries.txt' },
    rolldownOptions: {
      // The file names contain no hashes, so a change to one page changes only one committed file. The server adds a
      // hash to the URLs.
      output: {
        entryFileNames: 'app.js',
        chunkFileNames: '[name].js',
        assetFileNames: '[name][extname]',
        // The layout library stays in layout.js, which only pages with a drawing load.
        codeSplitting: { groups: [{ name: 'core', test: /node_modules[\\/](?!@dagrejs)/ }] },
      },
      // Libraries mark modules for React Server Components, which the console does not use.
      onLog: (level, log, report) => (log.code === 'MODULE_LEVEL_DIRECTIVE' ? undefined : report(level, log)),
    },
  },
})
