package wire

import (
	"fmt"
	"slices"
	"time"
)

// UsageTag carries a UsageQuery in a DescribeLogDirs request, and a UsageReport in its response.
const UsageTag = 10020

// MinUsageTime and MaxUsageTime limit how long a measurement takes.
const MinUsageTime, MaxUsageTime = 100 * time.Millisecond, time.Minute

// Dimension names a field of UsageKey.
type Dimension string

// The dimensions.
const (
	ByUser     Dimension = "user"
	ByClientID Dimension = "client-id"
	ByAddress  Dimension = "address"
	ByTopic    Dimension = "topic"
)

// Dimensions lists all dimensions.
var Dimensions = []Dimension{ByUser, ByClientID, ByAddress, ByTopic}

// Measure is a quantity by which clients are ranked.
type Measure string

// The measures.
const (
	MeasureBytes       Measure = "bytes"
	MeasureIn          Measure = "in"
	MeasureOut         Measure = "out"
	MeasureRequests    Measure = "requests"
	MeasureErrors      Measure = "errors"
	MeasureThrottled   Measure = "throttled"
	MeasureConnections Measure = "connections"
)

// Measures lists all measures.
var Measures = []Measure{MeasureBytes, MeasureIn, MeasureOut, MeasureRequests, MeasureErrors, MeasureThrottled, MeasureConnections}

// These names stand for several topics. No topic can have them.
const (
	UnknownTopics = "(unknown)" // topics that the node does not have
	HiddenTopics  = "(hidden)"  // topics that the user may not describe
)

// UsageKey says whose traffic a row has.
type UsageKey struct {
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Address  string `json:"address,omitempty"`
	Topic    string `json:"topic,omitempty"`
}

// Field returns the field for a valid dimension.
func (k *UsageKey) Field(d Dimension) *string {
	switch d {
	case ByUser:
		return &k.User
	case ByClientID:
		return &k.ClientID
	case ByAddress:
		return &k.Address
	}
	return &k.Topic
}

// Selects reports whether other has the same value in each field of k that is not empty.
func (k UsageKey) Selects(other UsageKey) bool {
	matches := func(want, got string) bool { return want == "" || want == got }
	return matches(k.User, other.User) && matches(k.ClientID, other.ClientID) &&
		matches(k.Address, other.Address) && matches(k.Topic, other.Topic)
}

// Usage is an amount of traffic.
type Usage struct {
	BytesIn     int64 `json:"bytes_in,omitempty"`
	BytesOut    int64 `json:"bytes_out,omitempty"`
	Requests    int64 `json:"requests,omitempty"`
	Errors      int64 `json:"errors,omitempty"`      // responses with an error
	Throttled   int64 `json:"throttled,omitempty"`   // responses with a throttle time
	Connections int64 `json:"connections,omitempty"` // new ones
}

// Add adds more to u.
func (u *Usage) Add(more Usage) {
	u.BytesIn += more.BytesIn
	u.BytesOut += more.BytesOut
	u.Requests += more.Requests
	u.Errors += more.Errors
	u.Throttled += more.Throttled
	u.Connections += more.Connections
}

// Of returns the quantity in u.
func (m Measure) Of(u Usage) int64 {
	switch m {
	case MeasureIn:
		return u.BytesIn
	case MeasureOut:
		return u.BytesOut
	case MeasureRequests:
		return u.Requests
	case MeasureErrors:
		return u.Errors
	case MeasureThrottled:
		return u.Throttled
	case MeasureConnections:
		return u.Connections
	}
	return u.BytesIn + u.BytesOut
}

// UsageQuery asks a node to measure its clients' traffic.
type UsageQuery struct {
	ForMs int64       `json:"for_ms"`
	By    []Dimension `json:"by"`
	Sort  Measure     `json:"sort"`
	Only  UsageKey    `json:"only"`
}

// OfTopics reports whether the query counts the records of topics, and not whole requests.
func (q UsageQuery) OfTopics() bool { return q.Only.Topic != "" || slices.Contains(q.By, ByTopic) }

// Check returns an error if the query is invalid.
func (q UsageQuery) Check() error {
	for i, d := range q.By {
		if !slices.Contains(Dimensions, d) {
			return fmt.Errorf("cannot group by %.50q: use user, client-id, address or topic", d)
		}
		if slices.Contains(q.By[:i], d) {
			return fmt.Errorf("cannot group by %s twice", d)
		}
	}
	switch {
	case len(q.By) == 0:
		return fmt.Errorf("nothing to group by: use one or more of %v", Dimensions)
	case !slices.Contains(Measures, q.Sort):
		return fmt.Errorf("cannot sort by %.50q: use bytes, in, out, requests, errors, throttled or connections", q.Sort)
	case q.Sort == MeasureConnections && q.OfTopics():
		return fmt.Errorf("cannot sort by %s, because they do not belong to a topic", q.Sort)
	case q.ForMs < MinUsageTime.Milliseconds() || q.ForMs > MaxUsageTime.Milliseconds():
		return fmt.Errorf("cannot measure for %d ms: use %v to %v", q.ForMs, MinUsageTime, MaxUsageTime)
	}
	return nil
}

// UsageRow is the traffic of one key.
type UsageRow struct {
	Key   UsageKey `json:"key"`
	Usage Usage    `json:"usage"`
}

// UsageReport is the result of a measurement on one node.
type UsageReport struct {
	Error   string     `json:"error,omitempty"`
	Seconds float64    `json:"seconds"`
	Rows    []UsageRow `json:"rows"`
	// Rest is the traffic that is in no row.
	Rest Usage `json:"rest"`
	// Slack is the most that any one key has in Rest, in the query's measure.
	Slack int64 `json:"slack"`
}
