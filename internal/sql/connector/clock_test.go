package connector_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/test/harness"
)

// readings returns records of the topic "readings" that have one event time.
func readings(n int, at time.Time) []kgo.Record {
	return slices.Repeat([]kgo.Record{{Topic: "readings", Value: fmt.Appendf(nil, `{"ms":%d}`, at.UnixMilli())}}, n)
}

const (
	readingsTable  = "CREATE TEMPORARY TABLE readings (ms BIGINT, taken AS TO_TIMESTAMP_LTZ(ms, 3)%s);"
	shortWatermark = ", WATERMARK FOR taken AS taken - INTERVAL '30' SECOND"
	countReadings  = `CREATE TABLE counts WITH ('partitions' = '%d') AS SELECT COUNT(*) AS n
		FROM TUMBLE(TABLE readings, DESCRIPTOR(taken), INTERVAL '1' SECOND) GROUP BY window_start, window_end;`
)

// onTime declares a WATERMARK for the timestamps of a topic.
func onTime(topic string) string {
	return "CREATE TEMPORARY TABLE " + topic + " (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '30' SECOND);"
}

// warningWith waits for a query's warning that contains a text.
func (s *site) warningWith(name, part string) (found string) {
	s.Helper()
	s.statusThat(name, func(status host.QueryStatus) bool {
		i := slices.IndexFunc(status.Warnings, func(w string) bool { return strings.Contains(w, part) })
		if i >= 0 {
			found = status.Warnings[i]
		}
		return i >= 0
	})
	return found
}

func (s *site) statusThat(name string, holds func(host.QueryStatus) bool) {
	s.Helper()
	harness.Retry(s, func() error {
		if p := s.progressOf(name); !holds(p.QueryStatus) {
			return fmt.Errorf("%s has the status %+v", name, p)
		}
		return nil
	})
}

func (s *site) partOf(text, pattern string) string {
	s.Helper()
	found := regexp.MustCompile(pattern).FindString(text)
	if found == "" {
		s.Fatalf("%q lacks %s", text, pattern)
	}
	return found
}

func (s *site) awaitRows(topic string, want ...string) {
	s.Helper()
	s.awaitValues(topic, want, func() []string { return s.values(topic, false) })
}

// With one input partition, the windows have no horizon.
func TestFastClockMakesNoRecordLate(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int32{1, 2} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			t.Parallel()
			s, now := newSite(t), time.Now()
			s.createTopic("readings", partitions, "delete")
			s.produce(readings(1, now.Add(-10*time.Minute))...)
			s.produce(readings(2, now.Add(20*time.Minute))...)
			s.run(fmt.Sprintf(readingsTable, shortWatermark) + fmt.Sprintf(countReadings, 1))
			s.awaitEnd("counts")
			s.produce(readings(3, now.Add(-9*time.Minute))...)
			s.awaitEnd("counts")
			s.run("PAUSE QUERY counts; RESUME QUERY counts")
			s.produce(readings(4, now.Add(-8*time.Minute))...)
			s.awaitEnd("counts")
			// With another retention, the store is restored from its changelog.
			s.run(fmt.Sprintf(readingsTable, ", WATERMARK FOR taken AS taken - INTERVAL '2' MINUTE") + fmt.Sprintf(countReadings, 1))
			s.produce(readings(5, now.Add(-4*time.Minute))...)
			s.awaitRows("counts", `{"n":1}`, `{"n":3}`, `{"n":4}`)
			if status := s.awaitEnd("counts"); status.Late > 0 || len(status.Warnings) > 0 {
				t.Errorf("the status is %+v", status)
			}
		})
	}
}

func TestRecordThatIsAheadCountsOnceTheClockHasPassedIt(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int32{1, 2} {
		for idle, want := range map[string][]string{"0": {`{"n":1}`}, "1 s": {`{"n":1}`, `{"n":2}`}} {
			t.Run(fmt.Sprint(partitions, " ", idle), func(t *testing.T) {
				t.Parallel()
				s := newSite(t)
				s.createTopic("readings", partitions, "delete")
				s.run("SET 'table.exec.source.idle-timeout' = '" + idle + "';" +
					fmt.Sprintf(readingsTable, ", WATERMARK FOR taken AS taken") + fmt.Sprintf(countReadings, 1))
				s.produce(slices.Concat(readings(1, time.Now().Add(-time.Hour)), readings(2, time.Now().Add(3*time.Second)))...)
				s.awaitRows("counts", want...)
			})
		}
	}
}

func TestLocalTimesEastOfUTCWorkWithThePrintedRemedy(t *testing.T) {
	t.Parallel()
	s, local := newSite(t), time.Now().UTC().Add(2*time.Hour)
	s.createTopic("readings", 1, "delete")
	write := func(n int, at time.Time) {
		s.produce(slices.Repeat([]kgo.Record{{Topic: "readings", Value: fmt.Appendf(nil, `{"taken":%q}`, at.Format(time.DateTime))}}, n)...)
	}
	write(30, local.Add(-5*time.Minute))
	write(1, local)
	script := "CREATE TEMPORARY TABLE readings (taken TIMESTAMP);" + fmt.Sprintf(countReadings, 1)
	s.run(script)
	warning := s.warningWith("counts", "of readings are ahead of the clock")
	s.run(s.partOf(warning, `SET '.*?' = '.*?';`) + script)
	s.awaitRows("counts", `{"n":30}`)
	if status := s.awaitEnd("counts"); len(status.Warnings) > 0 {
		t.Errorf("the status is %+v", status)
	}
}

