package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

func TestTableIsConsistent(t *testing.T) {
	seen := map[kmsg.Key]bool{}
	for _, row := range table {
		if seen[row.key] {
			t.Errorf("duplicate entry for key %d", row.key)
		}
		seen[row.key] = true
		if row.handle == nil && row.key != kmsg.Produce {
			t.Errorf("key %d has no handler", row.key)
		}
		if row.callers == nodes && (row.controller || row.cluster != auth.ClusterAction) {
			t.Errorf("key %d is node-only, so it must require ClusterAction and must not be forwarded", row.key)
		}
	}
}
