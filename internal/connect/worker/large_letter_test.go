package worker_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

func TestDeadLettersMayBeAsLargeAsTheirTopicAllows(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t, gregortest.With("message.max.bytes", "10000000")).Addr()
	client := newClient(t, broker, kgo.ProducerBatchMaxBytes(10_000_000), kgo.DefaultProduceTopic("in"))
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "in"); err != nil {
		t.Fatal(err)
	}
	notJSON := bytes.Repeat([]byte("x"), 1_500_000)
	if err := client.ProduceSync(t.Context(), kgo.SliceRecord(notJSON), kgo.StringRecord("7")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(t.TempDir(), "out")
	startWorker(t, broker).until("POST", "/connectors", connector("out", "FileStreamSink", "file", out, "topics", "in",
		"value.converter", "JsonConverter", "value.converter.schemas.enable", "false", "errors.tolerance", "all",
		"errors.deadletterqueue.topic.name", "failed", "errors.deadletterqueue.topic.replication.factor", "1"), "201")
	waitForFile(t, out, []byte("7\n")) // the task would have failed at a letter that it cannot write
}
