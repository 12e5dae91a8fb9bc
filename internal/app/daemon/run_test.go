package daemon_test

import (
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
)

func terminate(t *testing.T) {
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		t.Error(err)
	}
}

// The test sends the signal to its own process, which would die if the node did not handle the signal.
func TestSignalStopsNodeThatHasJustStarted(t *testing.T) {
	o := daemon.Options{Web: web.Config{Address: "off"},
		Options: setup.Options{DataDir: t.TempDir(), Listen: []string{"127.0.0.1:0"}, NodeID: -1}}
	started := 0
	for range 2 {
		err := daemon.Run(t.Context(), o, slog.New(slog.DiscardHandler), func(d *daemon.Daemon, _ string) {
			if started++; started == 2 && !d.Node.Directory().CleanStart() {
				t.Error("the first process did not shut down cleanly")
			}
			terminate(t)
		})
		if err != nil {
			t.Error(err)
		}
	}
	if started != 2 {
		t.Errorf("the node started %d times", started)
	}
}

func TestSignalStopsNodeThatWaitsForCluster(t *testing.T) {
	o := daemon.Options{Web: web.Config{Address: "off"},
		Options: setup.Options{DataDir: t.TempDir(), Listen: []string{"127.0.0.1:0"}, NodeID: -1, Join: []string{porttest.Address()}}}
	log := slog.New(slog.NewTextHandler(apptest.WriterFunc(func(line string) {
		if strings.Contains(line, "cannot join a cluster yet") {
			terminate(t)
		}
	}), nil))
	if err := daemon.Run(t.Context(), o, log, func(*daemon.Daemon, string) { t.Error("the node started") }); err != nil {
		t.Error(err)
	}
}
