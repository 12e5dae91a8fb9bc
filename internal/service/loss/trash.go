package loss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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

// decide says whether the trash will keep the records of a loss.
func (f forecast) decide(l *Loss, cause wire.TrashCause) {
	at := slices.IndexFunc(f.Forecasts, func(one wire.TrashForecast) bool { return one.Topic == l.topic })
	switch {
	case errors.Is(f.err, admin.ErrNoTrash):
		l.Irreversible = f.err.Error()
	case f.err != nil || at < 0:
		l.skip("the trash", admin.Reason(cmp.Or(f.err, errors.New("it does not know the topic"))))
		l.Irreversible = "the trash is not known to keep the records"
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
	}
	for _, e := range f.Entries {
		if e.Topic == l.topic {
			l.earlier = append(l.earlier, e)
		}
	}
}

// Undo is the way back from a change that has been made.
type Undo struct {
	Commands []Command // to be run in this order
	Notes    []string  // clauses about what the commands leave out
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
	var kept Report
	for _, l := range r {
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
	entries := s.awaitEntries(ctx, kept)
	for _, l := range kept {
		ids := l.newEntries(entries)
		if len(ids) == 0 {
			u.Notes = append(u.Notes, fmt.Sprintf(`the trash has not listed the records of topic %s: see "gregor trash list"`, l.topic))
		}
		for _, id := range ids {
			u.Commands = append(u.Commands, Command{"trash", "restore", id})
		}
	}
	return u
}

// Entries returns the ids of the entries that keep the records of a change that has been made.
func (s Surveyor) Entries(ctx context.Context, r Report) (ids []string) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	kept := slices.DeleteFunc(slices.Clone(r), func(l Loss) bool { return l.KeptMs == 0 })
	entries := s.awaitEntries(ctx, kept)
	for _, l := range kept {
		ids = append(ids, l.newEntries(entries)...)
	}
	return ids
}

// awaitEntries lists the trash until it has an entry for each loss, because the node that answers may be behind.
func (s Surveyor) awaitEntries(ctx context.Context, kept Report) (entries []wire.TrashEntry) {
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

// newEntries returns the ids of the entries that have the records of a loss. A trim may extend an earlier entry.
func (l Loss) newEntries(entries []wire.TrashEntry) (ids []string) {
	for _, e := range entries {
		isUnchanged := func(old wire.TrashEntry) bool {
			return old.ID == e.ID && old.Until == e.Until && old.Records >= e.Records
		}
		if e.Topic == l.topic && e.Cause == l.cause && e.Gone == "" && !slices.ContainsFunc(l.earlier, isUnchanged) {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// Emptying returns what discarding an entry loses, or all entries if id is empty. It fails if the cluster has no trash.
func (s Surveyor) Emptying(ctx context.Context, id string) (Report, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	list, err := s.Admin.Trash.List(ctx, wire.TrashQuery{ID: id})
	return discarded(list.Entries, "discarded entries cannot be restored"), err
}

// Erasure returns what an erasure in a topic loses besides the key's records: the entries with the topic's name, and those
// that were restored under it.
func (s Surveyor) Erasure(ctx context.Context, topic string) Report {
	return s.entriesWhere(ctx, "an erasure discards all entries of its topic", func(e wire.TrashEntry) bool {
		restoresIt := e.Restore != nil && e.Restore.Stage == wire.RestoreRunning && e.Restore.Topic == topic
		return e.Topic == topic || restoresIt || slices.Contains(e.RestoredAs, topic)
	})
}

// NodeRemoval returns the entries that lack a partition once some nodes are gone.
func (s Surveyor) NodeRemoval(ctx context.Context, nodes []int32) Report {
	stays := func(id int32) bool { return !slices.Contains(nodes, id) }
	allGo := func(holders []int32) bool { return len(holders) > 0 && !slices.ContainsFunc(holders, stays) }
	return s.entriesWhere(ctx, "no other node has all their partitions, and the trash does not move; restore them first",
		func(e wire.TrashEntry) bool { return slices.ContainsFunc(e.Holders, allGo) })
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
			l.detail("%s has %s of topic %s (%s)", e.ID, diagnose.Count(e.Records, "record"), e.Topic, e.Cause)
		}
	}
	n := len(l.Details)
	if n == 0 {
		return nil
	}
	l.What = diagnose.Number(n) + diagnose.Verb(n, " entry", " entries")
	return Report{l}
}
