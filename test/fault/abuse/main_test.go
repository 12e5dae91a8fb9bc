package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTableIsPrintedAfterError(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing")) // so the first attack cannot create its data directory
	var out strings.Builder
	if _, err := runAll(t.Context(), &out); err == nil || !strings.HasPrefix(out.String(), "attack ") {
		t.Errorf("got error %v and the table %q", err, out.String())
	}
}
