package gateway_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestStreamHasCommittedRecordsByDefault(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics", `{"name":"t"}`, "200")
	producer := b.Kafka(kgo.TransactionalID("p"), kgo.DefaultProduceTopic("t"))
	begin := func(value string) error {
		return errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	err := errors.Join(begin("undone"), producer.EndTransaction(t.Context(), kgo.TryAbort),
		begin("kept"), producer.EndTransaction(t.Context(), kgo.TryCommit), begin("pending"))
	if err != nil {
		t.Fatal(err)
	}
	const read = "GET /rest/v1/topics/t/records?until=end"
	got := b.Want(read, "", `"kept"`, `"error_code":40904`, "offsets 4 to 4 of t-0", "isolation=uncommitted")
	if strings.Contains(got, "undone") || strings.Contains(got, "pending") {
		t.Error(got)
	}
	b.With("Accept", "text/event-stream").Want(read, "", `"kept"`, "event: notice\n", `"event":"transaction_open"`)
	b.Want(read+"&isolation=uncommitted", "", "undone", "kept", "pending")

	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	b.Until(read, "pending")
}
