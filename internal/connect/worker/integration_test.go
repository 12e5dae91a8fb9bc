//go:build integration

package worker_test

import (
	"flag"
	"os"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connecttest"
)

var record = flag.Bool("record", false, "write the responses of Kafka Connect to "+script)

// TestScriptMatchesKafkaConnect checks that Kafka Connect, with Gregor as its broker, gives the responses that testdata/rest.txt has
// recorded. Where Gregor deliberately differs, the messages depend on Java's class path, so it only compares the status.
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
