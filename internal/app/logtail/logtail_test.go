package logtail

import (
	"log/slog"
	"strings"
	"testing"
)

func TestTailIsBoundedAndHasNoSecrets(t *testing.T) {
	var tail Tail
	var own, kept strings.Builder
	var level slog.LevelVar
	level.Set(slog.LevelWarn)
	logger := tail.Wrap(slog.New(slog.NewTextHandler(&own, &slog.HandlerOptions{Level: &level})))
	logger.Info("quiet")
	logger.Warn("webhook", "error", `Post "https://me:hunter2@example.org/hunter2?key=hunter2": EOF`)
	ForConnectors(logger).With("connector", "sink", "row", "hunter2").Error("bad hunter2", "value", "hunter2")
	level.Set(slog.LevelDebug)
	for range 200 {
		logger.Debug(strings.Repeat("x", 2*maxLine))
	}
	if err := tail.Print(&kept); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"msg=quiet", `https://example.org\": EOF`, "connector=sink", "of 200 debug lines"} {
		if !strings.Contains(kept.String(), want) {
			t.Errorf("the tail lacks %s", want)
		}
	}
	if strings.Contains(kept.String(), "hunter2") || kept.Len() > maxBytes+maxLine {
		t.Errorf("the tail has %d bytes: %.600s", kept.Len(), &kept)
	}
	if strings.Contains(own.String(), "quiet") || !strings.Contains(own.String(), "row=hunter2 value=hunter2") {
		t.Errorf("the node's own log has changed: %.600s", &own)
	}
}
