package records

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// deadline is the value of --delay or --expires: either an absolute time, or a duration that starts when each record is
// sent.
type deadline struct {
	text  string // empty if the flag is not set
	at    time.Time
	after time.Duration
}

func (d *deadline) String() string { return d.text }
func (d *deadline) Type() string   { return "time" }

func (d *deadline) Set(text string) (err error) {
	*d = deadline{text: text}
	if d.at, err = timetext.ParseDate(text, time.Local); err == nil {
		return nil
	}
	if d.after, err = timetext.ParseDuration(text); err != nil || d.after < 0 {
		return errors.New("use a duration such as 90s or 2d, or a time such as 2030-01-02T15:04:05Z")
	}
	return nil
}

// addHeader adds the header for the deadline to a record, if the flag is set.
func (d *deadline) addHeader(r *kgo.Record, key string) {
	if d.text == "" {
		return
	}
	at := d.at
	if at.IsZero() {
		at = time.Now().Add(d.after)
	}
	r.Headers = append(slices.Clip(r.Headers), kgo.RecordHeader{Key: key, Value: strconv.AppendInt(nil, at.UnixMilli(),
		10)})
}

// isPast reports whether the flag is an absolute time that has passed.
func (d *deadline) isPast() bool { return !d.at.IsZero() && d.at.Before(time.Now()) }

// checkExpiry refuses an expiry in the past.
func (o *produceOptions) checkExpiry() error {
	if !o.expires.isPast() {
		return nil
	}
	return fmt.Errorf("--expires %s has passed, so no consumer would get the records: use a later time, or a duration such as 1h; "+
		"to write them anyway, use -H %s=%d", timetext.Format(o.expires.at), kafka.ExpiresAt, o.expires.at.UnixMilli())
}

// checkTimestamp refuses a record's timestamp that is probably in seconds.
func checkTimestamp(ms int64) error {
	if !timetext.LooksLikeSeconds(ms) {
		return nil
	}
	return fmt.Errorf("the timestamp %d looks like seconds, but counts milliseconds, so it means a time in 1970: "+
		"use %d, or add --lenient", ms, 1000*ms)
}

// addTimes adds the headers for --delay and --expires.
func (o *produceOptions) addTimes(r *kgo.Record) {
	o.delay.addHeader(r, kafka.DeliverAt)
	o.expires.addHeader(r, kafka.ExpiresAt)
}

// timed reports whether the records need a topic with timed delivery.
func (o *produceOptions) timed() bool { return o.delay.text != "" || o.expires.text != "" }

func errNotTimed(topic string) error {
	return fmt.Errorf("topic %q would ignore --delay and --expires: "+
		"run 'gregor topic alter %s -c timed.delivery.enable=true'", topic, topic)
}

// checkTimed fails if a topic may deliver delayed records at once. A producer often has no permission to read the
// topic's configs, and then only gets a warning.
func checkTimed(notice func(string, ...any), topic string, rules admin.RecordRules) error {
	switch {
	case errors.Is(rules.Unknown, kerr.TopicAuthorizationFailed):
		notice("not checked: whether %s has timed.delivery.enable, without which it ignores --delay and --expires", topic)
	case rules.Unknown != nil:
		return fmt.Errorf("check that topic %s has timed.delivery.enable: %w", topic, rules.Unknown)
	case !rules.Timed:
		return errNotTimed(topic)
	}
	return nil
}
