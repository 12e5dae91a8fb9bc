package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// joinPlacements returns the check of an app that joins the stream "s" with the table "t".
func joinPlacements(partitions int32) *Checker {
	stream, table := Topic{Name: "s", Partitions: partitions}, Topic{Name: "t", Partitions: partitions}
	d := &Layout{
		Groups: []Group{{Topics: []Topic{stream, table}, IsJoined: true}, {Topics: []Topic{table}}},
		IDOf:   func(string) [16]byte { return [16]byte{} },
	}
	return NewChecker(func() *Layout { return d }, nil)
}

// An instance with one task never sees a key in two partitions. It still has to find a difference, and invent none.
func TestOneTaskFindsMisplacedKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(69, 5))
	hashes := []func([]byte, int32) int32{func(key []byte, n int32) int32 { return int32(key[len(key)-1]) % n }}
	for _, p := range partitioners[:3] {
		hashes = append(hashes, p.partitionOf)
	}
	for range 300 {
		n := 2 + random.Int32N(7)
		own, c := random.Int32N(n), joinPlacements(n)
		send := func(topic string, hash int, partitions int32, keys int) {
			for keys > 0 {
				if key := fmt.Append(nil, random.Uint32()); hashes[hash](key, partitions) == own {
					c.Observe(topic, []*kgo.Record{{Key: key, Partition: own}})
					keys--
				}
			}
		}
		left, right := random.IntN(len(hashes)), random.IntN(len(hashes))
		for range 40 {
			send("s", left, n, 1)
			send("t", right, n, 1)
			if got := c.Misplaced(); left == right && got != nil {
				t.Fatalf("both topics have partitioner %d and %d partitions, but %v are reported", left, n, got)
			}
		}
		got := c.Misplaced()
		const java = 1
		for topic, hash := range map[string]int{"s": left, "t": right} {
			if slices.Contains(got, topic) != (left != right && hash != java) {
				t.Fatalf("partitioners %d and %d with %d partitions: got %v", left, right, n, got)
			}
		}
		if earlier := n - 1; left == right && left > 0 && earlier > max(own, 1) {
			send("t", right, earlier, 100)
			if got := c.Misplaced(); !slices.Contains(got, "t") {
				t.Fatalf("a table with partitioner %d has grown to %d partitions: got %v", right, n, got)
			}
		}
	}
}

func TestSamplingKeysAllocatesNothing(t *testing.T) {
	c := joinPlacements(1)
	var records []*kgo.Record
	for i := range 1000 {
		records = append(records, &kgo.Record{Key: fmt.Append(nil, "customer-", i)})
	}
	if n := testing.AllocsPerRun(20, func() { c.Observe("s", records) }); n > 0 {
		t.Errorf("got %v allocations", n)
	}
}
