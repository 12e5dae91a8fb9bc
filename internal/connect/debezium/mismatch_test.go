package debezium_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func TestOnlyCommittedRecordsMakeATopicOld(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	clients := kit.Clients(gregortest.Start(t).Addr(), nil)
	producer, err := clients(kgo.TransactionalID("p"))
	check(err)
	defer producer.Close()
	_, err = kadm.NewClient(producer).CreateTopics(t.Context(), 2, 1, nil, "p.d.empty", "p.d.aborted", "p.d.old", "p.d.signals")
	check(err)
	for topic, end := range map[string]kgo.TransactionEndTry{"aborted": kgo.TryAbort, "old": kgo.TryCommit, "signals": kgo.TryCommit} {
		check(producer.BeginTransaction())
		check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "p.d." + topic}).FirstErr())
		check(producer.EndTransaction(t.Context(), end))
	}
	check(producer.BeginTransaction()) // waits for the markers of the last one
	check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "p.d.aborted"}).FirstErr())

	config := connect.Config{"topic.prefix": "p", "signal.data.collection": "d.signals", "signal.enabled.channels": "source"}
	var tables []*debezium.Table
	for _, name := range []string{"absent", "empty", "aborted", "old", "signals"} {
		id := debezium.Field("id", connect.TypeInt32)
		table, err := debezium.NewChanges(config, "mysql").NewTable("d", name, []connect.Field{id}, []string{"id"})
		check(err)
		tables = append(tables, table)
	}
	var reported []string
	ctx := host.With(t.Context(), host.Host{Client: clients, OnMismatch: func(m host.Mismatch) { reported = append(reported, m.Table) }})
	check(debezium.ReportOldTopics(debezium.ExemptSignals(ctx, config), tables, "1", false))
	if !slices.Equal(reported, []string{"d.old"}) {
		t.Errorf("got mismatches for %v", reported)
	}
}
