package streams

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// errStale means that the rows on disk do not match the changelog, so all rows have to be restored. There are three
// possible reasons: the topic has another id or history, the last Save was so long ago that compaction may have removed
// tombstones since then, or the rows on disk contain changes from an aborted transaction.
var errStale = errors.New("state on disk does not match the changelog topic")

// deleteRetention is how long a changelog keeps tombstones (the default of delete.retention.ms). After that, compaction
// can remove them, and a task with older rows on disk would not learn that a row was deleted.
const deleteRetention = 24 * time.Hour

// restorer fills the stores of tasks from their changelogs, and decides whether their rows on disk can be used. Several
// tasks can restore at once.
type restorer struct {
	config   *Config
	brokers  *brokers.Client
	layout   func() *topicLayout
	identity deploy.Identity // set before the first task starts

	mu       sync.Mutex // may be taken under App.mu
	progress map[taskID]RestoreMetrics
}

func (r *restorer) setProgress(p RestoreMetrics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress[taskID(p.ID)] = p
}

// progressOf returns how far a starting task has got.
func (r *restorer) progressOf(id taskID) RestoreMetrics {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p, begun := r.progress[id]; begun {
		return p
	}
	return RestoreMetrics{ID: TaskID(id), Remaining: -1}
}

func (r *restorer) allProgress() []RestoreMetrics {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.progress))
}

// forget drops the progress of a task that is no longer starting.
func (r *restorer) forget(id taskID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.progress, id)
}

// restore reads a task's changelogs to the end. If the task has state on disk, it reads only the records that have not
// been applied to that state yet. The task's inputs must be at their committed offsets.
func (r *restorer) restore(ctx context.Context, t *runningTask) (records int, err error) {
	from, left, err := r.changelogsToRestore(ctx, t)
	if err != nil {
		return 0, err
	}
	if len(left) > 0 {
		if records, err = r.read(ctx, t, from, left); err != nil {
			return records, err
		}
	}
	return records, r.verifyRows(ctx, t)
}

// read applies the unread ranges to the stores.
func (r *restorer) read(ctx context.Context, t *runningTask, from follow.Offsets, left brokers.Unread) (records int, err error) {
	ranges := maps.Clone(left)
	done, err := r.brokers.Buffers.AwaitRestore(ctx)
	if err != nil {
		return 0, err
	}
	defer done()
	client, err := r.brokers.NewRestoreClient(from)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if err := t.beginRestore(); err != nil {
		return 0, err
	}
	ends := map[string]int64{}
	for p, rest := range left {
		ends[p.Topic] = rest.To
	}
	for savedAt := time.Now(); len(left) > 0; {
		fetches := r.brokers.PollUnread(ctx, client, left)
		if ctx.Err() != nil {
			return records, cmp.Or(t.saveRestored(ends, left), ctx.Err())
		}
		if t.hasMissedVersions(fetches, left) {
			return records, errStale
		}
		if err := brokers.FirstFatalError(fetches); err != nil {
			return records, err
		}
		n, err := t.restoreAll(fetches, left)
		if records += n; err != nil {
			return records, err
		}
		if time.Since(savedAt) >= restoreSaveInterval {
			if err := r.saveUnlessOvertaken(ctx, t, ranges, ends, left); err != nil {
				return records, err
			}
			if err := t.beginRestore(); err != nil {
				return records, err
			}
			savedAt = time.Now()
		}
		r.setProgress(RestoreMetrics{ID: TaskID(t.id), Restored: int64(records), Remaining: left.Offsets()})
		if r.config.OnRestoreProgress != nil {
			r.config.OnRestoreProgress(TaskID(t.id), records)
		}
	}
	return records, r.saveUnlessOvertaken(ctx, t, ranges, ends, left)
}

// hasMissedVersions reports whether fetched records of a versioned store follow a gap.
func (t *runningTask) hasMissedVersions(fetches kgo.Fetches, left brokers.Unread) (missed bool) {
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		unread, isUnread := left[partition{Topic: f.Topic, Number: f.Partition}]
		l := t.trimmed[f.Topic]
		missed = missed || isUnread && l != nil && l.isVersioned() && f.LogStartOffset > unread.From
	})
	return missed
}

// saveUnlessOvertaken saves the rows, unless the last trim of the task's former owner may have deleted records before they were read.
// ranges has what was unread at the last call.
func (r *restorer) saveUnlessOvertaken(ctx context.Context, t *runningTask, ranges brokers.Unread, ends map[string]int64,
	left brokers.Unread) error {
	for p, unread := range ranges {
		l := t.trimmed[p.Topic]
		if l == nil {
			continue
		}
		starts, _, err := r.changelogOffsets(ctx, []string{p.Topic}, p.Number)
		if err != nil {
			return err
		}
		if start := starts[p.Topic]; start > unread.From && !l.skip(start, true) {
			return errStale
		}
	}
	clear(ranges)
	maps.Copy(ranges, left)
	return t.saveRestored(ends, left)
}

