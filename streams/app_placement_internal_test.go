package streams

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/serde"
)

// joinPlacements returns the check of an app that joins the stream "s" with the table "t".
func joinPlacements(t testing.TB, partitions int32) *placements {
	b := NewBuilder()
	JoinStreamTable(StreamFrom(b, NewTopic("s", serde.String, serde.String)), TableFrom(b, NewTopic("t", serde.String, serde.String)),
		func(_, v, _ string) string { return v })
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d := &topicLayout{partitions: map[string]int32{"s": partitions, "t": partitions}}
	return &placements{topology: topology, config: &Config{}, layout: func() *topicLayout { return d }, seed: maphash.MakeSeed()}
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
		own, c := random.Int32N(n), joinPlacements(t, n)
		send := func(topic string, hash int, partitions int32, keys int) {
			for keys > 0 {
				if key := fmt.Append(nil, random.Uint32()); hashes[hash](key, partitions) == own {
					c.observe(topic, []*kgo.Record{{Key: key, Partition: own}})
					keys--
				}
			}
		}
		left, right := random.IntN(len(hashes)), random.IntN(len(hashes))
		for range 40 {
			send("s", left, n, 1)
			send("t", right, n, 1)
			if got := c.misplaced(); left == right && got != nil {
				t.Fatalf("both topics have partitioner %d and %d partitions, but %v are reported", left, n, got)
			}
		}
		got := c.misplaced()
		const java = 1
		for topic, hash := range map[string]int{"s": left, "t": right} {
			if slices.Contains(got, topic) != (left != right && hash != java) {
				t.Fatalf("partitioners %d and %d with %d partitions: got %v", left, right, n, got)
			}
		}
		if earlier := n - 1; left == right && left > 0 && earlier > max(own, 1) {
			send("t", right, earlier, 100)
			if got := c.misplaced(); !slices.Contains(got, "t") {
				t.Fatalf("a table with partitioner %d has grown to %d partitions: got %v", right, n, got)
			}
		}
	}
}

func TestSamplingKeysAllocatesNothing(t *testing.T) {
	c := joinPlacements(t, 1)
	var records []*kgo.Record
	for i := range 1000 {
		records = append(records, &kgo.Record{Key: fmt.Append(nil, "customer-", i)})
	}
	if n := testing.AllocsPerRun(20, func() { c.observe("s", records) }); n > 0 {
		t.Errorf("got %v allocations", n)
	}
}
