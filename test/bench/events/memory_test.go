package events

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// memory compares a node at 1 million keys with the same node at 10 million. The index's table fills and empties, so
// each figure is the highest of several readings during the last million.
func (b bench) memory() {
	const readings = 10
	n, step := b.startGregor(), scaled(1_000_000/readings)
	emptyHeap, emptyResident := n.megabytes()
	var heap, resident [2]float64
	written := 0
	for i, keys := range []int{readings * step, 10 * readings * step} {
		for end := keys - (readings-1)*step; end <= keys; written, end = end, end+step {
			n.addKeys(written, end)
			h, r := n.megabytes()
			heap[i], resident[i] = max(heap[i], h), max(resident[i], r)
		}
	}
	what := fmt.Sprintf(" with %d keys against %d", written, written/10)
	const details = "%.0f against %.0f MB; %.0f MB without keys"
	b.report.AtMost("live heap"+what, 1.2, heap[1]/heap[0], "×", fmt.Sprintf(details, heap[1], heap[0], emptyHeap))
	b.report.AtMost("resident memory"+what, 1.2, resident[1]/resident[0], "×", fmt.Sprintf(details, resident[1], resident[0], emptyResident))
}

// addKeys writes one record for each key with a plain producer, and checks that the index finds old and new keys.
func (n *node) addKeys(from, to int) {
	first := kgo.AbortingFirstErrPromise(n.client)
	for key := from; key < to; key++ {
		n.client.Produce(n.b.Context(), &kgo.Record{Topic: topic, Key: []byte(keyName(key)), Value: valueOf(key, 0)}, first.Promise())
	}
	n.b.check(first.Err())
	for key := to - 1; key >= 0; key -= 1 + to/100 {
		if values, err := n.load(keyName(key)); len(values) != 1 || !slices.Equal(values[0], valueOf(key, 0)) {
			n.b.Fatalf("%s has the events %x: %v", keyName(key), values, err)
		}
	}
}

// megabytes returns the node's heap after a garbage collection, and its resident memory before.
func (n *node) megabytes() (heap, resident float64) {
	number := func(text []byte, err error, label string) (value float64) {
		n.b.check(err)
		_, rest, _ := strings.Cut(string(text), label)
		_, err = fmt.Sscan(rest, &value)
		n.b.check(err)
		return value
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.PID()))
	resident = number(text, err, "VmRSS:") * 1024 / 1e6
	text, err = n.pprof("heap?gc=1&debug=1")
	return number(text, err, "# HeapAlloc =") / 1e6, resident
}
