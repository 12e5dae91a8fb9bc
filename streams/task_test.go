package streams

import (
	"errors"
	"testing"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

var errDisk = errors.New("input/output error")

// brokenStore is a store whose disk has failed.
type brokenStore struct{ BytesStore }

func (brokenStore) Get([]byte) []byte { panic(errDisk) }
func (brokenStore) Put(_, _ []byte)   { panic(errDisk) }

// If a store fails during a restore or a query, the caller gets an error. A panic would crash the process.
func TestStoreFailureIsReturned(t *testing.T) {
	b := NewBuilder()
	rows := NewKVStore("latest", serde.String, serde.String).WithSupplier(func(TaskID, string) (BytesStore, error) { return brokenStore{}, nil })
	StreamFrom(b, NewTopic("lines", serde.String, serde.String)).GroupByKey().Reduce(func(_, v string) string { return v }, rows)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	task, err := topology.newTask(taskConfig{ApplicationID: "app", cache: &cacheBudget{}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Restore(engine.Message{Topic: "app-latest-changelog", Key: []byte("k"), Value: []byte("v")}); !errors.Is(err, errDisk) {
		t.Errorf("Restore returned %v", err)
	}
	_, err = task.runQuery(func(t *streamTask) bool {
		_, ok := rows.Open(t).Get("k")
		return ok
	})
	if !errors.Is(err, errDisk) {
		t.Errorf("the query returned %v", err)
	}
}

type discard struct{}

func (discard) Send(engine.Message) {}
func (discard) Log(engine.Message)  {}

// All tasks of an app share one cache budget. When a task loses its partitions and closes without committing, it must
// release its share.
func TestClosedTaskReleasesItsCache(t *testing.T) {
	b := NewBuilder()
	StreamFrom(b, NewTopic("in", serde.String, serde.String)).GroupByKey().Count(NewKVStore("counts", serde.String, serde.Int64).WithCaching())
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	shared := &cacheBudget{max: 1 << 20}
	task, err := topology.newTask(taskConfig{ApplicationID: "app", cache: shared}, discard{})
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Process(engine.Message{Topic: "in", Key: []byte("k"), Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	if shared.used.Load() == 0 {
		t.Error("the change is not in the cache")
	}
	if err := task.Close(); err != nil {
		t.Fatal(err)
	}
	if n := shared.used.Load(); n != 0 {
		t.Errorf("%d bytes are still in use", n)
	}
}
