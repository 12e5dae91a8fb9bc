package web

import (
	"crypto/tls"
	"sync"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// AnswerProbes serves the probes of a secure node that has no certificate yet, because it waits for a cluster. An
// orchestrator would otherwise restart such nodes, and they might never all run at once. The certificate is a throwaway
// one, which probes do not verify. The returned function frees the address, and may be called again.
func AnswerProbes(address string) (stop func(), err error) {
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
	listener, err := tls.Listen("tcp", address, &tls.Config{Certificates: []tls.Certificate{pair}})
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
