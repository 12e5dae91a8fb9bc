//go:build integration

package roundtrip

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/render"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/test/harness"
)

func TestSQLAcceptsATrimmedTableAfterASnapshot(t *testing.T) {
	t.Parallel()
	r := startSnapshotRun(t, startPostgres(t), 50)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker))
	must(err)
	defer client.Close()
	topic, cluster := "db."+r.schema+".t", &tables.Cluster{Client: client, Timeout: harness.Patience}
	wantCount := func(want string) {
		t.Helper()
		session := sql.NewSession(cluster, scan.Options{Workers: 1, Memory: 1 << 26, Progress: new(scan.Progress), Warn: func(string) {}})
		session.Text = "SELECT COUNT(*) AS n FROM " + tables.QuoteTopic(topic)
		statements, err := syntax.Parse(session.Text)
		must(err)
		var got strings.Builder
		out := render.JSON(&got)
		if err := session.Run(t.Context(), statements[0], out); err != nil {
			got.WriteString(err.Error())
		}
		if must(out.Flush()); !strings.Contains(got.String(), want) {
			t.Fatalf("got %s, want %s", &got, want)
		}
	}
	snapshotAndTrim := func(before int64) {
		r.request("t")
		r.await(isDone)
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, before, -1)
		results, err := kadm.NewClient(client).DeleteRecords(t.Context(), offsets)
		must(err)
		must(results.Error())
		wantCount("has lost its oldest records")
	}
	snapshotAndTrim(10)
	snapshotAndTrim(80) // a part of the second snapshot

	compact := []admin.ConfigChange{{Key: "cleanup.policy", Value: new("compact")}}
	must(cluster.Admin().AlterConfigs(t.Context(), admin.TopicResource(topic), compact, false))
	wantCount("has lost its oldest records")
	r.request("t")
	r.await(isDone)
	wantCount(`{"n":50}`)
}
