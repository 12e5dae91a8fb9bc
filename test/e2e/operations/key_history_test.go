//go:build integration

package operations

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/eventstore"
	"github.com/gregorhq/gregor/test/harness"
)

func TestRestoredTopicLosesItsTombstoneAndKeepsLaterRecords(t *testing.T) {
	t.Parallel()
	bucket := "file://" + t.TempDir()
	c := harness.StartCluster(t, *binary, 1, "--bucket", bucket)
	c.Run("gregor topic create t -p 1 -c delete.retention.ms=8000 && gregor produce t --key ann private")
	c.Eventually("the backup runs", c.Succeeds("gregor backup start"))
	c.Run("gregor topic erase t --key ann --yes --timeout 2m && gregor produce t --key ann again")
	c.Run("gregor backup now --timeout 2m && gregor topic delete t")
	c.Run("gregor restore --from %s --topic t", bucket)
	c.Eventually("only the later record is left", c.Succeeds(`test "$(gregor consume t -e -f '%o %v;')" = '2 again;'`))
}

func TestStatusMendsAnIndexOverMisplacedKeys(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, *binary, 1)
	c.Run("gregor topic create t -p 3 && gregor produce t --key a --partition 0 first")
	producer := c.Client(kgo.TransactionalID("x"))
	defer producer.Close()
	c.Check(producer.BeginTransaction())
	c.Check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("a"), Value: []byte("aborted")}).FirstErr())
	c.Check(producer.EndTransaction(t.Context(), kgo.TryAbort))
	c.Run("gregor topic alter t -c key.index.enable=true")
	c.Eventually("the key does not pass for new", c.Succeeds("gregor consume t --key a 2>&1 | grep 'other partitions'"))
	c.Run("! gregor produce t --key a again --expect none 2>error && grep 'other partitions' error")
	c.Eventually("status names both problems", c.Succeeds(
		"gregor status -o json >status; grep keys_misplaced/t status && grep key_history_at_risk/t status"))

	c.Run("gregor topic create t-by-key -p 3 -c key.index.enable=true")
	c.Run("gregor status | grep -o 'gregor consume t .*' >remedy; test -s remedy && sh remedy && gregor topic delete t")
	c.Run(`test "$(gregor consume t-by-key --key a 2>&1)" = first`)
	c.Eventually("the cluster is healthy", c.Succeeds("gregor status -o json >status && ! grep -E 'keys_misplaced|key_history' status"))

	c.Run("gregor topic trim t-by-key --before latest")
	c.Run("gregor consume t-by-key --key a 2>&1 | grep 'may have had more records'")
	c.Run("curl -si 'http://%s/rest/v1/topics/t-by-key/records?key=a' | grep 'Gregor-History: incomplete'", c.Nodes[0].HTTP)
}

func TestHistoryWithAHoleFromARestoreIsIncomplete(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := harness.StartCluster(t, *binary, 1, "--bucket", "file://"+dir)
	c.Run("gregor topic create t -p 1 -c key.index.enable=true")
	c.Eventually("the backup runs", c.Succeeds("gregor backup start"))
	c.Run("gregor produce t -k ann 100 --expect none && gregor produce t -k bob 1 --expect none && gregor backup now --timeout 2m")
	c.Run("gregor produce t -k ann MIDDLE --expect 0 && gregor backup now --timeout 2m")
	c.Run("gregor produce t -k ann 5 --expect 2 && gregor produce t -k bob 2 --expect 1 && gregor backup now --timeout 2m")
	c.Run("gregor backup stop && grep -rla MIDDLE %s | xargs rm", dir)
	c.Run("gregor restore --from file://%s --topic t --as copy --accept-loss", dir)
	c.Run("gregor consume copy --key ann 2>&1 | grep 'may have had more records'")
	c.Run(`test "$(gregor consume copy --key bob -f '%%v;' 2>&1)" = '%s'`, "1;2;")

	client := c.Client()
	defer client.Close()
	for _, snapshot := range []eventstore.Version{eventstore.None, 0} {
		if _, _, err := eventstore.New(client, "copy").Strict().LoadAfter(t.Context(), "ann", snapshot); !errors.Is(err, eventstore.ErrIncomplete) {
			t.Errorf("after version %v: got %v", snapshot, err)
		}
	}
}
