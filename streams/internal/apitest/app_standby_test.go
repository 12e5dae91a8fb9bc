package streams_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
)

func waitUntil(t *testing.T, what string, reached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !reached(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// When an instance stops, the other one takes over its tasks. The remaining instance has standby copies of the tasks'
// stores, so it restores nothing.
func TestStandbyTakesOver(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 4, "memory": 2, "disk": 2})
	var restored atomic.Int64
	config := func() streams.Config {
		return streams.Config{Standbys: 1, StateDir: t.TempDir(), OnRestoreEnd: func(_ streams.TaskID, n int, _ time.Duration) { restored.Add(int64(n)) }}
	}
	first, second := c.run(config(), countOnce), c.run(config(), countOnce)
	copied := func() (tasks int, records int64) {
		for _, r := range []*instance{first, second} {
			for _, s := range r.app.Metrics().Standbys {
				tasks, records = tasks+1, records+s.Restored
			}
		}
		return tasks, records
	}
	waitUntil(t, "a copy of each task", func() bool {
		n, _ := copied()
		return n == 8 && len(first.app.Tasks()) == 6 && len(second.app.Tasks()) == 6
	})
	sent := 0
	send := func() {
		for range 500 {
			c.send("lines", fmt.Sprint(sent), string(rune('a'+sent%5)), int64(sent))
			sent++
		}
		c.flush()
		c.wantCounts("memory", sent/5)
		c.wantCounts("disk", sent/5)
	}
	send()
	waitUntil(t, "copies of all rows", func() bool { _, n := copied(); return n == int64(2*sent) })
	restored.Store(0)
	first.close()
	waitUntil(t, "takeover", func() bool { return len(second.app.Tasks()) == 12 })
	if n := restored.Load(); n != 0 {
		t.Errorf("%d records were restored, want 0", n)
	}
	send()
	second.wantState("in-memory", int64(sent/5))
	second.wantState("on-disk", int64(sent/5))
}

// Each instance answers queries for the stores of all instances.
func TestQueryHandlerAsksOtherInstances(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 4, "memory": 2, "disk": 2})
	var instances []*instance
	for range 2 {
		var handler atomic.Pointer[http.Handler]
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*handler.Load()).ServeHTTP(w, r) }))
		t.Cleanup(server.Close)
		r := c.run(streams.Config{StateDir: t.TempDir(), QueryURL: server.URL + "/streams"}, countOnce)
		h := http.StripPrefix("/streams", r.app.QueryHandler())
		handler.Store(&h)
		instances = append(instances, r)
	}
	waitUntil(t, "tasks on both instances", func() bool { return len(instances[0].app.Tasks()) == 6 && len(instances[1].app.Tasks()) == 6 })
	for i := range 50 {
		c.send("lines", fmt.Sprint(i), string(rune('a'+i%5)), int64(i))
	}
	c.flush()
	c.wantCounts("memory", 10)
	for _, r := range instances {
		h := r.app.QueryHandler()
		waitUntil(t, "the owners of all tasks", func() bool {
			status, _ := getJSON(t, h, "/stores/in-memory")
			return status != http.StatusServiceUnavailable
		})
		for key := range strings.SplitSeq("abcde", "") {
			if status, answer := getJSON(t, h, "/stores/in-memory/"+key); status != http.StatusOK || !strings.Contains(answer, `"value":10`) {
				t.Errorf("key %s: %d %s", key, status, answer)
			}
		}
		if status, answer := getJSON(t, h, "/stores/in-memory"); status != http.StatusOK || strings.Count(answer, `"value":10`) != 5 {
			t.Errorf("all keys: %d %s", status, answer)
		}
		if status, answer := getJSON(t, h, "/stores/in-memory?limit=3"); status != http.StatusOK || strings.Count(answer, `"value":10`) != 3 || !strings.Contains(answer, `"more":true`) {
			t.Errorf("three keys: %d %s", status, answer)
		}
		if status, answer := getJSON(t, h, "/stores/in-memory/z"); status != http.StatusNotFound {
			t.Errorf("unknown key: %d %s", status, answer)
		}
	}
}
