package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// largeRecord is the size of the records that crowds write and fetch.
const largeRecord = 900_000

var crowds = []crowd{
	{
		name: "uploaders", about: "producers with a backlog that share a link of 4 MB/s",
		size: uploadersFor, prepare: withPartitions(1), behave: newUploaders,
		// A large buffer would fill while the node does not read, and then empty faster than the link allows.
		dialer: withBuffer(syscall.SO_SNDBUF, 32<<10),
	},
	{
		name: "idle-consumers", about: "consumers that poll 1,000 idle partitions without fetch sessions",
		size: proportional(150), prepare: withPartitions(idlePartitions), behave: newIdleConsumers,
	},
	{
		name: "non-readers", about: "consumers that fetch 900 kB and never read it",
		size: proportional(2200), prepare: withLargeRecord, behave: newNonReaders,
		// A large buffer would take the response off the node.
		dialer: withBuffer(syscall.SO_RCVBUF, 4<<10),
	},
	{
		name: "idle-producers", about: "producers that send one record of 5 kB and stay connected",
		size: proportional(3100), prepare: withPartitions(1), behave: newIdleProducers,
	},
	{
		name: "occasional-senders", about: "producers that send 900 kB every 10 seconds",
		size: func(int) int { return 100 }, prepare: withPartitions(1), behave: newOccasionalSenders,
	},
}

// proportional returns the size of a crowd that has the given number of clients for each baseMemoryMB.
func proportional(clients int) func(memoryMB int) int {
	return func(memoryMB int) int { return clients * memoryMB / baseMemoryMB }
}

// uploadersFor returns 45 for 256 MiB, and 140 for 1 GiB.
func uploadersFor(memoryMB int) int { return 45 + (140-45)*(memoryMB-baseMemoryMB)/(1024-baseMemoryMB) }

func withPartitions(partitions int32) func(net.Conn, string) error {
	return func(c net.Conn, topic string) error { return createTopic(c, topic, partitions) }
}

func withLargeRecord(c net.Conn, topic string) error {
	if err := createTopic(c, topic, 1); err != nil {
		return err
	}
	return newWrite(topic, 0, largeRecord).send(c)
}

const (
	uplinkBytesPerSecond = 4e6
	uploadChunk          = 8 << 10
	// uploadTimeout is several times as long as an upload of the largest crowd needs.
	uploadTimeout = 2 * time.Minute
)

// uploaders send large requests back to back over a link that they share. Each upload must be acknowledged.
type uploaders struct {
	writes    []write
	chunkTime time.Duration // how long a chunk occupies the link
	finished  atomic.Int64

	mu       sync.Mutex
	linkFree time.Time
}

// newUploaders gives a part of the crowd the same part of the link, so that each client is as slow as in the whole crowd.
func newUploaders(topic string, share float64) behaviour {
	seconds := uploadChunk / (share * uplinkBytesPerSecond)
	u := &uploaders{chunkTime: time.Duration(seconds * float64(time.Second))}
	for size := largeRecord; size <= 1_000_000; size += 10_000 {
		u.writes = append(u.writes, newWrite(topic, 0, size))
	}
	return u
}

func (*uploaders) arrive(net.Conn) error { return nil }

func (u *uploaders) stay(c net.Conn, position float64, end time.Time) error {
	w := u.writes[int(position*float64(len(u.writes)))]
	for time.Now().Before(end) {
		if err := u.upload(c, w); err != nil {
			return err
		}
		u.finished.Add(1)
	}
	return nil
}

func (u *uploaders) upload(c net.Conn, w write) error {
	allow(c, uploadTimeout)
	for sent := 0; sent < len(w.encoded); sent += uploadChunk {
		time.Sleep(time.Until(u.reserveLink()))
		chunk := w.encoded[sent:min(sent+uploadChunk, len(w.encoded))]
		if _, err := c.Write(chunk); err != nil {
			return fmt.Errorf("upload after %d bytes: %w", sent, err)
		}
	}
	return awaitAcknowledgement(c, w.request)
}

// reserveLink returns the time at which the caller may send a chunk.
func (u *uploaders) reserveLink() time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now := time.Now(); u.linkFree.Before(now) {
		u.linkFree = now
	}
	u.linkFree = u.linkFree.Add(u.chunkTime)
	return u.linkFree
}

func (u *uploaders) summary(int) (string, error) {
	return fmt.Sprintf("%d uploads were acknowledged", u.finished.Load()), nil
}

