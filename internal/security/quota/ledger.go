package quota

import (
	"sync"
	"time"
)

// The ledger keeps a token bucket for each account, that is, for each set of clients that share a quota. The bucket
// fills at the quota's rate, up to the burst size. The node subtracts a client's usage from the bucket even if the
// bucket does not hold enough tokens, because the node learns the size of a request only after receiving it. The bucket
// is then in debt, and the client must wait until the debt is paid.
//
// Kafka instead measures a rate over the last eleven seconds. That lets a new client send ten seconds' worth of data at
// once, and then stalls it for seconds at a time. A bucket with a small burst keeps the client close to its rate.

const (
	// maxAccounts limits the size of a ledger. Once the limit is reached, all further clients share one account for
	// each kind of quota.
	maxAccounts = 100_000
	// sweepInterval is the minimum time between two searches for full buckets, which the ledger can forget.
	sweepInterval = 10 * time.Second
	// MaxDelay is the longest delay that a ledger returns. The actual debt may take longer to pay off.
	MaxDelay = 24 * time.Hour
)

// Ledger records how much of their quotas clients have used. It is safe for concurrent use.
type Ledger struct {
	bursts [Kinds]time.Duration

	mu      sync.Mutex // guards the fields below
	buckets map[[16]byte]Bucket
	swept   time.Time
}

// NewLedger returns an empty ledger. The burst argument sets the size of the buckets: an idle client can accumulate
// that much time's worth of unused quota. For Mutations quotas, mutationBurst applies instead.
func NewLedger(burst, mutationBurst time.Duration) *Ledger {
	l := &Ledger{buckets: map[[16]byte]Bucket{}}
	for kind := range Kinds {
		l.bursts[kind] = burst
	}
	l.bursts[Mutations] = mutationBurst
	return l
}

// Burst returns how much a client with a full bucket can use without a delay.
func (l *Ledger) Burst(q Quota) float64 { return q.Rate * l.bursts[q.Kind].Seconds() }

// Delay returns how long the clients that share a quota must wait for the debt to be paid, or 0 if there is none.
func (l *Ledger) Delay(q Quota, now time.Time) time.Duration { return l.Charge(q, 0, now) }

// Charge records that a client has used an amount of its quota, and returns the resulting delay. A negative amount is
// a refund.
func (l *Ledger) Charge(q Quota, amount float64, now time.Time) time.Duration {
	if q.Rate == 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweep(now)
	b, known := l.buckets[q.account]
	if !known && len(l.buckets) >= maxAccounts {
		q.account = [16]byte{byte(q.Kind)}
		b = l.buckets[q.account]
	}
	delay := b.Charge(amount, q.Rate, l.bursts[q.Kind], now)
	if known || b.used > 0 {
		l.buckets[q.account] = b
	}
	return delay
}

// sweep forgets full buckets, which behave just like new ones.
func (l *Ledger) sweep(now time.Time) {
	if now.Sub(l.swept).Abs() < sweepInterval {
		return
	}
	l.swept = now
	for account, b := range l.buckets { // any order
		if b.usedAt(now) == 0 {
			delete(l.buckets, account)
		}
	}
}

// Accounts returns how many accounts the ledger keeps, and how many it can keep.
func (l *Ledger) Accounts(now time.Time) (used, limit int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweep(now)
	return int64(len(l.buckets)), maxAccounts
}
