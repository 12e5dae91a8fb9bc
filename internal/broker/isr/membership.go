package isr

// Kafka lets one follower delay all producers for replica.lag.time.max.ms. Gregor removes it after replica.slow.evict.ms.
//
// The simple rule is to time how long a follower has been the last one. But some node is always the slowest, and while
// writes overlap, it is last for ever. So the leader times a record instead. It picks the newest one that all other
// followers have, and picks the next when this follower has it too. A follower that is far away but keeps up needs about
// the same time for each. One that is frozen, or lacks the bandwidth, soon needs too long.
//
// Joining has the same problem. A follower joins only with every committed record, but the high watermark does not wait
// for it, and has moved on whenever its report arrives. So the leader times the followers outside the ISR too, with
// committed records. When one has been fast enough for a member, the high watermark stands still until it arrives. This
// admission costs producers what the follower's membership will cost them anyway. If the follower does not arrive in time,
// the watermark goes on, and the next admission has to wait for a backoff.
//
// A follower that was removed waits for a backoff too, or else it would delay producers again at once. Both backoffs spare
// producers a second, so neither may cost them an outage or a copy. They do not apply while the ISR is too small, or while a
// member that is slow can leave only if this follower takes its place.
//
// None of these times affects safety. An admission only delays commits, and mayJoin decides by offsets.

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// CheckInterval is how often the leader must call Propose, even if no follower reports anything.
	CheckInterval = 500 * time.Millisecond
	// stall is a time without such a call that shows that the leader itself did not run.
	stall = CheckInterval * 3 / 2

	// A follower that was removed for being slow stays out for this long.
	minRejoinBackoff = 10 * time.Second
	maxRejoinBackoff = 20 * time.Second
	// After this long in the ISR, its next backoff is the shortest again.
	healthyPeriod = time.Minute
	// A follower that has missed its admission gets no other for this long. It may join without one, which ends the doubling.
	minAdmissionBackoff = 5 * time.Second
	maxAdmissionBackoff = 40 * time.Second
)

// Limits says how far followers may fall behind.
type Limits struct {
	Max  time.Duration // replica.lag.time.max.ms
	Slow time.Duration // replica.slow.evict.ms: how long a record may wait for a single follower
}

// View is the leader's own state at a call of Propose.
type View struct {
	Limits
	Now            time.Time
	End, Watermark int64
	MinISR         int
	Memory         bool // see Follower.Held
	Brokers        Registrations
}

// leastMembers is the size below which no follower leaves for being slow. A delay is no reason to keep only one copy.
func (v *View) leastMembers() int { return max(v.MinISR, 2) }

// wait times one record on its way to a follower. The zero value times none.
type wait struct {
	end     int64 // the offset after the record
	since   time.Time
	excused bool // a stall of the leader has been left out
}

func (w *wait) running() bool { return w.end > 0 }

func (w *wait) length(now time.Time) time.Duration {
	if !w.running() {
		return 0
	}
	return now.Sub(w.since)
}

// penalty is a backoff: a pause that doubles with each use.
type penalty struct {
	length time.Duration
	until  time.Time
}

func (b *penalty) start(now time.Time, least, most time.Duration) {
	b.length = backoff.Double(b.length, least, most)
	b.until = now.Add(b.length)
}

func (b *penalty) over(now time.Time) bool { return !now.Before(b.until) }

// admission makes the high watermark wait for a follower outside the ISR. The zero value waits for none.
type admission struct {
	follower kafka.NodeID
	since    time.Time
}

// Admitting reports whether the high watermark waits for a follower outside the ISR. When Propose ends that, the
// watermark may advance.
func (t *Tracker) Admitting() bool { return !t.admission.since.IsZero() }

// Propose times the followers, and returns the next proposal for the controller. It returns nil if none is needed, or if
// one is pending.
func (t *Tracker) Propose(v *View) *Proposal {
	nearlyThere := t.timeFollowers(v)
	proposal := t.nextProposal(v)
	if t.Admitting() {
		t.reviewAdmission(v)
	} else if nearlyThere != nil && t.Proposal == nil {
		t.admission = admission{follower: nearlyThere.ID, since: v.Now}
	}
	return proposal
}

