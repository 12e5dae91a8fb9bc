package raft

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

const (
	defaultSnapshotBytes = 16 << 20
	// defaultTail is how many of the last entries that a snapshot covers are still kept in memory, for followers that
	// are a little behind.
	defaultTail = 10_000
	// noSpaceRetry is the delay before retrying a snapshot that failed because the disk was full or too many files were
	// open.
	noSpaceRetry = 2 * time.Second
)

// snapshotter writes snapshots, so that the log before them can be deleted. On the raft loop, it only captures an
// immutable view of the state machine, which is fast. It writes that view to a file on the snapshot loop, so that the
// raft loop does not have to wait. Then the disk loop truncates the log.
type snapshotter struct {
	*env
	core    *core
	applier *applier
	disk    *disk
	minLog  int64  // how much the log must grow before a snapshot is due
	tail    uint64 // see defaultTail

	size  atomic.Int64 // of the batches in the last snapshot
	added atomic.Int64 // the bytes of the log since it began

	// The fields below are used on the raft loop only.

	writing  bool
	logBytes int64   // applier.logBytes at the last snapshot
	members  members // the membership in the last snapshot; empty if that snapshot could not be written
}

// startIfDue starts a snapshot if the log has grown enough or the membership has changed. After a membership change,
// the last snapshot can no longer be sent to a new member, because a member rejects any snapshot that does not list it
// as a member.
func (s *snapshotter) startIfDue() {
	a, m := s.applier, s.core.state().members
	s.added.Store(a.logBytes - s.logBytes)
	if s.writing || a.logBytes-s.logBytes < s.minLog && m.equal(s.members) || a.applied.index == 0 {
		return
	}
	if a.known > a.applied.index {
		return // the puller has already applied entries that raft has not delivered yet
	}
	s.writing, s.logBytes, s.members = true, a.logBytes, m
	id, dump := a.applied, a.machine.Snapshot(s.runtime.Now())
	s.snapshotLoop.Do(func() { s.write(id, m, dump) })
}

// write writes a snapshot file, on the snapshot loop. If the disk is full or too many files are open, it retries later.
func (s *snapshotter) write(id snapshotID, m members, dump dumpFunc) {
	if !s.core.state().running {
		return
	}
	var size int64
	err := writeSnapshot(s.disk.fs, s.disk.dir, id, m, func(visit func([]byte) error) error {
		return dump(func(batch []byte) error {
			size += int64(len(batch))
			return visit(batch)
		})
	})
	switch {
	case vfs.IsNoSpace(err), vfs.IsTooManyFiles(err):
		// Until an attempt succeeds, the log keeps growing, and a new member may have to wait.
		s.log.Warn("cannot write a metadata snapshot, retrying", "error", err)
		s.raftLoop.After(noSpaceRetry, func() {
			s.writing, s.members = false, members{}
			s.startIfDue()
		})
	case err != nil:
		s.fail(fmt.Errorf("write a metadata snapshot: %w", err))
	default:
		s.size.Store(size)
		s.diskLoop.Do(func() { s.truncate(id, m) })
	}
}

// truncate drops old entries from memory and from disk after a snapshot was written. It runs on the disk loop.
func (s *snapshotter) truncate(id snapshotID, m members) {
	if !s.core.state().running {
		return
	}
	s.core.compact(id, m, s.tail)
	if err := s.disk.truncate(id); err != nil {
		s.fail(fmt.Errorf("truncate the metadata log: %w", err))
		return
	}
	s.raftLoop.Do(func() {
		s.writing = false
		s.startIfDue()
	})
}

// read validates a snapshot file and returns its contents. It runs on the snapshot loop.
func (s *snapshotter) read(index uint64) ([]byte, error) {
	data, err := readSnapshotFile(s.disk.fs, s.disk.dir, index)
	if err != nil {
		return nil, err
	}
	if _, err := parseSnapshot(data); err != nil {
		return nil, fmt.Errorf("%s: %w", snapshotName(s.disk.dir, index), err)
	}
	return data, nil
}

// install replaces the machine's state with a snapshot from the leader.
func (s *snapshotter) install(received snapshot) error {
	a := s.applier
	must.Be(received.id.index > a.applied.index,
		"a snapshot from the leader ends at entry %d, but entry %d was already applied", received.id.index, a.applied.index)
	// The puller may already have applied more than the snapshot contains.
	if received.id.index > a.known {
		if err := a.load(received.id.index, received.batches); err != nil {
			return err
		}
	}
	s.size.Store(received.size())
	s.core.setMembers(received.members)
	a.applied = received.id
	s.logBytes, s.members = a.logBytes, received.members
	return nil
}
