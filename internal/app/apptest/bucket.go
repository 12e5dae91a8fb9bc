package apptest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// StartTiered starts a node whose bucket is a directory, and calls FillTiered.
func StartTiered(t *testing.T, topic string) (b *Browser, bucket string) {
	bucket = t.TempDir()
	b = StartConsole(t, "bucket.url=file://"+bucket, "remote.log.manager.task.interval.ms=50", "share.coordinator.state.topic.num.partitions=1")
	b.FillTiered(topic)
	return b, bucket
}

// TieredKeys are the keys of the records that FillTiered writes.
const TieredKeys = "k0 k1 k2 k3 k4 k5 k6 k7 k8 k9"

// FillTiered creates a tiered topic with one partition. When it returns, at least half of the records are only in the
// bucket, and the node has not cached them. The last record is on the disk.
func (b *Browser) FillTiered(topic string) {
	b.T.Helper()
	b.Want("POST /v1/topics", fmt.Sprintf(`{"name":%q,"partitions":1,"config":{"remote.storage.enable":"true",
		"internal.segment.bytes":"1024","local.retention.bytes":"1500"}}`, topic), "200")
	client := b.Kafka(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for key := range strings.FieldsSeq(TieredKeys) {
		r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(strings.Repeat("v", 600))}
		if err := client.ProduceSync(b.T.Context(), r).FirstErr(); err != nil {
			b.T.Fatal(err)
		}
	}
	const sealedBytes = 9 * 600 // each record has its own segment
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		starts, err := kadm.NewClient(client).ListOffsetsAfterMilli(b.T.Context(), replica.EarliestLocalTimestamp, topic)
		tiered, _ := admin.New(client, time.Minute).Tiered(b.T.Context(), topic)
		if starts[topic][0].Offset >= 5 && tiered != nil && tiered.Bytes > sealedBytes && tiered.LagSegments == 0 {
			return
		} else if time.Now().After(deadline) {
			b.T.Fatalf("the records have not moved to the bucket: %v, %v, %v", starts, tiered, err)
		}
	}
}

// BackUp starts the backup, and waits for its first restorable moment.
func (b *Browser) BackUp() {
	b.T.Helper()
	brokers := admin.New(b.Kafka(), time.Minute)
	for _, action := range []wire.BackupAction{wire.StartBackup, wire.BackUpNow} {
		// With this interval, no step is writing to the bucket when the test removes it.
		command := wire.BackupCommand{Action: action, IntervalMs: (10 * time.Minute).Milliseconds()}
		if _, err := brokers.Backups.ControlBackup(b.T.Context(), command, time.Minute, func(wire.BackupStatus) {}); err != nil {
			b.T.Fatal(err)
		}
	}
}
