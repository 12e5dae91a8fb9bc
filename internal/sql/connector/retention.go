package connector

// A result has its event time as its timestamp, and a retention.ms that is set compares that with the clock. So the result of an old
// event expires long before the record that has just brought the event. The time of writing would be no better timestamp, because the next
// query takes it for the event time, and without retention an output would grow for ever.
//
// Instead, the output's retention covers that of the input, and the time by which events are older than their records. Each reader
// checks that before it passes on a record that is older than those it has checked. No result is then written too early, whichever
// task writes it, and a query further down finds the longer retention on its own input.

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/streams/serde"
)

// All times in this file are in milliseconds.
const (
	freshAge   = 60_000               // younger records need no check
	strayAge   = 365 * 24 * 3_600_000 // a late record that is this far behind has a wrong clock
	forEver    = math.MaxInt64 / 4
	slackParts = 8 // results may lose one of this many parts of their retention
)

// retentionWatch is what the readers of a task share.
type retentionWatch struct {
	created int64 // the retention that the query has given its output; forEver if the topic is the user's

	mu     sync.Mutex
	readAt time.Time
	output int64
}

func newRetentionWatch(config connect.Config) *retentionWatch {
	return &retentionWatch{created: parseRetention(config[continuous.RetentionOption])}
}

func parseRetention(text string) int64 {
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || ms < 0 {
		return forEver
	}
	return min(ms, forEver)
}

func retentionText(ms int64) string {
	if ms >= forEver {
		return "-1"
	}
	return strconv.FormatInt(ms, 10)
}

// noteOutputRetention takes the output's configs. A row can stay until its segment is complete and has expired.
func (q *query) noteOutputRetention(configs map[string]string) {
	retention := parseRetention(configs["retention.ms"])
	if !strings.Contains(configs["cleanup.policy"], "delete") {
		retention = forEver
	}
	q.rowsLast.Store(max(retention+min(parseRetention(configs["segment.ms"]), retention), 1))
}

// keptFor implements blocks.Retention.
func (f *flow) keptFor() (now, keptFor int64) {
	return f.clock().UnixMilli(), cmp.Or(f.rowsLast.Load(), forEver)
}

// checkedAges says which records of a reader need no check.
type checkedAges struct {
	age, delay int64 // before the clock, and before the record's timestamp
	until      int64
	latest     int64 // event time
}

// keepResults makes sure that the results of the current record last, or warns.
func (r *reader) keepResults(s *plan.Source, eventTime int64, clock time.Time) error {
	c := &r.ages
	if r.retention == nil || r.IsLookedUp(s) {
		return nil
	}
	c.latest = max(c.latest, eventTime)
	now := clock.UnixMilli()
	age, delay := now-eventTime, max(r.record.Timestamp-eventTime, 0)
	isChecked := age <= c.age && delay <= c.delay && now < c.until
	if age < freshAge || isChecked || eventTime < 0 {
		return nil
	}
	if isStray := c.latest-eventTime > strayAge+r.Lateness.Milliseconds() && r.CanBeLate(s); isStray {
		return nil
	}
	if now >= c.until {
		*c = checkedAges{until: now + lookInterval.Milliseconds(), latest: c.latest}
	}
	c.age, c.delay = max(c.age, age+age/slackParts), max(c.delay, delay+delay/slackParts)
	err := r.coverAge(s.Table.Name, age, delay)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		r.tally.expiries.add(0, fmt.Sprintf("it is not checked whether retention deletes the results of old events early; "+
			"allow the workers DescribeConfigs on %s and %s", s.Table.Name, r.Output.Topic))
	} else if err != nil {
		return fmt.Errorf("%w: check the retention of %s: %w", serde.ErrUnavailable, r.Output.Topic, err)
	}
	return nil
}

// coverAge lengthens the retention of the query's own output, and warns about any other.
func (q *query) coverAge(input string, age, delay int64) error {
	w, output := q.retention, q.Output.Topic
	w.mu.Lock()
	defer w.mu.Unlock()
	isRecent := time.Since(w.readAt) < lookInterval
	if isHarmless := age <= w.output/slackParts || w.output == forEver; isRecent && isHarmless {
		return nil
	}
	return withCluster(host.Of(q.ctx), func(cluster *tables.Cluster) error {
		outputConfigs, err := cluster.Configs(q.ctx, output)
		if err != nil {
			return err
		}
		isDefault, err := cluster.HasDefaultRetention(q.ctx, output)
		if err != nil {
			return err
		}
		w.readAt, w.output = time.Now(), parseRetention(outputConfigs["retention.ms"])
		countsFromWriting := isDefault || outputConfigs["message.timestamp.type"] == "LogAppendTime"
		if !strings.Contains(outputConfigs["cleanup.policy"], "delete") || countsFromWriting {
			w.output = forEver
		}
		if w.output == forEver || age <= w.output/slackParts {
			return nil
		}
		inputConfigs, err := cluster.Configs(q.ctx, input)
		if err != nil {
			return err
		}
		countsFromArrival, err := cluster.HasDefaultRetention(q.ctx, input)
		if err != nil {
			return err
		}
		if tables.IsCompacted(inputConfigs) || countsFromArrival { // its records stay at any age
			delay = age
		}
		kept := parseRetention(inputConfigs["retention.ms"])
		if kept+delay <= w.output+min(kept, w.output)/slackParts {
			return nil
		}
		wanted := lengthened(kept, delay)
		if isOwn := w.output >= w.created; isOwn {
			change := admin.ConfigChange{Key: "retention.ms", Value: new(retentionText(wanted))}
			err := cluster.Admin().AlterConfigs(q.ctx, admin.TopicResource(output), []admin.ConfigChange{change}, false)
			if err == nil {
				host.Of(q.ctx).Logger.Info("lengthened the retention of a query's output for old events", "topic", output, "retention.ms", *change.Value)
				w.output, outputConfigs["retention.ms"] = wanted, *change.Value
				q.noteOutputRetention(outputConfigs)
			}
			if isRefused := errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.PolicyViolation); !isRefused {
				return err
			}
		}
		if age > w.output/2 {
			q.tally.expiries.add(0, fmt.Sprintf("the retention of %s deletes the results of old events before their inputs, or at once; "+
				`to keep them, run "gregor config set --topic %[1]s retention.ms=%s"`, output, retentionText(wanted)))
		}
		return nil
	})
}

// lengthened adds a delay to a retention, in steps that double. There are few changes then, and tasks agree on them.
func lengthened(retention, delay int64) int64 {
	step := max(retention/slackParts, 1)
	if delay <= step {
		return retention
	}
	for step < min(delay, forEver) {
		step *= 2
	}
	return min(retention+step, forEver)
}
