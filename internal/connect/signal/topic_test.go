package signal

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func TestRestoredSignalsDoNotRunAgainWhileTheTrashDoesNotAnswer(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, newClient := t.Context(), kit.Clients(gregortest.Start(t).Addr(), nil)
	client, err := newClient(kgo.AllowAutoTopicCreation())
	check(err)
	defer client.Close()
	check(client.ProduceSync(ctx, &kgo.Record{Topic: "signals"}).FirstErr())
	r := &topicReader{topic: "signals", logger: slog.New(slog.DiscardHandler)}
	before, err := r.describe(ctx, client)
	check(err)
	r.position = topicPosition{TopicID: before.id, Offsets: map[int32]int64{0: 1}}

	brokers := admin.New(client, time.Minute)
	check(brokers.DeleteTopic(ctx, "signals"))
	list, err := brokers.Trash.List(ctx, wire.TrashQuery{})
	check(err)
	_, err = brokers.Trash.Restore(ctx, wire.TrashCommand{ID: list.Entries[0].ID}, time.Minute, func(wire.TrashRestore) {})
	check(err)
	now, err := r.describe(ctx, client)
	check(err)

	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.DescribeLogDirs.Int16(), -1) // it carries the question
	cannotAsk, err := newClient(kgo.MaxVersions(versions))
	check(err)
	defer cannotAsk.Close()
	if next, _, err := r.seek(ctx, cannotAsk, now); err == nil {
		t.Errorf("without an answer, the reader starts at %v", next.Offsets)
	}
	if next, _, err := r.seek(ctx, client, now); err != nil || next.Offsets[0] != 1 {
		t.Errorf("the reader starts at %v, want offset 1: %v", next.Offsets, err)
	}

	// A reader without a position depends on its predecessor's group in the same way.
	versions = kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), -1)
	cannotFetch, err := newClient(kgo.MaxVersions(versions))
	check(err)
	defer cannotFetch.Close()
	r.position, r.group = topicPosition{}, "kafka-signal"
	if next, _, err := r.seek(ctx, cannotFetch, now); err == nil {
		t.Errorf("without the group's offsets, the reader starts at %v", next.Offsets)
	}
	_, _, err = r.seek(ctx, client, now)
	check(err)
}

func TestSignalsDoNotRunAgainWhenTheirTopicReplacesItsSuccessor(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	client, err := kit.Clients(gregortest.Start(t).Addr(), nil)(kgo.AllowAutoTopicCreation())
	check(err)
	defer client.Close()
	r := &topicReader{topic: "signals", group: "kafka-signal", logger: slog.New(slog.DiscardHandler)}
	wantStart := func(offset int64) {
		t.Helper()
		shape, err := r.describe(ctx, client)
		check(err)
		r.position, _, err = r.seek(ctx, client, shape)
		check(err)
		client.PurgeTopicsFromClient("signals")
		if got := r.position.Offsets[0]; got != offset {
			t.Fatalf("the reader starts at %d, want %d", got, offset)
		}
	}
	check(client.ProduceSync(ctx, &kgo.Record{Topic: "signals"}).FirstErr())
	wantStart(0)
	r.position.Offsets[0]++

	brokers := admin.New(client, time.Minute)
	check(brokers.DeleteTopic(ctx, "signals"))
	check(client.ProduceSync(ctx, &kgo.Record{Topic: "signals"}).FirstErr())
	wantStart(0)

	list, err := brokers.Trash.List(ctx, wire.TrashQuery{})
	check(err)
	_, err = brokers.Trash.Restore(ctx, wire.TrashCommand{ID: list.Entries[0].ID, Replace: true}, time.Minute, func(wire.TrashRestore) {})
	check(err)
	wantStart(1)
}
