package streams

import (
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// After a standby copy of a store has failed, the next copy of the same store must read the whole changelog again.
func TestStandbyRereadsChangelogAfterFailedCopy(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	if made, err := admin.CreateTopic(t.Context(), 1, 1, nil, "lines"); err != nil || made.Err != nil {
		t.Fatal(err, made.Err)
	}
	b := NewBuilder()
	last := func(_, v string) string { return v }
	StreamFrom(b, NewTopic("lines", serde.String, serde.String)).GroupByKey().Reduce(last, NewKVStore("latest", serde.String, serde.String))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	app, err := NewApp(topology, Config{ApplicationID: "app", Brokers: []string{broker.Addr()}, Standbys: 1})
	if err != nil {
		t.Fatal(err)
	}
	session := app.session.Load()
	session.client, app.brokers.Kafka, app.brokers.Admin = client, client, admin
	if err := session.prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "app-latest-changelog", Key: []byte("k"), Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	s, id := session.standbys, taskID{}
	defer s.close()
	for copies := range 2 {
		s.update(t.Context(), []taskID{id})
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			m, _ := s.metrics()
			if len(m) == 1 && m[0].Restored == 1 {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("copy %d has not read the changelog: %+v", copies, m)
			}
		}
		s.mu.Lock()
		s.drop(id)
		s.mu.Unlock()
		s.update(t.Context(), nil)
	}
}

// savedTime is a database that contains only the time of the last Save.
type savedTime struct {
	store.Database
	at int64
}

func (d *savedTime) Number(_, _ string, _ int64) *int64 { return &d.at }
func (d *savedTime) Commit(map[string]int64) error      { return nil }

// An instance that restarts discards copies that were saved more than a day ago. A copy's age must be measured from its
// last save, not from when it was opened.
func TestStandbySavesCurrentTime(t *testing.T) {
	opened := time.Now().Add(-2 * deleteRetention)
	var db savedTime
	standby := &runningTask{streamTask: &streamTask{db: &db, now: opened.UnixMilli()}}
	if err := standby.saveCopy(); err != nil {
		t.Fatal(err)
	}
	if age := time.Since(time.UnixMilli(db.at)); age > time.Hour {
		t.Errorf("the saved timestamp is %v old", age)
	}
}

// A commit that fails with a retriable error is postponed. After five minutes of such errors, the app stops.
func TestPostponedCommitFailsAfterTimeout(t *testing.T) {
	a := &offsetCommitter{}
	for range 3 {
		if err := a.postponeCommit(kerr.NotCoordinator); err != nil {
			t.Fatal(err)
		}
	}
	a.failingSince = a.failingSince.Add(-commitTimeout - time.Second)
	if err := a.postponeCommit(kerr.NotCoordinator); err != kerr.NotCoordinator {
		t.Errorf("got %v after five minutes", err)
	}
}

// The group can assign partitions before kgo.NewClient has returned.
func TestAssignmentSetsClientBeforeNewClientReturns(t *testing.T) {
	a, clients := newSession(&instance{}), make([]*kgo.Client, 2)
	for n := range clients {
		client, err := kgo.NewClient()
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		clients[n] = client
	}
	a.assigned(t.Context(), clients[0], nil)
	if a.client != clients[0] {
		t.Error("the client is not set")
	}
	if a.setClient(clients[1]); a.client != clients[0] {
		t.Error("the client was replaced")
	}
}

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
	bubble.Test(t, func(t *testing.T) { // with a fake clock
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

// Joined topics must have the same partition count. The count is chosen by the same rules as in Java's
// CopartitionedTopicsEnforcer.
func TestRepartitionTopicsOfJoinsAreCopartitioned(t *testing.T) {
	type stream = *Stream[string, string]
	from := func(b *Builder, topic string) stream {
		return StreamFrom(b, NewTopic(topic, serde.String, serde.String))
	}
	rekeyed := func(s stream) stream { return SelectKey(s, func(_, v string) string { return v }) }
	join := func(l, r stream, name string) {
		JoinStreams(l, r, Within(0).WithGrace(0), func(_, l, _ string) string { return l }, WithName(name))
	}
	for _, c := range []struct {
		name  string
		build func(b *Builder, two, four stream)
		want  string // number of partitions of each repartition topic, or an error
	}{
		{"both sides repartitioned", func(b *Builder, two, four stream) {
			join(rekeyed(two), rekeyed(four), "j")
		}, "j-left=4 j-right=4"},
		{"one side configured", func(b *Builder, two, four stream) {
			join(two.Repartition(WithName("l"), WithPartitions(3)), rekeyed(four), "j")
		}, "j-right=3 l=3"},
		{"both sides configured", func(b *Builder, two, four stream) {
			join(two.Repartition(WithName("l"), WithPartitions(3)), four.Repartition(WithName("r"), WithPartitions(5)), "j")
		}, "cannot join topics app-l-repartition and app-r-repartition: they have 3 and 5 partitions"},
		{"joined with a source topic", func(b *Builder, two, four stream) {
			join(two, rekeyed(four), "j")
		}, "j-right=2"},
		{"configured and joined with a source topic", func(b *Builder, two, four stream) {
			join(two, four.Repartition(WithName("r"), WithPartitions(3)), "j")
		}, "cannot join topics two and app-r-repartition: they have 2 and 3 partitions"},
		{"joined with a repartition topic that is joined with a source topic", func(b *Builder, two, four stream) {
			shared := four.Repartition(WithName("r"))
			join(shared, rekeyed(four), "j")
			join(shared, two, "k")
		}, "j-right=2 r=2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := NewBuilder()
			c.build(b, from(b, "two"), from(b, "four"))
			topology, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			layout, err := planTopics(topology, Config{ApplicationID: "app"}, topicsWithPartitions(map[string]int32{"two": 2, "four": 4}))
			if err != nil {
				if !strings.Contains(err.Error(), c.want) {
					t.Errorf("got error %q, want %q", err, c.want)
				}
				return
			}
			want := map[string]int32{"two": 2, "four": 4}
			for field := range strings.FieldsSeq(c.want) {
				name, n, _ := strings.Cut(field, "=")
				want["app-"+name+"-repartition"] = int32(n[0] - '0')
			}
			if !maps.Equal(layout.partitions, want) {
				t.Errorf("got partitions %v, want %v", layout.partitions, want)
			}
		})
	}
}

// topicsWithPartitions returns cluster metadata for the given map from topic name to partition count.
func topicsWithPartitions(topics map[string]int32) kadm.TopicDetails {
	details := kadm.TopicDetails{}
	for topic, n := range topics {
		partitions := kadm.PartitionDetails{}
		for p := range n {
			partitions[p] = kadm.PartitionDetail{Topic: topic, Partition: p}
		}
		details[topic] = kadm.TopicDetail{Topic: topic, Partitions: partitions}
	}
	return details
}

func TestCommitResponseNamesTopicOrItsID(t *testing.T) {
	older := &topicLayout{ids: map[string][16]byte{"a": {}, "b": {}, "c": {}}} // these brokers have no topic IDs
	newer := &topicLayout{ids: map[string][16]byte{"a": {1}, "b": {2}, "c": {3}}}
	for range 20 { // map iteration order is random
		if got := older.nameOf(kmsg.OffsetCommitResponseTopic{Topic: "b"}); got != "b" {
			t.Fatalf("got %q without IDs", got)
		}
		if got := newer.nameOf(kmsg.OffsetCommitResponseTopic{TopicID: [16]byte{2}}); got != "b" {
			t.Fatalf("got %q with IDs", got)
		}
	}
}
