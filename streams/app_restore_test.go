package streams

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// It can take a moment for every broker to learn about a newly created changelog topic.
func TestChangelogOffsetsWaitForNewTopic(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	created := make(chan error, 1)
	go func() {
		time.Sleep(300 * time.Millisecond)
		made, err := admin.CreateTopic(t.Context(), 1, 1, nil, "changelog")
		if err == nil {
			err = made.Err
		}
		created <- err
	}()
	r := &restorer{brokers: &brokers.Client{Kafka: client, Warnings: &brokers.Warnings{Logger: slog.Default()}},
		layout: func() *topicLayout { return &topicLayout{} }}
	starts, ends, err := r.changelogOffsets(t.Context(), []string{"changelog"}, 0)
	if err != nil || starts["changelog"] != 0 {
		t.Fatal(starts, ends, err)
	}
	if err := <-created; err != nil {
		t.Fatal(err)
	}
}

// If an instance crashes, the next owners of its tasks have to wait until its transaction times out.
func TestTaskStartWaitsForTransactionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // with a fake clock
		b := &brokers.Client{Warnings: &brokers.Warnings{Logger: slog.New(slog.DiscardHandler)}}
		crashed := time.Now()
		err := b.Retry(t.Context(), func() error {
			if time.Since(crashed) < maxTransactionTimeout {
				return kerr.UnstableOffsetCommit
			}
			return nil
		})
		if err != nil {
			t.Errorf("gave up after %v: %v", time.Since(crashed), err)
		}
	})
}
