package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestGenerateWritesManPages(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	dir := filepath.Join(t.TempDir(), "man1")
	var out strings.Builder
	if status := Main(testConnectors, sh.env, []string{"generate", "man", dir}, nil, &out, &out); status != 0 {
		t.Fatalf("exit status %d: %s", status, &out)
	}
	for name, want := range map[string]string{
		"gregor.1":              ".TP\n.B start\nStart a node.\n",
		"gregor-start.1":        ".SH EXAMPLES\n.nf\n  gregor start\n  gregor start \\-\\-secure\n",
		"gregor-topic-create.1": ".TP\n.B \\-p, \\-\\-partitions NUMBER\nNUMBER of partitions",
	} {
		if page, err := os.ReadFile(filepath.Join(dir, name)); !strings.Contains(string(page), want) {
			t.Errorf("%s lacks %q (%v):\n%s", name, want, err, page)
		}
	}
}
