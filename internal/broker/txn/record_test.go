package txn

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// The expected record was written by Apache Kafka 4.4 for an InitProducerId request.
func TestRecordsMatchKafka(t *testing.T) {
	const (
		wantKey   = "0000 000e6b31373937343838323437323232"
		wantValue = "0001 00000000000007d2 0000 0000ea60 00 00 000001a282a60588 ffffffffffffffff 01 00 08 00000000000007d2"
	)
	next, _ := newTransaction(2002).initProducer(kafka.NoProducer, 2002, 60000, 0x1a282a60588)
	key, value := encoded(t, Record{"k1797488247222", next})
	if key != strings.ReplaceAll(wantKey, " ", "") || value != strings.ReplaceAll(wantValue, " ", "") {
		t.Errorf("got %s %s", key, value)
	}
}

func encoded(t *testing.T, r Record) (key, value string) {
	batch, err := codec{}.Encode([]Record{r}, 1)
	if err != nil {
		t.Fatal(err)
	}
	b, _, err := record.Next(batch)
	if err != nil {
		t.Fatal(err)
	}
	_ = b.Records(record.Decompression{}, func(r record.Record) error {
		key, value = hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)
		return nil
	})
	return key, value
}

func TestEncodeAndDecodeRecords(t *testing.T) {
	want := []Record{
		{"gone", nil},
		{"all fields", &transaction{
			state: prepareCommit, producer: kafka.Producer{ID: 1, Epoch: maxEpoch}, timeout: 3, version: version2, started: 4, updated: 5,
			previousID: 6, nextID: 7, lastEpoch: -1,
			partitions: []kafka.TopicPartition{{Topic: "a", Partition: 1}, {Topic: "a", Partition: 2}, {Topic: "b"}},
		}},
	}
	batch, err := codec{}.Encode(want, 1)
	if err != nil {
		t.Fatal(err)
	}
	var got []Record
	if err := (codec{}).Decode(0, batch, func(_ int64, r Record) { got = append(got, r) }); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestDecodeOldAndInvalidRecords(t *testing.T) {
	old := kmsg.NewTxnMetadataValue()
	old.ProducerID, old.State, old.Topics = 5, 4, []kmsg.TxnMetadataValueTopic{}
	builder := record.NewBuilder(record.DefaultBatchOptions())
	add := func(keyVersion int16, id string, value []byte) {
		builder.Add(1, (&kmsg.TxnMetadataKey{Version: keyVersion, TransactionalID: id}).AppendTo(nil), value)
	}
	add(0, "version 0", old.AppendTo(nil))
	add(0, "truncated", old.AppendTo(nil)[:9])
	add(9, "unknown type", old.AppendTo(nil))
	old.State = 7
	add(0, "invalid state", old.AppendTo(nil))
	var got []string
	err := codec{}.Decode(0, builder.Build(), func(_ int64, r Record) { got = append(got, r.id+" "+r.state.state.String()) })
	if err != nil || !reflect.DeepEqual(got, []string{"version 0 CompleteCommit"}) {
		t.Errorf("got %q, %v", got, err)
	}
}
