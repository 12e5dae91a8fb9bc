package web

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/metrics"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// healthChecks serves the pages that orchestrators probe.
type healthChecks struct {
	node     *node.Node
	ready    func() bool // whether the node has begun to serve clients
	started  time.Time
	caughtUp atomic.Bool // see notReady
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

// maxVoteWait limits how long after its start a node is not ready because it does not vote. The controller decides which
// nodes vote, and it may have a lower controller.quorum.voters.max than this node.
const maxVoteWait = time.Minute

// notReady returns the reason why the node is not ready. It returns "" if the node serves clients, votes if the quorum
// needs it, and all its replicas have caught up since it started. If an orchestrator waits until a node is ready before
// it restarts the next node, it never makes two replicas of a partition unavailable at once.
func (h *healthChecks) notReady() string {
	if !h.ready() {
		return "starting"
	}
	if !h.caughtUp.Load() && metrics.ReplicasBehind(h.node) > 0 {
		return "catching up"
	}
	if !h.caughtUp.Load() && time.Since(h.started) < maxVoteWait && h.node.AwaitsVote() {
		return "joining the metadata quorum"
	}
	h.caughtUp.Store(true)
	return ""
}
