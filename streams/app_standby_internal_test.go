package streams

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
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
