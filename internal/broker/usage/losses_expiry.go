package usage

// A client sees no error for records that expire on arrival, so even a script that runs once deserves a warning. But a few old
// records may also be stragglers that happen to reach an empty partition. What follows them tells the two apart.
//
// Once the records are in the trash, their entry carries a warning of its own, which survives a restart.

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// stragglerTime is how long a warning waits for fresh records.
	stragglerTime = 10 * time.Second
	// maxStragglers is how many doomed records fresh ones can excuse.
	maxStragglers = 100
	// expiryLifetime is how long a warning lasts if the topic gets no fresh records, or if the records are deleted for good.
	expiryLifetime = time.Hour
)

// TopicState is what has become of a topic since a batch expired on arrival.
type TopicState int

const (
	OnlyExpiring TopicState = iota
	HasFreshRecords
	Remedied // the topic would now keep such a batch, or is deleted
)

// Expiry describes a batch that expires on arrival.
type Expiry struct {
	// Doomed counts its records if they are too old to share a segment with any that retention keeps.
	Doomed int64
	// GoneAfter is a time by which retention has deleted it.
	GoneAfter time.Duration
	NotKept   string // see wire.Loss
	// These must not block.
	IsDeleted func() bool
	Topic     func() TopicState
}

// expiryState is the part of a lossSeries that is about such batches.
type expiryState struct {
	latest   *Expiry // nil in a series with another reason
	unkept   *Expiry // the first that the trash does not keep, or nil
	doomed   int64
	topic    TopicState
	isProven bool // the records are no stragglers
}

func (x *expiryState) count(batch *Expiry) {
	if batch == nil {
		return
	}
	x.latest = batch
	x.doomed += batch.Doomed
	if x.unkept == nil && batch.NotKept != "" {
		x.unkept = batch
	}
}

func (x *expiryState) review(topic TopicState, age time.Duration) {
	standsAlone := topic == OnlyExpiring && age >= stragglerTime
	x.topic = topic
	x.isProven = x.isProven || standsAlone || x.doomed > maxStragglers
}

func (x *expiryState) hasEnded(quiet time.Duration) bool {
	isLostForGood := x.isProven && x.unkept != nil && x.unkept.IsDeleted()
	isOver := x.topic == HasFreshRecords && !isLostForGood || quiet >= expiryLifetime
	return x.topic == Remedied || isOver && quiet >= x.latest.GoneAfter
}

func (e *lossEntry) reviewExpiry(now time.Time) {
	if e.expiry.latest == nil {
		return
	}
	topic := e.expiry.latest.Topic()
	e.expiry.review(topic, now.Sub(e.first))
	for _, c := range e.clients {
		c.expiry.review(topic, now.Sub(c.first))
	}
}

// OfExpired returns the loss behind some records of a topic that have expired on arrival and are being deleted. It returns nil for
// stragglers, and if no client has been reported.
func (l *Losses) OfExpired(topic string, records int64, now time.Time) *wire.Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.Topic != topic || !e.Reason.IsExpiry() {
			continue
		}
		e.reviewExpiry(now)
		if e.isLasting() || e.expiry.topic == OnlyExpiring || records > maxStragglers {
			return new(e.Loss)
		}
	}
	return nil
}
