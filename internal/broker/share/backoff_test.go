package share_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// work fetches once, and gives each record the acknowledgement that answer returns. It returns the number of records.
func (w *worker) work(answer func(offset int64) int8) (records int) {
	w.T.Helper()
	for text := range strings.FieldsSeq(w.fetch()) {
		var first, last, count int64
		if _, err := fmt.Sscanf(text, "%d-%d×%d", &first, &last, &count); err != nil {
			w.T.Fatal(text)
		}
		var answers []int8
		for offset := first; offset <= last; offset++ {
			answers = append(answers, answer(offset))
		}
		w.want(w.ack(first, last, answers...), kafka.None)
		records += len(answers)
	}
	return records
}

// newDefaultQueue returns a queue whose group has no configs, and a worker that has started at offset 0.
func newDefaultQueue(t *testing.T, nodes int) (*queue, *worker) {
	q := newCluster(t, nodes)
	w := q.worker("a")
	q.want(w.fetch(), "")
	return q, w
}

// workThrough runs a worker that releases all records until an outage ends. It returns the number of accepted records.
func (w *worker) workThrough(end time.Time, jobs int) (accepted int) {
	for accepted < jobs && w.World.Now().Before(end.Add(2*time.Minute)) {
		w.work(func(int64) int8 {
			if w.World.Now().Before(end) {
				return release
			}
			accepted++
			return accept
		})
	}
	return accepted
}

func TestOutageDoesNotUseUpAttempts(t *testing.T) {
	for _, outage := range []time.Duration{3 * time.Second, time.Minute} {
		for _, jobs := range []int{20, 3000} {
			q, w := newDefaultQueue(t, 1)
			for range 20 {
				q.produce(strings.Repeat("-", jobs/20))
			}
			q.want(w.workThrough(q.World.Now().Add(outage), jobs), jobs)
			q.want(q.progress(), fmt.Sprintf("start %d lag 0", jobs))
		}
	}
}

// The jobs of a slow worker fail after the group has accepted most of the later ones.
func TestOutageSparesJobsThatWereOvertaken(t *testing.T) {
	q, slow := newDefaultQueue(t, 1)
	fast := q.worker("b")
	for range 6 {
		q.produce(strings.Repeat("-", 500))
	}
	q.want(slow.fetch(), "0-499×1")
	for range 3 {
		q.want(fast.work(func(int64) int8 { return accept }), 500)
	}
	q.want(slow.ack(0, 499, release), kafka.None)
	q.want(fast.workThrough(q.World.Now().Add(time.Minute), 1500), 1500)
}

// An acceptance says nothing about an outage that began after the record was delivered.
func TestOnlyLaterDeliveryEndsBackoff(t *testing.T) {
	q, a := newDefaultQueue(t, 1)
	b := q.worker("b")
	q.produce("-")
	q.want(b.fetch(), "0-0×1")
	q.produce("-")
	for range 2 {
		q.want(a.work(func(int64) int8 { return release }), 1)
	}
	q.want(b.ack(0, 0, accept), kafka.None)
	q.want(a.fetch(), "")
	q.produce("-")
	q.want(b.work(func(int64) int8 { return accept }), 1)
	q.want(a.fetch(), "1-1×3")
}

func TestWorkersThatCrashDoNotUseUpAttempts(t *testing.T) {
	q, w := newDefaultQueue(t, 1)
	q.produce("-")
	for end := q.World.Now().Add(time.Minute); q.World.Now().Before(end); {
		w.fetch()
		w.disconnect()
	}
	q.World.Run(time.Minute) // the wait also passes without a worker
	q.want(w.fetch(), "0-0×5")
}

func TestBackoffOutlastsLeader(t *testing.T) {
	q, w := newDefaultQueue(t, 1)
	q.produce("-")
	end := q.World.Now().Add(time.Minute)
	for deliveries := 0; deliveries < 4; {
		deliveries += w.work(func(int64) int8 { return release })
	}
	q.Hosts[0].Kill()
	q.Hosts[0].Start()
	q.AwaitAgreement()
	q.World.Run(time.Second)
	w.disconnect()
	q.want(w.workThrough(end, 1), 1)
}

func TestBadJobsDoNotHoldUpOthers(t *testing.T) {
	for _, c := range []struct {
		jobs, batch int
		configs     []string
	}{
		{20_000, 100, nil},
		{30_000, 10_000, nil},
		{6000, 100, []string{"share.partition.max.record.locks=100"}},
		{6000, 100, []string{"share.key.ordering.enable=true"}},
	} {
		q, w := newDefaultQueue(t, 1)
		q.ConfigureGroup(c.configs...)
		for range c.jobs / c.batch {
			q.produce(strings.Repeat("-", c.batch))
		}
		accepted, emptyFetches := 0, 0
		answer := func(offset int64) int8 {
			if offset%1000 == 0 {
				return release
			}
			accepted++
			return accept
		}
		for accepted < c.jobs-c.jobs/1000 {
			if w.work(answer) == 0 {
				emptyFetches++
			}
			if emptyFetches > 1 { // the first dead letter waits for its topic
				t.Fatalf("%+v: the worker is idle after %d jobs", c, accepted)
			}
		}
	}
}

// The workers cannot process one kind of job for most of a minute, while they accept the others.
func TestPartialOutageDoesNotUseUpAttempts(t *testing.T) {
	for _, c := range []struct {
		batches, batch, failingOfTen int
		configs                      []string
	}{
		{100, 1, 9, nil},
		{100, 1, 1, nil},
		{100, 1, 9, []string{"share.key.ordering.enable=true"}},
		{24, 500, 1, nil}, // fills the widest window
	} {
		q, w := newDefaultQueue(t, 1)
		q.ConfigureGroup(c.configs...)
		end, accepted := q.World.Now().Add(55*time.Second), 0
		answer := func(offset int64) int8 {
			if int(offset%10) < c.failingOfTen && q.World.Now().Before(end) {
				return release
			}
			accepted++
			return accept
		}
		for range c.batches {
			q.produce(strings.Repeat("-", c.batch))
			w.work(answer)
			q.World.Run(200 * time.Millisecond)
		}
		for accepted < c.batches*c.batch && q.World.Now().Before(end.Add(2*time.Minute)) {
			w.work(answer)
		}
		if accepted != c.batches*c.batch {
			t.Errorf("%+v: only %d jobs were accepted", c, accepted)
		}
	}
}

// A job that waits holds up the later jobs with its key, long before the window is full.
func TestBadJobsDoNotHoldUpTheirKeys(t *testing.T) {
	q, w := newDefaultQueue(t, 1)
	q.ConfigureGroup("share.key.ordering.enable=true")
	for range 3 {
		q.produce(strings.Repeat("abcdefghij", 100))
	}
	accepted, emptyFetches := 0, 0
	answer := func(offset int64) int8 {
		if offset%1001 == 0 && offset < 2000 {
			return release
		}
		accepted++
		return accept
	}
	for accepted < 2998 {
		if w.work(answer) == 0 {
			emptyFetches++
		}
		if emptyFetches > 1 { // the first dead letter waits for its topic
			t.Fatalf("the worker is idle after %d jobs", accepted)
		}
	}
}

func TestExplicitRedeliveryDelayOfZeroNeverWaits(t *testing.T) {
	q, w := newDefaultQueue(t, 1)
	q.ConfigureGroup("share.redelivery.delay.ms=0")
	q.produce("-")
	for range 5 {
		q.want(w.work(func(int64) int8 { return release }), 1)
	}
}
