package worker_test

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
)

var record = flag.String("record", "", "write the responses of the Kafka Connect worker at this `URL` to testdata/rest.txt")

// TestRESTMatchesKafkaConnect sends the requests in testdata/rest.txt, and compares the responses with those recorded
// in the file. To record the responses again, start Kafka Connect with the file connectors and StringConverter, and use
// the -record flag.
func TestRESTMatchesKafkaConnect(t *testing.T) {
	const name = "testdata/rest.txt"
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	appendTo(t, filepath.Join(dir, "in"), []byte("hello\nworld\n"))
	w := &testWorker{t: t, url: *record}
	if *record == "" {
		w = startWorker(t, gregortest.Start(t).Addr())
		w.until("GET", "/health", "", "healthy")
	}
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
		status, response := w.wait(method, path, strings.ReplaceAll(body, "$DIR", dir), wait)
		got := strconv.Itoa(status) + " " + strings.ReplaceAll(mask(response), dir, "$DIR")
		if *record != "" {
			recorded.WriteString("< " + got + "\n")
			continue
		}
		want := strings.TrimPrefix(all[i+1], "< ")
		if ours, ok := strings.CutPrefix(all[i+2], "> "); ok {
			want = ours
		}
		if !sameResponse(got, want) {
			t.Errorf("%s\n got %s\nwant %s", line, got, want)
		}
	}
	if *record != "" {
		if err := os.WriteFile(name, []byte(recorded.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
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
				case "worker_id", "version":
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
