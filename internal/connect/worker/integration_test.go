//go:build integration

package worker_test

import (
	"flag"
	"os"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var record = flag.Bool("record", false, "write Kafka Connect's responses to "+script)

// TestScriptMatchesKafkaConnect checks that Kafka Connect, with Gregor as its broker, returns the responses recorded in
// testdata/rest.txt. Where Gregor's response deliberately differs, the test compares only the status code, because
// Kafka Connect's messages in those cases depend on its class path.
func TestScriptMatchesKafkaConnect(t *testing.T) {
	java := connecttest.StartKafkaConnect(t, gregortest.Start(t).Addr(), "offset.flush.interval.ms=100")
	recorded := (&testWorker{t: t, url: java.URL}).replay(func(request, got, want, ours string) {
		if !*record && !sameResponse(got, want) && (ours == "" || got[:3] != want[:3]) {
			t.Errorf("%s\n got %s\nwant %s", request, got, want)
		}
	})
	if *record {
		if err := os.WriteFile(script, []byte(recorded), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
