package raft

import (
	"fmt"
	"log/slog"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/gregorhq/gregor/internal/base/must"
)

// store is raft's storage. The entries after the newest snapshot, and some before it, are in memory. The content
// of the snapshot is only on disk. Raft reads the store while core.mu is held, so a read must not access the
// disk.
type store struct {
	*etcd.MemoryStorage
	newest        snapshotID // the newest snapshot on disk
	newestMembers members    // the membership in that snapshot
	members       members    // as of the last applied entry
}

func newStore(s snapshot, hard hardState, entries []entry) *store {
	m := &store{MemoryStorage: etcd.NewMemoryStorage(), newest: s.id, newestMembers: s.members, members: s.members}
	if s.id.index > 0 {
		must.NoError(m.ApplySnapshot(protoSnapshot(s.id, s.members)), "load a snapshot into an empty store")
	}
	list := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		kind := raftpb.EntryType(e.kind)
		// Without a copy, the data would pin the contents of the whole log file in memory.
		list[i] = &raftpb.Entry{Type: &kind, Index: new(e.index), Term: new(e.term), Data: slices.Clone(e.data)}
	}
	must.NoError(m.Append(list), "load entries into an empty store")
	must.NoError(m.SetHardState(&raftpb.HardState{Term: &hard.term, Vote: &hard.vote, Commit: &hard.commit}), "load a hard state")
	return m
}

// Snapshot returns the newest snapshot without its data, for a follower that is too far behind. Node.sendSnapshot adds
// the data. A snapshot is not sent if the membership has changed since it was taken, because a member rejects any
// snapshot that does not list it.
func (s *store) Snapshot() (*raftpb.Snapshot, error) {
	if !s.newestMembers.equal(s.members) {
		return nil, etcd.ErrSnapshotTemporarilyUnavailable
	}
	return protoSnapshot(s.newest, s.newestMembers), nil
}

// install replaces all entries with a snapshot from the leader.
func (s *store) install(snapshot *raftpb.Snapshot) error {
	return s.ApplySnapshot(&raftpb.Snapshot{Metadata: snapshot.GetMetadata()}) // without the data
}

// last returns the index of the last entry.
func (s *store) last() uint64 {
	last, err := s.LastIndex()
	must.NoError(err, "find the last entry in memory")
	return last
}

func (s *store) entriesAfter(index uint64) []*raftpb.Entry {
	last := s.last()
	if last <= index {
		return nil
	}
	entries, err := s.Entries(index+1, last+1, 1<<62)
	must.NoError(err, "read the entries after the snapshot from memory")
	return entries
}

// compact records a new snapshot and drops old entries. tail is the number of entries before the snapshot that stay in
// memory.
func (s *store) compact(id snapshotID, m members, tail uint64) {
	s.newest, s.newestMembers = id, m
	first, err := s.FirstIndex()
	must.NoError(err, "find the first entry in memory")
	if id.index > tail && id.index-tail >= first {
		must.NoError(s.Compact(id.index-tail), "drop entries from memory")
	}
}

func protoSnapshot(id snapshotID, m members) *raftpb.Snapshot {
	conf := &raftpb.ConfState{
		Voters: m.voters, Learners: m.learners, VotersOutgoing: m.outgoing, LearnersNext: m.learnersNext, AutoLeave: &m.autoLeave,
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: conf, Index: &id.index, Term: &id.term}}
}

func membersOf(c *raftpb.ConfState) members {
	return members{c.GetVoters(), c.GetLearners(), c.GetVotersOutgoing(), c.GetLearnersNext(), c.GetAutoLeave()}
}

func (m members) equal(other members) bool {
	return m.autoLeave == other.autoLeave && slices.Equal(m.voters, other.voters) && slices.Equal(m.learners, other.learners) &&
		slices.Equal(m.outgoing, other.outgoing) && slices.Equal(m.learnersNext, other.learnersNext)
}

// only reports whether id is the only member.
func (m members) only(id uint64) bool {
	return len(m.voters) == 1 && m.voters[0] == id && len(m.learners)+len(m.outgoing) == 0
}

// logger forwards raft's log messages. It panics on a fatal message, because such a message means that a raft invariant
// is broken.
type logger struct{ log *slog.Logger }

func (l logger) Debug(v ...any)                   { l.log.Debug(fmt.Sprint(v...)) }
func (l logger) Debugf(format string, v ...any)   { l.log.Debug(fmt.Sprintf(format, v...)) }
func (l logger) Info(v ...any)                    { l.log.Debug(fmt.Sprint(v...)) }
func (l logger) Infof(format string, v ...any)    { l.log.Debug(fmt.Sprintf(format, v...)) }
func (l logger) Warning(v ...any)                 { l.log.Warn(fmt.Sprint(v...)) }
func (l logger) Warningf(format string, v ...any) { l.log.Warn(fmt.Sprintf(format, v...)) }
func (l logger) Error(v ...any)                   { l.log.Error(fmt.Sprint(v...)) }
func (l logger) Errorf(format string, v ...any)   { l.log.Error(fmt.Sprintf(format, v...)) }
func (l logger) Fatal(v ...any)                   { must.Be(false, "raft: %s", fmt.Sprint(v...)) }
func (l logger) Fatalf(format string, v ...any)   { must.Be(false, "raft: "+format, v...) }
func (l logger) Panic(v ...any)                   { must.Be(false, "raft: %s", fmt.Sprint(v...)) }
func (l logger) Panicf(format string, v ...any)   { must.Be(false, "raft: "+format, v...) }
