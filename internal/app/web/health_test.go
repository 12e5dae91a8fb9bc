package web_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

func health(t *testing.T, d *daemon.Daemon) int {
	status, _ := apptest.Get(t, http.DefaultClient, d.Web.URL()+"/healthz", "", "")
	return status
}

func TestNodeStopsWhenItsDiskFails(t *testing.T) {
	t.Parallel()
	disk := vfs.NewFaulty(vfs.NewMemory())
	d := apptest.StartHTTP(t, host.Config{FS: disk, Dir: "/data"})
	if err := apptest.Produce(t, d); err != nil {
		t.Fatal(err)
	}
	if code := health(t, d); code != http.StatusOK {
		t.Errorf("/healthz returned %d for a healthy node", code)
	}
	disk.Add(vfs.Rule{Op: "sync", Name: "*.log", Err: errors.New("input/output error")})
	if err := apptest.ProduceWithin(t, d, 2*time.Second); err == nil {
		t.Error("a record that is not on disk was acknowledged")
	}
	select {
	case err := <-d.Failed():
		if !strings.Contains(err.Error(), "/data/logs") || !strings.Contains(err.Error(), "input/output error") {
			t.Errorf("the error does not say what failed: %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the node did not report the error")
	}
	if code := health(t, d); code != http.StatusServiceUnavailable {
		t.Errorf("/healthz returned %d after the disk failed", code)
	}
	if err := d.Close(); err == nil {
		t.Error("Close reported a clean shutdown")
	}
}

// fullDisk is a disk without free space.
type fullDisk struct{ vfs.FS }

func (fullDisk) Usage(string) (total, free int64, err error) { return 1 << 40, 0, nil }

func TestFullDiskIsVisibleToMonitoring(t *testing.T) {
	t.Parallel()
	d := apptest.Start(t, host.Config{FS: fullDisk{vfs.NewMemory()}, Dir: "/data"})
	for path, want := range map[string]string{"/healthz": "disk full", "/metrics": `gregor_log_dir_full{directory="/data/logs"} 1`} {
		w := httptest.NewRecorder()
		d.Web.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %q", path, w.Code, w.Body, want)
		}
	}
}
