package streams

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/balancer"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/internal/warmup"
)

// standbys keeps copies of the stores for tasks that run on other instances (num.standby.replicas). A single client
// reads the changelogs for all copies. If a task moves to this instance, the task takes over its copy, and only has to
// read the changelog records that the copy is missing.
type standbys struct {
	session  *session
	progress *warmup.Progress

	// Only followCopies uses these.
	followed *balancer.GroupInfo
	hasAsked bool // for the tasks of followed.Warmups

	hasStaleCopy atomic.Bool // a copy was closed, and has to start over

	mu      sync.Mutex
	client  *kgo.Client // nil until there is a copy
	polling sync.WaitGroup
	stop    context.CancelFunc            // ends findEnds
	cancels map[taskID]context.CancelFunc // one per assigned copy; interrupts add while it opens that copy
	copies  map[taskID]*runningTask       // excludes copies that are still being opened
	saved   time.Time                     // when the on-disk copies were last committed
}

// standbySaveInterval is the time between commits of the on-disk copies.
const standbySaveInterval = 30 * time.Second

func newStandbys(s *session) *standbys {
	return &standbys{session: s, progress: warmup.NewProgress(), saved: time.Now(),
		cancels: map[taskID]context.CancelFunc{}, copies: map[taskID]*runningTask{}}
}

// update starts and stops copies to match the standby tasks that the group has assigned to this instance.
func (s *standbys) update(ctx context.Context, assigned []taskID) {
	s.mu.Lock()
	var extra []taskID
	for id := range s.cancels {
		if !slices.Contains(assigned, id) {
			extra = append(extra, id)
		}
	}
	for _, id := range assigned {
		if s.cancels[id] == nil {
			opening, cancel := context.WithCancel(ctx)
			s.cancels[id] = cancel
			s.session.opening.Go(func() { s.add(opening, id) })
		}
	}
	s.mu.Unlock()
	for _, id := range extra {
		if t := s.take(id); t != nil {
			s.session.fail(t.close())
		}
	}
}

// warmupsIn returns the warm-ups of an assignment. In a classic group, a task arrives one rebalance after it was assigned, and its
// copy has to last until then.
func (s *standbys) warmupsIn(g *balancer.GroupInfo) []taskID {
	s.mu.Lock()
	defer s.mu.Unlock()
	arriving := slices.DeleteFunc(slices.Clone(g.Active), func(id taskID) bool { return s.cancels[id] == nil })
	return engine.Union(g.Warmups, arriving)
}

// metrics describes the copies that this instance has.
func (s *standbys) metrics() (lasting, warmups []StandbyMetrics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	warming := s.progress.WarmupTasks()
	for _, id := range slices.SortedFunc(maps.Keys(s.copies), taskID.Compare) {
		m := StandbyMetrics{ID: TaskID(id), Restored: s.copies[id].restoredRecords, Remaining: s.copies[id].copyLag()}
		if slices.Contains(warming, id) {
			warmups = append(warmups, m)
		} else {
			lasting = append(lasting, m)
		}
	}
	return lasting, warmups
}

// copyLag returns the number of offsets that a copy has yet to read.
func (t *runningTask) copyLag() (lag int64) {
	for topic, at := range t.copied {
		lag += max(t.copyEnds[topic]-at, 0)
	}
	return lag
}

// noteProgress updates what the instance tells its group about a copy. Rows count before they are saved, or a task that has just
// moved here would seem better off with its former owner.
func (s *standbys) noteProgress(t *runningTask) {
	if t.db != nil {
		var sum int64
		for topic := range t.inDatabase {
			saved, _ := t.db.Offset(topic)
			sum += max(saved, t.copied[topic])
		}
		s.session.stateDirs.SetSum(t.id, sum)
	}
	s.progress.SetLag(t.id, t.copyLag(), time.Now())
}

// add opens a copy and starts reading its changelogs. If that fails, the instance goes without the copy, and the task
// has to restore its stores from the changelogs if it moves here.
func (s *standbys) add(ctx context.Context, id taskID) {
	release, err := s.session.stateDirs.Lock(ctx, id) // waits until the task itself has closed, if it was running here
	if err != nil {
		return
	}
	t, from, err := s.open(ctx, id)
	if err != nil {
		if ctx.Err() == nil {
			s.session.logger.Warn("cannot keep a standby", "task", id, "error", err)
		}
		release()
		return
	}
	t.release = release
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		_ = t.close()
		return
	}
	s.copies[id] = t
	s.noteProgress(t)
	s.consume(from)
}

