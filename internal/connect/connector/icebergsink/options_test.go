package icebergsink

import (
	"net/http"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func TestWrongOptionsAreRefused(t *testing.T) {
	t.Parallel()
	l := newLake(t)
	url, _ := workertest.StartWith(t, gregortest.Start(t).Addr(), func(o *worker.Options) {
		o.Plugins, o.Files = []*connect.Plugin{Plugin("", l.pool)}, l.dir
	})
	for option, want := range map[string]string{
		intervalOption + "=60":                  "at least 1000",
		snapshotAgeOption + "=86400":            "at least 3600000",
		tablesOption + "=db.all":                "cannot share the table",
		tablesOption + "=db.a,db.b":             "one table",
		"iceberg.topic.a.table=../a":            "invalid table name",
		"iceberg.table.db.a.partition-by=f(x)":  "partition-by",
		"iceberg.tables.route-field=type":       "each topic has one table",
		"iceberg.table.a.partition-by=x":        "write NAMESPACE.TABLE",
		"iceberg.topic.c.table=db.c":            "does not read the topic c",
		tablesOption + "=db.${Topic}":           "only placeholder",
		"iceberg.control.topic=control":         "without a coordinator",
		createPrefix + "format-version=3":       "format version 2",
		"iceberg.catalog.warehouse=/other/lake": "may only use files in",
	} {
		l.config = connect.Config{"connector.class": "IcebergSink", "topics": "a,b", "iceberg.catalog.warehouse": l.dir}
		l.set(option)
		wantError(t, workertest.Call(http.MethodPut, url+"/connectors/lake/config", l.config, nil), want)
	}
}