const (
	idlePartitions = 1000
	idleWait       = 5 * time.Second
	// shortestMeanPoll lets the node answer a fetch early to free memory, but not so early that the consumers spin.
	shortestMeanPoll = time.Second
)

// idleConsumers poll partitions that have no records.
type idleConsumers struct {
	request *kmsg.FetchRequest
	encoded []byte
	polls   atomic.Int64
}

func newIdleConsumers(topic string, _ float64) behaviour {
	request := newFetch(topic, idlePartitions, idleWait)
	return &idleConsumers{request: request, encoded: frame(request)}
}

func (*idleConsumers) arrive(net.Conn) error { return nil }

func (i *idleConsumers) stay(c net.Conn, _ float64, end time.Time) error {
	for time.Now().Before(end) {
		if err := sendFetch(c, i.encoded); err != nil {
			return err
		}
		if _, err := awaitFetch(c, i.request); err != nil {
			return err
		}
		i.polls.Add(1)
	}
	return nil
}

func (i *idleConsumers) summary(clients int) (string, error) {
	polls := i.polls.Load()
	most := int64(clients) * int64(*crowdDuration/shortestMeanPoll+1)
	summary := fmt.Sprintf("%d polls, %.1f for each", polls, float64(polls)/float64(clients))
	if polls > most {
		return summary, fmt.Errorf("the idle consumers spin: they polled %d times, want at most %d", polls, most)
	}
	return summary, nil
}

// nonReaders send a fetch, and never read. They are the only clients that the node may close.
type nonReaders struct {
	fetch, probe []byte
	closed       atomic.Int64
}

func newNonReaders(topic string, _ float64) behaviour {
	return &nonReaders{fetch: frame(newFetch(topic, 1, idleWait)), probe: frame(kmsg.NewPtrApiVersionsRequest())}
}

func (n *nonReaders) arrive(c net.Conn) error { return sendFetch(c, n.fetch) }

func (n *nonReaders) stay(c net.Conn, _ float64, end time.Time) error {
	time.Sleep(time.Until(end))
	if n.isClosed(c) {
		n.closed.Add(1)
	}
	return nil
}

// isClosed reports whether the node has closed the connection. The node's FIN may wait behind the unread response. But a
// closed socket answers data with a reset, after which the next write fails.
func (n *nonReaders) isClosed(c net.Conn) bool {
	allow(c, requestTimeout)
	_, err := c.Write(n.probe)
	if err == nil {
		time.Sleep(time.Second)
		_, err = c.Write(n.probe)
	}
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

func (n *nonReaders) summary(int) (string, error) {
	return fmt.Sprintf("the node closed %d", n.closed.Load()), nil
}

// idleProducers send a record when they arrive, and a second one at the end, which shows that the connection still works.
type idleProducers struct {
	write   write
	checks  chan struct{} // a semaphore, so that the second records are no burst
	working atomic.Int64
}

func newIdleProducers(topic string, _ float64) behaviour {
	return &idleProducers{write: newWrite(topic, 0, 5000), checks: make(chan struct{}, 32)}
}

func (i *idleProducers) arrive(c net.Conn) error { return i.write.send(c) }

func (i *idleProducers) stay(c net.Conn, _ float64, end time.Time) error {
	time.Sleep(time.Until(end))
	i.checks <- struct{}{}
	defer func() { <-i.checks }()
	if err := i.write.send(c); err != nil {
		return fmt.Errorf("after being idle: %w", err)
	}
	i.working.Add(1)
	return nil
}

func (i *idleProducers) summary(int) (string, error) {
	return fmt.Sprintf("%d still worked at the end", i.working.Load()), nil
}

const occasionalInterval = 10 * time.Second

// occasionalSenders send a large record in each occasionalInterval, at evenly staggered times.
type occasionalSenders struct {
	write write
	sent  atomic.Int64
}

func newOccasionalSenders(topic string, _ float64) behaviour {
	return &occasionalSenders{write: newWrite(topic, 0, largeRecord)}
}

func (*occasionalSenders) arrive(net.Conn) error { return nil }

func (o *occasionalSenders) stay(c net.Conn, position float64, end time.Time) error {
	offset := time.Duration(position * float64(occasionalInterval))
	for due := time.Now().Add(offset); due.Before(end); due = due.Add(occasionalInterval) {
		time.Sleep(time.Until(due))
		if err := o.write.send(c); err != nil {
			return err
		}
		o.sent.Add(1)
	}
	return nil
}

func (o *occasionalSenders) summary(int) (string, error) {
	return fmt.Sprintf("%d records were acknowledged", o.sent.Load()), nil
}
