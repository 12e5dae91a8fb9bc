package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// FetchPartition is one partition of a fetch request.
type FetchPartition struct {
	Topic     string
	ID        kafka.TopicID
	Number    int32
	Epoch     int32 // the leader epoch that the client knows, or -1
	Offset    int64
	LastEpoch int32 // the leader epoch of the last record that the client has, or -1 (KIP-595)
	MaxBytes  int32
	// Follows is set in a follower's request. The next fields then describe the follower's own log: its high
	// watermark (KIP-1166), its start, and its durable end.
	Follows    bool
	Watermark  int64
	LogStart   int64
	Durable    int64 // -1 if the follower did not send it
	LocalStart int64 // see wire.LocalStartTag

	partition   *Partition // nil if this node has no replica; unavailable then holds the error
	unavailable kafka.ErrorCode
	fromLeader  bool    // this node led the partition at the last read
	atEnd       bool    // the last read has found that no records are left for the client
	markerShare float32 // see density
	offsets     int64   // how many the last read has found

	entry *sessionPartition // nil unless the request is incremental
}

// FetchRequest is one fetch request (KIP-74, KIP-227, KIP-392). The exported fields describe the request; the caller
// must not touch them between the call to Manager.Fetch and the response.
type FetchRequest struct {
	// Connection is the connection on which the request arrived. Closing it ends the request. It may be nil.
	Connection *Connection

	// SessionID and SessionEpoch identify a fetch session. ByTopicID reports whether the request identifies topics by
	// id (version 13 and later). Partitions contains the partitions that are new in the session or have changed, and
	// Forgotten those to remove from it. With FinalEpoch, the request reads Partitions without a session, and closes
	// the session identified by SessionID, if any.
	SessionID, SessionEpoch int32
	ByTopicID               bool
	Partitions              []FetchPartition
	Forgotten               []FetchPartition

	MaxWait       time.Duration
	MinBytes      int32
	MaxBytes      int32
	ReadCommitted bool
	// Access decides which topics the client may read; nil for all.
	Access Access
	// AccessVersion differs from that of the connection's last request if Access may decide differently.
	AccessVersion int64
	// Meter counts the use of the topics; it may be nil.
	Meter *usage.Meter
	// Inspects means that the request has wire.InspectTag.
	Inspects bool
	// Follower is the replicating broker that sent the request; nil for a consumer.
	Follower *Follower
	// ServesConsumers is set if consumers read from that follower.
	ServesConsumers bool
	// AnyReplica allows a follower to serve the consumer. Rack is the consumer's rack, or empty (KIP-392).
	AnyReplica bool
	Rack       string
	// OldClient is set for versions before 11, whose clients may not skip transaction markers.
	OldClient bool
	// Stored is set for a link; see wire.StoredTag. SeesHidden says that it may read what a topic hides from consumers.
	Stored, SeesHidden bool

	manager *Manager
	done    func(*FetchResponse)
	session openSession
	// reading contains the partitions to read. Their order matters: the first partition that has records returns at
	// least one batch, even if that batch exceeds the size limits (KIP-74).
	reading  []FetchPartition
	response FetchResponse

	stopTimer func()
	signals   atomic.Int64 // see wake
	timedOut  atomic.Bool
	copied    int  // bytes of records that have been read into memory
	timed     bool // a consumer reads a topic with timed delivery; set before the request is parked
	// throttled is how long a follower must wait for records that are available, because of a rate limit; else 0.
	throttled time.Duration
	// newWatermark is set if a follower lacks the latest high watermark, and hurried once its wait has been shortened
	// because of that.
	newWatermark, hurried bool
	// beyondEnd is set when a consumer seems to have read records that are not in this node's log: it asks for an offset
	// after the end, or the leader epoch of its last record does not match. This node may have been cut off from the
	// cluster and lack records that a newer leader has committed. FetchRequest.finish therefore first checks whether
	// the node's metadata is up to date.
	beyondEnd bool
	confirmed bool // the metadata check is done
	upToDate  bool // the result of that check
}

// Access decides which topics a client may read. The id passed to MayRead is zero if the named topic does not exist.
type Access interface {
	MayRead(topic string, id kafka.TopicID) bool
}

