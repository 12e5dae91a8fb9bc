package web_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// TestStoppedControllerIsReportedOnce stops the active controller, which is the node that normally sends
// notifications. The webhook must still receive exactly one notification that the node is down.
func TestStoppedControllerIsReportedOnce(t *testing.T) {
	t.Parallel()
	notes := make(chan string, 100)
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n monitor.Notification
		if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
			t.Error(err)
		} else if n.Problem.Kind == "node_down" { // the delay is so short that a slow election is also reported
			notes <- n.Event + " " + n.Problem.ID
		}
	}))
	defer webhook.Close()
	var configs []host.Config
	var nodes []*daemon.Daemon
	for i := range 3 {
		configs = append(configs, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0",
			"notify.webhook.url": webhook.URL, "notify.delay.ms": "300"}})
		if i > 0 {
			configs[i].Static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes = append(nodes, apptest.StartHTTP(t, configs[i]))
		configs[i].Static = maps.Clone(configs[i].Static) // the running node reads the original
		configs[i].Static["listeners"] = nodes[i].Addresses()[0].String()
	}
	b := &apptest.Browser{T: t, Daemon: nodes[1], Client: new(http.Client)}
	b.Until("GET /v1/nodes", "Any one of them may fail")
	b.Want("GET /v1/nodes/2", "", `"version":"unknown"`) // only node 2 knows its own version
	leader := slices.IndexFunc(nodes, func(d *daemon.Daemon) bool { return d.Node.Quorum().Leads })
	expect := func(event string) {
		t.Helper()
		select {
		case got := <-notes:
			if want := event + " node_down/" + strconv.Itoa(leader); got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("no notification that the problem has %s", event)
		}
	}
	_ = nodes[leader].Close()
	expect("started")
	apptest.StartHTTP(t, configs[leader])
	expect("ended")
}
