package streams_test

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
)

// Commit 8712d73b has counted a, a, a in the first minute, and b, a in the eleventh.
func TestStateOfFormat3GoesOn(t *testing.T) {
	t.Parallel()
	for _, keepsDirectory := range []bool{true, false} {
		c := startCluster(t, map[string]int32{"out": 1})
		forever := map[string]*string{"retention.ms": s("-1")}
		c.check(c.admin.CreateTopics(t.Context(), 1, 1, forever, "in", "app-total-changelog", "app-n-changelog"))
		var stored struct {
			Records []*kgo.Record
			Offsets map[string]map[int32]struct {
				At       int64
				Metadata string
			}
		}
		text, err := os.ReadFile("../../testdata/format-3/cluster.json")
		c.check(nil, err)
		c.check(nil, json.Unmarshal(text, &stored))
		c.check(nil, c.client.ProduceSync(t.Context(), stored.Records...).FirstErr())
		commit := kadm.Offset{Topic: "in", At: stored.Offsets["in"][0].At, LeaderEpoch: -1, Metadata: stored.Offsets["in"][0].Metadata}
		c.check(nil, c.admin.CommitAllOffsets(t.Context(), "app", kadm.Offsets{"in": {0: commit}}))
		dir := t.TempDir()
		if keepsDirectory {
			c.check(nil, os.CopyFS(dir, os.DirFS("../../testdata/format-3/state")))
		}

		c.send("in", "a", "late for its window", 4_000)
		c.send("in", "b", "v", 602_000)
		c.flush()
		r := c.run(streams.Config{StateDir: dir}, func(b *streams.Builder) {
			streams.WithDefaultBackend(diskstore.Pebble)(b)
			stream(b, "in").GroupByKey().Count(counts("total"))
			countWindows(streams.Tumbling(time.Minute).WithGrace(0))(b)
		})
		c.waitForTable("out", map[string]string{"b": "2"})
		if n, _, err := counts("total").Query(r.app, "a"); n != 5 || err != nil {
			t.Errorf("got the total %d, %v", n, err)
		}
		if restored := r.app.Metrics().Tasks[0].Restored; (restored == 0) != keepsDirectory {
			t.Errorf("restored %d records; with the directory: %v", restored, keepsDirectory)
		}
	}
}
