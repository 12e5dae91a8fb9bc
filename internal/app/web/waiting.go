package web

import (
	"crypto/tls"
	"net"
	"sync"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// AnswerProbes serves the probes of a node that cannot open yet, because it waits for a cluster or for an address. An
// orchestrator would otherwise restart such nodes, and they might never all run at once. A secure node has no certificate
// yet, and uses a throwaway one, which probes do not verify. The returned function frees the address, and may be called again.
func AnswerProbes(address string, secure bool) (stop func(), err error) {
	listener, err := listenForProbes(address, secure)
	if err != nil {
		return nil, err
	}
	server := httpapi.NewServer(newHTTPHost()) // which never opens
	go func() { _ = server.Serve(listener) }()
	return sync.OnceFunc(func() {
		_ = listener.Close()
		_ = server.Close()
	}), nil
}

func listenForProbes(address string, secure bool) (net.Listener, error) {
	if !secure {
		return net.Listen("tcp", address)
	}
	authority, err := pki.NewAuthority("starting")
	if err != nil {
		return nil, err
	}
	text, err := authority.NewPair(auth.Holder{}, nil)
	if err != nil {
		return nil, err
	}
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return nil, err
	}
	return tls.Listen("tcp", address, &tls.Config{Certificates: []tls.Certificate{pair}})
}