// restoreSaveInterval is how often a restore notes on the disk how far it has come, so that it can resume after a crash. Each
// save makes files overlap, which brings compactions forward.
const restoreSaveInterval = 5 * time.Second

// saveRestored saves the rows that have been restored so far.
func (t *runningTask) saveRestored(ends map[string]int64, left brokers.Unread) error {
	for topic, next := range ends {
		if rest, isUnread := left[partition{Topic: topic, Number: t.id.Partition}]; isUnread {
			next = rest.From
		}
		if logged := t.out.logged[topic]; logged != nil {
			logged.next.Store(next)
		}
	}
	return t.saveAt(t.changelogOffsets())
}

// restoreAll applies fetched changelog records to the stores, and removes them from the unread ranges.
func (t *runningTask) restoreAll(fetches kgo.Fetches, left brokers.Unread) (records int, err error) {
	fetches.EachRecord(func(r *kgo.Record) {
		if !r.Attrs.IsControl() && r.Offset < left[partition{Topic: r.Topic, Number: r.Partition}].To && err == nil {
			err = t.restoreRecord(r)
			records++
		}
		left.Advance(r)
	})
	return records, err
}

// changelogsToRestore returns the changelogs that a task has to read, and the offsets to start at.
func (r *restorer) changelogsToRestore(ctx context.Context, t *runningTask) (from map[string]map[int32]kgo.Offset, left brokers.Unread, err error) {
	positions, ends, err := r.changelogPositions(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	t.out.ends = newChangelogEnds(ends, t.trimmed)
	from, left = map[string]map[int32]kgo.Offset{}, brokers.Unread{}
	for topic, at := range positions {
		if at < ends[topic] {
			left.Add(partition{Topic: topic, Number: t.id.Partition}, at, ends[topic])
			from[topic] = map[int32]kgo.Offset{t.id.Partition: kgo.NewOffset().At(at)}
		}
	}
	return from, left, nil
}

// changelogPositions returns, for each changelog, the offset of the first record that has not been applied to the
// task's store yet, and the changelog's end offset. It returns errStale if the rows on disk cannot be used.
func (r *restorer) changelogPositions(ctx context.Context, t *runningTask) (positions, ends map[string]int64, err error) {
	if !r.config.AtLeastOnce && t.db != nil && t.db.Uncommitted() {
		return nil, nil, errStale
	}
	if err := r.claimDatabase(t); err != nil {
		return nil, nil, err
	}
	topics := t.Changelogs()
	if len(topics) == 0 {
		return nil, nil, nil
	}
	positions, ends, err = r.changelogOffsets(ctx, topics, t.id.Partition)
	if err != nil {
		return nil, nil, err
	}
	t.openTrimmedLogs()
	for _, topic := range topics {
		if q := t.queues[partition{Topic: topic, Number: t.id.Partition}]; q != nil {
			// The source topic serves as the changelog. Records after the committed offset have not been processed yet,
			// so do not restore them.
			ends[topic] = min(ends[topic], q.committed)
		}
		saved, ok, recent := t.restoredOffset(topic)
		if start := positions[topic]; saved < start && !t.trimmed[topic].skip(start, ok) {
			return nil, nil, errStale
		}
		if !ok {
			continue
		}
		if saved > ends[topic] || saved < ends[topic] && !recent {
			return nil, nil, errStale
		}
		saved = max(saved, positions[topic])
		if t.inDatabase[topic] {
			if err := r.verifyLastRecord(ctx, t, topic, positions[topic]); err != nil {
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
func (r *restorer) changelogOffsets(ctx context.Context, topics []string, number int32) (starts, ends map[string]int64, err error) {
	starts, ends = map[string]int64{}, map[string]int64{}
	for _, topic := range topics {
		s, err := r.brokers.Describe(ctx, r.layout().cursorAt(topic, map[int32]int64{number: 0}))
		if err != nil {
			return nil, nil, err
		}
		starts[topic], ends[topic] = s.Logs[number].Start, s.Logs[number].End
	}
	return starts, ends, nil
}

// claimDatabase marks a task's database with the topics that its rows come from. It returns errStale if they have come
// from others.
func (r *restorer) claimDatabase(t *runningTask) error {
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
		id := follow.ID(r.layout().ids[topic])
		_, hasRows := t.db.Offset(topic)
		adopted, internal := r.identity.Adopted[topic]
		if !claim(topic, id) && hasRows && internal && !adopted && id != (follow.ID{}) {
			foreign = true
		}
	}
	// On a disk that ignores case, two applications can have one state directory.
	claim("the application", follow.FromShort(int64(crc32.ChecksumIEEE([]byte(r.config.ApplicationID)))))
	if len(t.inDatabase) > 0 {
		claim("the cluster", follow.FromShort(int64(crc32.ChecksumIEEE([]byte(r.identity.Cluster)))))
	} else {
		claim("the manifest", r.identity.Manifest)
	}
	if foreign {
		return errStale
	}
	return nil
}
