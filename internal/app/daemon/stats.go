package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

const (
	// statsPath is the path prefix of the requests that one node's console sends to another node.
	statsPath = "/console/"
	// ownClients is the prefix of the client ids that nodes use. The console does not count them as clients.
	ownClients = "gregor-"
	// historyFile keeps the node's samples across restarts. It is written every saveInterval.
	historyFile, maxHistoryFile, saveInterval = "history", 1 << 20, 10 * time.Minute
	// maxClients limits how many clients a node lists, and auditTail limits how much of its audit log it returns.
	maxClients, auditTail = 500, 256 << 10
)

// nodeStats is what a node measures about itself.
type nodeStats struct {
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

func newNodeStats(c Config) *nodeStats {
	return &nodeStats{fs: c.FS, file: path.Join(c.Dir, historyFile), version: cmp.Or(c.Version, "unknown"),
		started: time.Now(), p50: diagnose.Unknown, p99: diagnose.Unknown}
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
func (d *Daemon) record() {
	s, saved, unsaved := d.stats, time.Now(), 0
	save := func() {
		data, err := s.history().Save()
		if err == nil {
			err = vfs.ReplaceFile(s.fs, s.file, data, false)
		}
		if saved, unsaved = time.Now(), 0; err != nil {
			d.logger.Debug("cannot save the samples for charts", "error", err)
		}
	}
	for wait := time.Second; ; wait = monitor.RecordInterval - time.Since(time.Now().Truncate(monitor.RecordInterval)) {
		select {
		case <-d.closing:
			if unsaved > 1 {
				save()
			}
			return
		case <-time.After(wait): // all nodes take their samples at the same times
		}
		acks, replicated := d.node.Replicas.Acknowledgements()
		acks.Merge(&replicated)
		s.mu.Lock()
		s.p50, s.p99, s.acks = acks.Quantile(&s.acks, 0.5), acks.Quantile(&s.acks, 0.99), acks
		s.mu.Unlock()
		s.history().Record(d.measure())
		if unsaved++; time.Since(saved) >= saveInterval {
			save()
		}
	}
}

// measure returns the node's statistics, except for the forecast of when its disk will be full.
func (d *Daemon) measure() *monitor.Stats {
	in := d.node.Replicas.Totals()
	memory, _ := AvailableMemory()
	s := &monitor.Stats{Version: d.stats.version, Started: d.stats.started, MemoryUsed: residentMemory(),
		MemoryTotal: memory, DiskUsed: diagnose.Unknown,
		Counters: monitor.Counters{Time: time.Now(), CPUSeconds: cpuSeconds(), Cores: runtime.NumCPU(),
			RecordsIn: in.RecordsIn, BytesIn: in.BytesIn, BytesOut: in.BytesOut}}
	d.stats.mu.Lock()
	s.AckP50, s.AckP99 = d.stats.p50, d.stats.p99
	d.stats.mu.Unlock()
	for _, directory := range d.node.Directories().Online() { // report the fullest directory
		if total, free, err := directory.Usage(); err == nil && total > 0 {
			s.DiskUsed = max(s.DiskUsed, 1-float64(free)/float64(total))
		}
	}
	for _, identity := range d.tls { // any order
		if end := expiry(identity.current.Load()); s.CertificateExpires.IsZero() || end.Before(s.CertificateExpires) {
			s.CertificateExpires = end
		}
	}
	for client, n := range d.node.API.Clients() { // any order
		if strings.HasPrefix(client.ID, ownClients) {
			continue
		}
		if s.Connections += n; len(s.Clients) < maxClients {
			s.Clients = append(s.Clients, monitor.Client{Software: client.Software, Version: client.Version,
				ID: client.ID, Host: client.Host, Connections: n})
		}
	}
	return s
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

// askNode calls answerQuestion on a node, which may be this one, and decodes the answer.
func (d *Daemon) askNode(ctx context.Context, id int32, question string, into any) (err error) {
	var response *wire.RegistryResponse
	if address, other := d.node.AddressOf(kafka.NodeID(id)); other {
		response, err = d.forwardHTTP(ctx, address, peer.Console,
			&wire.RegistryRequest{Method: http.MethodGet, Path: statsPath + question})
	} else {
		response = d.answerQuestion(question)
	}
	if err != nil {
		return err
	} else if response.ErrorCode != 0 || response.Status != http.StatusOK {
		return fmt.Errorf("node %d does not support this request; it may be running an older version", id)
	}
	return json.Unmarshal(response.Body, into)
}

// answerQuestion answers a request from the console of this or another node. The console that sends the request has
// already checked its user's permissions.
func (d *Daemon) answerQuestion(question string) *wire.RegistryResponse {
	var answer any
	u, err := url.Parse(question)
	switch {
	case err != nil:
	case u.Path == "stats":
		s := d.measure()
		s.DiskFullAt, answer = d.stats.history().DiskFullAt(s.Time), s
	case u.Path == "series":
		span, _ := time.ParseDuration(u.Query().Get("for"))
		series := map[string]monitor.Samples{}
		for _, name := range u.Query()["name"] {
			series[name] = d.stats.history().Samples(name, time.Now(), span)
		}
		answer = series
	case u.Path == "tasks":
		answer = d.ownTasks()
	case u.Path == "audit" && d.audit != nil:
		answer, err = d.audit.tail(auditTail)
	default:
		err = errors.ErrUnsupported
	}
	body, invalid := json.Marshal(answer)
	if err != nil || invalid != nil {
		return &wire.RegistryResponse{Status: http.StatusNotFound}
	}
	return &wire.RegistryResponse{Status: http.StatusOK, Body: body}
}
