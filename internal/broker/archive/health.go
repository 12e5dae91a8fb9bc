package archive

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// activity is a use of the bucket that can fail on its own, for example for lack of a permission.
type activity int

const (
	checking activity = iota
	writing
	reading
	sweeping
	activities
)

const (
	// maxDamaged limits the objects that a node reports as missing or damaged, and likewise its gaps.
	maxDamaged = 10
	// forgetAfter is how long a failure to read or write counts if nothing tries again.
	forgetAfter = 5 * time.Minute
)

// health remembers what is wrong with the bucket.
type health struct {
	rt     loop.Runtime
	logger *slog.Logger

	mu       sync.Mutex
	claim    string // that the last check has found in the bucket
	failures [activities]failure
	damaged  map[string]damage // by object
	topics   []wire.TieredTopic
	gaps     []string
	steps    wire.BackupStatus // the fields of the controller's node
}

// damage counts until the same part of the object has been read.
type damage struct {
	span
	name, text string
}

// span is a part of an object.
type span struct{ position, size int64 }

type failure struct {
	err         error
	since, last time.Time
}

func (h *health) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *health) note(a activity, err error) {
	_, behind := err.(behindError)
	if a != checking && (behind || err == errUnconfirmed || err == errUnchecked) {
		return // the bucket has not failed
	}
	h.change(func() {
		f, now := &h.failures[a], h.rt.Now()
		if err != nil && (f.err == nil || now.Sub(f.last) > forgetAfter) {
			f.since = now
			h.logger.Error("cannot use the bucket, retrying", "error", err)
		}
		f.err, f.last = err, now
	})
}

func (h *health) downloaded(name string, part span, err error) {
	if !bucket.IsPermanent(err) {
		h.change(func() {
			if err == nil && h.damaged[name].span == part {
				delete(h.damaged, name)
			}
		})
		h.note(reading, err)
		return
	}
	h.change(func() {
		if h.damaged == nil {
			h.damaged = map[string]damage{}
		}
		if h.damaged[name].text == "" && len(h.damaged) < maxDamaged {
			h.damaged[name] = damage{part, name, err.Error()}
			h.logger.Error("cannot read records from the bucket", "error", err)
		}
	})
}

// listedDamage returns the damage, sorted by name, and forgets that of the objects which an image does not list.
func (h *health) listedDamage(image *metadata.Image) (all []damage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(h.damaged)) {
		if p, o, _ := tier.ParseName(name); isListed(image, p, o) {
			all = append(all, h.damaged[name])
		} else {
			delete(h.damaged, name)
		}
	}
	return all
}

// findGaps notes the gaps in the partitions that this node leads.
func (e *env) findGaps() {
	var gaps []string
	e.replicas.Partitions(func(p *replica.Partition) {
		if _, tiered := p.Tier(); !tiered || len(gaps) == maxDamaged || p.CheckLeader(-1) != kafka.None {
			return
		}
		if from, to, found := p.Gap(); found {
			gaps = append(gaps, fmt.Sprintf("%s from offset %d to %d", p.TopicPartition, from, to-1))
		}
	})
	e.health.change(func() { e.health.gaps = gaps })
}

var errUnchecked = errors.New("the bucket has not been checked yet")

// writable returns an error unless the node has found the given claim in its bucket.
func (h *health) writable(claim string) (err error) {
	h.change(func() {
		if claim == "" || h.claim != claim {
			err = cmp.Or(h.failures[checking].err, errUnchecked)
		}
	})
	return err
}

// Health returns the state of the node's bucket, or nil if it has none.
func (s *Service) Health() *wire.BucketHealth {
	if s.Remote == nil {
		return nil
	}
	h, image := &s.env.health, s.env.Image()
	damaged := h.listedDamage(image)
	h.mu.Lock()
	defer h.mu.Unlock()
	report := &wire.BucketHealth{URL: s.env.Bucket.URL, Encrypted: s.env.Bucket.Key != nil, Topics: h.topics,
		Behind: image.BucketEpoch().Behind, Gaps: h.gaps}
	for a, f := range h.failures {
		if reason, behind := f.err.(behindError); behind {
			report.Behind = string(reason)
			continue
		}
		if f.err != nil && report.Error == "" && (activity(a) == checking || h.rt.Now().Sub(f.last) < forgetAfter) {
			report.Error, report.FailingSince = f.err.Error(), f.since.UnixMilli()
		}
	}
	for _, d := range damaged {
		report.Damaged = append(report.Damaged, d.text)
	}
	return report
}

// Backup returns the state of the backup, or nil unless the cluster has had one or was restored from one.
func (s *Service) Backup() *wire.BackupStatus {
	a, status := s.env.Image().Archive(), new(wire.BackupStatus)
	if a.StartedAt == 0 && a.RestoredAt == 0 {
		return nil
	}
	if s.env.Active() && a.Running {
		s.env.health.change(func() { *status = s.env.health.steps })
		status.Controller = true
	}
	status.Running, status.RetentionMs, status.IntervalMs, status.StartedAt = a.Running, a.RetentionMs, a.IntervalMs, a.StartedAt
	status.Oldest, status.Newest, status.RestoredAt, status.Held = a.Oldest, a.Newest, a.RestoredAt, a.Held
	if a.Newest != 0 {
		status.LastState = a.LastCut
	}
	return status
}
