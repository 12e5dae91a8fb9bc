//go:build integration && linux

package sql

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// lookupOfOneKey times POST /v1/sql/rows, one request after the other. The first also takes the topic's sample.
func lookupOfOneKey(b *bench) {
	const lookups = 1000
	keys := scaled(10_000_000)
	row := func(id int) []byte { return fmt.Appendf(nil, `{"account":"a-%d","cents":%d}`, id, id%100_000) }
	b.fillTable("balances", keys, row)
	random := rand.New(rand.NewPCG(1, 2))
	var millis []float64
	for range lookups {
		id, began := random.IntN(keys), time.Now()
		b.expectOverHTTP(fmt.Sprintf("SELECT * FROM balances WHERE account = 'a-%d'", id), string(row(id)))
		millis = append(millis, time.Since(began).Seconds()*1000)
	}
	first := millis[0]
	slices.Sort(millis)
	b.report.AtMost(fmt.Sprintf("lookup of one among %d keys over HTTP", keys), 20, millis[lookups/2], " ms",
		fmt.Sprintf("the median of %d; the 99th percentile is %.1f ms, and the first took %.0f ms", lookups, millis[lookups*99/100], first))
}

// fillTable creates a topic with a key index, and the keys a-0, a-1 and so on.
func (b *bench) fillTable(topic string, keys int, row func(id int) []byte) {
	b.measure(b.command("topic", "create", topic, "-p", fmt.Sprint(*partitions), "-c", "cleanup.policy=compact",
		"-c", "key.index.enable=true"))
	client := b.node.Cluster.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for id := range keys {
		client.Produce(b.Context(), &kgo.Record{Key: fmt.Appendf(nil, "a-%d", id), Value: row(id)}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	b.check(client.Flush(b.Context()))
}

func (b *bench) expectOverHTTP(query, row string) {
	response, err := http.Post("http://"+b.node.HTTP+"/v1/sql/rows", "application/json", strings.NewReader(fmt.Sprintf(`{"sql": %q}`, query)))
	b.check(err)
	answer, err := io.ReadAll(response.Body)
	b.check(err)
	b.check(response.Body.Close())
	if !strings.Contains(string(answer), `"rows":[`+row+`]`) {
		b.Fatalf("%s gives %s", query, answer)
	}
}
