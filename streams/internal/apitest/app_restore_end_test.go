package streams_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams"
)

// Retention can delete the rest of a changelog while a task is reading it, in which case no fetched record shows that
// the end has been reached.
func TestRestoreEndsIfRestOfChangelogIsDeleted(t *testing.T) {
	t.Parallel()
	const changelog = "app-rows-changelog"
	c := startCluster(t, map[string]int32{"in": 1, changelog: 1})
	for range 20 {
		c.sendNow(changelog, "k", "v") // one batch for each record
	}
	var once sync.Once
	r := c.run(streams.Config{
		ClientOptions: []kgo.Opt{kgo.FetchMaxBytes(1), kgo.FetchMaxPartitionBytes(1)}, // each fetch returns one batch
		OnRestoreProgress: func(streams.TaskID, int) {
			once.Do(func() {
				end := kadm.Offsets{}
				end.Add(kadm.Offset{Topic: changelog, At: 20})
				if deleted, err := c.admin.DeleteRecords(context.Background(), end); err != nil || deleted.Error() != nil {
					t.Error(err, deleted.Error())
				}
			})
		},
	}, func(b *streams.Builder) { stream(b, "in").GroupByKey().Count(counts("rows")) })
	waitUntil(t, "the restore to finish", func() bool { return len(r.app.Tasks()) == 1 })
}

// Compaction can delete the last records of a topic.
func TestAppStartsIfLastRecordOfGlobalTableIsCompacted(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1}, gregortest.With("log.cleaner.backoff.ms", "10"), gregortest.With("log.retention.check.interval.ms", "10"))
	one, zero, compact := "1", "0", "compact"
	if made, err := c.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"segment.ms": &one, "min.cleanable.dirty.ratio": &zero}, "all"); err != nil || made.Err != nil {
		t.Fatal(err, made.Err)
	}
	brokers := admin.New(c.client, time.Second)
	size := func() int64 {
		topics, err := brokers.Topics(t.Context(), "all")
		if err != nil {
			t.Fatal(err)
		}
		sizes, err := brokers.Sizes(t.Context(), topics[0])
		if err != nil {
			t.Fatal(err)
		}
		return sizes[0]
	}
	c.sendNow("all", "k", "v")
	if err := c.client.ProduceSync(t.Context(), &kgo.Record{Topic: "all", Value: []byte("compaction deletes records without a key")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	full := size()
	if _, err := c.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: &compact}}, "all"); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "compaction", func() bool { return size() < full })

	r := c.run(streams.Config{}, func(b *streams.Builder) {
		streams.GlobalTableFrom(b, topicOf("all"))
		stream(b, "in").To(topicOf("out"))
	})
	waitUntil(t, "the task", func() bool { return len(r.app.Tasks()) == 1 })
}
