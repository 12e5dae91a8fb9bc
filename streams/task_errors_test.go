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
