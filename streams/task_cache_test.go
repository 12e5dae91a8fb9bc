package streams

import (
	"testing"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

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
