package streams_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func TestTrimmedChangelogIsReported(t *testing.T) {
	t.Parallel()
	c := startInOut(t)
	logOfRun := func() string {
		var log strings.Builder // the handler has a lock
		c.runToEnd(streams.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, storeOf(serde.Int64))
		return log.String()
	}
	c.sendKeys("abcd")
	logOfRun()
	policy := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact,delete")}}
	c.check(c.admin.AlterTopicConfigs(t.Context(), policy, "app-n-changelog"))
	if log := logOfRun(); !strings.Contains(log, "retention can delete") || strings.Contains(log, "were deleted") {
		t.Errorf("before the trim:\n%s", log)
	}
	c.trim("app-n-changelog", 3)
	if log := logOfRun(); !strings.Contains(log, "rows of a store were deleted") || !strings.Contains(log, "offsets=3") {
		t.Errorf("after the trim:\n%s", log)
	}
}

func TestUnfinishedUndoIsRefused(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "app-gregor-undo-changelog")
	c.run(streams.Config{}, storeOf(serde.Int64)).wantFailure("the undo of a reset is not finished", "gregor streams undo")
}
