package connector

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/service/streamhook"
)

func TestLogKeepsWarningsWithoutTheirRemediesForGo(t *testing.T) {
	var text strings.Builder
	err := streamhook.Advise(errors.New("streams: WithTax is gone"), "set Config.Errors")
	slog.New(sqlLog{slog.NewTextHandler(&text, nil)}).With("task", 1).Warn("it is full", "remedy", "raise Config.BufferPool", "error", err)
	if want := `level=WARN msg="it is full" task=1 error="WithTax is gone"` + "\n"; !strings.HasSuffix(text.String(), want) {
		t.Errorf("the log has %s, want %s", &text, want)
	}
}
