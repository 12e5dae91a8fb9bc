//go:build integration

package operations

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness/saturated"
)

// It runs alone, because the mount namespace of another test would keep the volume mounted.
func TestErasureReachesCompressedFrames(t *testing.T) {
	c := newCluster(t)
	n := saturated.Start(c)
	c.Run("gregor topic create people -p 1")
	n.ProduceUntilCompressed("people", "bob", "public ")
	n.ProduceUntilCompressed("people", "alice", "secret ")
	value := regexp.MustCompile(strings.Repeat("secret ", 50)) // compressed bytes have the word, but do not repeat it
	if names := searchDisks(c, value, n.Node).names(); !strings.Contains(strings.Join(names, " "), ".journal") {
		t.Fatalf("before the erasure, the search finds the value only in %v", names)
	}
	c.Run("gregor topic erase people --key alice --yes --timeout 80s")
	expectNothing(c, "after the erasure", searchDisks(c, regexp.MustCompile("secret secret"), n.Node))
	n.Stop()
}
