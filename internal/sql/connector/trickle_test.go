package connector

import (
	"testing"

	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestOnlyLastingTricklesCommitLessOften(t *testing.T) {
	// A character is a report: t for a trickle, b for a burst, f for input without results, and r for a trickle with a reader.
	for reports, want := range map[string]string{
		"ttttt":         "--sss",
		"ftfftftf":      "--------",
		"tttftttbt":     "--s---s--",
		"rrrrrrrrr":     "---------",
		"tttrrrrrrtttt": "--sssss-----s",
	} {
		var watch trickleWatch
		var status host.QueryStatus
		got := ""
		for _, report := range reports {
			status.Read += map[bool]int64{false: 10, true: 10_000}[report == 'b']
			status.Written += map[bool]int64{true: 10}[report != 'f']
			watch.note(status, func() bool { return report == 'r' })
			got += map[bool]string{false: "-", true: "s"}[watch.leastCommitInterval() > 0]
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", reports, got, want)
		}
	}
}
