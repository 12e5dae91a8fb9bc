package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file reports the batches that retention deletes soon after their arrival.

const (
	// earliestSeconds is in 2001 as a time in seconds. Smaller numbers are more likely counters or uptimes.
	earliestSeconds = 1_000_000_000
	secondsPerYear  = 365 * 24 * 3600
	// retentionDelayMs is how long a cluster may take to delete an expired segment.
	retentionDelayMs = 3_600_000
	// goneWarningMs is how long a warning lasts after the deletion if the trash has given up the records.
	goneWarningMs    = 3_600_000
	maxTrashedLosses = 256
)

func (r *produceRequest) noteExpiring(s *replica.Staged) {
	a, client, topic := r.api, r.receipt.meter, r.topics[s.Topic].foundID
	p := a.Replicas.TopicByID(topic).Partition(s.Number)
	if client == nil || p == nil {
		return
	}
	timestamp, arrival, options := s.Timestamp, s.ArrivalMs, p.Settings().Storage
	overdueMs := arrival - timestamp - options.RetentionMs
	isSeconds := timestamp >= earliestSeconds && timestamp <= arrival/1000+secondsPerYear
	// A source with the same configs keeps expired records until their whole segment has expired.
	fitsOldEnd := !isSeconds && overdueMs-retentionDelayMs <= options.SegmentMs
	if fitsOldEnd && mayBeMirror(client.ClientID()) {
		return
	}
	goneMs := max(-overdueMs, 0) + a.Layers(a.Image(), "").Int("log.retention.check.interval.ms")
	offset := s.BaseOffset
	expiry := &usage.Expiry{
		NotKept:   p.WhyNotTrashed(),
		IsDeleted: func() bool { return p.Log() != nil && p.LogStart() > offset },
		GoneAfter: time.Duration(goneMs)*time.Millisecond + time.Minute,
		Topic:     func() usage.TopicState { return a.stateAfterExpiry(topic, timestamp, arrival) },
	}
	if !fitsOldEnd {
		expiry.Doomed = int64(s.AppendedRecords)
	}
	m := usage.Mishap{Topic: p.Topic, Reason: wire.LossExpired, Expiry: expiry}
	m.Detail = fmt.Sprintf("the timestamp %d means %s, and retention.ms is %d",
		timestamp, time.UnixMilli(timestamp).UTC().Format(time.RFC3339), options.RetentionMs)
	if isSeconds {
		m.Reason = wire.LossSeconds
	}
	a.noteMishap(client, m)
}

// mayBeMirror recognizes the producers of connectors, including MirrorMaker 2. Their ids do not tell their class.
func mayBeMirror(clientID string) bool {
	isConnector := strings.HasPrefix(clientID, wire.ConnectClientID) || strings.HasPrefix(clientID, "connector-producer-")
	return isConnector || clientID == "gregor-mirror"
}

// stateAfterExpiry takes no partition's lock, because a node must report its health while a disk hangs.
func (a *API) stateAfterExpiry(id kafka.TopicID, timestamp, arrivalMs int64) usage.TopicState {
	topic := a.Replicas.TopicByID(id)
	if topic == nil {
		return usage.Remedied
	}
	for n := range topic.Count() {
		p := topic.Partition(int32(n))
		if p == nil {
			continue
		}
		if options := p.Settings().Storage; options.LogAppendTime || !options.ExpiresOnArrival(timestamp, arrivalMs) {
			return usage.Remedied
		}
		if p.HasLiveRecords(arrivalMs) {
			return usage.HasFreshRecords
		}
	}
	return usage.OnlyExpiring
}

// trashedLosses returns the losses of the newest entries of the trash that nobody has dealt with.
func (a *API) trashedLosses(viewer wire.LossViewer) (all []wire.Loss) {
	image, now := a.Image(), a.Runtime.Now().UnixMilli()
	for _, e := range slices.Backward(image.TrashEntries()) {
		isRestored := e.Restore != nil && e.Restore.Stage == wire.RestoreDone
		isLongGone := e.Gone != "" && now-e.Grown >= goneWarningMs
		if e.Loss == nil || isRestored || isLongGone || image.TopicByID(e.TopicID) == nil || !viewer.Sees(*e.Loss) {
			continue
		}
		l := *e.Loss
		l.Entry, l.NotKept = e.ID, e.Gone
		l.FirstMs, l.LastMs, l.Count = e.At, e.Grown, 0
		for _, part := range e.Partitions {
			l.Count += part.To - part.From
		}
		all = append(all, l)
		if len(all) == maxTrashedLosses {
			break
		}
	}
	return all
}
