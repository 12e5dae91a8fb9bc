package web

import (
	"net/http"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/worker"
)

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.http.ServeHTTP(w, r) }
func (s *Server) ServeOwnMachineOnly()                             { s.gate.ownMachineOnly = true }
func (s *Server) HasRegistryPort() bool                            { return s.alone[registryPath] != nil }
func (s *Server) Sign(user string, end int64) string {
	return s.http.access.sign(user, end, byPassword, "")
}

func (s *Server) Worker() *worker.Worker    { return s.connectors.worker }
func (s *Server) WorkerIsIdle() bool        { return s.connectors.idle() && !s.connectors.running }
func (s *Server) WorkerLock() *sync.RWMutex { return &s.connectors.mu }
