package postgres

// A commit is in the log before queries see it. That usually lasts microseconds, but a commit that waits for a synchronous
// standby can stay invisible for hours. A chunk that was read meanwhile would have a row that is older than a change which
// the connector has written. So the stream remembers its transactions, and a chunk waits until they are visible.

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/internal/base/backoff"
)

const (
	// maxStreamed is the number of transactions at which the stream forgets the visible ones.
	maxStreamed = 1 << 15
	// maxLead bounds how far a running transaction's id is beyond the finished ones. Ids wrap around, so one that seems
	// further ahead is very old.
	maxLead = 1 << 24
)

// streamed has the ids of the transactions that the stream has read, and that queries may not see yet. It is safe for
// concurrent use.
type streamed struct {
	mu   sync.Mutex
	xids map[uint32]bool
}

func (s *streamed) add(ctx context.Context, conn *pgconn.PgConn, xid uint32) (err error) {
	s.mu.Lock()
	if s.xids == nil {
		s.xids = map[uint32]bool{}
	}
	s.xids[xid] = true
	isFull := len(s.xids) >= maxStreamed
	s.mu.Unlock()
	if isFull {
		_, err = s.forgetVisible(ctx, conn, s.list())
	}
	return err
}

// addRunning adds the transactions that an earlier task may have read, and that may still wait for a standby.
func (s *streamed) addRunning(ctx context.Context, conn *pgconn.PgConn) error {
	rows, err := query(ctx, conn, `SELECT transactionid FROM pg_locks
		WHERE locktype = 'transactionid' AND granted AND current_setting('synchronous_standby_names') <> ''`)
	for _, r := range rows {
		if err := s.add(ctx, conn, uint32(number(r[0]))); err != nil {
			return err
		}
	}
	return err
}

func (s *streamed) list() []uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.xids))
}

// forgetVisible returns those of some transactions that queries do not see, and forgets the others.
func (s *streamed) forgetVisible(ctx context.Context, conn *pgconn.PgConn, xids []uint32) (hidden []uint32, _ error) {
	rows, err := query(ctx, conn, "SELECT txid_current_snapshot()")
	if err != nil {
		return nil, err
	}
	isHidden := hiddenFrom(rows[0][0])
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, xid := range xids {
		if isHidden(xid) {
			hidden = append(hidden, xid)
		} else {
			delete(s.xids, xid)
		}
	}
	return hidden, nil
}

// hiddenFrom returns a function that reports whether a result of txid_current_snapshot does not see a transaction.
func hiddenFrom(snapshot string) func(xid uint32) bool {
	parts := strings.Split(snapshot, ":") // xmin:xmax:running,…
	xmax, running := uint32(number(parts[1])), map[uint32]bool{}
	for xid := range strings.SplitSeq(parts[2], ",") {
		running[uint32(number(xid))] = true
	}
	return func(xid uint32) bool { return running[xid] || xid-xmax < maxLead }
}

// awaitVisible waits until queries see all transactions that the stream has read so far.
func (s *streamed) awaitVisible(ctx context.Context, conn *pgconn.PgConn) error {
	_, err := s.awaitSome(ctx, conn, s.list(), math.MaxInt64)
	return err
}

// awaitSome waits for a while until queries see some transactions, and reports whether they do.
func (s *streamed) awaitSome(ctx context.Context, conn *pgconn.PgConn, hidden []uint32, patience time.Duration) (_ bool, err error) {
	began, pauses := time.Now(), backoff.New(time.Millisecond, min(patience/4, 200*time.Millisecond))
	for len(hidden) > 0 && err == nil && time.Since(began) <= patience {
		hidden, err = s.forgetVisible(ctx, conn, hidden)
		if len(hidden) > 0 && err == nil {
			err = pauses.Wait(ctx)
		}
	}
	return len(hidden) == 0 && err == nil, err
}
