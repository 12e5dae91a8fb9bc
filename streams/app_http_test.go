package streams

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams/internal/balancer"
	"github.com/gregorhq/gregor/streams/serde"
)

// The error for an invalid query must not look like the error for an unavailable instance, because clients would then
// retry the query.
func TestInvalidRemoteQueryIsNotRetriable(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		replyError(w, http.StatusBadRequest, errors.New("invalid key"))
	}))
	defer server.Close()
	_, err := queryInstance(t.Context(), server.URL, httptest.NewRequest(http.MethodGet, "/stores/rows/x", nil))
	if !errors.As(err, new(queryError)) || fmt.Sprint(err) != "invalid key" {
		t.Errorf("got %T: %v", err, err)
	}
}

// A key that was not found may be in a task that is still restoring its rows. Clients must not conclude that the key
// does not exist.
func TestMissingKeyIsUnavailableWhileTaskRestores(t *testing.T) {
	instance := func(status int, answer any) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { reply(w, status, answer) }))
		t.Cleanup(server.Close)
		return server.URL
	}
	without, restoring := instance(http.StatusNotFound, nil), instance(http.StatusServiceUnavailable, nil)
	with := instance(http.StatusOK, httpRows{Rows: []httpRow{{Key: []byte(`"k"`), Value: []byte("1")}}})

	b := NewBuilder()
	StreamFrom(b, NewTopic("in", serde.String, serde.String)).GroupByKey().Count(NewKVStore("rows", serde.String, serde.Int64))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name      string
		restoring bool // whether this instance has a task that is restoring
		others    []string
		want      int
	}{
		{"no instance has the key", false, []string{without}, http.StatusNotFound},
		{"a task of this instance is restoring", true, []string{without}, http.StatusServiceUnavailable},
		{"a task of another instance is restoring", false, []string{without, restoring}, http.StatusServiceUnavailable},
		{"another instance has the key", true, []string{without, restoring, with}, http.StatusOK},
	} {
		a, err := NewApp(topology, Config{ApplicationID: "app", Brokers: []string{"127.0.0.1:1"}, QueryURL: "http://this"})
		if err != nil {
			t.Fatal(err)
		}
		tasks := map[string][]taskID{}
		for i, url := range c.others {
			tasks[url] = []taskID{{Partition: int32(i + 1)}}
		}
		a.session.Load().group.Store(&balancer.GroupInfo{Tasks: tasks})
		if c.restoring {
			a.session.Load().starting[taskID{}] = func() {}
		}
		w := httptest.NewRecorder()
		a.QueryHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/stores/rows/k", nil))
		if w.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}

func TestQueryIsUnavailableUntilAllTasksAreLocated(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK, httpRows{}) }))
	defer other.Close()
	b := NewBuilder()
	StreamFrom(b, NewTopic("in", serde.String, serde.String)).GroupByKey().Count(NewKVStore("rows", serde.String, serde.Int64))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	a, err := NewApp(topology, Config{ApplicationID: "app", Brokers: []string{"127.0.0.1:1"}, QueryURL: "http://this"})
	if err != nil {
		t.Fatal(err)
	}
	a.layout.Store(&topicLayout{partitions: map[string]int32{"in": 2}, topics: map[int][]string{0: {"in"}}})
	for want, tasks := range map[int]map[string][]taskID{
		http.StatusServiceUnavailable: {other.URL: {{Partition: 0}}, "http://this": {{Partition: 1}}}, // which has given up that task
		http.StatusOK:                 {other.URL: {{Partition: 0}, {Partition: 1}}},
	} {
		a.session.Load().group.Store(&balancer.GroupInfo{Tasks: tasks})
		w := httptest.NewRecorder()
		a.QueryHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/stores/rows", nil))
		if w.Code != want {
			t.Errorf("%v: got %d %s, want %d", tasks, w.Code, w.Body, want)
		}
	}
}

// In a query, a key is written as plain text if it is a byte slice or if its JSON encoding is a string. All other keys
// are written as JSON.
func TestParseKey(t *testing.T) {
	type name string
	type point struct{ X, Y int }
	check(t, "7", "7")
	check(t, name("7"), "7")
	check(t, int64(7), "7")
	check(t, -1.5, "-1.5")
	check(t, point{1, 2}, `{"X":1,"Y":2}`)
	check(t, time.Date(2026, 1, 31, 10, 0, 0, 0, time.UTC), "2026-01-31T10:00:00Z")
	if b, err := parseKey[[]byte]("\x00\xff"); err != nil || string(b) != "\x00\xff" {
		t.Errorf("%q %v", b, err)
	}
	if _, err := parseKey[int32]("seven"); err == nil || err.Error() != "invalid key seven for type int32: invalid character 's' looking for beginning of value" {
		t.Error(err)
	}
}

func check[K comparable](t *testing.T, want K, text string) {
	t.Helper()
	if got, err := parseKey[K](text); err != nil || got != want {
		t.Errorf("parseKey(%s) = %v, %v", text, got, err)
	}
}
