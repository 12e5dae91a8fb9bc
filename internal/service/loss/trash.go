package loss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// forecast is the trash's answer about some topics.
type forecast struct {
	wire.TrashList
	err error
}

func (s Surveyor) forecast(ctx context.Context, topics []string) (f forecast) {
	f.TrashList, f.err = s.Admin.Trash.List(ctx, wire.TrashQuery{Topics: topics})
	return f
}

// decide says whether the trash will keep the records of a loss, which are about the given share of their topic.
func (f forecast) decide(l *Loss, cause wire.TrashCause, share float64) {
	at := slices.IndexFunc(f.Forecasts, func(one wire.TrashForecast) bool { return one.Topic == l.topic })
	switch {
	case errors.Is(f.err, admin.ErrNoTrash):
		l.Irreversible = f.err.Error()
	case f.err != nil || at < 0:
		l.skip("the trash", admin.Reason(cmp.Or(f.err, errors.New("it does not know the topic"))))
		l.Irreversible = "the trash is not known to keep the records"
		l.unanswered, l.cause = true, cause
	case f.Forecasts[at].KeptMs == 0:
		l.Irreversible = cmp.Or(f.Forecasts[at].NotKept, "the trash is off")
	case cause == wire.RecordsTrimmed && f.Forecasts[at].TrimsNotKept != "":
		l.Irreversible = f.Forecasts[at].TrimsNotKept
	default:
		l.KeptMs, l.cause = f.Forecasts[at].KeptMs, cause
		if doubt := f.Forecasts[at].Unchecked; doubt != "" {
			l.skip("the trash", doubt)
			l.doubtful = true
		}
		l.addShortage(f.Forecasts[at].Shortage, share)
	}
	for _, e := range f.Entries {
		if e.Topic == l.topic {
			l.earlier = append(l.earlier, e)
		}
	}
}

// addShortage says so if a restore of the records would lack the room. s may be nil.
func (l *Loss) addShortage(s *wire.TrashShortage, share float64) {
	if s == nil {
		return
	}
	if needed := int64(float64(s.Needed) * share); needed > s.Room {
		l.shortage = fmt.Sprintf("a restore needs about %s on node %d, which has room for %s",
			bytesize.Format(needed), s.Node, bytesize.Format(s.Room))
	}
}

// addPushedOut names the entries that give way to the losses of one change. The forecast is for whole topics.
func (f forecast) addPushedOut(r Report) {
	const maxNamed = 10
	if len(f.PushedOut) == 0 {
		return
	}
	l := &r[max(slices.IndexFunc(r, func(l Loss) bool { return l.KeptMs > 0 }), 0)]
	l.risky = true
	verb := "may push"
	if l.cause == wire.TopicDeleted {
		verb = "pushes"
	}
	named := 0
	for _, e := range f.PushedOut {
		if e.ID != "" && named < maxNamed {
			l.detail("this %s the entry %s out of the trash, with %s", verb, e.ID, contents(e))
			named++
		}
	}
	if n := len(f.PushedOut) - named; n > 0 {
		l.detail("this %s %s other %s out of the trash", verb, diagnose.Number(n), diagnose.Verb(n, "entry", "entries"))
	}
}

func contents(e wire.TrashEntry) string {
	records := diagnose.Count(e.Records, "record")
	if len(e.UnknownHolders) > 0 {
		return fmt.Sprintf("at least %s of topic %s (%s): %s", records, e.Topic, e.Cause, e.Why)
	}
	return fmt.Sprintf("%s of topic %s (%s)", records, e.Topic, e.Cause)
}

// Undo is the way back from a change that has been made.
type Undo struct {
	Commands []Command // to be run in this order
	Notes    []string  // clauses about what the commands leave out
	Losses   Report    // the report, with what the trash has said only after the change
}

// Line returns the commands as one line for a shell. Each command also gets the flags.
func (u Undo) Line(flags ...string) string {
	var lines []string
	for _, c := range u.Commands {
		lines = append(lines, diagnose.Command(slices.Concat(c, flags)...))
	}
	return strings.Join(lines, " && ")
}

// UndoneBy returns the report of a change that one command undoes as a whole, in place of a command for each loss.
func (r Report) UndoneBy(c Command) (whole Report) {
	for _, l := range r {
		l.revert, l.covered = []Command{c}, true
		whole = append(whole, l)
	}
	return whole
}

