package worker_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

const script = "testdata/rest.txt"

// TestRESTMatchesKafkaConnect sends the requests in testdata/rest.txt, and compares the responses. "make integration"
// also sends them to Kafka Connect.
func TestRESTMatchesKafkaConnect(t *testing.T) {
	t.Parallel()
	w := startWorker(t, gregortest.Start(t).Addr())
	w.until("GET", "/health", "", "healthy")
	w.replay(func(request, got, java, ours string) {
		if want := cmp.Or(ours, java); !sameResponse(got, want) {
			t.Errorf("%s\n got %s\nwant %s", request, got, want)
		}
	})
}

// replay sends the requests in the script. For each one, it calls check with the actual response, Kafka Connect's
// recorded response, and Gregor's expected response if that deliberately differs. It returns a copy of the script in
// which the actual responses replace the recorded ones.
func (w *testWorker) replay(check func(request, got, java, ours string)) string {
	t := w.t
	text, err := os.ReadFile(script)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	appendTo(t, filepath.Join(dir, "in"), []byte("hello\nworld\n"))
	var recorded strings.Builder
	all := strings.Split(string(text), "\n")
	for i, line := range all {
		if line == "" || strings.HasPrefix(line, "< ") {
			continue
		}
		recorded.WriteString(line + "\n")
		if strings.HasPrefix(line, "#") || strings.HasPrefix(line, "> ") {
			continue
		}
		request, wait, _ := strings.Cut(line, " | ")
		method, path, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(path, " ")
		wait, partly := strings.CutSuffix(wait, "…")
		java := strings.TrimPrefix(all[i+1], "< ")
		ours, differs := strings.CutPrefix(all[i+2], "> ")
		if !differs {
			ours = ""
		}
		got := ""
		// Workers do not update the states of a connector and its tasks atomically.
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			status, response := w.wait(method, path, strings.ReplaceAll(body, "$DIR", dir), wait)
			if partly {
				response = "…"
			}
			got = strconv.Itoa(status) + " " + strings.ReplaceAll(mask(response), dir, "$DIR")
			if !strings.HasSuffix(path, "/status") || sameResponse(got, java) || time.Now().After(deadline) {
				break
			}
		}
		recorded.WriteString("< " + got + "\n")
		check(line, got, java, ours)
	}
	return recorded.String()
}

func sameResponse(got, want string) bool {
	gotStatus, gotBody, _ := strings.Cut(got, " ")
	wantStatus, wantBody, _ := strings.Cut(want, " ")
	var x, y any
	return gotStatus == wantStatus &&
		(gotBody == wantBody || json.Unmarshal([]byte(gotBody), &x) == nil && json.Unmarshal([]byte(wantBody), &y) == nil && reflect.DeepEqual(x, y))
}

// wait repeats a request until the response contains want.
func (w *testWorker) wait(method, path, body, want string) (status int, response string) {
	eventually(w.t, func() bool {
		status, response = w.call(method, path, body)
		return strings.Contains(response, want) && status != 409 || strings.Contains(response, "already exists")
	}, func() string { return method + " " + path + ": " + response })
	return status, response
}

// mask replaces the values that vary between runs.
func mask(response string) string {
	var body any
	if json.Unmarshal([]byte(response), &body) != nil {
		return response
	}
	var visit func(v any)
	visit = func(v any) {
		switch v := v.(type) {
		case map[string]any:
			for key := range v {
				switch key {
				case "worker_id", "version", "commit", "kafka_cluster_id":
					v[key] = "*"
				default:
					visit(v[key])
				}
			}
		case []any:
			for _, item := range v {
				visit(item)
			}
		}
	}
	visit(body)
	text, _ := json.Marshal(body)
	return string(text)
}

func TestLogLevelOfAllWorkers(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t).Addr()
	var logger atomic.Pointer[slog.Logger]
	probe := &connect.Plugin{Class: "Probe", Sink: func(context.Context, connect.Config) (connect.Sink, error) { return nil, errors.New("not used") },
		Check: func(ctx context.Context, _ connect.Config) (map[string]string, error) {
			logger.Store(host.Of(ctx).Logger)
			return nil, nil
		}}
	first := startWorkerWith(t, func(o *worker.Options) { o.Plugins = []*connect.Plugin{probe} }, broker)
	first.until("GET", "/health", "", "healthy")
	first.until("PUT", "/connector-plugins/Probe/config/validate", `{"name":"p","connector.class":"Probe","topics":"t"}`, `"error_count":0`)
	if logger.Load().Enabled(t.Context(), slog.LevelDebug) {
		t.Fatal("connectors log debug messages by default")
	}
	first.until("GET", "/admin/loggers/nope", "", "404")
	first.until("PUT", "/admin/loggers/root", `{"level":"LOUD"}`, "404")
	first.until("PUT", "/admin/loggers/root", `{"level":"ERROR"}`, `200 ["root"]`)
	first.until("GET", "/admin/loggers", "", `{"root":{"level":"ERROR","last_modified":1`)
	second := startWorker(t, broker)
	second.until("PUT", "/admin/loggers/root?scope=cluster", `{"level":"debug"}`, "204")
	for _, w := range []*testWorker{first, second} {
		w.until("GET", "/admin/loggers/root", "", "DEBUG")
	}
	if !logger.Load().Enabled(t.Context(), slog.LevelDebug) {
		t.Error("connectors do not log debug messages")
	}
}

// Kafka Connect ignores a slash at the end of a path and a byte order mark, and many published examples rely on that.
func TestRESTAcceptsSlashesAndMarks(t *testing.T) {
	t.Parallel()
	w := startWorker(t, gregortest.Start(t).Addr())
	w.until("GET", "/health/", "", "healthy")
	config := `{"connector.class": "FileStreamSink", "file": "` + t.TempDir() + `/out", "topics": "t"}`
	for _, c := range []struct {
		method, path, body, want string
		status                   int
	}{
		{"POST", "/connectors/", "\ufeff" + `{"name": "a", "config": ` + config + `}`, `"name":"a"`, 201},
		{"PUT", "/connectors/b%25/config/", config, `"name":"b%"`, 201},
		{"GET", "/connectors/b%25/", "", `"name":"b%"`, 200},
		{"GET", "/connectors/?expand=info", "", `"a":{"info"`, 200},
		{"PUT", "/connector-plugins/FileStreamSink/config/validate/", config, "error_count", 200},
		{"GET", "/connector-plugins/", "", "FileStreamSink", 200},
		{"PUT", "/connectors/c/config", strings.Replace(config, `"t"`, "\"caf\xe9\"", 1), "line 1: the byte 0xE9 is not UTF-8", 400},
		{"PUT", "/connectors/a/pause/", "", "", 202},
		{"DELETE", "/connectors/a/", "", "", 204},
	} {
		if status, got := w.wait(c.method, c.path, c.body, c.want); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s %s: %d %s", c.method, c.path, status, got)
		}
	}
}