// FetchResponse is the answer to a FetchRequest. Results[i] belongs to Partitions[i]. The receiver has to release the
// file ranges in Results.
type FetchResponse struct {
	Error      kafka.ErrorCode // the error for the request as a whole
	SessionID  int32
	Partitions []FetchPartition
	Results    []wire.FetchResult
}

// Size returns the size of the records in bytes.
func (r *FetchResponse) Size() (bytes int) {
	for i := range r.Results {
		bytes += r.Results[i].Size()
	}
	return bytes
}

// Follower is a replicating broker, with its broker epoch.
type Follower struct {
	ID    kafka.NodeID
	Epoch int64
}

// resolve finds this node's replica of the partition and stores it in p.partition. If this node has no replica, or its
// disk hangs, resolve stores the error in p.unavailable.
func (m *Manager) resolve(p *FetchPartition, byID bool) {
	var topic *Topic
	p.partition, p.unavailable = nil, kafka.UnknownTopicOrPartition
	if byID {
		topic, p.unavailable = m.TopicByID(p.ID), kafka.UnknownTopicID
	} else {
		topic = m.TopicNamed(p.Topic)
	}
	if topic == nil {
		return
	}
	p.Topic, p.ID = topic.Name, topic.ID
	if p.partition = topic.Partition(p.Number); p.partition == nil {
		p.unavailable = kafka.UnknownTopicOrPartition
		if int(p.Number) < topic.Count() && p.Number >= 0 {
			p.unavailable = kafka.NotLeaderOrFollower
		}
	}
	p.avoidHungDisk()
}

// avoidHungDisk replaces the replica with an error if its disk hangs.
func (p *FetchPartition) avoidHungDisk() {
	if code := p.partition.Hung(); code != kafka.None {
		p.partition, p.unavailable = nil, code
	}
}

// dropRepeated keeps one entry for each partition. As in Kafka, the last one wins.
func dropRepeated(all []FetchPartition) []FetchPartition {
	if !mayRepeat(all) {
		return all
	}
	kept, places := all[:0], make(map[*Partition]int, len(all))
	for _, want := range all {
		if at, known := places[want.partition]; known && want.partition != nil {
			kept[at] = want
			continue
		}
		places[want.partition] = len(kept)
		kept = append(kept, want)
	}
	return kept
}

// mayRepeat reports whether a partition may occur twice in a list. For a long list, it returns true without checking.
func mayRepeat(all []FetchPartition) bool {
	const short = 32
	if len(all) > short {
		return true
	}
	for i := range all {
		for j := range all[:i] {
			if all[i].partition == all[j].partition && all[i].partition != nil {
				return true
			}
		}
	}
	return false
}

// Fetch reads records for a client or a follower. If fewer than MinBytes bytes are available, the request waits until
// enough records have arrived, or until MaxWait has passed. done is called exactly once, from any goroutine, possibly
// before Fetch returns.
func (m *Manager) Fetch(r *FetchRequest, done func(*FetchResponse)) {
	r.manager, r.done = m, done
	r.signals.Store(1) // keep other goroutines from reading until the first read is done
	if code := m.sessions.open(r); code != kafka.None {
		r.response.Error = code
		done(&r.response)
		return
	}
	m.Stats.FetchRequests.Add(1)
	for i := range r.reading {
		p := &r.reading[i]
		m.resolve(p, r.ByTopicID)
		if unknown := p.partition == nil && p.unavailable == kafka.UnknownTopicID; r.Access != nil && !unknown && !r.Access.MayRead(p.Topic, p.ID) {
			p.partition, p.unavailable = nil, kafka.TopicAuthorizationFailed
		}
		r.timed = r.timed || r.Follower == nil && p.partition != nil && p.partition.settings.Load().Limits.Filtered()
	}
	if r.session.session == nil {
		r.reading = dropRepeated(r.reading)
	} else {
		r.session.session.resolved(r)
	}
	if r.Connection != nil {
		r.Connection.addFetch(r)
	}
	if r.read() || r.MaxWait <= 0 {
		r.finish()
		return
	}
	r.park()
}