// open opens a copy and returns the offsets at which to start reading its changelogs.
func (s *standbys) open(ctx context.Context, id taskID) (t *runningTask, from map[string]map[int32]kgo.Offset, err error) {
	t, err = s.session.openTask(id)
	if errors.Is(err, store.ErrFormat) {
		t, err = s.session.openFresh(id, err)
	}
	for err == nil {
		if from, err = s.positions(ctx, t); err == nil {
			if err = t.beginRestore(); err == nil {
				return t, from, nil
			}
		}
		err = errors.Join(err, t.Close())
		if !errors.Is(err, errStale) {
			break
		}
		t, err = s.session.openFresh(id, err)
	}
	return nil, nil, err
}

// positions returns the offsets at which to start reading a copy's changelogs. It omits source topics that serve as
// changelogs, because a store must not contain records that the task has yet to process.
func (s *standbys) positions(ctx context.Context, t *runningTask) (map[string]map[int32]kgo.Offset, error) {
	if err := s.session.position(ctx, s.session.client, t, slices.Collect(maps.Keys(t.queues))); err != nil {
		return nil, err
	}
	at, ends, err := s.session.restorer.changelogPositions(ctx, t)
	from := map[string]map[int32]kgo.Offset{}
	t.copied, t.copyEnds = map[string]int64{}, ends
	for topic, offset := range at {
		if _, source := t.queues[partition{Topic: topic, Number: t.id.Partition}]; !source {
			t.copied[topic], from[topic] = offset, map[int32]kgo.Offset{t.id.Partition: kgo.NewOffset().At(offset)}
		}
	}
	return from, err
}

// consume adds changelogs to those that the client reads.
func (s *standbys) consume(from map[string]map[int32]kgo.Offset) {
	if s.client != nil {
		s.client.AddConsumePartitions(from)
		return
	}
	client, err := s.session.brokers.NewRestoreClient(from)
	if err != nil {
		return // cannot happen, because the app has created other clients with these options
	}
	s.client = client
	s.polling.Go(s.poll)
	var ctx context.Context
	ctx, s.stop = context.WithCancel(context.Background())
	s.polling.Go(func() { s.findEnds(ctx) })
}

// poll reads the changelogs until the client is closed.
func (s *standbys) poll() {
	for {
		fetches := s.client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		s.mu.Lock()
		fetches.EachPartition(s.apply)
		if time.Since(s.saved) > standbySaveInterval {
			s.saved = time.Now()
			for id, t := range s.copies {
				s.followHorizon(t)
				if errors.Join(t.saveCopy(), t.beginRestore()) != nil {
					s.drop(id)
				}
			}
		}
		s.mu.Unlock()
	}
}

// followHorizon lets the rows of a copy expire as far as the task has committed. If that fails, they stay longer.
func (s *standbys) followHorizon(t *runningTask) {
	if t.config.horizon == nil && t.ownLimit() == nil && len(t.heldExpiries) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.session.position(ctx, s.session.brokers.Kafka, t, slices.Collect(maps.Keys(t.queues)))
}

// apply applies fetched changelog records to the corresponding copy.
func (s *standbys) apply(f kgo.FetchTopicPartition) {
	for id, t := range s.copies {
		if _, ok := t.copied[f.Topic]; !ok || id.Partition != f.Partition {
			continue
		}
		if len(f.Records) > 0 && !s.followStart(t, f.Topic, f.LogStartOffset) {
			continue
		}
		for _, r := range f.Records {
			if !r.Attrs.IsControl() {
				if err := t.restoreRecord(r); err != nil {
					s.drop(id)
					return
				}
				t.restoredRecords++
			}
			t.copied[f.Topic] = max(t.copied[f.Topic], r.Offset+1)
		}
		if len(f.Records) > 0 {
			t.copyEnds[f.Topic] = f.HighWatermark
			if s.session.brokers.ReadsCommitted() {
				t.copyEnds[f.Topic] = f.LastStableOffset
			}
			s.noteProgress(t)
		}
	}
}

// followStart reports whether a copy can go on although its changelog now has the given start. If not, the copy starts over.
func (s *standbys) followStart(t *runningTask, changelog string, start int64) bool {
	l := t.trimmed[changelog]
	if l == nil || start <= t.copied[changelog] || l.skip(start, true) {
		return true
	}
	s.drop(t.id)
	s.cancels[t.id]()
	delete(s.cancels, t.id)
	s.hasStaleCopy.Store(true)
	return false
}

// findEnds lets the copies catch up with changelogs whose last records are gone. No fetched record shows where those end.
func (s *standbys) findEnds(ctx context.Context) {
	stalls := brokers.Stalls{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(brokers.StallTime / 2):
		}
		left, copies := s.unread()
		for p, offset := range stalls.SkipHollow(ctx, s.session.brokers, s.client, left) {
			if starts, _, err := s.session.restorer.changelogOffsets(ctx, []string{p.Topic}, p.Number); err == nil {
				s.skipTo(copies[p], p.Topic, starts[p.Topic], offset)
			}
		}
	}
}