// Deadline returns when a limit is about to pass, so that Propose must be called. It returns zero if the regular calls do.
func (t *Tracker) Deadline(v *View) time.Time {
	earliest := t.admission.since
	for i := range t.Followers {
		f := &t.Followers[i]
		waited := f.wait.length(v.Now)
		nearLimit := waited >= v.Slow/2 && waited < v.Slow && slices.Contains(t.ISR, f.ID)
		if nearLimit && (earliest.IsZero() || f.wait.since.Before(earliest)) {
			earliest = f.wait.since
		}
	}
	if earliest.IsZero() {
		return earliest
	}
	return earliest.Add(v.Slow)
}

// timeFollowers ends the waits whose records have arrived, and begins the next ones. It returns a follower that has just
// earned an admission, or nil.
func (t *Tracker) timeFollowers(v *View) (nearlyThere *Follower) {
	unobserved := v.Now.Sub(t.timedAt)
	t.timedAt = v.Now
	for i := range t.Followers {
		f := &t.Followers[i]
		if t.counts(f.ID) {
			t.timeMember(f, v, unobserved)
			f.decayBackoff(v.Now)
		} else if f.timeOutsider(v) && !t.holdsOut(f, &f.admissions, v) && t.qualifies(f, v) {
			nearlyThere = f
		}
	}
	return nearlyThere
}

// timeMember times a follower in the maximal ISR. unobserved is the time since the last call.
func (t *Tracker) timeMember(f *Follower, v *View, unobserved time.Duration) {
	held := max(f.Held(v.Memory), v.Watermark) // before its first fetch, only the watermark says what it has
	if f.wait.running() {
		if unobserved > stall && !f.wait.excused { // its report may be waiting in the socket
			f.wait.since = f.wait.since.Add(unobserved)
			f.wait.excused = true
		} else {
			f.news.Waited += max(unobserved, 0)
		}
		if held < f.wait.end {
			return
		}
		f.wait = wait{}
	}
	if ready := t.heldByOthers(f, v); held < ready {
		f.wait = wait{end: ready, since: v.Now}
		f.news.Waits++
	}
}

// decayBackoff forgets the earlier removals of a member that has stayed for healthyPeriod.
func (f *Follower) decayBackoff(now time.Time) {
	if f.leaving == NoEvent && now.Sub(f.joined) >= healthyPeriod {
		f.rejoin = penalty{}
	}
}

// heldByOthers returns the end of the records that all other followers in the maximal ISR have. The leader's own sync does
// not count, because it may be postponed until this follower fetches.
func (t *Tracker) heldByOthers(f *Follower, v *View) int64 {
	end := v.End
	t.Maximal(func(other *Follower) {
		if other != f {
			end = min(end, other.Held(v.Memory))
		}
	})
	return end
}

// timeOutsider times a follower outside the ISR. It reports whether that has just got a record as fast as a member must.
func (f *Follower) timeOutsider(v *View) (inTime bool) {
	held := f.Held(v.Memory)
	if held < f.wait.end {
		return false
	}
	inTime = f.wait.running() && f.wait.length(v.Now) < v.Slow
	f.wait = wait{}
	if held < v.Watermark {
		f.wait = wait{end: v.Watermark, since: v.Now}
	}
	return inTime
}

// reviewAdmission ends the admission if the follower has been proposed, cannot be, or has used up its time.
func (t *Tracker) reviewAdmission(v *View) {
	f := t.Follower(t.admission.follower)
	waited := v.Now.Sub(t.admission.since)
	if !t.counts(f.ID) {
		if waited < v.Slow && t.qualifies(f, v) {
			return
		}
		f.admissions.start(v.Now, minAdmissionBackoff, maxAdmissionBackoff)
		f.news.Event = MissedAdmission
	}
	f.news.Waited += max(waited, 0)
	f.news.Waits++
	t.admission = admission{}
}

