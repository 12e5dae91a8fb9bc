// Package txn is Kafka's transaction coordinator (KIP-98, KIP-890). It gives transactional producers their ids and
// epochs, stores which partitions belong to a transaction, decides the outcome of the transaction, and writes that
// outcome to all of these partitions.
//
// The state is stored in __transaction_state, in Kafka's own format. A response waits until the records that it is
// based on are committed. Once the outcome of a transaction is committed, every partition gets a commit or abort
// marker, even after failures: the coordinator retries, and a new coordinator picks up where the old one left off.
//
// Package api calls a Service, which has one method per API. Package node tells the Service which partitions of
// __transaction_state this node leads. The leaders of data partitions use a Verifier to add their partitions to
// transactions. The coordinator does not check permissions. Callers must not modify a request until it is answered.
//
// The ProducerIDs type allocates producer ids. Package api uses it for idempotent producers, too. DESIGN.md has an
// overview.
package txn

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Config holds the coordinator's settings. The comments give the corresponding broker configuration keys.
type Config struct {
	Partitions      int32         // transaction.state.log.num.partitions, used until the topic exists
	MaxTimeout      time.Duration // transaction.max.timeout.ms
	TimeoutCheck    time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
	Expiration      time.Duration // transactional.id.expiration.ms
	ExpirationCheck time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	Backoff         Backoff
	Memory          *memory.Pool // for transactional ids and their partitions; nil for no limit
	// FirstProducerID returns the lowest producer id that was not given out before the cluster was restored. It may be nil.
	FirstProducerID func() int64
	// LongestExpiration returns the largest transactional.id.expiration.ms of all nodes. It may be nil.
	LongestExpiration func() int64
	Trash             Trash           // may be nil
	Clock             *clock.Majority // nil for the node's own clock
}

// Backoff controls how long requests that begin a transaction wait for the producer's previous transaction to complete.
// The client already knows the outcome of that transaction, but some markers may still be in flight. Writing them
// usually takes a few milliseconds.
type Backoff struct {
	Delay time.Duration // add.partitions.to.txn.retry.backoff.ms: the longest time between two attempts
	Max   time.Duration // add.partitions.to.txn.retry.backoff.max.ms: how long to retry before failing
}

// next returns the delay before the next attempt of a request, given how long it has already waited. ok is false if the
// request has to fail instead.
func (b Backoff) next(waited time.Duration) (delay time.Duration, ok bool) {
	delay = min(max(waited, time.Millisecond), b.Delay)
	return delay, waited+delay <= b.Max
}

// ConfigFrom returns the settings for a broker's configs, without a memory limit.
func ConfigFrom(l config.Layers) Config {
	ms := func(key string) time.Duration { return time.Duration(l.Int(key)) * time.Millisecond }
	return Config{
		Partitions:      int32(l.Int("transaction.state.log.num.partitions")),
		MaxTimeout:      ms("transaction.max.timeout.ms"),
		TimeoutCheck:    ms("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		Expiration:      ms("transactional.id.expiration.ms"),
		ExpirationCheck: ms("transaction.remove.expired.transaction.cleanup.interval.ms"),
		Backoff: Backoff{
			Delay: ms("add.partitions.to.txn.retry.backoff.ms"),
			Max:   ms("add.partitions.to.txn.retry.backoff.max.ms"),
		},
	}
}

// commitTimeout is how long a request waits for the log to commit before it fails. Clients retry such requests. If the
// request comes from another node, this timeout expires before that node gives up waiting for the response.
const commitTimeout = 3 * time.Second

func exists(c route.Cluster, tp kafka.TopicPartition) bool {
	return tp.Partition >= 0 && tp.Partition < c.PartitionCount(tp.Topic)
}
