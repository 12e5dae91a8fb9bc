package web

import (
	"net/http"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/security/auth"
)

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.http.ServeHTTP(w, r) }
func (s *Server) ServeOwnMachineOnly()                             { s.gate.ownMachineOnly = true }
func (s *Server) HasRegistryPort() bool                            { return s.alone[registryPath] != nil }
func (s *Server) Sign(user string, end, id int64) string {
	return s.http.access.sign(session{Bearer: auth.Bearer{User: user, End: time.Unix(end, 0)}, id: sessionID(id)}, "")
}

func (s *Server) Worker() *worker.Worker    { return s.connectors.worker }
func (s *Server) WorkerIsIdle() bool        { return s.connectors.idle() && !s.connectors.running }
func (s *Server) WorkerLock() *sync.RWMutex { return &s.connectors.mu }