func (t *Tracker) nextProposal(v *View) *Proposal {
	if t.Proposal != nil {
		return nil
	}
	if t.unresolved != nil {
		return t.createProposal(t.ISR, v.Brokers)
	}
	isr := t.shrunk(v)
	for i := range t.Followers {
		if f := &t.Followers[i]; !slices.Contains(t.ISR, f.ID) && t.mayJoin(f, v) {
			isr = append(slices.Clip(isr), f.ID)
			f.CaughtUp = v.Now // its time outside the ISR must not remove it again
			f.joined = v.Now
		}
	}
	if slices.Equal(isr, t.ISR) && !t.Recovering {
		return nil
	}
	return t.createProposal(isr, v.Brokers)
}

// mayJoin reports whether a follower may join the ISR now.
func (t *Tracker) mayJoin(f *Follower, v *View) bool {
	hasCommitted := f.Held(v.Memory) >= v.Watermark
	return hasCommitted && t.qualifies(f, v)
}

// qualifies reports whether a follower may join once it has all committed records. It must be active, no backoff may
// hold it out, and its log must have all records from before this epoch, and no records that were deleted durably.
func (t *Tracker) qualifies(f *Follower, v *View) bool {
	held := f.Held(v.Memory)
	if t.HandingOver && held < t.Acknowledged {
		return false
	}
	logFits := f.Fetched && held >= t.EpochStart && f.LogStart >= t.DeletedTo
	return logFits && !t.holdsOut(f, &f.rejoin, v) && v.Brokers.Eligible(f.ID, f.BrokerEpoch)
}

// holdsOut reports whether one of a follower's backoffs applies now.
func (t *Tracker) holdsOut(f *Follower, b *penalty, v *View) bool {
	return !b.over(v.Now) && !t.needs(f, v)
}

// needs reports whether the ISR is too small without a follower, or would be without a slow member that the follower can
// replace. For that, it must have the record that waits for the member. Otherwise, two frozen followers would take turns.
func (t *Tracker) needs(f *Follower, v *View) bool {
	if spare := len(t.ISR) - v.leastMembers(); spare != 0 {
		return spare < 0
	}
	for i := range t.Followers {
		member := &t.Followers[i]
		if slices.Contains(t.ISR, member.ID) && member.isSlow(v) && f.Held(v.Memory) >= member.wait.end {
			return true
		}
	}
	return false
}

// shrunk returns the ISR without the followers that have fallen behind, and notes why each of them leaves.
func (t *Tracker) shrunk(v *View) []kafka.NodeID {
	isr := t.ISR
	remove := func(f *Follower, reason Event) {
		isr = slices.DeleteFunc(slices.Clone(isr), func(id kafka.NodeID) bool { return id == f.ID })
		f.leaving = reason
	}
	for i := range t.Followers {
		if f := &t.Followers[i]; slices.Contains(isr, f.ID) && f.lags(v) {
			remove(f, LeftLagging)
		}
	}
	for i := range t.Followers {
		f := &t.Followers[i]
		enoughRemain := len(isr)-1 >= v.leastMembers()
		if enoughRemain && slices.Contains(isr, f.ID) && f.isSlow(v) {
			remove(f, LeftSlow)
			if f.Fetched { // otherwise it was only late to learn of this leader, and to connect
				f.rejoin.start(v.Now, minRejoinBackoff, maxRejoinBackoff)
			}
		}
	}
	return isr
}

// lags is Kafka's rule. A follower that has all records is in sync, no matter how long ago it last fetched.
func (f *Follower) lags(v *View) bool {
	return f.Held(v.Memory) < v.End && v.Now.Sub(f.CaughtUp) > v.Max
}

// isSlow reports whether a record has waited for this follower alone for too long.
func (f *Follower) isSlow(v *View) bool {
	holdsWatermark := f.Held(v.Memory) <= v.Watermark
	return holdsWatermark && f.wait.running() && f.wait.length(v.Now) >= v.Slow
}
