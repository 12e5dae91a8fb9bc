package redrive

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// killer cuts a run off for good when it sends its nth request of some kinds. To the cluster, that is a kill.
type killer struct {
	kinds []kmsg.Key
	kill  func()

	mu   sync.Mutex
	left int
	last []byte // the request that was about to be sent
}

type killable struct {
	net.Conn
	*killer
	unsent []byte // a large request is written in parts
}

func (c *killable) Write(part []byte) (int, error) {
	c.unsent = append(c.unsent, part...)
	if len(c.unsent) < 4+int(binary.BigEndian.Uint32(c.unsent)) {
		return len(part), nil
	}
	request := c.unsent
	c.unsent = nil
	n, err := c.send(request)
	return min(n, len(part)), err
}

func (c *killable) send(request []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil && slices.Contains(c.kinds, kmsg.Key(binary.BigEndian.Uint16(request[4:]))) {
		if c.left--; c.left == 0 {
			c.last = slices.Clone(request)
			go c.kill()
		}
	}
	if c.last != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(request)
}

// killAt runs a redrive until its nth request of the kinds, and returns that request. It is nil if the run has ended first.
func (q *queue) killAt(n int, kinds ...kmsg.Key) []byte {
	ctx, cancel := context.WithCancel(q.Context())
	defer cancel()
	k := &killer{kinds: kinds, left: n}
	connect := kit.Clients(q.broker.Addr(), func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		return &killable{Conn: conn, killer: k}, err
	})
	client, err := connect()
	q.check(err)
	closeOnce := sync.OnceFunc(client.Close)
	defer closeOnce()
	k.kill = func() {
		cancel()
		closeOnce()
	}
	_, err = Run(ctx, Options{Group: "workers", Client: client, Connect: connect, Timeout: time.Minute, Notice: func(string, ...any) {}})
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.last == nil {
		q.check(err)
	}
	return k.last
}

// arrive delivers a request of a killed run, and waits for the answer.
func (q *queue) arrive(request []byte) {
	conn, err := net.Dial("tcp", q.broker.Addr())
	q.check(err)
	defer conn.Close()
	_, err = conn.Write(request)
	q.check(err)
	_, err = conn.Read(make([]byte, 1))
	q.check(err)
}

// forgetProgress makes all letters new again.
func (q *queue) forgetProgress() {
	letters, err := q.brokers.Topics(q.Context(), "dlq.jobs")
	q.check(err)
	l, err := takeLease(q.Context(), q.client, "workers-redrive", letters[0], time.Minute)
	q.check(err)
	defer l.release(q.Context())
	q.check(l.commit(q.Context(), 0, 0, ""))
}

// TestKillAtEachStep kills a run at each request that changes something. That request arrives before the next run, or after
// it; the second is also like never.
func TestKillAtEachStep(t *testing.T) {
	q := newQueue(t)
	topics := []string{"jobs", "large", "strict", "denied"}
	for _, topic := range topics {
		q.create(topic, 2, "max.message.bytes=10000000")
	}
	refused := newJobRecord("strict", 0, "refused", 0)
	refused.Key = make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(refused.Key) // so that compression does not help
	q.produce(newJobRecord("jobs", 0, "a", 0), newJobRecord("jobs", 1, "b", 0), newJobRecord("denied", 0, "denied", 0),
		newJobRecord("strict", 0, "c", 0), refused, newJobRecord("strict", 0, "d", 0),
		newJobRecord("large", 0, "e", 0), newJobRecord("large", 0, "large", 1_100_000))
	q.produceAborted(newJobRecord("jobs", 0, "aborted", 0))
	q.produce(newJobRecord("jobs", 0, "f", 0))
	q.reject(10, topics...)
	q.set(admin.TopicResource("strict"), "max.message.bytes=1000")
	allow := q.deny(kadm.OpWrite, "denied")

	const good = "a,b,c,d,e,f,large"
	steps := []kmsg.Key{kmsg.JoinGroup, kmsg.SyncGroup, kmsg.InitProducerID, kmsg.OffsetCommit, kmsg.Produce, kmsg.LeaveGroup}
	rounds := 0
	for step, done := 1, false; !done; step++ {
		for _, late := range []bool{false, true} {
			q.forgetProgress()
			before := q.ends(topics...)
			request := q.killAt(step, steps...)
			if done = request == nil; !done && !late {
				q.arrive(request)
			}
			got := q.redrive(Options{}, topics...)
			if !done && late {
				q.arrive(request)
			}
			got.records, got.notices = q.namesAfter(before, topics...), got.notices+fmt.Sprint("step ", step, ", late ", late)
			q.expect(got, good, 2, "topic denied rejects it", "topic strict rejects it")
			rounds++
		}
	}
	if rounds < 40 {
		t.Errorf("only %d runs were killed", rounds)
	}
	counts := map[string]int{}
	for _, name := range q.work(rounds*7, kgo.AckAccept, topics...) {
		counts[name]++
	}
	for name := range strings.SplitSeq(good, ",") {
		if counts[name] != rounds {
			t.Errorf("in %d rounds, the group got %v", rounds, counts)
		}
	}

	allow()
	q.set(admin.TopicResource("strict"), "max.message.bytes=1000000")
	q.expect(q.redrive(Options{}, topics...), "denied,refused", 0)
}

func TestLettersAreInDoubtOnceTheEvidenceIsGone(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	q.produce(newJobRecord("jobs", 0, "job", 0))
	q.reject(1, "jobs")
	q.arrive(q.killAt(1, kmsg.Produce))
	q.trim("jobs")
	for range 2 {
		q.expect(q.redrive(Options{}, "jobs"), "", 1, "--accept repeat")
	}
	q.expect(q.redrive(Options{Accept: []Risk{Repeat}}, "jobs"), "job", 0)
}

func TestRunsAtTheSameTimeReturnEachLetterOnce(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 40)
	const n = 2000
	var records []*kgo.Record
	for i := range n {
		records = append(records, newJobRecord("jobs", int32(i%40), fmt.Sprint(i), 0))
	}
	q.produce(records...)
	q.reject(n, "jobs")
	before := q.ends("jobs")
	var runs sync.WaitGroup
	for i := range 4 {
		runs.Go(func() {
			time.Sleep(time.Duration(i) * 15 * time.Millisecond)
			o := Options{Group: "workers", Connect: kit.Clients(q.broker.Addr(), nil), Timeout: time.Minute, Notice: t.Logf, Client: q.connect()}
			_, err := Run(t.Context(), o)
			t.Log(err)
		})
	}
	runs.Wait()
	q.check(q.redrive(Options{}, "jobs").err)
	if got := q.namesAfter(before, "jobs"); len(got) != n || len(slices.Compact(got)) != n {
		t.Errorf("%d records were returned, want %d different ones", len(got), n)
	}
}
