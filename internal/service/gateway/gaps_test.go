package gateway_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

// startTrimmed returns a node whose topic "t" has the offsets 3 and 4 in partition 0.
func startTrimmed(t *testing.T) *apptest.Browser {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 15)
	b.Want("DELETE /v1/topics/t/records?before=3&partition=0", "", "200 ")
	return b
}

func TestStreamStopsOrContinuesAtGap(t *testing.T) {
	b := startTrimmed(t)
	const read = "GET /rest/v1/topics/t/records?partition=0&until=end"
	lines := b.With("Last-Event-ID", "0:1") // as earlier releases wrote it
	lines.Want(read, "", "410 ", "offsets 1 to 2 of t-0", "on_gap=continue")
	lines.Want(read+"&on_gap=continue", "", `"event":"records_deleted"`, `"records":2`, `"offset":3`)
	lines.Want(read+"&on_gap=skip", "", "400 ")
	events := b.With("Last-Event-ID", "0:1", "Accept", "text/event-stream")
	events.Want(read, "", "200 event: notice\n", "id: 0:5,2147483647:")
	events.Want(read+"&on_gap=stop", "", "410 ")
	b.With("Last-Event-ID", "0:3").Want(read, "", "200 ", `"offset":3`)
	b.With("Last-Event-ID", "0:9").Want(read, "", "410 ", "truncated")
	b.Want("GET /metrics", "", `reader_gaps_total{service="gateway"} 5`, `reader_missed_records_total{service="gateway"} 8`)
}

func TestStreamReportsDeletedStartOffset(t *testing.T) {
	b := startTrimmed(t)
	const read = "GET /rest/v1/topics/t/records?partition=0&until=end"
	b.Want(read+"&from=1", "", "410 ", "offsets 1 to 2 of t-0")
	b.Want(read+"&from=1&on_gap=continue", "", `"records":2`, `"offset":3`)
	b.Want(read+"&from=3", "", "200 ", `"offset":3`)
	b.Want(read+"&from=0", "", "200 ", `"offset":3`)
}

func TestConsumerStopsAtGapUntilItIsMoved(t *testing.T) {
	t.Run("on.gap", func(t *testing.T) { stopsAtGap(t, `"on.gap":"stop"`) })
	t.Run("auto.offset.reset", func(t *testing.T) { stopsAtGap(t, `"auto.offset.reset":"none"`) })
}

func stopsAtGap(t *testing.T, option string) {
	b := startTrimmed(t)
	const one = "/rest/consumers/g/instances/one"
	b.Want("POST /rest/consumers/g", `{"name":"one",`+option+`}`, "200 ")
	b.Want("POST "+one+"/assignments", `{"partitions":[{"topic":"t","partition":0}]}`, "204 ")
	b.Want("POST "+one+"/positions", `{"offsets":[{"topic":"t","partition":0,"offset":1}]}`, "204 ")
	b.Until("GET "+one+"/records", "41001")
	b.Want("GET "+one+"/records", "", "410 ", "offsets 1 to 2 of t-0")
	b.Want("POST "+one+"/offsets", "", "200 ")
	b.Want("GET "+one+"/offsets", `{"partitions":[{"topic":"t","partition":0}]}`, `"offset":1`)
	b.Want("POST "+one+"/positions", `{"offsets":[{"topic":"t","partition":0,"offset":3}]}`, "204 ")
	b.Until("GET "+one+"/records", `"offset":3`)
}

func TestSeekPastTheEndFollowsTheResetPolicy(t *testing.T) {
	b := startTrimmed(t)
	for reset, next := range map[string]string{"earliest": "3", "latest": "5"} {
		one := "/rest/consumers/g/instances/" + reset
		b.Want("POST /rest/consumers/g", `{"name":"`+reset+`","on.gap":"stop","auto.offset.reset":"`+reset+`"}`, "200 ")
		b.Want("POST "+one+"/assignments", `{"partitions":[{"topic":"t","partition":0}]}`, "204 ")
		b.Want("POST "+one+"/positions", `{"offsets":[{"topic":"t","partition":0,"offset":4}]}`, "204 ")
		b.Until("GET "+one+"/records", `"offset":4`)
		b.Want("POST "+one+"/positions", `{"offsets":[{"topic":"t","partition":0,"offset":99}]}`, "204 ")
		b.Until("GET "+one+"/records", "never reached it; the next offset to read is "+next)
	}
}

func TestConsumerCommitsNothingToRecreatedTopic(t *testing.T) {
	b := startTrimmed(t)
	const one, partition = "/rest/consumers/g/instances/one", `{"partitions":[{"topic":"t","partition":0}]}`
	b.Want("POST /rest/consumers/g", `{"name":"one"}`, "200 ")
	b.Want("POST "+one+"/assignments", partition, "204 ")
	b.Want("DELETE /v1/topics/t", "", "200 ")
	b.Fill("t", 30)
	b.Want("POST "+one+"/offsets", "", "410 ", "created again")
	if got := b.Want("GET "+one+"/offsets", partition, "200 "); strings.Contains(got, `"offset":`) {
		t.Error(got)
	}
}
