package cli

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/test/harness"
)

func TestConnectorsAreNotRunningWithoutTheirCluster(t *testing.T) {
	t.Parallel()
	sh, first := newShell(t), freeAddress(t)
	// The node that survives runs in this process, so that it does not open the usual ports. The others run no connectors.
	survivor := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": first, "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}}, "")
	sh.set("GREGOR_BOOTSTRAP", first)
	sh.set(command.ConnectVariable, survivor.Web.URL()+"/connect")
	join := func() func() {
		return sh.process("start", "--data-dir", t.TempDir(), "--http", "off", "--listen", freeAddress(t), "--join", first).Kill
	}
	kills := []func(){join(), join()}
	sh.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "follower") == 2 }, "cluster", "describe")
	sh.must("", "connector", "create", "name=count", "connector.class=Counter")
	sh.untilOutput("count source running 1/1 running", "connector", "list")

	for _, kill := range kills {
		kill()
	}
	var checks sync.WaitGroup // each waits for a timeout
	for line, want := range map[string]string{
		"connector list": "1/1 unknown", "connector status count": "is in an unknown state", "connector list -o json": `"not_checked": [`,
	} {
		checks.Go(func() {
			r := sh.want(line, 0, want, "gregor: not checked: the states of connectors: ")
			if strings.Contains(r.stdout, "running") {
				t.Errorf("%s: %s", line, r.text())
			}
		})
	}
	defer checks.Wait()
	harness.Eventually(t, "the snapshot for the console and the metrics has no running connector", func() bool {
		v, err := survivor.Web.Monitor().Refresh(t.Context())
		return err == nil && len(v.Connectors) == 1 && v.Connectors[0].State == "UNKNOWN"
	})
	web := &apptest.Browser{T: t, Daemon: survivor, Client: new(http.Client)}
	if plain := web.Want("GET /connect/connectors/count/status", "", "200", `"RUNNING"`); strings.Contains(plain, "not_checked") {
		t.Errorf("Kafka Connect's clients get %s", plain)
	}
}