// Undo returns the way back from the losses of a change that has been made.
func (s Surveyor) Undo(ctx context.Context, r Report) (u Undo) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	var entries []wire.TrashEntry
	u.Losses, entries = s.askAgain(ctx, r)
	var kept Report
	for _, l := range u.Losses {
		if l.unanswered && !l.covered {
			u.Notes = append(u.Notes, fmt.Sprintf(`the trash may have the records of topic %s: see "gregor trash list"`, l.topic))
		}
		for _, c := range l.revert {
			if !slices.ContainsFunc(u.Commands, func(other Command) bool { return slices.Equal(c, other) }) {
				u.Commands = append(u.Commands, c)
			}
		}
		if l.KeptMs > 0 && l.cause != wire.RetentionShortened && !l.covered {
			kept = append(kept, l)
		}
	}
	if slices.ContainsFunc(r, func(l Loss) bool { return l.KeptMs > 0 && l.cause == wire.RetentionShortened }) {
		u.Notes = append(u.Notes, `records that retention has removed by then come back with "gregor trash restore": see "gregor trash list"`)
	}
	entries = s.awaitEntries(ctx, kept, entries)
	for _, l := range kept {
		added := l.newEntries(entries)
		if len(added) == 0 {
			u.Notes = append(u.Notes, fmt.Sprintf(`the trash has not listed the records of topic %s: see "gregor trash list"`, l.topic))
		}
		for _, e := range added {
			u.Commands = append(u.Commands, Command{"trash", "restore", e.ID})
			if len(e.Lacking) > 0 {
				u.Notes = append(u.Notes, fmt.Sprintf("the entry %s %s", e.ID, admin.TrashNote(e)))
			}
		}
		if note := "free some space first: " + l.shortage; l.shortage != "" && !slices.Contains(u.Notes, note) {
			u.Notes = append(u.Notes, note)
		}
	}
	return u
}

// askAgain completes the losses of deleted topics about which the survey got no answer from the trash. It also returns the
// entries that it has seen. Other losses stay in doubt, because their entries cannot be told from earlier ones.
func (s Surveyor) askAgain(ctx context.Context, r Report) (Report, []wire.TrashEntry) {
	isOpen := func(l Loss) bool { return l.unanswered && l.cause == wire.TopicDeleted && l.topicID != "" }
	if !slices.ContainsFunc(r, isOpen) {
		return r, nil
	}
	f := s.forecast(ctx, nil)
	r = slices.Clone(r)
	for i := range r {
		if isOpen(r[i]) {
			f.settle(&r[i])
		}
	}
	return r, f.Entries
}

// settle says whether the trash has kept a topic that has been deleted, if the answer shows that.
func (f forecast) settle(l *Loss) {
	isOwn := func(e wire.TrashEntry) bool { return e.Cause == wire.TopicDeleted && e.TopicID == l.topicID }
	switch at := slices.IndexFunc(f.Entries, isOwn); {
	case errors.Is(f.err, admin.ErrNoTrash):
		l.Irreversible = f.err.Error()
	case f.err != nil:
		return
	case at < 0:
		l.Irreversible = "the trash has no records of the topic"
	case f.Entries[at].Gone != "":
		l.Irreversible = f.Entries[at].Gone
	default:
		l.Irreversible, l.KeptMs = "", f.Entries[at].Until-f.Entries[at].At
		l.earlier = slices.DeleteFunc(slices.Clone(f.Entries), isOwn)
	}
	l.unanswered = false
	isAnswered := func(phrase string) bool { return strings.HasPrefix(phrase, "the trash (") }
	l.NotChecked = slices.DeleteFunc(slices.Clone(l.NotChecked), isAnswered)
}

// Replacement returns what a planned restore of an entry loses by replacing the topic that has its name.
func (s Surveyor) Replacement(ctx context.Context, entry string, plan wire.TrashRestore) Report {
	r := s.Deletion(ctx, []string{plan.Topic}, false)
	if len(r) == 0 {
		return nil
	}
	l := &r[0]
	if plan.Repeats {
		l.detail("the topic was already restored from the entry %s; doing that again takes back what was written and read since", entry)
		l.risky = true
	}
	if n := plan.DroppedPartitions; n > 0 {
		l.detail("the restored topic has %s less, so running producers fail the records that they have queued for those",
			diagnose.Count(n, "partition"))
		l.risky = true
	}
	return r
}

// awaitEntries lists the trash until it has an entry for each loss, because the node that answers may be behind.
func (s Surveyor) awaitEntries(ctx context.Context, kept Report, entries []wire.TrashEntry) []wire.TrashEntry {
	const attempts, interval = 20, 100 * time.Millisecond
	unlisted := func(l Loss) bool { return len(l.newEntries(entries)) == 0 }
	for attempt := 0; attempt < attempts && ctx.Err() == nil && slices.ContainsFunc(kept, unlisted); attempt++ {
		if attempt > 0 {
			time.Sleep(interval)
		}
		if f := s.forecast(ctx, nil); f.err == nil {
			entries = f.Entries
		}
	}
	return entries
}

