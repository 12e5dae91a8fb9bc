package api

// The request log must never show a record, a config's value or a credential. So it does not print a request and leave
// out the known secrets. It takes only the fields in loggedFields.

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	maxRequestLines = 200 // per second
	maxLoggedNames  = 10  // for each attribute of a line
)

// loggedFields maps the fields of requests that hold names to the attributes of a log line.
var loggedFields = map[string]string{
	"Topic": "topics", "Topics": "topics", "TopicNames": "topics",
	"Group": "groups", "Groups": "groups", "GroupID": "groups",
	"TransactionalID": "transactional_ids",
}

// logsRequestsOf reports whether a client is the chosen one. If none is chosen, the debug level logs all clients.
func (a *API) logsRequestsOf(client *usage.Meter) bool {
	if chosen := a.logging.client.Load(); chosen != nil {
		return chosen.Selects(client.Key)
	}
	return a.LogLevel != nil && a.LogLevel.Level() <= slog.LevelDebug
}

// lineLimit keeps a busy client from flooding the log.
type lineLimit struct {
	mu             sync.Mutex
	second         int64
	lines, skipped int
}

// admit reports whether a line may be written, and if so, how many were skipped before it.
func (l *lineLimit) admit(now time.Time) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Unix() != l.second {
		l.second, l.lines = now.Unix(), 0
	}
	if l.lines == maxRequestLines {
		l.skipped++
		return 0, false
	}
	l.lines++
	skipped, l.skipped = l.skipped, 0
	return skipped, true
}

// requestLine collects the log line for a request.
type requestLine struct {
	api        *API
	began      time.Time
	attributes []any
	names      map[string][]string // by attribute
}

// newRequestLine returns nil if the node has logged too many requests in this second.
func (s *session) newRequestLine(h wire.Header, size int64) *requestLine {
	now := s.api.Runtime.Now()
	skipped, ok := s.api.logging.limit.admit(now)
	if !ok {
		return nil
	}
	client := s.metering.meter.Key
	attributes := []any{"api", wire.Name(h.Key), "version", h.Version, "correlation", h.Correlation, "user", client.User,
		"client_id", client.ClientID, "address", client.Address, "port", s.peer.RemotePort, "bytes_in", size}
	if skipped > 0 {
		attributes = append(attributes, "skipped_before", skipped)
	}
	return &requestLine{api: s.api, began: now, attributes: attributes, names: map[string][]string{}}
}

// addName adds a name to an attribute. The line may be nil.
func (l *requestLine) addName(attribute, name string) {
	if l == nil || attribute == "" || name == "" {
		return
	}
	name = usage.Name(name)
	if len(l.names[attribute]) >= maxLoggedNames {
		name = "…"
	}
	if !slices.Contains(l.names[attribute], name) {
		l.names[attribute] = append(l.names[attribute], name)
	}
}

// addNames adds the names in a part of a decoded request.
func (l *requestLine) addNames(attribute string, v reflect.Value) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.String:
		l.addName(attribute, v.String())
	case reflect.Slice:
		for i := range min(v.Len(), maxLoggedNames+1) {
			l.addNames(attribute, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if attribute, logged := loggedFields[v.Type().Field(i).Name]; logged {
				l.addNames(attribute, v.Field(i))
			}
		}
	}
}

// write logs the line whatever the log level is, so that choosing a client is enough to see its requests.
func (l *requestLine) write(size int, code kafka.ErrorCode, throttle int32) {
	now := l.api.Runtime.Now()
	record := slog.NewRecord(now, slog.LevelDebug, "request", 0)
	record.Add(l.attributes...)
	record.Add("bytes_out", size, "took", now.Sub(l.began).Round(time.Microsecond))
	for _, attribute := range slices.Sorted(maps.Keys(l.names)) {
		record.Add(attribute, strings.Join(l.names[attribute], ","))
	}
	if code != kafka.None {
		record.Add("error", code.Error())
	}
	if throttle > 0 {
		record.Add("throttle_ms", throttle)
	}
	_ = l.api.Logger.Handler().Handle(context.Background(), record) // slog.Logger ignores this error too
}
