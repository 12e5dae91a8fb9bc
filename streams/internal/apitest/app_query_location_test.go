package streams_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func TestQueryForAKeyOfAnotherInstanceIsAnError(t *testing.T) {
	t.Parallel()
	const keys = 100
	c := startCluster(t, map[string]int32{"java": 4, "kcat": 4, "custom": 4})
	c.sendRows("java", murmurHash, 4, keys, "v", 1)
	c.sendRows("kcat", kcatHash, 4, keys, "v", 1)
	c.sendRows("custom", lastDigitHash, 4, keys, "v", 1)
	windows := streams.NewWindowStore("windows", plain, serde.Int64)
	build := func(b *streams.Builder) {
		table(b, "java", kv("java"))
		table(b, "custom", kv("custom"))
		kcat := stream(b, "kcat")
		kcat.ToTable(kv("kcat"))
		moved := kcat.Repartition()
		moved.ToTable(kv("versioned").WithHistory(time.Hour))
		streams.CountByWindow(moved.GroupByKey().WindowedBy(streams.Tumbling(time.Hour).WithGrace(0)), windows)
	}
	first := c.run(streams.Config{QueryURL: "http://first"}, build)
	waitUntil(t, "all records", func() bool { return totalOf(first, func(m streams.TaskMetrics) int64 { return m.Processed }) == 4*keys })
	second := c.run(streams.Config{QueryURL: "http://second"}, build) // which sees no input, only its rows
	apps := map[string]*streams.App{"http://first": first.app, "http://second": second.app}
	waitUntil(t, "divided tasks", func() bool { return len(first.app.Tasks()) == 8 && len(second.app.Tasks()) == 8 })

	type store struct {
		has    func(*streams.App, string) (bool, error)
		locate func(*streams.App, string) (streams.KeyLocation, error)
	}
	stores := map[string]store{"windows": {func(app *streams.App, key string) (found bool, err error) {
		err = windows.Query(app, key, time.UnixMilli(0), time.UnixMilli(1), func(time.Time, int64) bool { found = true; return false })
		return found, err
	}, windows.Locate}}
	for _, name := range []string{"java", "kcat", "versioned"} {
		stores[name] = store{func(app *streams.App, key string) (bool, error) {
			_, found, err := kv(name).Query(app, key)
			return found, err
		}, kv(name).Locate}
	}
	for i := range 2 * keys { // half of them do not exist
		key := fmt.Sprint("k", i)
		for name, s := range stores {
			answers := 0
			for url, app := range apps {
				var at streams.KeyLocation
				waitUntil(t, "the location in "+name, func() bool { at, _ = s.locate(app, key); return at.URL != "" })
				found, err := s.has(app, key)
				if at.Local != (at.URL == url) || at.Local && (err != nil || found != (i < keys)) ||
					!at.Local && !errors.Is(err, streams.ErrStoreUnavailable) {
					t.Fatalf("key %s of store %s on %s: got %v, %v at %+v", key, name, url, found, err, at)
				}
				if at.Local {
					answers++
				}
			}
			if answers != 1 {
				t.Fatalf("key %s of store %s has %d owners", key, name, answers)
			}
		}
		for url, app := range apps {
			if _, found, err := kv("custom").Query(app, key); i < keys && !found && err == nil {
				t.Fatalf("%s denies the key %s of a topic with a custom partitioner", url, key)
			}
		}
	}
	rows := 0
	for _, app := range apps {
		c.check(nil, kv("java").QueryLocal(app, func(_, _ string) bool { rows++; return true }))
	}
	if rows != keys {
		t.Errorf("got %d local rows in all", rows)
	}
}
