import { useMutation } from '@tanstack/react-query'
import { type SyntheticEvent, useEffect, useState } from 'react'
import { queries, send, sessionPath, useLive } from '../api/client'
import { address, href, withParams } from '../lib/router'
import { Beetle } from '../parts/beetle'
import { Input, Labelled } from '../parts/form'
import { ErrorNote } from '../parts/state'

type Provider = { name: string; issuer: string }

export function Login() {
  const [user, setUser] = useState('')
  const [password, setPassword] = useState('')
  const login = useMutation({
    mutationFn: () => send('POST', sessionPath, { user, password }),
    onSuccess: () => queries.resetQueries(), // another user may have used this tab
  })
  const providers = useLive<{ providers?: Provider[] }>('/login/provider', { every: false }).data?.providers
  const { path, search } = address.get()
  const page = search.size ? `${path}?${search}` : path
  const submit = (e: SyntheticEvent) => {
    e.preventDefault()
    login.mutate()
  }
  useEffect(() => {
    document.title = 'Log in · Gregor'
  }, [])
  return (
    <main className="login">
      <div className="brand">
        <Beetle />
        Gregor
      </div>
      <form className="panel" onSubmit={submit}>
        <div>
          <h1>Log in</h1>
          <p className="muted">Use the same name and password as a Kafka client of this cluster.</p>
        </div>
        <Labelled label="User">
          <Input required autoFocus autoComplete="username" value={user} set={setUser} />
        </Labelled>
        <Labelled label="Password">
          <Input required type="password" autoComplete="current-password" value={password} set={setPassword} />
        </Labelled>
        <ErrorNote error={login.error} />
        <button type="submit" className="button primary" disabled={login.isPending}>
          Log in
        </button>
        {providers?.map(({ name, issuer }) => (
          <a
            key={name}
            className="button"
            href={href(withParams(name ? `/login/start/${name}` : '/login/start', { page }))}
          >
            Log in with {new URL(issuer).host}
            {name && ` (${name})`}
          </a>
        ))}
      </form>
    </main>
  )
}
