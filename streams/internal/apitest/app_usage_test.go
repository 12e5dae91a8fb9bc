package streams_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
)

func TestUsageHasStoresAndInternalTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "out": 1})
	value := strings.Repeat("v", 99)
	c.send("in", "a", value, 1)
	c.send("in", "b", value, 1)
	c.flush()
	build := func(b *streams.Builder) {
		moved := stream(b, "in").Repartition()
		moved.ToTable(kv("memory"))
		moved.ToTable(kv("disk").WithBackend(diskstore.Pebble))
		moved.To(topicOf("out"))
	}
	config := streams.Config{StateDir: t.TempDir()}
	first := c.run(config, build)
	const written = 2 * 100 * 3 // each record goes to the repartition topic and two changelogs
	waitUntil(t, "the internal records", func() bool { return streamhook.Usage(first.app).InternalBytes == written })
	if stores := streamhook.Usage(first.app).Stores; len(stores) != 2 || stores["memory"] < 200 || stores["disk"] < 200 {
		t.Errorf("got the stores %v", stores)
	}
	first.close()
	if got := streamhook.Usage(first.app).InternalBytes; got != written {
		t.Errorf("got %d internal bytes after the tasks have closed", got)
	}
	second := c.run(config, build)
	waitUntil(t, "the restored stores", func() bool {
		stores := streamhook.Usage(second.app).Stores
		return stores["memory"] >= 200 && stores["disk"] > 0
	})
}
