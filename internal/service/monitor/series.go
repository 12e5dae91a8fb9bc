package monitor

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// resolutions lists the tiers of a series, each with its step in seconds and its number of values. The tiers cover an
// hour, a day and two weeks.
var resolutions = [...]struct{ step, length int64 }{{10, 360}, {120, 720}, {1800, 672}}

// MaxSpan is how far back samples go.
const MaxSpan = 14 * 24 * time.Hour

// maxFill is a time in seconds. If a new value arrives after a shorter interruption than this, the missing steps are
// filled with that value. A longer interruption leaves a gap.
const maxFill = 45

// Samples holds values at regular intervals. A value is never negative, except that diagnose.Unknown marks a gap.
type Samples struct {
	First  int64 // the time of the first value, in seconds since 1970
	Step   int64 // in seconds
	Values []float32
}

// At returns the value for a time in seconds since 1970.
func (s Samples) At(t int64) float64 {
	if t < s.First || t >= s.End() {
		return diagnose.Unknown
	}
	return float64(s.Values[(t-s.First)/s.Step])
}

// End returns the time after the last value.
func (s Samples) End() int64 { return s.First + s.Step*int64(len(s.Values)) }

// tier is one resolution of a series. Its memory is not preallocated, but grows as values are added.
type tier struct {
	Samples
	count int // the number of samples averaged into the last value
}

// series is a time series, at several resolutions.
type series struct {
	Tiers [len(resolutions)]tier
}

// add records a value in the given number of tiers, starting with the finest.
func (s *series) add(now time.Time, value float64, tiers int) {
	if value < 0 {
		return
	}
	for i, r := range resolutions[:tiers] {
		t, at := &s.Tiers[i], now.Unix()/r.step*r.step
		if at == t.End()-r.step {
			t.count++
			last := &t.Values[len(t.Values)-1]
			*last += (float32(value) - *last) / float32(t.count)
			continue
		}
		if t.Step != r.step || at < t.End() || at-t.End() >= r.step*r.length {
			t.Samples = Samples{First: at, Step: r.step}
		}
		filler := float32(diagnose.Unknown)
		if at-t.End() < maxFill {
			filler = float32(value)
		}
		for t.End() < at {
			t.Values = append(t.Values, filler)
		}
		if surplus := int64(len(t.Values)) + 1 - r.length; surplus > 0 {
			t.Values, t.First = slices.Delete(t.Values, 0, int(surplus)), t.First+surplus*r.step
		}
		t.Values, t.count = append(t.Values, float32(value)), 1
	}
}

// since returns a copy of the values from now-span to now, taken from the finest tier that goes back that far. It
// considers only the given number of tiers. The series may be nil.
func (s *series) since(now time.Time, span time.Duration, tiers int) Samples {
	i, seconds := 0, int64(span.Seconds())
	for i < tiers-1 && resolutions[i].step*resolutions[i].length < seconds {
		i++
	}
	step := resolutions[i].step
	if s == nil {
		return Samples{Step: step}
	}
	t := s.Tiers[i]
	skip := min(max((now.Unix()-seconds-t.First)/step+1, 0), int64(len(t.Values)))
	return Samples{t.First + skip*step, step, slices.Clone(t.Values[skip:])}
}

// The names of the series of topics and groups.
var (
	TopicSeries = []string{"records_in", "bytes_in"}
	GroupSeries = []string{"written", "read", "lag", "lag_seconds"}
)

// maxCharted limits the number of topics, and separately the number of groups, for which series are kept. These series
// have only the first subjectTiers tiers, so they go back one day.
const maxCharted, subjectTiers = 200, 2

// history contains the series of the busiest topics, and of the groups that are furthest behind.
type history struct{ topics, groups charted }

type charted struct {
	subjects map[string]*chart
	lightest float64 // a lower bound on the weights of the subjects
}

type chart struct {
	weight float64 // the subjects with the highest weights keep their series
	series []series
}

func (h *history) add(v *View) {
	h.topics.forget(func(name string) bool { return v.Topic(name) == nil })
	for i := range v.Topics {
		records, bytes := TopicRates(&v.Topics[i])
		h.topics.add(v.Topics[i].Name, v.Time, records, records, bytes)
	}
	h.groups.forget(func(name string) bool { return v.Group(name) == nil && len(h.groups.subjects) >= maxCharted })
	for i := range v.Groups {
		p := v.Groups[i].Progress()
		lag := float64(p.Lag)
		if p.LagUnknown {
			lag = diagnose.Unknown
		}
		h.groups.add(v.Groups[i].Name, v.Time, p.Waiting.Seconds(), p.Written, p.Read, lag, p.Waiting.Seconds())
	}
}

func (c *charted) forget(gone func(name string) bool) {
	c.lightest = 0
	for name := range c.subjects {
		if gone(name) {
			delete(c.subjects, name)
		}
	}
}

// add records the values of a subject, which is a topic or a group. If the subject is new and maxCharted has been
// reached, the subject is recorded only if it can replace another one whose weight is less than half of its own.
func (c *charted) add(name string, now time.Time, weight float64, values ...float64) {
	own := c.subjects[name]
	if own == nil {
		if len(c.subjects) >= maxCharted && !c.evict(weight/2) {
			return
		}
		if own = (&chart{series: make([]series, len(values))}); c.subjects == nil {
			c.subjects = map[string]*chart{}
		}
		c.subjects[name] = own
	}
	own.weight = max(weight, own.weight*0.99)
	for i, value := range values {
		own.series[i].add(now, value, subjectTiers)
	}
}

// evict removes a subject whose weight is below limit, and reports whether there was one.
func (c *charted) evict(limit float64) bool {
	if limit <= c.lightest {
		return false
	}
	for name, other := range c.subjects {
		if other.weight < limit {
			delete(c.subjects, name)
			return true
		}
	}
	c.lightest = limit
	return false
}

func (h *history) samples(of diagnose.Subject, name string, now time.Time, span time.Duration) Samples {
	own, names := h.topics.subjects[of.Name], TopicSeries
	if of.Kind == "group" {
		own, names = h.groups.subjects[of.Name], GroupSeries
	}
	var s *series
	if i := slices.Index(names, name); own != nil && i >= 0 {
		s = &own.series[i]
	}
	return s.since(now, span, subjectTiers)
}

// TopicRates returns the records and bytes that a topic receives per second. Kafka's protocol does not report byte
// rates, so they are estimated from the average size of a record in each partition.
func TopicRates(t *diagnose.Topic) (records, bytes float64) {
	records, bytes = diagnose.Unknown, diagnose.Unknown
	// The disks may have only a few of a tiered topic's records. The tiers overlap, so the larger estimate counts.
	count := int64(0)
	for i := range t.Partitions {
		count += t.Partitions[i].Records.N
	}
	remote := float64(t.RemoteBytes) / float64(max(count, 1))
	for i := range t.Partitions {
		if p := &t.Partitions[i]; p.Rate >= 0 {
			records = diagnose.AddKnown(records, p.Rate)
			bytes = diagnose.AddKnown(bytes, p.Rate*max(float64(p.Size)/float64(max(p.Records.N, 1)), remote))
		}
	}
	return records, bytes
}
