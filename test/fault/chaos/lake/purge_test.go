//go:build integration

package lake

import (
	"fmt"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
)

// testPurge follows the guide. The erased key and its values sort first, so that manifests have them as bounds.
func (w *warehouse) testPurge() {
	table, client := w.servers.Table("default.stock"), w.Client(kgo.DefaultProduceTopic("stock"))
	defer client.Close()
	write := func(key, value string) {
		w.Check(client.ProduceSync(w.Context(), kgo.KeyStringRecord(key, fmt.Sprintf(`{"id":%q,"v":%q}`, key, value))).FirstErr())
	}
	w.Run("gregor topic create stock -p 1 -c cleanup.policy=compact")
	write("a-private", "a-private-1")
	write("b", "b")
	w.set("lake", upserts+"topics=stock"+catalogOptions(w.servers))
	w.awaitRows(table, "a-private:a-private-1 b:b")
	w.set("lake", "iceberg.maintenance.enabled=false") // in a large table, one deleted row causes no merge either
	write("c", "c")
	write("a-private", "a-private-2")
	w.awaitRows(table, "a-private:a-private-2 b:b c:c")
	w.Find(w.Run("gregor topic erase stock --key a-private --yes"), "not reached: the Iceberg table default.stock")
	w.awaitRows(table, "b:b c:c")
	if found := w.filesWith(table, "a-private"); !strings.Contains(found, ".parquet") || !strings.Contains(found, ".avro") {
		w.Fatalf("before the purge, the search finds only %s", found)
	}

	w.Run("gregor connector stop lake")
	w.shows("lake", `"tasks":[]`)
	guide, err := os.ReadFile("../../../../docs/use/connectors/iceberg.md")
	w.Check(err)
	for statement := range strings.SplitSeq(w.Find(string(guide), "```sql (.*?); ```"), ";") {
		w.Log(statement, w.spark.SQL(w.T, statement))
	}
	if found := w.filesWith(table, "a-private"); found != "" {
		w.Errorf("the erased key is still in %s", found)
	}
	w.Run("gregor connector resume lake")
	write("b", "new")
	w.awaitRows(table, "b:new c:c")
	w.expectCalm()
}

// filesWith searches the whole bucket.
func (w *warehouse) filesWith(table icebergtest.Table, text string) (names string) {
	for object := range w.servers.Client.ListObjects(w.Context(), icebergtest.Bucket, minio.ListObjectsOptions{Recursive: true}) {
		w.Check(object.Err)
		search := fmt.Sprintf("import contents; result = contents.has(table, 's3://%s/%s', %q)", icebergtest.Bucket, object.Key, text)
		if w.judge.Run(w.T, table, search).(bool) {
			names += "\n" + object.Key
		}
	}
	return names
}