func TestWarningNamesTheRecordThatHasMovedTimeInABacklog(t *testing.T) {
	t.Parallel()
	s, start := newSite(t), time.Now().Add(-5*time.Hour)
	s.createTopic("readings", 1, "delete")
	s.produce(slices.Concat(readings(1, start), readings(1, start.Add(20*time.Minute)))...)
	s.run(fmt.Sprintf(readingsTable, shortWatermark) + fmt.Sprintf(countReadings, 1))
	s.awaitRows("counts", `{"n":1}`)
	s.produce(readings(7, start.Add(time.Minute))...)
	warning := s.warningWith("counts", "offset 1 of readings/0 had moved event time")
	s.replace("counts", fmt.Sprintf(readingsTable, ", "+s.partOf(warning, `WATERMARK FOR .*? MINUTE`))+fmt.Sprintf(countReadings, 1))
	s.produce(readings(2, start.Add(time.Hour))...)
	s.awaitEnd("counts")
	s.produce(readings(5, start.Add(41*time.Minute))...) // as far behind as those that were late
	s.awaitEnd("counts")
	s.produce(readings(9, start.Add(3*time.Hour))...)
	s.awaitRows("counts", `{"n":1}`, `{"n":1}`, `{"n":5}`, `{"n":2}`)
}

func TestIntervalJoinMatchesThePartnersThatItHolds(t *testing.T) {
	t.Parallel()
	s, start := newSite(t), time.Now().Add(-9*time.Hour)
	s.createTopic("orders", 1, "delete")
	s.createTopic("payments", 1, "delete")
	write := func(topic string, id int, after time.Duration) {
		s.produce(kgo.Record{Topic: topic, Timestamp: start.Add(after), Value: fmt.Appendf(nil, `{"id":%d}`, id)})
	}
	write("orders", 1, 0)
	write("orders", 2, time.Minute)
	write("payments", 2, time.Minute)
	s.run(onTime("orders") + onTime("payments") + `CREATE TABLE paid WITH ('partitions' = '1') AS SELECT o.id, p.id AS payment FROM orders o LEFT JOIN payments p
		ON p.id = o.id AND p._timestamp BETWEEN o._timestamp AND o._timestamp + INTERVAL '1' HOUR`)
	s.awaitEnd("paid")
	write("orders", 3, 2*time.Minute)
	s.awaitEnd("paid")
	write("payments", 1, time.Second)
	s.awaitRows("paid", `{"id":1,"payment":1}`, `{"id":2,"payment":2}`)
	write("orders", 4, 70*time.Minute)
	all := []string{`{"id":1,"payment":1}`, `{"id":2,"payment":2}`, `{"id":3,"payment":null}`}
	s.awaitRows("paid", all...)
	write("payments", 3, 61*time.Minute)
	s.warningWith("paid", "lack 1 of the records, which were too late; the latest is offset 2 of payments/0")
	s.awaitRows("paid", all...)
}

func TestEmitFirstCountsOldRecordsAsLate(t *testing.T) {
	t.Parallel()
	s, now := newSite(t), time.Now().Add(-10*time.Hour)
	s.createTopic("alarms", 1, "delete")
	s.produce(kgo.Record{Topic: "alarms", Timestamp: now, Value: []byte(`{"id":1}`)})
	const script = "CREATE TABLE firsts WITH ('partitions' = '1') AS SELECT id FROM alarms EMIT FIRST PER id EVERY INTERVAL '10' MINUTE"
	s.run(onTime("alarms") + script)
	s.awaitRows("firsts", `{"id":1}`)
	s.produce(slices.Repeat([]kgo.Record{{Topic: "alarms", Timestamp: now.Add(-3 * time.Hour), Value: []byte(`{"id":2}`)}}, 3)...)
	warning := s.warningWith("firsts", "lack 3 of the records")
	s.awaitRows("firsts", `{"id":1}`)
	s.replace("firsts", "CREATE TEMPORARY TABLE alarms ("+s.partOf(warning, `WATERMARK FOR .*? HOUR`)+");"+script)
	s.produce(kgo.Record{Topic: "alarms", Timestamp: now.Add(9 * time.Hour), Value: []byte(`{"id":3}`)})
	s.awaitEnd("firsts")
	s.produce(kgo.Record{Topic: "alarms", Timestamp: now.Add(6 * time.Hour), Value: []byte(`{"id":4}`)}) // as far behind as the late ones
	s.awaitRows("firsts", `{"id":1}`, `{"id":3}`, `{"id":4}`)
}

// The version of b is behind a later one of a, and the order of b is between their times.
func TestAsOfFindsAVersionBehindALaterOne(t *testing.T) {
	t.Parallel()
	s, start := newSite(t), time.Now().Add(-time.Hour)
	s.createTopic("orders", 1, "delete")
	s.createTopic("prices", 1, "compact")
	price := func(id string, cents int, after time.Duration) kgo.Record {
		return kgo.Record{Topic: "prices", Key: []byte(id), Timestamp: start.Add(after), Value: fmt.Appendf(nil, `{"id":%q,"cents":%d}`, id, cents)}
	}
	s.produce(price("b", 1, 0), price("a", 5, 20*time.Second), price("b", 2, 10*time.Second))
	s.produce(kgo.Record{Topic: "orders", Timestamp: start.Add(15 * time.Second), Value: []byte(`{"item":"b"}`)})
	s.run(`CREATE TABLE priced WITH ('partitions' = '1') AS SELECT p.cents FROM orders o
		JOIN prices FOR SYSTEM_TIME AS OF o._timestamp AS p ON p.id = o.item`)
	s.awaitRows("priced", `{"cents":2}`)
}
