package web

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

const (
	// statsPath is the path prefix of the requests that one node's console sends to another node.
	statsPath = "/console/"
	// historyFile keeps the node's samples across restarts. It is written every saveInterval.
	historyFile, maxHistoryFile, saveInterval = "history", 1 << 20, 10 * time.Minute
	// maxClients limits how many clients a node lists, and auditTail limits how much of its audit log it returns.
	maxClients, auditTail = 500, 256 << 10
)

// nodeStats is what a node measures about itself.
type nodeStats struct {
	node     *node.Node
	tls      host.Certificates
	fs       vfs.FS
	file     string
	version  string
	started  time.Time
	recorder monitor.Recorder
	loaded   sync.Once

	mu       sync.Mutex // guards the fields below
	acks     loop.Latencies
	p50, p99 float64
}

func newNodeStats(version string) *nodeStats {
	return &nodeStats{version: cmp.Or(version, "unknown"),
		started: time.Now(), p50: diagnose.Unknown, p99: diagnose.Unknown}
}

// attach sets the node to measure.
func (s *nodeStats) attach(h *host.Host) {
	s.node, s.tls, s.fs, s.file = h.Node, h.TLS, h.Config.FS, path.Join(h.Config.Dir, historyFile)
}

// history returns the recorder. It loads the history file on first use, so that reading the file does not delay the
// node's start.
func (s *nodeStats) history() *monitor.Recorder {
	s.loaded.Do(func() {
		if data, err := vfs.ReadFile(s.fs, s.file, maxHistoryFile); err == nil {
			_ = s.recorder.Load(data) // after an error, the charts start empty
		}
	})
	return &s.recorder
}

// record takes samples until the node stops.
func (s *nodeStats) record(ctx context.Context, logger *slog.Logger) {
	saved, unsaved := time.Now(), 0
	save := func() {
		data, err := s.history().Save()
		if err == nil {
			err = vfs.ReplaceFile(s.fs, s.file, data, false)
		}
		if saved, unsaved = time.Now(), 0; err != nil {
			logger.Debug("cannot save the samples for charts", "error", err)
		}
	}
	for wait := time.Second; ; wait = monitor.RecordInterval - time.Since(time.Now().Truncate(monitor.RecordInterval)) {
		select {
		case <-ctx.Done():
			if unsaved > 1 {
				save()
			}
			return
		case <-time.After(wait): // all nodes take their samples at the same times
		}
		acks, replicated := s.node.Replicas.Acknowledgements()
		acks.Merge(&replicated)
		s.mu.Lock()
		s.p50, s.p99, s.acks = acks.Quantile(&s.acks, 0.5), acks.Quantile(&s.acks, 0.99), acks
		s.mu.Unlock()
		s.history().Record(s.measure())
		if unsaved++; time.Since(saved) >= saveInterval {
			save()
		}
	}
}

// measure returns the node's statistics, except for the forecast of when its disk will be full.
func (s *nodeStats) measure() *monitor.Stats {
	in := s.node.Replicas.Totals()
	memory, _ := host.AvailableMemory()
	m := &monitor.Stats{Version: s.version, Started: s.started, MemoryUsed: residentMemory(),
		MemoryTotal: memory, DiskUsed: diagnose.Unknown,
		Counters: monitor.Counters{Time: time.Now(), CPUSeconds: cpuSeconds(), Cores: runtime.NumCPU(),
			RecordsIn: in.RecordsIn, BytesIn: in.BytesIn, BytesOut: in.BytesOut}}
	s.mu.Lock()
	m.AckP50, m.AckP99 = s.p50, s.p99
	s.mu.Unlock()
	own := s.ownBytes()
	for _, directory := range s.node.Directories().Online() { // report the fullest directory
		total, free, err := directory.Room()
		if err != nil || total <= 0 {
			continue
		}
		if used := 1 - float64(free)/float64(total); used > m.DiskUsed {
			m.DiskUsed, m.DiskOwn = used, float64(own)/float64(total)
		}
	}
	for _, identity := range s.tls { // any order
		if end := identity.Expiry(); m.CertificateExpires.IsZero() || end.Before(m.CertificateExpires) {
			m.CertificateExpires = end
		}
	}
	for client, n := range s.node.API.Clients() { // any order
		if strings.HasPrefix(client.ID, kit.OwnClients) {
			continue
		}
		if m.Connections += n; len(m.Clients) < maxClients {
			m.Clients = append(m.Clients, monitor.Client{Software: client.Software, Version: client.Version,
				ID: client.ID, Host: client.Host, Connections: n})
		}
	}
	return m
}

// ownBytes returns the size of the logs and journals in all directories, because those may share a disk.
func (s *nodeStats) ownBytes() (sum int64) {
	s.node.Replicas.Partitions(func(p *replica.Partition) {
		if log := p.Log(); log != nil {
			sum += log.Size()
		}
	})
	for _, directory := range s.node.Directories().Online() {
		size, _ := directory.Journal()
		sum += size
	}
	return sum
}

// residentMemory returns the process's resident memory in bytes, or diagnose.Unknown if the system has no /proc.
func residentMemory() int64 {
	var size, pages int64
	text, _ := os.ReadFile("/proc/self/statm")
	if _, err := fmt.Sscan(string(text), &size, &pages); err != nil {
		return diagnose.Unknown
	}
	return pages * int64(os.Getpagesize())
}