// read reads the partitions, and reports whether the response should be sent without waiting for more.
func (r *FetchRequest) read() (complete bool) {
	r.dropResults()
	r.throttled, r.beyondEnd, r.copied = 0, false, 0
	if s := r.session.session; s != nil {
		s.beginRead(r)
		defer s.endRead(r)
	} else if len(r.reading) == 0 {
		return true
	}
	r.response.Results = slices.Grow(r.response.Results, len(r.reading))
	left, total, first := int(r.MaxBytes), 0, true
	for i := range r.reading {
		want := &r.reading[i]
		r.response.Results = append(r.response.Results, wire.NewFetchResult(want.Number))
		result := &r.response.Results[i]
		if want.partition == nil {
			result.Error = want.unavailable
		} else {
			want.partition.read(r, want, result, max(min(left, int(want.MaxBytes)), 0), first)
		}
		if result.Error != kafka.None || result.DivergingEpoch >= 0 || result.PreferredReplica >= 0 {
			complete = true
		}
		if want.Follows && result.HighWatermark > want.Watermark {
			r.newWatermark = true
			complete = complete || !r.delaysWatermarks()
		}
		withheld := result.Error == kafka.None && !want.atEnd
		nearlyFull := !first && left < int(want.MaxBytes)
		if n := result.Size(); n > 0 {
			first = false
			total += n
			left -= n
		} else if r.Follower != nil && withheld && nearlyFull {
			left = 0 // the rest is not worth a search in each log of a backlog
		}
	}
	return complete || total >= int(r.MinBytes) || r.copied > 0 // copied records must not stay in memory
}

func (r *FetchRequest) dropResults() {
	for i := range r.response.Results {
		r.response.Results[i].Release()
	}
	r.response.Results = r.response.Results[:0]
}

// finish sends the response. Only one goroutine calls it.
func (r *FetchRequest) finish() {
	if r.beyondEnd && !r.confirmed && r.Follower == nil && r.manager.confirmMetadata != nil {
		r.dropResults()
		r.manager.confirmMetadata(func(upToDate bool) {
			r.confirmed, r.upToDate = true, upToDate
			r.read()
			r.finish()
		})
		return
	}
	if r.Connection != nil {
		r.Connection.removeFetch(r)
	}
	r.count()
	for i := range r.response.Results {
		if result := &r.response.Results[i]; r.ByTopicID && result.Error == kafka.UnknownTopicOrPartition && r.manager.TopicByID(r.reading[i].ID) == nil {
			result.Error = kafka.UnknownTopicID // the topic was deleted while the request waited
		}
	}
	r.response.Partitions = r.reading
	r.session.finish(r)
	r.done(&r.response)
}

// IsFailure reports whether the code of a partition counts in the metrics. A request that inspects a topic also asks whether it has
// another partition.
func (r *FetchRequest) IsFailure(code kafka.ErrorCode) bool {
	return code != kafka.None && !(r.Inspects && code == kafka.UnknownTopicOrPartition)
}

// count updates the node's statistics and the replication quota.
func (r *FetchRequest) count() {
	m, bytes := r.manager, 0
	for i := range r.response.Results {
		result := &r.response.Results[i]
		bytes += result.Size()
		p := r.reading[i].partition
		if r.Follower != nil && result.Records.Size > 0 {
			m.throttles.countSent(&p.Settings().Throttle, p.Partition, result.Records.Size)
		}
		if r.IsFailure(result.Error) {
			if m.Stats.FailedFetch.Add(1); p != nil && r.Follower == nil {
				p.traffic.FetchErrors.Add(result.Error)
			}
		}
		if result.Records.Size > 0 && r.Follower == nil {
			p.traffic.BytesOut.Add(int64(result.Size()))
			if r.reading[i].fromLeader {
				p.clientBytes.Add(int64(result.Size()))
			}
		}
	}
	if r.Follower != nil {
		m.Stats.BytesToFollowers.Add(int64(bytes))
	}
	r.countByRack(bytes)
	if r.Meter != nil {
		r.countUse()
	}
}

// countUse counts a read of each topic that the request has read last. A consumer that gets nothing depends on the topic too.
func (r *FetchRequest) countUse() {
	now := r.manager.rt.Now()
	records, bytes, used := 0.0, 0, false
	for i := range r.response.Results {
		want, size := &r.reading[i], r.response.Results[i].Size()
		used = used || want.partition != nil
		if size > 0 {
			records += float64(want.offsets) * float64(1-want.markerShare)
			bytes += size
		}
		if i+1 < len(r.response.Results) && r.reading[i+1].ID == want.ID {
			continue
		}
		if used {
			r.Meter.Use(now, usage.Use{Topic: want.ID, Access: usage.Reads}, records, bytes)
		}
		records, bytes, used = 0, 0, false
	}
}