// unread returns what the copies have yet to read, and the copy for each of these changelogs.
func (s *standbys) unread() (brokers.Unread, map[partition]*runningTask) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left, copies := brokers.Unread{}, map[partition]*runningTask{}
	for id, t := range s.copies {
		for topic, at := range t.copied {
			if p := (partition{Topic: topic, Number: id.Partition}); at < t.copyEnds[topic] {
				left.Add(p, at, t.copyEnds[topic])
				copies[p] = t
			}
		}
	}
	return left, copies
}

// skipTo moves a copy past offsets without records.
func (s *standbys) skipTo(t *runningTask, changelog string, start, offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.copies[t.id] == t && s.followStart(t, changelog, start) {
		t.copied[changelog] = max(t.copied[changelog], offset)
		s.noteProgress(t)
	}
}

// drop closes a copy whose rows cannot be written. It ignores the error: if the task later moves to this instance, the
// task will run into the same error.
func (s *standbys) drop(id taskID) { _ = s.remove(id).close() }

// remove removes an open copy, and stops reading its changelogs. The caller holds mu.
func (s *standbys) remove(id taskID) *runningTask {
	t := s.copies[id]
	delete(s.copies, id)
	s.progress.ForgetLag(id)
	partitions := map[string][]int32{}
	for topic := range t.copied {
		partitions[topic] = []int32{id.Partition}
	}
	s.client.RemoveConsumePartitions(partitions)
	return t
}

// take removes a copy, commits its rows, and returns it. The caller has to close it. take returns nil if there is no
// copy, or if its rows cannot be committed. If the copy is still being opened, take cancels that and returns nil.
func (s *standbys) take(id taskID) *runningTask {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progress.ForgetWarmup(id)
	if cancel := s.cancels[id]; cancel != nil {
		cancel()
		delete(s.cancels, id)
	}
	if s.copies[id] == nil {
		return nil
	}
	t := s.remove(id)
	if t.saveCopy() != nil {
		_ = t.close()
		return nil
	}
	return t
}

// saveCopy commits the rows of a copy.
func (t *runningTask) saveCopy() error {
	offsets := map[string]int64{}
	for topic, at := range t.copied {
		if t.inDatabase[topic] {
			offsets[topic] = at
		}
	}
	t.now = time.Now().UnixMilli() // a copy's clock does not advance by itself, and Save records the time
	return t.saveAt(offsets)
}

// close closes all copies.
func (s *standbys) close() {
	s.update(context.Background(), nil)
	if s.client != nil {
		s.stop()
		s.client.Close()
	}
	s.polling.Wait()
}

// lags returns what the assignor needs to know for warm-ups: the lag of each copy, and of each task that has most of its restore
// ahead of it. Such a task gains nothing by staying here while another instance warms it up.
func (s *standbys) lags() map[taskID]int64 {
	lags := s.progress.Report()
	for _, p := range s.session.restorer.allProgress() {
		if p.Remaining > p.Restored {
			lags[taskID(p.ID)] = p.Remaining
		}
	}
	return lags
}

// followCopies keeps the copies that the group has assigned, and asks for the tasks that have warmed up. The caller holds the
// instance's lock.
func (s *standbys) followCopies(ctx context.Context) {
	g := s.session.group.Load()
	if g == nil {
		return
	}
	if s.hasStaleCopy.Swap(false) || g != s.followed {
		s.followed, s.hasAsked = g, false
		warmups := s.warmupsIn(g)
		s.progress.SetWarmups(warmups, time.Now())
		isUnknown := func(id taskID) bool { return !s.session.layout.Load().hasSubtopology(id) }
		s.update(ctx, slices.DeleteFunc(engine.Union(g.Standbys, warmups), isUnknown))
	}
	for _, id := range s.progress.AbandonStalled(time.Now()) {
		s.session.counts.abandonedWarmups++
		s.session.logger.Warn("a warm-up does not catch up, so its task moves now and stops while it restores: "+
			"check this instance's network and disk", "task", id, "no_gain_for", warmup.Patience)
	}
	if len(g.Warmups) == 0 || s.hasAsked || !s.progress.AreOver(g.Warmups) {
		return
	}
	s.hasAsked = true
	s.session.logger.Debug("warmed up", "tasks", g.Warmups)
	if s.session.member != nil {
		s.session.member.RequestHeartbeat()
	} else {
		s.session.client.ForceRebalance()
	}
}

// hasSubtopology is false for some tasks of a leader that runs another version.
func (d *topicLayout) hasSubtopology(id taskID) bool {
	return len(d.topics[id.Subtopology]) > 0
}
