//go:build integration

package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// view is a page of the console that the browser visits, with the time it took to appear.
type view struct {
	Name   string
	Millis []float64 // one for each round
}

func (v view) median() float64 { return slices.Sorted(slices.Values(v.Millis))[len(v.Millis)/2] }

// walk makes Chromium visit the console's views, and returns their timings. views[0] is the initial page load, and
// bytes is how much the browser downloaded for that page.
func (b *bench) walk(args ...string) (views []view, bytes float64) {
	args = append([]string{"tests/measure.mjs", strings.TrimSuffix(b.node.URL, "/connect")}, args...)
	browser := exec.CommandContext(b.Context(), "node", args...)
	browser.Dir, browser.Stderr = "../../../internal/service/console/web", os.Stderr
	output, err := browser.Output()
	if err != nil {
		b.Fatalf("%v; use make bench-browser, which needs Node.js and Chromium", err)
	}
	var result struct {
		Views []view
		Bytes float64
	}
	b.check(json.Unmarshal(output, &result))
	for _, v := range result.Views {
		fmt.Printf("%-22s %4.0f ms   %.0f\n", v.Name, v.median(), v.Millis)
	}
	return result.Views, result.Bytes
}

// fillFirstTopic gives the topic that the browser opens some records and a schema.
func (b *bench) fillFirstTopic() {
	random := rand.New(rand.NewPCG(1, 2))
	records := make([]*kgo.Record, 10_000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "topic-000", Key: fmt.Appendf(nil, "merchant-%d", random.IntN(9000)),
			Value: payment(random, fmt.Sprintf("ord_%06x", i), random.IntN(2400))}
	}
	b.check(b.client.ProduceSync(b.Context(), records...).FirstErr())
	response, err := http.Post(strings.TrimSuffix(b.node.URL, "/connect")+"/registry/subjects/topic-000-value/versions",
		"application/json", strings.NewReader(`{"schema":"\"string\""}`))
	b.check(err)
	b.check(response.Body.Close())
}

// browser measures how long Chromium takes to show each view, in a small cluster and then in a large one.
func (b *bench) browser() {
	for i, c := range []struct {
		topics int
		size   string
		target float64
		settle time.Duration // until the node has finished the work that new partitions cause
	}{{20, "20 topics", 100, time.Second}, {1000, "10,000 partitions and 1,000 groups", 300, 30 * time.Second}} {
		if i > 0 {
			b.start()
		}
		b.populate(max(int(float64(c.topics)**scale), 20))
		b.fillFirstTopic()
		time.Sleep(time.Duration(float64(c.settle) * *scale))
		views, bytes := b.walk()
		first, slowest := views[0], slices.MaxFunc(views[1:], func(a, b view) int {
			return cmp.Compare(a.median(), b.median())
		})
		b.AtMost("the first page, with "+c.size, 250, bytes/1000, " kB", "all responses, with headers")
		b.AtMost("the first page, with "+c.size, 1000, first.median(), " ms",
			fmt.Sprintf("with an empty cache; %.0f ms for the node's first visitor", first.Millis[0]))
		b.AtMost("the slowest later view, with "+c.size, c.target, slowest.median(), " ms", slowest.Name)
	}
}

// flowMap measures the map of the data flow, while the groups come to read more and more topics.
func (b *bench) flowMap() {
	topics := max(int(1000**scale), 20)
	b.populate(topics)
	admin, random := kadm.NewClient(b.client), rand.New(rand.NewPCG(1, 2))
	for _, shape := range []struct {
		name string
		more func() []int // the topics that a group also reads
	}{
		{"separate pairs", nil},
		{"one topic that all groups read", func() []int { return []int{0} }},
		{"a tangle", func() []int { return random.Perm(topics)[:3] }},
	} {
		if shape.more != nil {
			for group := range topics {
				offsets := kadm.Offsets{}
				for _, topic := range shape.more() {
					offsets.AddOffset(fmt.Sprintf("topic-%03d", topic), 0, 0, -1)
				}
				b.check(admin.CommitAllOffsets(b.Context(), fmt.Sprintf("group-%03d", group), offsets))
			}
		}
		time.Sleep(time.Duration(float64(20*time.Second) * *scale)) // until the node's snapshot has these commits
		views, _ := b.walk("flow")
		for _, v := range views[1:] {
			b.AtMost(v.Name+", with "+shape.name, 1000, v.median(), " ms", fmt.Sprintf("%d topics and groups", topics))
		}
	}
}