// countIdleUse counts a read without records for each topic of a request that begins to wait. Its later reads leave out the
// idle partitions.
func (r *FetchRequest) countIdleUse() {
	now := r.manager.rt.Now()
	for i := range r.reading {
		if id := r.reading[i].ID; i == 0 || id != r.reading[i-1].ID {
			r.Meter.Use(now, usage.Use{Topic: id, Access: usage.Reads}, 0, 0)
		}
	}
}

// throttle makes a parked request end after d at the latest.
func (r *FetchRequest) throttle(d time.Duration) {
	if r.throttled == 0 || d < r.throttled {
		r.throttled = d
	}
}

// park makes the request wait. The requested partitions wake it when they have new data.
func (r *FetchRequest) park() {
	if r.session.session == nil {
		for i := range r.reading {
			if p := r.reading[i].partition; p != nil {
				p.park(r)
			}
		}
	} else if r.Meter != nil {
		r.countIdleUse()
	}
	wait := r.MaxWait
	if r.throttled > 0 {
		wait = min(wait, r.throttled)
	}
	r.stopTimer = r.manager.after(wait, r.Cancel)
	r.readAgain(1) // records may have arrived between the first read and parking
}

// wake makes the request read again, unless it has been completed.
//
// Several goroutines may wake a request at the same time, and reading takes a while, so they only increment a signal
// count: the goroutine that raises the count from zero reads, and reads again until no signal has arrived since the
// last read began. The count starts at one, because the goroutine that calls Fetch reads first. Once the request is
// complete, the count stays above zero, so later signals have no effect.
func (r *FetchRequest) wake(workers *loop.Pool) {
	switch n := r.signals.Add(1); {
	case n == 1 && r.timed: // the caller may be a flusher, which must not wait while records are filtered
		r.manager.timedReads.Do(func() { r.readAgain(1) })
	case n == 1:
		workers.Do((*wokenFetch)(r))
	}
}

// wokenFetch is the job of reading for a request whose signal count has risen from zero.
type wokenFetch FetchRequest

func (r *wokenFetch) Run() { (*FetchRequest)(r).readAgain(r.signals.Load()) }

// readAgain reads until there are enough records or no signal has arrived since the last read began. The argument is
// the signal count at the start of the first read.
func (r *FetchRequest) readAgain(seen int64) {
	for {
		if r.read() || r.timedOut.Load() {
			r.unpark()
			r.finish()
			return
		}
		if r.newWatermark && !r.hurried {
			r.stopTimer()
			r.stopTimer, r.hurried = r.manager.after(watermarkDelay, r.Cancel), true
		}
		if r.signals.CompareAndSwap(seen, 0) {
			return
		}
		seen = r.signals.Load()
	}
}

func (r *FetchRequest) unpark() {
	if r.stopTimer != nil {
		r.stopTimer()
	}
	if r.session.session != nil {
		return
	}
	for i := range r.reading {
		if p := r.reading[i].partition; p != nil {
			p.unpark(r)
		}
	}
}

// Cancel stops waiting and responds with the records that are available.
func (r *FetchRequest) Cancel() {
	r.timedOut.Store(true)
	r.wake(nil)
}

func (p *Partition) park(r *FetchRequest) {
	p.mu.Lock()
	p.parked.like(r).add(r)
	p.mu.Unlock()
}

func (p *Partition) unpark(r *FetchRequest) {
	p.mu.Lock()
	p.parked.like(r).remove(r)
	p.mu.Unlock()
}

// watcher is a function that is woken like a consumer's fetch request.
type watcher struct{ notify func() }

func (w *watcher) wake(*loop.Pool) { w.notify() }

// Watch calls notify whenever the high watermark advances or the partition's leadership changes, until stop is called.
// notify may be called from any goroutine, even shortly after stop, and must not block.
func (p *Partition) Watch(notify func()) (stop func()) {
	w := &watcher{notify}
	p.mu.Lock()
	p.parked.consumers.add(w)
	p.mu.Unlock()
	return func() {
		p.mu.Lock()
		p.parked.consumers.remove(w)
		p.mu.Unlock()
	}
}

