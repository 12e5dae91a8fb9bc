package monitor

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// RecordInterval is how often a node samples its own metrics.
const RecordInterval = 10 * time.Second

// NodeSeries lists the names of the time series that each node records.
var NodeSeries = []string{"bytes_in", "bytes_out", "records_in", "ack_p50_seconds", "ack_p99_seconds", "connections",
	"cpu", "memory_used", "disk_used"}

// Counters holds a node's cumulative counters, and the time at which they were read.
type Counters struct {
	Time                         time.Time
	CPUSeconds                   float64
	Cores                        int
	RecordsIn, BytesIn, BytesOut int64
}

// Stats is what a node reports about itself. Nodes exchange it as JSON, so fields must keep their names. A number that
// the node cannot determine is diagnose.Unknown.
type Stats struct {
	Counters
	Version                 string
	Started                 time.Time
	MemoryUsed, MemoryTotal int64
	DiskUsed                float64 // from 0 to 1
	DiskOwn                 float64 // the node's logs and journals, as a share of that disk
	DiskFullAt              time.Time
	OthersFillDisk          bool
	CertificateExpires      time.Time
	AckP50, AckP99          float64 // in seconds, during the last RecordInterval
	Connections             int
	Clients                 []Client // may be incomplete
}

// Client describes the connections of one program on one host.
type Client struct {
	Software, Version, ID, Host string
	Connections                 int
}

// rates returns the CPU usage as a fraction of all cores, and the bytes and records per second, since an earlier time.
func (c *Counters) rates(before *Counters) (cpu, bytesIn, bytesOut, recordsIn float64) {
	seconds := c.Time.Sub(before.Time).Seconds()
	if before.Time.IsZero() || seconds <= 0 {
		return diagnose.Unknown, diagnose.Unknown, diagnose.Unknown, diagnose.Unknown
	}
	if cpu = min((c.CPUSeconds-before.CPUSeconds)/seconds/float64(max(c.Cores, 1)), 1); c.CPUSeconds < 0 {
		cpu = diagnose.Unknown
	}
	return cpu, float64(c.BytesIn-before.BytesIn) / seconds, float64(c.BytesOut-before.BytesOut) / seconds,
		float64(c.RecordsIn-before.RecordsIn) / seconds
}

// Recorder keeps the series of one node. The zero value is ready to use. It is safe for concurrent use.
type Recorder struct {
	mu     sync.Mutex
	last   Counters
	series map[string]*series
}

// Record adds a sample.
func (r *Recorder) Record(s *Stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	cpu, bytesIn, bytesOut, recordsIn := s.rates(&r.last)
	if r.last = s.Counters; r.series == nil {
		r.series = map[string]*series{}
	}
	for i, value := range []float64{bytesIn, bytesOut, recordsIn, s.AckP50, s.AckP99, float64(s.Connections), cpu,
		float64(s.MemoryUsed), s.DiskUsed} {
		if r.series[NodeSeries[i]] == nil {
			r.series[NodeSeries[i]] = &series{}
		}
		r.series[NodeSeries[i]].add(s.Time, value, len(resolutions))
	}
	if r.series[diskOwn] == nil {
		r.series[diskOwn] = &series{}
	}
	r.series[diskOwn].add(s.Time, s.DiskOwn, len(resolutions))
}

// diskOwn is a series that only the forecast uses.
const diskOwn = "disk_own"

// Samples returns the samples of the named series from now-span up to now.
func (r *Recorder) Samples(name string, now time.Time, span time.Duration) Samples {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.series[name].since(now, span, len(resolutions))
}

// DiskFullAt predicts when the disk will be full, from the growth of its usage during the last day. It returns the zero
// time if the disk has been watched for less than ten minutes, or would not be full within ten years.
func (r *Recorder) DiskFullAt(now time.Time) time.Time {
	s := r.Samples("disk_used", now, 24*time.Hour)
	known := func(v float32) bool { return v >= 0 }
	first, last := slices.IndexFunc(s.Values, known), len(s.Values)-1
	if first < 0 || int64(last-first)*s.Step < 600 || s.Values[last] <= s.Values[first] {
		return time.Time{}
	}
	seconds := float64(1-s.Values[last]) / float64(s.Values[last]-s.Values[first]) * float64(int64(last-first)*s.Step)
	if seconds > 10*365*24*3600 {
		return time.Time{}
	}
	return now.Add(time.Duration(seconds) * time.Second).Truncate(time.Minute)
}

// OthersFillDisk reports whether the node's records explain less than a quarter of the disk's growth during the last day.
func (r *Recorder) OthersFillDisk(now time.Time) bool {
	used, own := r.Samples("disk_used", now, 24*time.Hour).Values, r.Samples(diskOwn, now, 24*time.Hour).Values
	n := min(len(used), len(own)) // both end now, but older versions have saved only one
	used, own = used[len(used)-n:], own[len(own)-n:]
	for first := range n {
		if used[first] >= 0 && own[first] >= 0 {
			growth := used[n-1] - used[first]
			return growth > 0 && own[n-1]-own[first] < growth/4
		}
	}
	return false
}

// Save encodes the series.
func (r *Recorder) Save() ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return json.Marshal(r.series)
}

// Load replaces the series with the result of Save.
func (r *Recorder) Load(data []byte) error {
	var loaded map[string]*series
	if err := json.Unmarshal(data, &loaded); err != nil {
		return err
	}
	for _, s := range loaded {
		for i, want := range resolutions {
			if s != nil && (s.Tiers[i].Step != want.step || s.Tiers[i].First%want.step != 0 || len(s.Tiers[i].Values) == 0) {
				s.Tiers[i] = tier{}
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.series = loaded
	return nil
}
