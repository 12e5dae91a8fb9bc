package replica

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// When replicas are copied, after a reassignment or because a node was down, the rate can be limited to leave disk and
// network capacity for clients (KIP-73). Leaders and followers both count the bytes that they transfer for the replicas
// configured as throttled, even if those replicas are in sync. While the rate limit is exceeded, replicas that are not
// in sync wait. In-sync replicas never wait, because that would delay producers.

// Throttle holds the replication throttles of a topic.
type Throttle struct {
	// Leader and Follower are leader.replication.throttled.replicas and follower.replication.throttled.replicas.
	Leader, Follower ReplicaSet
	// LeaderRate and FollowerRate are leader.replication.throttled.rate and follower.replication.throttled.rate, in
	// bytes per second.
	LeaderRate, FollowerRate int64
	// MoveRate is replica.move.bytes.per.second; see pace.go. Only a positive value sets a limit.
	MoveRate int64
}

// ReplicaSet is a set of replicas, written in configs as "*" for all, or a list of PARTITION:BROKER.
type ReplicaSet struct {
	all  bool
	some map[replicaOf]bool
}

type replicaOf struct {
	partition int32
	broker    kafka.NodeID
}

// ParseReplicaSet parses the elements of a list. It ignores invalid ones: configs are validated when they are set.
func ParseReplicaSet(list []string) ReplicaSet {
	s := ReplicaSet{some: map[replicaOf]bool{}}
	for _, word := range list {
		if word == "*" {
			return ReplicaSet{all: true}
		}
		left, right, _ := strings.Cut(word, ":")
		partition, err := strconv.ParseInt(left, 10, 32)
		broker, err2 := strconv.ParseInt(right, 10, 32)
		if err == nil && err2 == nil {
			s.some[replicaOf{int32(partition), kafka.NodeID(broker)}] = true
		}
	}
	return s
}

func (s *ReplicaSet) has(partition int32, broker kafka.NodeID) bool {
	return s.all || s.some[replicaOf{partition, broker}]
}

// throttlePause is how long a throttled replica waits before the rate is checked again.
const throttlePause = 100 * time.Millisecond

// QuotaWindow holds replication.quota.window.num and replication.quota.window.size.seconds. After a pause, throttled
// replicas may transfer one window's worth of bytes at once. A transfer delays later ones by at most Count windows.
type QuotaWindow struct {
	Count int
	Size  time.Duration
}

// limiter enforces a replication rate. The bytes of a response are counted when it is sent or received, not in advance.
// So one response may exceed the rate limit, and the following responses are then delayed for longer, as in Kafka.
type limiter struct {
	window QuotaWindow

	mu     sync.Mutex
	bucket quota.Bucket
}

func newLimiter(w QuotaWindow) *limiter {
	if w.Count <= 0 || w.Size <= 0 {
		w = QuotaWindow{Count: 11, Size: time.Second}
	}
	return &limiter{window: w}
}

// charge counts bytes against a rate, in bytes per second, and reports whether the rate is exceeded.
func (l *limiter) charge(now time.Time, bytes int, rate int64) (exceeded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delay := l.bucket.Charge(float64(bytes), float64(max(rate, 1)), l.window.Size, now)
	// In-sync replicas never wait, so without a limit their debt could stall the other replicas for hours.
	if longest := time.Duration(l.window.Count) * l.window.Size; longest > 0 && delay > longest {
		l.bucket.Forgive(longest + l.window.Size)
	}
	return delay > 0
}

func (l *limiter) exceeded(now time.Time, rate int64) bool { return l.charge(now, 0, rate) }

// throttles counts the bytes of a node's throttled replicas. Its methods take a topic's settings and the number of a
// partition, and may be called with any lock held.
type throttles struct {
	node           kafka.NodeID
	clock          loop.Runtime
	sent, received *limiter // to followers, and from leaders
}

// countSent counts bytes that a follower has fetched from this node.
func (n *throttles) countSent(t *Throttle, partition int32, bytes int) {
	if t.Leader.has(partition, n.node) {
		n.sent.charge(n.clock.Now(), bytes, t.LeaderRate)
	}
}

// countReceived counts bytes that this node has fetched.
func (n *throttles) countReceived(t *Throttle, partition int32, bytes int, now time.Time) {
	if t.Follower.has(partition, n.node) {
		n.received.charge(now, bytes, t.FollowerRate)
	}
}

// delaysSending reports whether a follower has to wait for its records.
func (n *throttles) delaysSending(t *Throttle, partition int32, follower kafka.NodeID, isr []kafka.NodeID) bool {
	return t.Leader.has(partition, n.node) && !slices.Contains(isr, follower) && n.sent.exceeded(n.clock.Now(), t.LeaderRate)
}

// delaysFetching reports whether this node's replica has to wait before it fetches more. end is its log end offset, and
// watermark is the leader's last known high watermark, or -1. A replica that has reached the high watermark is
// practically in sync, and does not wait.
func (n *throttles) delaysFetching(t *Throttle, partition int32, end, watermark int64, now time.Time) bool {
	behind := watermark < 0 || end < watermark
	return t.Follower.has(partition, n.node) && behind && n.received.exceeded(now, t.FollowerRate)
}