// read reads one partition for a request, and stores the records or an error in the result.
func (p *Partition) read(r *FetchRequest, want *FetchPartition, result *wire.FetchResult, maxBytes int, atLeastOne bool) {
	p.mu.Lock()
	code := p.leads(want.Epoch)
	leader, epoch := p.leader, p.leaderEpoch
	want.markerShare, want.offsets = p.density.markerShare(), 0
	if r.Follower == nil && p.settings.Load().Hidden {
		code = kafka.UnknownTopicOrPartition
	}
	follows := code == kafka.NotLeaderOrFollower && r.AnyReplica && p.follows(leader)
	if follows {
		code = p.checkLog()
	}
	switch {
	case code != kafka.None || r.Rack == "":
	case !follows:
		result.PreferredReplica = p.replicaInRack(r.Rack, want.Offset)
	case p.servesRack(want.Offset):
		p.manager.servedAsFollowerAt.set(p.manager.rt.Now())
	default:
		result.PreferredReplica = leader
	}
	p.mu.Unlock()
	if code != kafka.None {
		result.Error = code
		if code == kafka.NotLeaderOrFollower || code == kafka.FencedLeaderEpoch {
			result.Leader, result.LeaderEpoch = leader, epoch
		}
		return
	}
	want.fromLeader = !follows
	if follows && p.manager.remote != nil && result.PreferredReplica < 0 {
		defer func() { // this node may not know yet that the leader has moved the records to the bucket
			if want.Offset < p.log.Load().LogStart() && r.Follower == nil {
				result.Release()
				result.Error, result.Leader, result.LeaderEpoch = kafka.NotLeaderOrFollower, leader, epoch
				clearBounds(result)
			}
		}()
	}
	if r.Follower != nil {
		p.readForFollower(r, want, result, maxBytes, atLeastOne)
		return
	}
	log := p.log.Load()
	watermark := p.watermark.Load()
	limit := min(watermark, log.FirstUnstable())
	result.HighWatermark, result.LastStableOffset, result.LogStart = watermark, limit, p.LogStart()
	if !r.ReadCommitted {
		limit = watermark
	} else {
		result.Aborted = []wire.AbortedTransaction{}
	}
	if result.PreferredReplica >= 0 {
		return // the client fetches from the preferred replica
	}
	if want.LastEpoch >= 0 && p.diverges(want, result) {
		if r.beyondLogEnd() != kafka.OffsetOutOfRange {
			result.Error, result.DivergingEpoch, result.DivergingEnd = kafka.NotLeaderOrFollower, -1, -1
			clearBounds(result)
		}
		return
	}
	switch {
	case follows && want.Offset > watermark && (r.Rack == "" || want.Offset > log.End()):
		// The leader may have committed records beyond this follower's high watermark. A consumer that it has sent here waits.
		result.Error = kafka.OffsetNotAvailable
	case want.Offset > log.End():
		result.Error = r.beyondLogEnd()
	case want.Offset < result.LogStart:
		result.Error = p.tiers.beforeLogStart(want.Offset)
	}
	if result.Error != kafka.None {
		clearBounds(result)
		return
	}
	want.atEnd = want.Offset >= limit
	if want.atEnd || maxBytes == 0 && !atLeastOne || r.copied >= maxRemoteBytes {
		return
	}
	if p.manager.memoryIsShort() && p.mayCopy(r, log, want.Offset) {
		maxBytes, atLeastOne = r.rationCopy(maxBytes), false
	}
	switch filtered := p.settings.Load().Limits.Filtered(); {
	case r.Stored && filtered && !r.SeesHidden:
		result.Error = kafka.ClusterAuthorizationFailed
	case r.Stored:
		p.readStored(r, log, want, result, maxBytes, limit, atLeastOne)
	case filtered:
		p.sendVisible(r, log, want, result, maxBytes, limit, atLeastOne)
	case r.OldClient:
		copied := r.copied
		p.sendRange(r, log, want, result, maxBytes, limit, atLeastOne)
		if hasEmptyBatch(result.Records) { // kafka-go panics at two of them
			result.Release()
			result.Aborted, r.copied = result.Aborted[:0], copied
			p.sendVisible(r, log, want, result, maxBytes, limit, atLeastOne)
		}
	default:
		p.sendRange(r, log, want, result, maxBytes, limit, atLeastOne)
		skipEmpty(result)
	}
	if want.Offset < log.LogStart() || p.eraserAt(want.Offset) != nil {
		r.copied += result.Size()
	}
}

