package erasure

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

func TestRoundFitsIntoABatchOfMetadata(t *testing.T) {
	const quorumLimit = 8 << 20
	for _, partitions := range []int{1, 500, 10_000, 100_000} {
		e := metadata.Erasure{Ends: slices.Repeat([]int64{1 << 40}, partitions), Epochs: slices.Repeat([]int32{1000}, partitions)}
		size := len(*metadata.Document(metadata.ErasedResource, e.Name(), e).(*metadata.ConfigRecord).Value)
		if n := len(forOneRound(slices.Repeat([]metadata.Erasure{e}, maxPending))); n == 0 || n*size > quorumLimit {
			t.Errorf("%d partitions: a round has %d erasures of %d bytes", partitions, n, size)
		}
	}
}
