package connector_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// A worker admits queries by what they take while they are idle. This test is not parallel, because it looks at the whole heap.
func TestIdleQueriesKeepNoBatches(t *testing.T) {
	const partitions = 2
	s := newSite(t)
	write := func(topic, config, format string) {
		s.createTopic(topic, partitions, config)
		var records []kgo.Record
		for id := range 1000 {
			row := fmt.Sprintf(`{"id":%d,"name":"n%d","note":"%01500d"}`, id, id%7, id)
			records = append(records, kgo.Record{Topic: topic, Partition: int32(id % partitions), Key: fmt.Appendf(nil, `{"id":%d}`, id),
				Value: fmt.Appendf(nil, format, row), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte("1")}}})
		}
		s.produce(records...)
	}
	write("events", "delete", "%s")
	write("changes", "compact", `{"op":"c","before":null,"after":%s,"source":{"ts_ms":1}}`)
	for i, selection := range []string{
		"SELECT * FROM events WHERE id > 5",
		"SELECT name, COUNT(*) AS n FROM events GROUP BY name",
		"SELECT name, COUNT(*) AS n FROM changes GROUP BY name",
		"SELECT e.id, c.name FROM events e JOIN changes c ON c.id = e.id",
	} {
		name := fmt.Sprint("q", i)
		s.run("CREATE TABLE " + name + " AS " + selection)
		s.awaitEnd(name)
		harness.Retry(t, func() error {
			if kept := decompressedBytes(); kept > 256<<10 {
				return fmt.Errorf("%s: %d bytes of batches are still in memory", selection, kept)
			}
			return nil
		})
	}
}

// decompressedBytes returns the size of the live objects that queries have allocated for decompressed batches. The profile has only
// a sample of small objects, but most of those as large as a batch.
func decompressedBytes() (bytes int64) {
	runtime.GC()
	count, _ := runtime.MemProfile(nil, false)
	sites := make([]runtime.MemProfileRecord, 2*count)
	count, _ = runtime.MemProfile(sites, false)
	for _, site := range sites[:count] {
		for frames, more := runtime.CallersFrames(site.Stack()), true; more; {
			var frame runtime.Frame
			if frame, more = frames.Next(); strings.HasSuffix(frame.Function, "buffers.(*reader).Decompress") {
				bytes += site.InUseBytes()
				break
			}
		}
	}
	return bytes
}
