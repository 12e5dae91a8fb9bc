package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// errStale means that the rows on disk do not match the changelog, so all rows have to be restored. There are three
// possible reasons: the topic has another id or history, the last Save was so long ago that compaction may have removed
// tombstones since then, or the rows on disk contain changes from an aborted transaction.
var errStale = errors.New("state on disk does not match the changelog topic")

// deleteRetention is how long a changelog keeps tombstones (the default of delete.retention.ms). After that, compaction
// can remove them, and a task with older rows on disk would not learn that a row was deleted.
const deleteRetention = 24 * time.Hour

// restore positions a task's inputs at their committed offsets, and reads its changelogs to the end. If the task has
// state on disk, it reads only the records that have not been applied to that state yet.
func (a *App) restore(ctx context.Context, t *runningTask) (records int, err error) {
	if err := a.position(ctx, t, slices.Collect(maps.Keys(t.queues))); err != nil {
		return 0, fmt.Errorf("read committed offsets: %w", err)
	}
	from, left, err := a.changelogsToRestore(ctx, t)
	if err != nil || len(left) == 0 {
		return 0, err
	}
	client, err := a.newRestoreClient(from)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if err := t.beginRestore(); err != nil {
		return 0, err
	}
	ends := map[string]int64{}
	for p, r := range left {
		ends[p.topic] = r.To
	}
	for len(left) > 0 {
		fetches := a.pollUnread(ctx, client, left)
		if ctx.Err() != nil {
			return records, ctx.Err()
		}
		if err := firstFatalError(fetches); err != nil {
			return records, err
		}
		n, err := t.restoreAll(fetches, left)
		if records += n; err != nil {
			return records, err
		}
		a.setRestoreProgress(t.id, int64(records), left.offsets())
		if a.config.OnRestoreProgress != nil {
			a.config.OnRestoreProgress(t.id, records)
		}
	}
	for topic, end := range ends {
		if logged := t.out.logged[topic]; logged != nil {
			logged.next.Store(end)
		}
	}
	return records, t.saveAt(t.changelogOffsets())
}

// newRestoreClient returns a client that reads changelogs.
func (a *App) newRestoreClient(from map[string]map[int32]kgo.Offset, options ...kgo.Opt) (*kgo.Client, error) {
	return kit.NewClient(slices.Concat([]kgo.Opt{kgo.SeedBrokers(a.config.Brokers...), kgo.ConsumePartitions(from),
		a.config.isolation(), kgo.KeepControlRecords(),
		kgo.AlwaysRetryEOF(), kgo.FetchMaxWait(fetchMaxWait), kgo.FetchMaxBytes(restoreFetchBytes),
		kgo.FetchMaxPartitionBytes(restoreFetchBytes)}, options, a.config.ClientOptions)...)
}

// unread contains the part of each partition that still has to be read.
type unread map[partition]kit.Range

// add adds the offsets [from, to), if there are any.
func (u unread) add(p partition, from, to int64) {
	if from < to {
		u[p] = kit.Range{TopicPartition: kit.TopicPartition{Topic: p.topic, Partition: p.number}, From: from, To: to}
	}
}

// advance marks all offsets up to and including r.Offset as read.
func (u unread) advance(r *kgo.Record) {
	p := partition{r.Topic, r.Partition}
	left := u[p]
	if left.From = r.Offset + 1; left.From < left.To {
		u[p] = left
	} else {
		delete(u, p)
	}
}

// offsets returns the number of offsets that still have to be read.
func (u unread) offsets() (n int64) {
	for _, r := range u {
		n += r.To - r.From
	}
	return n
}

// fetchMaxWait is how long brokers may wait for new records before they answer a fetch. It also delays pollUnread: when
// pollUnread asks a broker whether there are more records, the broker first answers the pending fetch.
const fetchMaxWait = 500 * time.Millisecond

// pollUnread fetches records. If none arrive for a second, it checks which partitions have no more records, and removes
// those partitions from the unread set. This is necessary because retention or compaction may have deleted the last
// records of a partition, in which case no fetched record would show that the end has been reached.
func (a *App) pollUnread(ctx context.Context, client *kgo.Client, left unread) kgo.Fetches {
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	fetches := client.PollFetches(wait)
	if fetches.Empty() && ctx.Err() == nil {
		a.dropHollow(ctx, client, left)
	}
	return fetches
}

// dropHollow removes the ranges of which the brokers confirm that they have no records.
func (a *App) dropHollow(ctx context.Context, client *kgo.Client, left unread) {
	if len(left) == 0 {
		return
	}
	ranges, err := kit.Unread(ctx, client, slices.Collect(maps.Values(left)), a.config.ExactlyOnce)
	if err != nil {
		return
	}
	clear(left)
	for _, r := range ranges {
		left[partition{r.Topic, r.Partition}] = r
	}
}

// restoreFetchBytes is the maximum size of a changelog fetch, before decompression. It limits the memory that restoring
// needs in addition to the state itself.
const restoreFetchBytes = 2 << 20