// maxRemoteBytes is the size of the records from the bucket at which a response is full. They are in memory.
const maxRemoteBytes = 8 << 20

// sendRange is like readRange, for records that go into a response as they are. If responses keep too many files open,
// it copies the records, and the response ends when it has copied enough.
func (p *Partition) sendRange(r *FetchRequest, log *storage.Log, want *FetchPartition, result *wire.FetchResult, maxBytes int, limit int64, atLeastOne bool) (next int64) {
	if !log.CanLend() {
		if maxBytes = min(maxBytes, maxCopiedBytes-r.copied); maxBytes <= 0 && !atLeastOne {
			return want.Offset
		}
	}
	next = p.readRange(want, result, maxBytes, limit, atLeastOne)
	if !r.lend(result) {
		return want.Offset
	}
	return next
}

// lend prepares a result's records for the response, and reports whether it could; see storage.Range.Lend.
func (r *FetchRequest) lend(result *wire.FetchResult) bool {
	err := r.lendRange(&result.Records)
	for i := 0; i < len(result.More) && err == nil; i++ {
		err = r.lendRange(&result.More[i])
	}
	if err != nil {
		result.Release()
		result.Error = kafka.AsErrorCode(err)
		clearBounds(result)
	}
	return err == nil
}

func (r *FetchRequest) lendRange(records *wire.Range) error {
	found := storage.Range{File: records.File, Position: records.Position, Size: records.Size}
	copied, err := found.Lend()
	if *records = wireRange(found); copied {
		r.copied += found.Size
	}
	return err
}

func wireRange(r storage.Range) wire.Range {
	return wire.Range{File: r.File, Position: r.Position, Size: r.Size}
}

// beyondLogEnd returns the error for a consumer that seems to have read records that are not in this node's log. It
// sets beyondEnd, so that r.finish checks the node's metadata.
func (r *FetchRequest) beyondLogEnd() kafka.ErrorCode {
	r.beyondEnd = true
	if r.confirmed && !r.upToDate {
		return kafka.NotLeaderOrFollower // another broker may lead and have more records
	}
	return kafka.OffsetOutOfRange
}

// readRange finds the requested records in the log file, and stores their position and size in the result. It returns
// the offset after them.
func (p *Partition) readRange(want *FetchPartition, result *wire.FetchResult, maxBytes int, limit int64, atLeastOne bool) (next int64) {
	found, aborted, err := p.Read(want.Offset, maxBytes, limit, atLeastOne, result.Aborted != nil)
	if err == tier.ErrPending {
		return want.Offset
	}
	if err != nil {
		result.Error = kafka.AsErrorCode(err)
		clearBounds(result)
		return want.Offset
	}
	result.Records, want.offsets = wireRange(found), max(found.NextOffset-want.Offset, 0)
	for _, t := range aborted {
		result.Aborted = append(result.Aborted, wire.AbortedTransaction(t))
	}
	return found.NextOffset
}

// clearBounds resets the offsets that an error response omits.
func clearBounds(result *wire.FetchResult) {
	result.HighWatermark, result.LastStableOffset, result.LogStart, result.Aborted = -1, -1, -1, nil
}

// diverges compares the leader epoch of the client's last record with the log, and reports whether the two logs
// differ. If so, the result says where (KIP-595).
func (p *Partition) diverges(want *FetchPartition, result *wire.FetchResult) bool {
	log := p.log.Load()
	epoch, end := log.EndOffsetForEpoch(want.LastEpoch)
	if epoch == want.LastEpoch && end >= want.Offset {
		return false
	}
	if epoch >= 0 && want.Offset < log.LogStart() {
		return false // the caller returns OFFSET_OUT_OF_RANGE, no matter where the logs diverge
	}
	if epoch < 0 {
		result.Error = kafka.OffsetOutOfRange
		clearBounds(result)
		return true
	}
	result.DivergingEpoch, result.DivergingEnd = epoch, end
	return true
}
