package host

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// RebuildOf returns the rebuild that a query's configuration has, or nil. Its tasks add the progress, unless they are in another phase
// or do not run. Any of their statuses may be nil.
func RebuildOf(config map[string]string, tasks ...*QueryStatus) *RebuildStatus {
	if config[wire.QueryPhaseOption] == "" {
		return nil
	}
	sum := &RebuildStatus{Phase: config[wire.QueryPhaseOption], Error: config[wire.QueryFailureOption]}
	for _, task := range tasks {
		if task != nil {
			sum = AddRebuild(sum, task.Rebuild)
		}
	}
	return sum
}

// String describes the phase and its progress in one clause for people. It is empty for nil.
func (r *RebuildStatus) String() string {
	if r == nil {
		return ""
	}
	var text string
	switch r.Phase {
	case PhaseBuild:
		text = "building the new version while the old one serves" + r.reading()
	case PhaseSwitch:
		text = "switching to the new version" + r.reading()
	case PhasePublish:
		text = "publishing the differences" + r.publishing()
	case PhaseFailed:
		reason, _, _ := strings.Cut(r.Error, "\n")
		return strings.TrimSuffix("the new version failed, and the old one serves: "+reason, ": ")
	default:
		text = r.Phase
	}
	if r.Wait != "" {
		text += " (" + r.Wait + ")"
	}
	return text
}

// reading has no percentage, because each step of the new generation has a backlog of its own.
func (r *RebuildStatus) reading() string {
	switch {
	case r.Remaining > 0:
		return fmt.Sprintf(": %s read, about %d to go", counted(r.Read, "record"), r.Remaining)
	case r.Read > 0:
		return fmt.Sprintf(": %s read", counted(r.Read, "record"))
	}
	return ""
}

func (r *RebuildStatus) publishing() string {
	if r.Total == 0 {
		return ""
	}
	percent := min(100, 100*r.Compared/r.Total)
	return fmt.Sprintf(": %d%% compared, %s written, %d deleted", percent, counted(r.Written, "row"), r.Deleted)
}

func counted(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