// restoreAll applies fetched changelog records to the stores, and removes them from the unread ranges.
func (t *runningTask) restoreAll(fetches kgo.Fetches, left unread) (records int, err error) {
	fetches.EachRecord(func(r *kgo.Record) {
		if !r.Attrs.IsControl() && r.Offset < left[partition{r.Topic, r.Partition}].To && err == nil {
			err = t.restoreRecord(r)
			records++
		}
		left.advance(r)
	})
	return records, err
}

// changelogsToRestore returns the changelogs that a task has to read, and the offsets to start at.
func (a *App) changelogsToRestore(ctx context.Context, t *runningTask) (from map[string]map[int32]kgo.Offset, left unread, err error) {
	positions, ends, err := a.changelogPositions(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	from, left = map[string]map[int32]kgo.Offset{}, unread{}
	for topic, at := range positions {
		if at < ends[topic] {
			left.add(partition{topic, t.id.Partition}, at, ends[topic])
			from[topic] = map[int32]kgo.Offset{t.id.Partition: kgo.NewOffset().At(at)}
		}
	}
	return from, left, nil
}

// changelogPositions returns, for each changelog, the offset of the first record that has not been applied to the
// task's store yet, and the changelog's end offset. It returns errStale if the rows on disk cannot be used.
func (a *App) changelogPositions(ctx context.Context, t *runningTask) (positions, ends map[string]int64, err error) {
	if a.config.ExactlyOnce && t.db != nil && t.db.Uncommitted() {
		return nil, nil, errStale
	}
	if err := a.claimDatabase(t); err != nil {
		return nil, nil, err
	}
	topics := t.Changelogs()
	if len(topics) == 0 {
		return nil, nil, nil
	}
	positions, ends, err = a.changelogOffsets(ctx, topics, t.id.Partition)
	if err != nil {
		return nil, nil, err
	}
	for _, topic := range topics {
		if q := t.queues[partition{topic, t.id.Partition}]; q != nil {
			// The source topic serves as the changelog. Records after the committed offset have not been processed yet,
			// so do not restore them.
			ends[topic] = min(ends[topic], q.committed)
		}
		saved, ok, recent := t.restoredOffset(topic)
		if !ok {
			continue
		}
		if saved < positions[topic] || saved > ends[topic] || saved < ends[topic] && !recent {
			return nil, nil, errStale
		}
		if t.inDatabase[topic] {
			if err := a.verifyLastRecord(ctx, t, topic, positions[topic]); err != nil {
				return nil, nil, err
			}
		}
		positions[topic] = saved
		if logged := t.out.logged[topic]; logged != nil {
			logged.next.Store(saved)
		}
	}
	return positions, ends, nil
}

// restoredOffset returns the offset of the first record in a changelog that has not been applied to the task's store
// yet. ok is false if the changelog has to be read from its beginning. recent is false if compaction may have removed
// later tombstones from the changelog.
func (t *runningTask) restoredOffset(changelog string) (offset int64, ok, recent bool) {
	if at, ok := t.copied[changelog]; ok {
		return at, true, true
	}
	if offset, ok = t.savedOffset(changelog); ok {
		recent = time.Since(time.UnixMilli(*t.savedAt())) <= deleteRetention
	}
	return offset, ok, recent
}

// changelogOffsets returns the start and end offsets of the given partition in each topic. The end offsets include the
// records of open transactions, so restoring waits until those transactions commit or abort.
func (a *App) changelogOffsets(ctx context.Context, topics []string, number int32) (starts, ends map[string]int64, err error) {
	starts, ends = map[string]int64{}, map[string]int64{}
	for _, topic := range topics {
		s, err := a.describe(ctx, a.cursorAt(topic, map[int32]int64{number: 0}))
		if err != nil {
			return nil, nil, err
		}
		starts[topic], ends[topic] = s.Logs[number].Start, s.Logs[number].End
	}
	return starts, ends, nil
}

// stateIdentity is what a state directory belongs to, besides the ids of its changelogs.
type stateIdentity struct {
	cluster  string          // a cluster that is restored from a backup keeps its topic ids, but not all records
	manifest follow.ID       // changes when the application is reset
	adopted  map[string]bool // the changelogs for which a release that saved no ids may have written rows
}

// claimDatabase marks a task's database with the topics that its rows come from. It returns errStale if they have come
// from others.
func (a *App) claimDatabase(t *runningTask) error {
	if t.db == nil {
		return nil
	}
	foreign := false
	claim := func(name string, id follow.ID) (wasClaimed bool) {
		saved := t.db.Number("", "id of "+name, 0)
		wasClaimed = *saved != 0
		foreign = foreign || follow.FromShort(*saved).Differs(id)
		*saved = cmp.Or(id.Short(), *saved)
		return wasClaimed
	}
	for topic := range t.inDatabase {
		id := follow.ID(a.layout.Load().ids[topic])
		_, hasRows := t.db.Offset(topic)
		adopted, internal := a.identity.adopted[topic]
		if !claim(topic, id) && hasRows && internal && !adopted && id != (follow.ID{}) {
			foreign = true
		}
	}
	if len(t.inDatabase) > 0 {
		claim("the cluster", follow.FromShort(int64(crc32.ChecksumIEEE([]byte(a.identity.cluster)))))
	} else {
		claim("the manifest", a.identity.manifest)
	}
	if foreign {
		return errStale
	}
	return nil
}
