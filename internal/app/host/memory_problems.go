package host

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// shortageLifetime is how long a node reports that memory has been short.
const shortageLifetime = 10 * time.Minute

func (h *Host) memoryProblems() (all []wire.HostProblem) {
	if problem, ok := requestMemoryProblem(&h.Server.Stats, h.Server.LastShortage()); ok {
		all = append(all, problem)
	}
	if last, isRecent := recently(time.Unix(h.Server.Stats.LastStarved.Load(), 0)); isRecent {
		all = append(all, wire.HostProblem{Kind: "socket_buffers_short",
			State: "has slowed producers", Detail: "because memory for socket buffers was short",
			Cause: fmt.Sprintf("Their throughput and round trip need larger receive buffers than fit in %s, last at %s.",
				bytesize.Format(h.Memory.SocketBuffers.Limit()), last),
			Remedy: "Raise the memory limit of the node's container."})
	}
	return all
}

func requestMemoryProblem(stats *server.Stats, shortage *server.Shortage) (problem wire.HostProblem, ok bool) {
	if shortage == nil {
		shortage = new(server.Shortage)
	}
	problem = wire.HostProblem{Kind: "request_memory_short", Detail: "because memory for clients was short",
		Remedy: "Check those clients, or give the node more memory. If you have lowered memory.budget.bytes or " +
			"queued.max.request.bytes, restart the node with a higher value."}
	lastClosed, hasClosed := recently(time.Unix(stats.LastStalled.Load(), 0))
	lastDelayed, hasDelayed := recently(shortage.At)
	switch {
	case hasClosed:
		problem.State = "has closed or refused connections"
		problem.Cause = fmt.Sprintf("It has last done so at %s. Their clients did not read, or were too slow or too many, or their "+
			"requests were too large. The node's log names up to ten a second.", lastClosed)
	case hasDelayed:
		problem.State = "has delayed requests"
		problem.Cause = fmt.Sprintf("Clients have waited for memory, last at %s. They may time out and retry.", lastDelayed)
	}
	if hasDelayed && len(shortage.Holders) > 0 {
		problem.Cause += " Most memory was held by " + describeHolders(shortage.Holders) + "."
	}
	return problem, hasClosed || hasDelayed
}

func describeHolders(holders []server.Holder) string {
	var all []string
	for _, h := range holders {
		client := fmt.Sprintf("client %q", h.ClientID)
		if h.User != "" {
			client += fmt.Sprintf(" of user %q", h.User)
		}
		connections := "1 connection from " + h.Address
		if h.Connections > 1 {
			connections = fmt.Sprintf("%d connections, such as from %s", h.Connections, h.Address)
		}
		all = append(all, fmt.Sprintf("%s (%s, mostly for %s, on %s)", client, bytesize.Format(h.Bytes), h.Purpose, connections))
	}
	return strings.Join(all, "; ")
}

// recently formats a time, and reports whether it is within shortageLifetime.
func recently(at time.Time) (text string, isRecent bool) {
	return at.UTC().Format(time.RFC3339), time.Since(at) <= shortageLifetime
}
