package streams

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A cluster that starts from an older copy of its disks keeps all ids, and its logs soon grow past the old offsets again.
// Its offsets and changelogs agree with each other, but an app's memory and state directory are from a future that no
// longer exists. So a running app compares its commits with the broker's after each new connection, and a state directory
// remembers the last record of each changelog.

// reconnection is a hook that notes new connections.
type reconnection struct{ atomic.Bool }

func (r *reconnection) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		r.Store(true)
	}
}

// verifyCommits ends the session without a commit if the cluster has lost one. It returns false if it cannot tell yet.
func (s *session) verifyCommits(ctx context.Context) (checked bool) {
	if len(s.tasks) == 0 || !s.reconnected.Swap(false) {
		return true
	}
	queues := map[partition]*inputQueue{}
	for _, t := range s.tasks {
		maps.Copy(queues, t.queues)
	}
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	committed, err := s.locator.CommittedOffsets(ctx, s.client, slices.Collect(maps.Keys(queues)))
	if brokers.IsRetriable(err) && !brokers.IsMissing(err) {
		s.reconnected.Store(true)
		return false
	}
	for p, o := range committed {
		if q := queues[p]; q != nil && o.Offset >= 0 && o.Offset < q.committed {
			gap := follow.Event{Kind: follow.CutBack, Topic: p.Topic, Partition: p.Number, From: q.committed, To: o.Offset}
			s.fail(s.reportRepairedGap(gap)) // the state goes back together with the offsets
			s.fail(fmt.Errorf("%w: the cluster has gone back to an earlier commit", errRejoin))
		}
	}
	return true
}

// changelogPosition is how far an on-disk store reflects its changelog.
type changelogPosition struct {
	next atomic.Int64               // the offset after the last written or restored record, or -1
	last atomic.Pointer[kgo.Record] // that record, until it is saved
}

func checksumOf(r *kgo.Record) int64 {
	hash := fnv.New64a()
	hash.Write(binary.AppendVarint(nil, r.Timestamp.UnixMilli()))
	hash.Write(r.Key)
	hash.Write(r.Value)
	return int64(hash.Sum64())
}

func (t *runningTask) lastRecordOf(changelog string) (offset, checksum *int64) {
	return t.db.Number("", "last offset of "+changelog, -1), t.db.Number("", "last record of "+changelog, 0)
}

// restoreRecord applies a changelog record to its store.
func (t *runningTask) restoreRecord(r *kgo.Record) error {
	if position := t.out.logged[r.Topic]; position != nil {
		position.last.Store(r)
	}
	t.trimmed[r.Topic].note(r)
	return t.Restore(message(r))
}

// saveAt is like Save, but also saves the last records of the changelogs.
func (t *runningTask) saveAt(offsets map[string]int64) error {
	for changelog := range offsets {
		if r := t.out.logged[changelog].last.Swap(nil); r != nil {
			offset, checksum := t.lastRecordOf(changelog)
			*offset, *checksum = r.Offset, checksumOf(r)
		}
	}
	t.saveMarks(offsets)
	defer t.noteSaved()
	return t.Save(offsets)
}

// verifyLastRecord returns errStale if the changelog, which begins at start, has another record in place of the one that
// the task has saved last. If compaction has removed that record, nothing can be compared.
func (r *restorer) verifyLastRecord(ctx context.Context, t *runningTask, changelog string, start int64) error {
	offset, checksum := t.lastRecordOf(changelog)
	if *offset < start {
		return nil
	}
	from := follow.Offsets{changelog: {t.id.Partition: kgo.NewOffset().At(*offset)}}
	client, err := r.brokers.NewRestoreClient(from, kgo.FetchIsolationLevel(kgo.ReadUncommitted()), kgo.FetchMaxPartitionBytes(1))
	if err != nil {
		return err
	}
	defer client.Close()
	left := brokers.Unread{}
	left.Add(partition{Topic: changelog, Number: t.id.Partition}, *offset, *offset+1)
	for len(left) > 0 {
		fetches := r.brokers.PollUnread(ctx, client, left)
		if err := errors.Join(ctx.Err(), brokers.FirstFatalError(fetches)); err != nil {
			return err
		}
		for record := range fetches.RecordsAll() {
			if record.Offset == *offset && checksumOf(record) != *checksum {
				return errStale
			}
			left.Advance(record)
		}
	}
	return nil
}