// newEntries returns the entries that have the records of a loss. A trim may extend an earlier entry.
func (l Loss) newEntries(entries []wire.TrashEntry) (added []wire.TrashEntry) {
	for _, e := range entries {
		isUnchanged := func(old wire.TrashEntry) bool {
			return old.ID == e.ID && old.Until == e.Until && old.Records >= e.Records
		}
		if e.Topic == l.topic && e.Cause == l.cause && e.Gone == "" && !slices.ContainsFunc(l.earlier, isUnchanged) {
			added = append(added, e)
		}
	}
	return added
}

// Emptying returns what discarding an entry loses, or all entries if id is empty. It fails if the cluster has no trash.
func (s Surveyor) Emptying(ctx context.Context, id string) (Report, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	list, err := s.Admin.Trash.List(ctx, wire.TrashQuery{ID: id})
	return discarded(list.Entries, "discarded entries cannot be restored"), err
}

// Erasure returns what an erasure in a topic loses besides the key's records: the topic's entries, and those that were restored
// under its name. If the topic is gone, these are the entries of all topics that had the name.
func (s Surveyor) Erasure(ctx context.Context, topic string) Report {
	own, entries := s.idsOf(ctx, topic)
	report := s.entriesWhere(ctx, "an erasure discards all entries of its topic", func(e wire.TrashEntry) bool {
		restoresIt := e.Restore != nil && e.Restore.Stage == wire.RestoreRunning && e.Restore.Topic == topic
		return e.Topic == topic && belongsTo(own, e) || restoresIt || slices.Contains(e.RestoredAs, topic)
	})
	earlier := slices.DeleteFunc(entries, func(e wire.TrashEntry) bool { return e.Topic != topic || belongsTo(own, e) })
	for _, l := range discarded(earlier, "an erasure discards the entries that have its key") {
		l.What += " of an earlier topic, but only if that has the key"
		report = append(report, l)
	}
	return report
}

// EarlierEntries returns the ids of the entries that still have records of earlier topics with a topic's name.
func (s Surveyor) EarlierEntries(ctx context.Context, topic string) (ids []string) {
	own, entries := s.idsOf(ctx, topic)
	for _, e := range entries {
		if e.Topic == topic && e.Gone == "" && !belongsTo(own, e) {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// belongsTo reports whether an entry may be of a topic with one of the ids that idsOf has returned.
func belongsTo(ids []string, e wire.TrashEntry) bool {
	return ids == nil || e.TopicID == "" || slices.Contains(ids, e.TopicID)
}

// idsOf returns the ids of a topic and of those that were restored under its name, and all entries. It returns nothing if the topic is
// not known to exist.
func (s Surveyor) idsOf(ctx context.Context, topic string) (ids []string, entries []wire.TrashEntry) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	found, err := s.Admin.FreshTopics(ctx, topic)
	if err != nil {
		return nil, nil
	}
	ids = []string{found[0].ID}
	entries = s.forecast(ctx, nil).Entries
	for _, e := range entries {
		if slices.Contains(e.RestoredAs, topic) {
			ids = append(ids, e.TopicID)
		}
	}
	return ids, entries
}

// NodeRemoval returns the entries that may lack a partition once some nodes are gone.
func (s Surveyor) NodeRemoval(ctx context.Context, nodes []int32) Report {
	return s.entriesWhere(ctx, "no other node has all their partitions, and the trash does not move; restore them first",
		func(e wire.TrashEntry) bool { return e.Needs(nodes) })
}

func (s Surveyor) entriesWhere(ctx context.Context, why string, affected func(wire.TrashEntry) bool) Report {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	f := s.forecast(ctx, nil)
	if f.err != nil && !errors.Is(f.err, admin.ErrNoTrash) {
		r := Irreversible("the trash", "an unknown number of entries", why)
		r[0].skip("its entries", admin.Reason(f.err))
		return r
	}
	return discarded(slices.DeleteFunc(f.Entries, func(e wire.TrashEntry) bool { return !affected(e) }), why)
}

func discarded(entries []wire.TrashEntry, why string) Report {
	l := Loss{Of: "the trash", Irreversible: why}
	for _, e := range entries {
		if e.Gone == "" {
			l.detail("%s has %s", e.ID, contents(e))
		}
	}
	n := len(l.Details)
	if n == 0 {
		return nil
	}
	l.What = diagnose.Number(n) + diagnose.Verb(n, " entry", " entries")
	return Report{l}
}
