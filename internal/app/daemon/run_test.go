package daemon

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// writerFunc is an io.Writer that passes each log message to a function.
type writerFunc func(line string)

func (f writerFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func terminate(t *testing.T) {
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		t.Error(err)
	}
}

// The test sends the signal to its own process, which would die if the node did not handle the signal.
func TestSignalStopsNodeThatHasJustStarted(t *testing.T) {
	o := Options{DataDir: t.TempDir(), Listen: []string{"127.0.0.1:0"}, HTTP: "off", NodeID: -1}
	started := 0
	for range 2 {
		err := Run(t.Context(), o, slog.New(slog.DiscardHandler), func(d *Daemon, _ string) {
			if started++; started == 2 && !d.Node().Directory().CleanStart() {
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
	o := Options{DataDir: t.TempDir(), Listen: []string{"127.0.0.1:0"}, HTTP: "off", NodeID: -1, Join: []string{"127.0.0.1:1"}}
	log := slog.New(slog.NewTextHandler(writerFunc(func(line string) {
		if strings.Contains(line, "cannot join a cluster yet") {
			terminate(t)
		}
	}), nil))
	if err := Run(t.Context(), o, log, func(*Daemon, string) { t.Error("the node started") }); err != nil {
		t.Error(err)
	}
}

// countingFS calls f just before the nth call of List or SyncDir. c.left starts at n and counts down.
type countingFS struct {
	vfs.FS
	left atomic.Int32
	f    func()
}

func (c *countingFS) count() {
	if c.left.Add(-1) == 0 {
		c.f()
	}
}

func (c *countingFS) List(dir string) ([]string, error) {
	c.count()
	return c.FS.List(dir)
}

func (c *countingFS) SyncDir(dir string) error {
	c.count()
	return c.FS.SyncDir(dir)
}

// Cancelling Start at any point must result in a clean shutdown.
func TestStartCanBeCancelled(t *testing.T) {
	disk := vfs.NewMemory()
	first := start(t, Config{FS: disk, Dir: "/data"})
	if err := produce(t, first); err != nil {
		t.Fatal(err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	for n := int32(1); n <= 30; n++ {
		ctx, cancel := context.WithCancel(t.Context())
		fs := &countingFS{FS: disk, f: cancel}
		fs.left.Store(n)
		d, err := Start(ctx, Config{FS: fs, Dir: "/data", HTTP: "off", Static: config.Static{"listeners": "127.0.0.1:0"}})
		if err == nil {
			if !d.Node().Directory().CleanStart() {
				t.Errorf("operation %d: the previous process did not shut down cleanly", n)
			}
			err = d.Close()
		} else if err == context.Canceled {
			err = nil
		}
		cancel()
		if err != nil {
			t.Errorf("operation %d: %v", n, err)
		}
	}
	if last := start(t, Config{FS: disk, Dir: "/data"}); !last.Node().Directory().CleanStart() {
		t.Error("the last process did not shut down cleanly")
	}
}

func TestNodeReportsThatItWaitsForOtherNodes(t *testing.T) {
	disks := []vfs.FS{vfs.NewMemory(), vfs.NewMemory()}
	first := start(t, Config{FS: disks[0], Dir: "/data"})
	address := first.Addresses()[0].String()
	second := start(t, Config{FS: disks[1], Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "join": address}})
	for _, d := range []*Daemon{second, first} {
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	log := slog.New(slog.NewTextHandler(writerFunc(func(line string) {
		if strings.Contains(line, "still starting") && strings.Contains(line, "start more of the cluster's nodes ["+address+"]") {
			cancel()
		}
	}), nil))
	_, err := Start(ctx, Config{FS: disks[1], Dir: "/data", HTTP: "off", Static: config.Static{"listeners": "127.0.0.1:0"}, Logger: log, progressInterval: time.Millisecond})
	if err != context.Canceled {
		t.Error(err)
	}
}

func TestPortInUseLeavesDataDirectoryUntouched(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	disk := vfs.NewMemory()
	_, err = Start(t.Context(), Config{FS: disk, Dir: "/data", HTTP: taken.Addr().String(), Static: config.Static{"listeners": "127.0.0.1:0"}})
	if err == nil || !strings.Contains(err.Error(), "--http") {
		t.Errorf("%v", err)
	}
	if names, err := disk.List("/data"); err == nil {
		t.Errorf("the data directory was created: %q", names)
	}
}

func TestHTTPPagesWhileStarting(t *testing.T) {
	h := newHTTPHost()
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/metrics": http.StatusServiceUnavailable} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != want {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}

func TestOwnAddress(t *testing.T) {
	d := &Daemon{addresses: []net.Addr{&net.TCPAddr{IP: net.IPv4zero, Port: 9092}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9093}}}
	for address, want := range map[peer.Address]bool{ // any order
		{Host: "127.0.0.1", Port: 9092}: true, {Host: "127.0.0.2", Port: 9092}: true, {Host: "192.0.2.1", Port: 9092}: false,
		{Host: "127.0.0.1", Port: 9093}: true, {Host: "127.0.0.2", Port: 9093}: false, {Host: "127.0.0.1", Port: 9094}: false,
	} {
		if got := d.ownAddress(address); got != want {
			t.Errorf("%s: %v", address, got)
		}
	}
}

// fullDisk is a disk without free space.
type fullDisk struct{ vfs.FS }

func (fullDisk) Usage(string) (total, free int64, err error) { return 1 << 40, 0, nil }

func TestFullDiskIsVisibleToMonitoring(t *testing.T) {
	d := start(t, Config{FS: fullDisk{vfs.NewMemory()}, Dir: "/data"})
	for path, want := range map[string]string{"/healthz": "disk full", "/metrics": `gregor_log_dir_full{directory="/data/logs"} 1`} {
		w := httptest.NewRecorder()
		d.http.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %q", path, w.Code, w.Body, want)
		}
	}
}
