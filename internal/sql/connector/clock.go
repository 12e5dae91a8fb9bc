package connector

// Event time never passes the clock; see task_ahead.go in package streams. This file has what the user learns of records that are
// ahead of it, and of those that they or others have made late.

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// noticeableLead is how far ahead of the clock a record must be to count as such in the status.
const noticeableLead = time.Minute

// timing has what the steps of a task have found out about the times of its records.
type timing struct {
	name   string       // of the query
	leads  []leadCount  // of each source
	behind atomic.Int64 // the most milliseconds by which a late record has missed event time
}

// leadCount has a balance of the records that are ahead and of the others, in which only the latest weigh.
type leadCount struct {
	balance     atomic.Int64
	lead, until atomic.Int64 // of the latest such record: how far it was ahead, and its time
}

const leadsToWarn, maxBalance = 20, 100

// followClock keeps an application's time behind the clock.
func (q *query) followClock(name string, h host.Host, settings *streams.Config, hooks *streamhook.Settings) {
	q.timing.name = name
	hooks.Clock, hooks.MatchesHeld = q.ClockAt, true
	if q.HasLocalTimes() && q.limitsTimestamps(h) {
		settings.InternalTopicConfigs = map[string]string{leadLimit: strconv.FormatInt(continuous.MaxLocalAhead.Milliseconds(), 10)}
	}
}

const leadLimit = "message.timestamp.after.max.ms"

// limitsTimestamps is false for Kafka before 3.6, which would refuse a topic with leadLimit.
func (q *query) limitsTimestamps(h host.Host) bool {
	var configs map[string]string
	err := withCluster(h, func(cluster *tables.Cluster) (err error) {
		configs, err = cluster.Configs(q.ctx, q.Sources[0].Table.Name)
		return err
	})
	return err != nil || len(configs) == 0 || configs[leadLimit] != ""
}

// watchLead is called for each row of a source.
func (q *query) watchLead(s *plan.Source, ms int64, now time.Time) {
	if s.Time == nil || !q.CanBeLate(s) {
		return
	}
	c, lead := &q.timing.leads[slices.Index(q.Sources, s)], ms-q.ClockAt(now.UnixMilli())
	isAhead := lead > noticeableLead.Milliseconds()
	if isAhead {
		c.lead.Store(lead)
		c.until.Store(ms)
	}
	if balance := c.balance.Load(); isAhead && balance < maxBalance {
		c.balance.Add(1)
	} else if !isAhead && balance > 0 {
		c.balance.Add(-1)
	}
}

func (r *report) addLeads() {
	for i := range r.timing.leads {
		c := &r.timing.leads[i]
		if c.balance.Load() < leadsToWarn || c.until.Load() <= r.ClockAt(r.now().UnixMilli()) {
			continue
		}
		lead, remedy := time.Duration(c.lead.Load())*time.Millisecond, "check the producer's clock"
		if zone, ok := r.zoneWithLead(lead); ok {
			remedy = fmt.Sprintf("if they are local times, name their zone: %s; otherwise, %s",
				r.startOver(fmt.Sprintf("start with SET 'table.local-time-zone' = '%s'; or the name of your city's zone", zone)), remedy)
		}
		r.warn("the latest records of %s are ahead of the clock, by %v, so event time waits for it; %s",
			r.Sources[i].Table.Name, lead.Round(time.Minute), remedy)
	}
}

// zoneWithLead returns a zone whose clocks are about that far ahead of the script's, if that can explain a lead.
func (q *query) zoneWithLead(lead time.Duration) (zone string, ok bool) {
	const mostHours = 14
	offset := value.Offset(q.now(), q.Settings.Zone) + lead - noticeableLead
	// The records were on their way for a while.
	hours := int(math.Ceil(offset.Hours()))
	return fmt.Sprintf("Etc/GMT%+d", -min(hours, mostHours)), q.HasLocalTimes() // these names have the opposite sign
}

// startOver returns the remedy that changes the script.
func (q *query) startOver(change string) string { return "replace the query, and " + change }

// lateRemedy is for later records, because a longer WATERMARK opens no window that has closed.
func (q *query) lateRemedy(s *plan.Source) string {
	needed := max(2*q.Lateness, time.Duration(q.timing.behind.Load())*time.Millisecond)
	return fmt.Sprintf("the query allows %v; to allow more, %s", q.Lateness, q.startOver(continuous.AllowLateness(s, needed)))
}

// blameLeader names the record that has made another one late, or returns "" if idle time has.
func (q *query) blameLeader(e *streams.RecordError) string {
	late, ok := errors.AsType[*streamhook.LateError](e.Err)
	if !ok {
		return ""
	}
	e.Err = late.Err
	l := late.Leader
	if rows, isOfRows := errors.AsType[*rowError](e.Err); isOfRows {
		e.Timestamp = rows.time.UnixMilli()
	}
	behind := l.Time - e.Timestamp
	for most := q.timing.behind.Load(); behind > most && !q.timing.behind.CompareAndSwap(most, behind); {
		most = q.timing.behind.Load()
	}
	leader := &streams.RecordError{Topic: l.Topic, Partition: l.Partition, Offset: l.Offset, Value: l.Value}
	source, _ := q.trace(leader)
	if source == nil || behind <= q.Lateness.Milliseconds() {
		return ""
	}
	return fmt.Sprintf(", after %s had moved event time %v beyond that", placeOf(leader, source), time.Duration(behind)*time.Millisecond)
}
