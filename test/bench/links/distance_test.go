//go:build integration

package links

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

// groups measures how long a commit takes to cross a link, and a promotion. Of all groups, the first ones read the linked topic.
func (b bench) groups(all, linked int) {
	const commits = 7
	line := relay.Start(b, "")
	b.source = b.startKafka(line)
	read := load{compression: "read", records: 100 * partitions, size: 10}
	b.fill(read)
	b.run(b.source, "topic create other")
	clients := make([]*admin.GroupClient, 64) // Kafka handles one request of a connection at a time
	for i := range clients {
		clients[i] = admin.New(b.connect(b.source), time.Minute).Groups
	}
	commit := func(group int, offset int64) error {
		partition := admin.TopicPartition{Topic: read.topic()}
		if group >= linked {
			partition.Topic = "other"
		}
		source := clients[group%len(clients)]
		return source.Commit(b.Context(), fmt.Sprint("g", group), map[admin.TopicPartition]admin.Commit{partition: {Offset: offset}})
	}
	errs := make([]error, all)
	admin.Overlap(all, admin.AtOnce, func(group int) {
		errs[group] = harness.Await(b.Context(), harness.Patience, func() error { return commit(group, 0) })
	})
	b.check(cmp.Or(errs...))
	line.SetRoundTrip(*delay)
	c := b.destination()
	b.run(c.address, "link create far --topics "+read.topic()+" --from "+b.source)
	var waits []float64
	for offset := range int64(commits + 1) { // each commit follows a copy, so it waits for a whole round
		began := time.Now()
		b.check(commit(0, offset+1))
		b.check(harness.AwaitEvery(b.Context(), 20*time.Millisecond, harness.Patience, harness.Until("the commit has arrived", func() bool {
			copied, _ := c.client.FetchOffsets(b.Context(), "g0") // the coordinator is missing at first
			return copied[read.topic()][0].At == offset+1
		})))
		waits = append(waits, time.Since(began).Seconds())
	}
	waits = waits[1:] // the first one includes the link's start
	what := fmt.Sprintf(" at %v, with %d groups, of which %d read the topic", *delay, all, linked)
	b.report.AtMost("a commit crosses a link"+what, 6, slices.Max(waits), "s", fmt.Sprintf("the longest of %.1f", waits))
	b.report.AtMost("a promotion"+what, 15, b.seconds(c.address, "link promote far"), "s", "")
}

func (b bench) seconds(address, command string) float64 {
	began := time.Now()
	b.run(address, command)
	return time.Since(began).Seconds()
}

// apply creates topics on a new node, with the delay and without.
func (b bench) apply(topics int) {
	lines := []string{"topics:"}
	for i := range topics {
		lines = append(lines, fmt.Sprint("  - name: t", i))
	}
	file := filepath.Join(b.TempDir(), "topics.yaml")
	b.check(os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	measure := func(roundTrip time.Duration) float64 {
		line := relay.Start(b, "")
		node := connecttest.StartNode(b, *gregor, "--set", "advertised.listeners=PLAINTEXT://"+line.Address)
		line.Redirect(node.Address)
		line.SetRoundTrip(roundTrip)
		return b.seconds(line.Address, "apply --yes -f "+file)
	}
	near, far := measure(0), measure(*delay)
	what := fmt.Sprintf("apply creates %d topics at %v, against loopback", topics, *delay)
	b.report.AtMost(what, 2, far/near, "×", fmt.Sprintf("%.1f against %.1f s", far, near))
}
