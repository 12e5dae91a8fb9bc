package manage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// brokerStateText returns a broker's state, with what an operator intends for it.
func brokerStateText(b admin.Broker) string {
	text := string(b.State)
	if b.Drained {
		text += ", drained"
	}
	if !b.MaintenanceUntil.IsZero() {
		text += ", maintenance until " + b.MaintenanceUntil.Format(time.RFC3339)
	}
	return text
}

// movesByReason counts the moving partitions of a view that the controller has reported.
func movesByReason(v *monitor.View) map[string]int {
	balance := v.Balance()
	if balance == nil {
		return nil
	}
	counts := map[string]int{}
	for _, m := range balance.Moves {
		if p := v.Partition(m.Topic, m.Partition); p != nil && p.Moving {
			counts[cmp.Or(m.Reason, "unknown")]++
		}
	}
	return counts
}

func (s clusterStatus) movingText() string {
	var reasons []string
	for _, reason := range slices.Sorted(maps.Keys(s.MovingByReason)) {
		reasons = append(reasons, fmt.Sprintf("%s: %d", strings.Map(command.Printable, reason), s.MovingByReason[reason]))
	}
	text := command.Plural(s.Moving, "partition")
	if len(reasons) > 0 {
		text += " (" + strings.Join(reasons, ", ") + ")"
	}
	return text
}
