package browse_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

func TestMemberSkipsNothingThatArrivesBeforeItGetsItsPartition(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	broker := gregortest.Start(t)
	dial := func(options ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(options, kgo.SeedBrokers(broker.Addr()))...)
	}
	client, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	produce := func(value string) {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	produce("old")
	query := browse.Query{Topics: []string{"t"}, Group: "g", From: admin.Position{Kind: admin.Latest}}
	reader, err := browse.Plan(ctx, admin.New(client, time.Minute), query)
	if err != nil {
		t.Fatal(err)
	}
	produce("new")
	if err := reader.Open(dial); err != nil {
		t.Fatal(err)
	}
	defer reader.Client().CloseAllowingRebalance()
	var batches []browse.Batch
	for len(batches) == 0 {
		if _, batches, err = reader.Poll(ctx); err != nil {
			t.Fatalf("the member has read nothing: %v", err)
		}
		reader.Client().AllowRebalance()
	}
	if first := string(batches[0].Records[0].Value); first != "new" {
		t.Errorf("the member has started at %q", first)
	}
}
