//go:build integration && linux

package guides

import (
	"fmt"
	"testing"
)

func TestComingFromKafkaAndTuning(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.follow([]string{"docs/start/from-kafka.md", "docs/operate/tuning.md"}, map[string]step{
		"gregor bench produce": {want: `records/s`},
		"gregor bench latency": {want: `p99`},
	})
}

func TestAvailabilityGuide(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	for i, zone := range []string{"zone-a", "zone-b", "zone-c"} {
		start := fmt.Sprintf("gregor start --data-dir %s --listen 127.0.0.1:%d --http off --set broker.rack=%[1]s", zone, 9092+i)
		if i > 0 {
			start += " --join 127.0.0.1:9092"
		}
		r.open(zone, start, serving)
	}
	r.until("gregor cluster describe", "follower.*follower")
	r.run("gregor topic create orders -r 3", "")
	r.follow([]string{"docs/operate/availability.md"}, map[string]step{"gregor cluster what-if": {waits: true}})
}
