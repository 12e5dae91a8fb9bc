// Package telemetry collects the metrics that clients push to a node (KIP-714).
//
// Operators create subscriptions, each of which selects a set of clients and specifies the metrics that they should
// push, and how often. Subscribe combines the subscriptions that match a client. A Store decodes the pushed metrics and
// keeps their latest values, within a fixed memory limit. Package api handles the requests, and package daemon exports
// the values to Prometheus.
package telemetry

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The configs of a subscription.
const (
	MetricsKey  = "metrics"     // prefixes of metric names, or * for all metrics
	IntervalKey = "interval.ms" // how often clients push
	MatchKey    = "match"       // ATTRIBUTE=REGEX pairs, all of which a client must match
)

const (
	// DefaultInterval applies to a subscription without IntervalKey, and to a client without a subscription.
	DefaultInterval          = 5 * time.Minute
	minInterval, maxInterval = 100 * time.Millisecond, time.Hour
)

// Client describes a client for matching.
type Client struct {
	Instance                      [16]byte
	ID, Software, SoftwareVersion string
	Address                       string
	Port                          int
}

// InstanceID returns the client's instance id in Kafka's text format.
func (c *Client) InstanceID() string { return base64.RawURLEncoding.EncodeToString(c.Instance[:]) }

// attribute returns the value that a name in the "match" config refers to.
func (c *Client) attribute(name string) (value string, known bool) {
	switch name {
	case "client_instance_id":
		return c.InstanceID(), true
	case "client_id":
		return c.ID, true
	case "client_software_name":
		return c.Software, true
	case "client_software_version":
		return c.SoftwareVersion, true
	case "client_source_address":
		return c.Address, true
	case "client_source_port":
		return strconv.Itoa(c.Port), true
	}
	return "", false
}

// Subscription says which metrics the matching clients push.
type Subscription struct {
	metrics  []string
	interval time.Duration
	match    []condition
}

type condition struct {
	attribute string
	pattern   *pattern.Pattern
}

// NewSubscription returns the subscription with the given configs, or an error if one of them is invalid.
func NewSubscription(configs iter.Seq2[string, string]) (*Subscription, error) {
	s := &Subscription{interval: DefaultInterval}
	for key, value := range configs {
		if err := s.set(key, value); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// CheckConfig returns an error if a subscription cannot have the given config. The error for an unknown key, or for an
// interval that is out of range, wraps kafka.InvalidRequest.
func CheckConfig(key, value string) error { return new(Subscription).set(key, value) }

func (s *Subscription) set(key, value string) error {
	switch key {
	case MetricsKey:
		s.metrics = items(value)
	case IntervalKey:
		millis, err := strconv.ParseInt(strings.TrimSpace(value), 10, 32)
		if err != nil {
			return fmt.Errorf("%s must be a number (got %.40q)", key, value)
		}
		if s.interval = time.Duration(millis) * time.Millisecond; s.interval < minInterval || s.interval > maxInterval {
			return kafka.Errorf(kafka.InvalidRequest, "%s must be between %d and %d (got %d)", key, minInterval.Milliseconds(),
				maxInterval.Milliseconds(), millis)
		}
	case MatchKey:
		for _, item := range items(value) {
			name, expression, found := strings.Cut(item, "=")
			name = strings.TrimSpace(name)
			if _, known := new(Client).attribute(name); !known || !found {
				return fmt.Errorf("invalid match %.60q: use ATTRIBUTE=REGEX, with an attribute such as client_id or client_software_name", item)
			}
			p, err := pattern.Compile(strings.TrimSpace(expression))
			if err != nil {
				return fmt.Errorf("invalid match %.60q: %w", item, err)
			}
			s.match = append(s.match, condition{name, p})
		}
	default:
		return kafka.Errorf(kafka.InvalidRequest, "unknown config %.60q: a client metrics subscription has metrics, interval.ms "+
			"and match", key)
	}
	return nil
}

// items returns the non-empty items of a comma-separated list.
func items(list string) (all []string) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "" {
			all = append(all, item)
		}
	}
	return all
}

// maxAttribute is the length of the longest attribute that can match. It bounds the cost of matching.
const maxAttribute = 1024

func (s *Subscription) matches(c *Client) bool {
	return !slices.ContainsFunc(s.match, func(m condition) bool {
		value, _ := c.attribute(m.attribute)
		return len(value) > maxAttribute || !m.pattern.Match(value)
	})
}

// Plan is what one client has to push.
type Plan struct {
	ID       int32    // changes when the metrics or the interval change
	Metrics  []string // prefixes; just "*" for all metrics, and empty for none
	Interval time.Duration
}

// Subscribe returns the metrics of all subscriptions that match a client, at the shortest of their intervals. As in
// Kafka, the interval is at most DefaultInterval, so that the client notices new subscriptions.
func Subscribe(all []*Subscription, c *Client) Plan {
	p := Plan{Metrics: []string{}, Interval: DefaultInterval}
	for _, s := range all {
		if s.matches(c) {
			p.Metrics, p.Interval = append(p.Metrics, s.metrics...), min(p.Interval, s.interval)
		}
	}
	slices.Sort(p.Metrics)
	if p.Metrics = slices.Compact(p.Metrics); slices.Contains(p.Metrics, "*") {
		p.Metrics = []string{"*"}
	}
	p.ID = int32(crc32.ChecksumIEEE(fmt.Appendf(nil, "%q %d %x", p.Metrics, p.Interval, c.Instance)))
	return p
}

// wants reports whether the client was asked to push a metric.
func (p *Plan) wants(metric string) bool {
	return slices.ContainsFunc(p.Metrics, func(prefix string) bool { return prefix == "*" || strings.HasPrefix(metric, prefix) })
}
