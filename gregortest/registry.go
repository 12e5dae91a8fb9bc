package gregortest

import (
	"net"
	"net/http"
)

// RegistryURL returns the URL of the broker's schema registry, which has the REST API of Confluent's. The first call opens a
// port for it. The URL stays the same after [Broker.Restart]; while the broker is stopped, it answers with status 503. It uses
// plain HTTP and asks for no login, even if the broker was started with [Secure].
func (b *Broker) RegistryURL() string {
	b.t.Helper()
	b.registryOnce.Do(func() {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.t.Fatalf("gregortest: serve the schema registry: %v", err)
		}
		server := &http.Server{Handler: http.HandlerFunc(b.serveRegistry)}
		go server.Serve(listener)
		b.t.Cleanup(func() { server.Close() })
		b.registryURL = "http://" + listener.Addr().String()
	})
	return b.registryURL
}

// serveRegistry uses the registry that every broker has for validating records, so serving it adds no package to a test.
func (b *Broker) serveRegistry(w http.ResponseWriter, r *http.Request) {
	running := b.host.Load()
	if running == nil {
		http.Error(w, "gregortest: the broker is stopped", http.StatusServiceUnavailable)
		return
	}
	running.Registry.Serve(w, r, r.URL.EscapedPath(), nil)
}
