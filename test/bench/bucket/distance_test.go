//go:build integration

package bucket

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	"github.com/gregorhq/gregor/test/harness/relay"
)

var delay = flag.Duration("delay", 100*time.Millisecond, "round trip to the distant bucket")

var bulkJobs = []string{"the backup", "a topic's restore from packs", "a tiered topic's restore", "an erasure"}

// distance compares the bulk jobs on a distant bucket with those on a near one, in turns.
func (b bench) distance() {
	var seconds [2]map[string][]float64
	seconds[0], seconds[1] = map[string][]float64{}, map[string][]float64{}
	for turn := range 2 * *rounds {
		far := (turn + 1) / 2 % 2
		roundTrip := time.Duration(far) * *delay
		passed := b.Run(roundTrip.String(), func(t *testing.T) {
			for i, took := range (bench{T: t}).timeBulkJobs(roundTrip) {
				seconds[far][bulkJobs[i]] = append(seconds[far][bulkJobs[i]], took)
			}
		})
		if !passed {
			return
		}
	}
	for _, job := range bulkJobs {
		ratio, details := compare(seconds[1][job], seconds[0][job], "s")
		b.report.AtMost(fmt.Sprintf("%s, with a bucket %v away", job, *delay), 2, ratio, "×", details)
	}
}

// timeBulkJobs returns the seconds for each of bulkJobs. They work on 1 GB in one partition, whose objects all have the erased key.
func (b bench) timeBulkJobs(roundTrip time.Duration) (seconds []float64) {
	prefix, address, _ := strings.Cut(buckettest.Start(b, "s3").Direct, "http://")
	line := relay.Start(b, address)
	line.SetRoundTrip(roundTrip)
	url := prefix + "http://" + line.Address
	b.start(url)
	b.run("topic delete cold")
	b.run("topic create cold -p 1 -c segment.bytes=134217728")
	for range 20 {
		b.produce("cold", recordBytes, func(sent int) bool { return float64(sent*recordBytes) < scaled(50e6) })
		b.check(b.client.ProduceSync(b.Context(), &kgo.Record{Topic: "cold", Key: []byte("ann"), Value: []byte("private")}).FirstErr())
	}
	measure := func(commands ...string) {
		began := time.Now()
		for _, command := range commands {
			b.run(command + " --timeout 10m")
		}
		b.Log(bulkJobs[len(seconds)], time.Since(began))
		seconds = append(seconds, time.Since(began).Seconds())
	}
	restore := "restore --topic cold --from " + url
	measure("backup start", "backup now")
	b.run("backup stop") // it would copy the restored topic
	measure(restore + " --as unpacked")
	b.run("topic delete unpacked")
	b.run("topic alter cold -c remote.storage.enable=true -c local.retention.ms=1000")
	b.awaitTiered()
	b.run("backup start")
	b.run("backup now")
	b.run("backup stop")
	measure(restore + " --as thawed --set remote.storage.enable=false")
	measure("topic erase cold --key ann --yes")
	return seconds
}
