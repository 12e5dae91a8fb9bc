package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// value identifies a record: the nth one that a producer sent to a partition.
type value struct {
	Producer  int32 `json:"producer"`
	Partition int32 `json:"partition"`
	N         int64 `json:"n"`
}

func (v value) String() string { return fmt.Sprintf("%d|%d|%d", v.Producer, v.Partition, v.N) }

// padding gives the records a realistic size.
var padding = strings.Repeat("x", 120)

// bytes returns the Kafka record's value: v followed by the padding.
func (v value) bytes() []byte { return []byte(v.String() + "|" + padding) }

func parseValue(b []byte) (v value, err error) {
	text := strings.TrimSuffix(string(b), "|"+padding)
	if _, err = fmt.Sscanf(text, "%d|%d|%d", &v.Producer, &v.Partition, &v.N); err == nil && v.String() != text {
		err = fmt.Errorf("no producer sent the value %q", text)
	}
	return v, err
}

type outcome string

const (
	pending outcome = "pending"
	acked   outcome = "acknowledged"
	unknown outcome = "unknown" // an error: the record may or may not be in the log
)

// All times in a history are relative to its start.

type send struct {
	Value   value         `json:"value"`
	Outcome outcome       `json:"outcome"`
	Offset  int64         `json:"offset"`
	Start   time.Duration `json:"start"`
	End     time.Duration `json:"end"`
	Error   string        `json:"error,omitempty"`
}

// wait returns how long the outcome took, or 0 while it is pending.
func (s *send) wait() time.Duration { return max(s.End-s.Start, 0) }

type read struct {
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	Value     value         `json:"value"`
	At        time.Duration `json:"at"`
	// First is set if this is a group member's first read since it was assigned the partition. Assigned is then the
	// time of that assignment.
	First    bool          `json:"first,omitempty"`
	Assigned time.Duration `json:"assigned,omitempty"`
}

type commit struct {
	Group     string        `json:"group"`
	Member    string        `json:"member"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	Acked     bool          `json:"acked"`
	Start     time.Duration `json:"start"`
	End       time.Duration `json:"end"`
}

// assignment is the period in which a member owned a partition, as far as the member knew.
type assignment struct {
	Group     string        `json:"group"`
	Member    string        `json:"member"`
	Partition int32         `json:"partition"`
	From      time.Duration `json:"from"`
	To        time.Duration `json:"to,omitempty"`   // 0 while the member owns the partition
	Lost      bool          `json:"lost,omitempty"` // the member lost the partition instead of giving it up
}

// entry is a record in the final log.
type entry struct {
	Offset int64
	Value  value
}

type consumer struct {
	Name  string
	Group string // "" for a standalone consumer that reads all partitions
	Reads []read // in order
}

// history contains all client requests and their results.
type history struct {
	start      time.Time
	startNanos int64 // the start time on the monotonic clock

	mu          sync.Mutex // protects the fields below while clients are running
	Sends       []*send
	Consumers   []*consumer
	Commits     []*commit
	Assignments []*assignment
	Unexpected  []string // descriptions of responses that no client should get

	Transactions  []*transaction
	SeenCommitted map[int32][]entry // what a consumer read from transactionTopic during the test, by partition

	Deliveries []*delivery // to the workers of share groups, in order of time
	Reminders  []*reminder // the records that were sent to timedTopic
	Arrivals   []arrival

	// The fields below hold the cluster's final state, which the clients read after the last fault.
	Log       map[int32][]entry          // by partition
	Committed map[string]map[int32]int64 // by group and partition
	// The committed records of transactionTopic and copyTopic, by partition.
	CommittedRecords, Copies map[int32][]entry
	QueueEnds                map[int32]int64 // the end offsets of queueTopic, by partition
	Letters                  []groupJob      // the jobs that have a dead letter
}

func newHistory() *history {
	return &history{
		start: time.Now(), startNanos: monotonicNanos(),
		SeenCommitted: map[int32][]entry{}, Log: map[int32][]entry{}, Committed: map[string]map[int32]int64{},
		QueueEnds: map[int32]int64{},
	}
}

func (h *history) now() time.Duration { return time.Since(h.start) }

// locked runs f under the lock.
func (h *history) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// assign records that a member was assigned a partition. The caller holds the lock.
func (h *history) assign(group, member string, partition int32, at time.Duration) {
	h.Assignments = append(h.Assignments, &assignment{Group: group, Member: member, Partition: partition, From: at})
}

// revoke records that a member no longer owns a partition. The caller holds the lock.
func (h *history) revoke(member string, partition int32, at time.Duration, lost bool) {
	for _, a := range slices.Backward(h.Assignments) {
		if a.Member == member && a.Partition == partition && a.To == 0 {
			a.To, a.Lost = at, lost
			return
		}
	}
}

// addRead records a read. The map named assigned holds the assignment time of each partition that the consumer has not
// yet read since it was assigned. addRead removes r's partition from the map. The caller holds the history's lock.
func (c *consumer) addRead(r read, assigned map[int32]time.Duration) {
	r.Assigned, r.First = assigned[r.Partition]
	delete(assigned, r.Partition)
	c.Reads = append(c.Reads, r)
}

// write writes the history to a file, with one JSON object per line.
func (h *history) write(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(f)
	encoder := json.NewEncoder(buffered)
	var failed error
	line := func(kind, client string, data any) {
		if failed == nil {
			failed = encoder.Encode(map[string]any{"kind": kind, "client": client, "data": data})
		}
	}
	for _, s := range h.Sends {
		line("send", fmt.Sprint("producer-", s.Value.Producer), s)
	}
	for _, c := range h.Consumers {
		for _, r := range c.Reads {
			line("read", c.Name, r)
		}
	}
	for _, c := range h.Commits {
		line("commit", c.Member, c)
	}
	for _, a := range h.Assignments {
		line("assignment", a.Member, a)
	}
	for _, t := range h.Transactions {
		line("transaction", fmt.Sprint("writer-", t.Writer), t)
	}
	for _, d := range h.Deliveries {
		line("delivery", d.Worker, d)
	}
	for _, l := range h.Letters {
		line("dead-letter", l.Group, l)
	}
	for id, m := range h.Reminders {
		line("reminder", fmt.Sprint("reminder-", id), m)
	}
	for _, a := range h.Arrivals {
		line("arrival", a.Reader, a)
	}
	logs := func(kind string, all map[int32][]entry) {
		for _, partition := range sortedKeys(all) {
			for _, e := range all[partition] {
				line(kind, fmt.Sprint("partition-", partition), e)
			}
		}
	}
	logs("log", h.Log)
	logs("committed", h.CommittedRecords)
	logs("copy", h.Copies)
	logs("seen-committed", h.SeenCommitted)
	return errors.Join(failed, buffered.Flush(), f.Close())
}
