package admin_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// TestReader reads two topics whose last records belong to aborted transactions.
func TestReader(t *testing.T) {
	broker := gregortest.Start(t)
	connect := func(options ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(options, kgo.SeedBrokers(broker.Addr()))...)
	}
	writer, err := connect(kgo.TransactionalID("writer"))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if created, err := kadm.NewClient(writer).CreateTopics(t.Context(), 3, 1, nil, "one", "two"); err != nil || created.Error() != nil {
		t.Fatal(created, err)
	}
	write := func(value string, end kgo.TransactionEndTry) (written []*kgo.Record) {
		t.Helper()
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for i := range 10 {
			written = append(written, &kgo.Record{Topic: []string{"one", "two"}[i%2], Key: []byte{byte(i)}, Value: []byte(value)})
		}
		err := writer.ProduceSync(t.Context(), written...).FirstErr()
		if err == nil {
			err = writer.EndTransaction(t.Context(), end)
		}
		if err != nil {
			t.Fatal(err)
		}
		return written
	}
	write("first", kgo.TryCommit)
	write("aborted", kgo.TryAbort)

	var values []string // Sync and AwaitRecords return only after apply has run
	reader, err := admin.NewReader(connect, func(records []*kgo.Record) {
		for _, r := range records {
			values = append(values, string(r.Value))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		reader.Run(ctx, func(err error) { t.Error(err) })
	}()
	reader.Follow("one", "two")
	reader.Follow("two")
	if err := reader.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := slices.Repeat([]string{"first"}, 10)
	if !slices.Equal(values, want) {
		t.Errorf("got %v", values)
	}
	if err := reader.AwaitRecords(t.Context(), write("second", kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	if want = append(want, slices.Repeat([]string{"second"}, 10)...); fmt.Sprint(values) != fmt.Sprint(want) {
		t.Errorf("got %v", values)
	}
	stop()
	<-stopped
	if err := reader.AwaitRecords(t.Context(), []*kgo.Record{{Topic: "one", Offset: 1000}}); err == nil {
		t.Error("AwaitRecords succeeded after the reader had stopped")
	}
}
