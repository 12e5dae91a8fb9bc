//go:build integration

// Package operations puts real processes through an operator's bad days: damaged files, full disks, lost nodes. Each
// test runs the remedy that Gregor or its guide prints, and then looks for every acknowledged record. "make operations"
// runs the tests. With -v, they print the commands and their output.
package operations

import (
	"flag"
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

var binary = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary, which must be called gregor")

var skewedBinary = flag.String("skewed", "../../../bin/skewed/gregor", "path of the binary for tests that shift a clock")

type (
	cluster  = harness.Cluster
	node     = harness.Node
	position = harness.Position
)

func newCluster(t testing.TB) *cluster { return harness.NewCluster(t, *binary) }

func startCluster(t *testing.T, size int, flags ...string) *cluster {
	t.Helper()
	return harness.StartCluster(t, *binary, size, flags...)
}

// withOneAndThreeNodes runs a test twice, in parallel with other tests.
func withOneAndThreeNodes(t *testing.T, test func(t *testing.T, size int)) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("nodes=%d", size), func(t *testing.T) {
			t.Parallel()
			test(t, size)
		})
	}
}
