package web

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// healthChecks serves the pages that orchestrators probe.
type healthChecks struct {
	node     *node.Node
	ready    func() bool // whether the node has begun to serve clients
	started  time.Time
	wasReady atomic.Bool
	dials    singleflight.Group // lets concurrent probes share the connections of quorumIsDown
}

// healthz fails if the data directory's disk has failed. A full disk is reported but does not fail the check: an
// orchestrator restarts an unhealthy node, which would interrupt reads without freeing any space. The page requires no
// login, so it gives no details.
func (h *healthChecks) healthz(w http.ResponseWriter, _ *http.Request) {
	directory := h.node.Directory()
	if directory.Failed() != nil {
		http.Error(w, "disk failed: see the node's log", http.StatusServiceUnavailable)
		return
	}
	if total, free, err := directory.Usage(); err == nil && kafka.DiskFull(total, free) {
		_, _ = fmt.Fprintln(w, "disk full")
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// alive serves the liveness check. It always succeeds, whatever the state of the disk or of other nodes.
func alive(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, "ok") }

func (h *healthChecks) readyz(w http.ResponseWriter, _ *http.Request) {
	if reason := h.notReady(); reason != "" {
		http.Error(w, reason, http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ready")
}
