package diagnose

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Tiered describes the records of tiered topics in the bucket. It leaves out partitions whose leaders do not answer.
type Tiered struct {
	Bytes       int64   `json:"bytes"`
	Objects     int64   `json:"objects"`
	LagBytes    int64   `json:"lag_bytes"` // due for upload
	LagSegments int64   `json:"lag_segments"`
	LagSeconds  float64 `json:"lag_seconds"` // the longest time that a partition has been waiting for its next upload
}

// Add counts a node's report on a topic. now is the time on that node's clock.
func (t *Tiered) Add(part wire.TieredTopic, now time.Time) {
	t.Bytes, t.Objects = t.Bytes+part.Bytes, t.Objects+part.Objects
	t.LagBytes, t.LagSegments = t.LagBytes+part.LagBytes, t.LagSegments+part.LagSegments
	if part.LagSince > 0 {
		t.LagSeconds = max(t.LagSeconds, secondsSince(part.LagSince, now))
	}
}

func secondsSince(ms int64, now time.Time) float64 { return float64(max(now.UnixMilli()-ms, 0)) / 1000 }

// Bucket describes a cluster's bucket. Its numbers do not include the backup.
type Bucket struct {
	URL     string `json:"url"`
	Failing bool   `json:"failing"` // a node cannot use it
	Tiered
}

// Backup describes a cluster's backup.
type Backup struct {
	Running    bool     `json:"running"`
	AgeSeconds *float64 `json:"age_seconds"` // of the last moment that can be restored; null if there is none
}

// Bucket returns the cluster's bucket, or nil if no node reports one.
func (s *Snapshot) Bucket() (sum *Bucket) {
	for _, n := range s.Nodes {
		if b := n.Health.Bucket; b != nil {
			sum = cmp.Or(sum, &Bucket{URL: b.URL})
			sum.Failing = sum.Failing || b.Error != ""
			for _, part := range b.Topics {
				sum.Add(part, s.Time.Add(n.ClockAhead))
			}
		}
	}
	return sum
}

// Tiered returns what a topic has in the bucket, or nil if no node reports it as tiered.
func (s *Snapshot) Tiered(topic string) (sum *Tiered) {
	for _, n := range s.Nodes {
		if n.Health.Bucket == nil {
			continue
		}
		if part := find(n.Health.Bucket.Topics, topic, func(t *wire.TieredTopic) string { return t.Topic }); part != nil {
			sum = cmp.Or(sum, new(Tiered))
			sum.Add(*part, s.Time.Add(n.ClockAhead))
		}
	}
	return sum
}

// Backup returns the cluster's backup, or nil if it was never started.
func (s *Snapshot) Backup() *Backup {
	status := s.backupStatus()
	if status.StartedAt == 0 {
		return nil
	}
	b := &Backup{Running: status.Running}
	if status.Newest > 0 {
		b.AgeSeconds = new(secondsSince(status.Newest, s.Time))
	}
	return b
}

// backupStatus returns the report of the controller's node, or else the newest one.
func (s *Snapshot) backupStatus() (status wire.BackupStatus) {
	for _, n := range s.Nodes {
		if b := n.Health.Backup; b != nil && (b.Controller || !status.Controller && b.Newest >= status.Newest) {
			status = *b
		}
	}
	return status
}
