package cli

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// tieredNode is a node with the tiered topic "old".
type tieredNode struct {
	*apptest.Browser
	bucket string
}

func startTiered(t *testing.T) tieredNode {
	t.Parallel()
	b, bucket := apptest.StartTiered(t, "old")
	return tieredNode{b, bucket}
}

// command checks a command's exit status and output, in which any white space counts as one space.
func (n tieredNode) command(line string, status int, parts ...string) {
	n.T.Helper()
	r := run("", append(strings.Fields(line), "-b", n.Daemon.Addresses()[0].String())...)
	text := strings.Join(strings.Fields(r.stdout+r.stderr), " ")
	if r.status != status || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
		n.T.Errorf("%s: want status %d and %q, got %d and %s", line, status, parts, r.status, text)
	}
}

func TestTieredStorageAndBackupAreShown(t *testing.T) {
	n := startTiered(t)
	n.command("status", 0, "bucket file://"+n.bucket, "kB in the bucket", "backup off")
	n.command("topic describe old", 0, "records up to 10", "kB in the bucket")
	n.command("group reset g --topic old --to 1 --create", 0)
	n.command("group describe g", 0, "lag up to 9")
	n.BackUp()
	n.command("status", 0, "backup running, ", "s old")
	n.command("status -o json", 0, `"lag_bytes"`, `"age_seconds"`)
	n.Until("GET /v1/cluster", `"backup":{"running":true`)
	n.Until("GET /v1/topics/old", `"tiered":{"bytes":`)
}

func TestTieredRecordsAreReadWithEmptyCache(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]func(tieredNode){
		"consume": func(n tieredNode) { n.command(`consume old -e -f %k\n`, 0, apptest.TieredKeys) },
		"by time": func(n tieredNode) { n.command(`consume old -e --offset @2020-01-01 -f %k\n`, 0, apptest.TieredKeys) },
		"gateway": func(n tieredNode) { n.Want("GET /rest/v1/topics/old/records?until=end", "", `"k0"`, `"k4"`, `"k9"`) },
		"search": func(n tieredNode) {
			keys, last := n.Search("old", "q=vvv")
			if strings.Join(slices.Sorted(strings.FieldsSeq(keys)), " ") != apptest.TieredKeys {
				n.T.Errorf("found %q, and then %+v", keys, last)
			}
		},
		"original of a dead letter": func(n tieredNode) {
			records, _, err := admin.New(n.Kafka(), time.Minute).BatchAt(n.T.Context(), admin.TopicPartition{Topic: "old"}, 1)
			if len(records) != 1 || err != nil {
				n.T.Error(records, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { read(startTiered(t)) })
	}
}

func TestTieredRecordsReachShareGroup(t *testing.T) {
	n := startTiered(t)
	n.command("group reset workers --topic old --to earliest --create --share", 0)
	worker := n.Kafka(kgo.ShareGroup("workers"), kgo.ConsumeTopics("old"), kgo.FetchMaxWait(20*time.Millisecond))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for missing := strings.Fields(apptest.TieredKeys); len(missing) > 0; {
		fetches := worker.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%v never arrived", missing)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			missing = slices.DeleteFunc(missing, func(key string) bool { return key == string(r.Key) })
		})
	}
}

func TestTieredRecordsAreNotSkippedWhileBucketIsDown(t *testing.T) {
	n := startTiered(t)
	away := filepath.Join(t.TempDir(), "away")
	if err := os.Rename(n.bucket, away); err != nil {
		t.Fatal(err)
	}
	all := []admin.Range{{TopicPartition: admin.TopicPartition{Topic: "old"}, To: 10}}
	if left, err := admin.New(n.Kafka(), time.Minute).Unread(t.Context(), all, true); !slices.Equal(left, all) {
		t.Errorf("unread: %v, %v", left, err)
	}
	if records, _, err := admin.New(n.Kafka(), time.Second).BatchAt(t.Context(), all[0].TopicPartition, 0); err == nil {
		t.Errorf("read %v without an error", records)
	}
	n.command("consume old -e --timeout 1s", 1)
	n.command("topic trim old --before @2020-01-01 --timeout 1s", 1)
	n.command(`consume old -e --offset 9 -f %k\n`, 0, "k9")
	n.Until("GET /v1/problems", "bucket_failing")
	n.command("status", 0, "(failing)")
	if err := os.Rename(away, n.bucket); err != nil {
		t.Fatal(err)
	}
	n.command(`consume old -e -f %k\n`, 0, apptest.TieredKeys)
}

func TestTieredObjectThatIsDamagedIsNamed(t *testing.T) {
	n := startTiered(t)
	objects, _ := filepath.Glob(n.bucket + "/*/tiered/*/0/0*")
	if len(objects) == 0 {
		t.Fatal("the bucket has no objects")
	}
	apptest.WriteFile(t, objects[0], "damaged")
	name := filepath.Base(objects[0])
	for _, line := range []string{"consume old -e", "consume old -e --offset @2020-01-01", "topic trim old --before @2020-01-01",
		"group reset g --topic old --create --to @2020-01-01", "status"} {
		n.command(line, 1, name)
	}
	for _, path := range []string{"/v1/topics/old/records", "/v1/topics/old/histogram", "/rest/v1/topics/old/records?until=end"} {
		n.Want("GET "+path, "", name)
	}
	n.command("status", 1, `up to its end with "gregor topic trim"`)
	n.command("topic trim old --before 9", 0)
	newOperator(t, n.Daemon.Addresses()[0].String()).awaitEnd("object_damaged")
}
