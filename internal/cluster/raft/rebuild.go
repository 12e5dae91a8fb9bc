package raft

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// A quorum that has lost most of its voters can never change its membership again. The way out is to replace the
// metadata directory of a stopped node with one in which that node is the only voter.
//
// The lost voters may have got further than this node. The new log therefore begins far beyond the old one, so that no
// offset and no term is used twice. The node also gets a new raft id, so that it takes no message from an old voter.
const (
	lostEntries = 1 << 24
	lostTerms   = 1 << 16
)

// Stopped is the metadata directory of a node that is not running. It is locked until Close.
type Stopped struct {
	Identity
	ID     uint64   // the node's raft id
	Last   int64    // the offset of the last entry; 0 if the node has never been a member
	Epoch  int32    // the term of that entry
	Voters []uint64 // raft ids

	o    Options
	term uint64
	lock io.Closer
}

// OpenStopped locks an existing metadata directory, and applies its whole log to o.Machine. That includes the entries
// that this node does not know to be committed, because other nodes may have acted on them. OpenStopped uses the
// fields Runtime, FS, Dir, Machine and Log. It returns vfs.ErrLocked if a node is using the directory, and
// vfs.ErrNotExist if the directory is not formatted.
func OpenStopped(o Options) (*Stopped, error) {
	if err := finishReplacement(o.FS, o.Dir); err != nil {
		return nil, err
	}
	i, err := readIdentity(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	s := &Stopped{Identity: Identity{i.cluster, i.node}, ID: i.raft, o: o}
	if s.lock, err = o.FS.Lock(path.Join(o.Dir, "lock")); err != nil {
		return nil, fmt.Errorf("lock %s: %w", o.Dir, err)
	}
	if err := s.load(i); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Stopped) load(i identity) error {
	r, err := s.o.recover(i)
	if err != nil {
		return err
	}
	if err := r.wal.close(); err != nil {
		return err
	}
	if err := loadMachine(s.o.Machine, r.snapshot.id.index, r.snapshot.batches); err != nil {
		return err
	}
	last := r.snapshot.id
	s.Voters = slices.Clone(r.snapshot.members.voters)
	for _, e := range r.entries {
		last = snapshotID{e.index, e.term}
		switch kind := raftpb.EntryType(e.kind); {
		case kind == raftpb.EntryConfChangeV2:
			err = s.changeVoters(e.data)
		case kind == raftpb.EntryNormal && len(e.data) > 0:
			err = s.o.Machine.Apply(int64(e.index), e.data)
		}
		if err != nil {
			return fmt.Errorf("apply the metadata at offset %d: %w", e.index, err)
		}
	}
	s.o.Machine.Publish()
	s.Last, s.Epoch, s.term = int64(last.index), int32(last.term), r.hard.term
	return nil
}

func (s *Stopped) changeVoters(data []byte) error {
	change := &raftpb.ConfChangeV2{}
	if err := proto.Unmarshal(data, change); err != nil {
		return err
	}
	for _, c := range change.GetChanges() {
		s.Voters = slices.DeleteFunc(s.Voters, func(id uint64) bool { return id == c.GetNodeId() })
		if c.GetType() == raftpb.ConfChangeAddNode {
			s.Voters = append(s.Voters, c.GetNodeId())
		}
	}
	return nil
}

// Recover replaces the directory with one in which this node is the only voter. state returns the machine's new state,
// given its offset and the node's new raft id; that state must have a higher generation (see Options.Generation). The
// old directory is renamed to backup.
func (s *Stopped) Recover(backup string, state func(offset int64, raftID uint64) [][]byte) error {
	id, first := NewID(s.o.Runtime.Rand()), snapshotID{index: uint64(s.Last) + lostEntries, term: s.term + lostTerms}
	return s.replace(backup, id, snapshot{id: first, members: members{voters: []uint64{id}}, batches: state(int64(first.index), id)})
}

// Reset replaces the directory with that of a node that has just joined the cluster. The old directory is renamed to
// backup.
func (s *Stopped) Reset(backup string) error {
	return s.replace(backup, NewID(s.o.Runtime.Rand()), snapshot{})
}

const replacementSuffix = ".new"

// replace writes a complete directory next to the old one, and then exchanges them. If it is interrupted between the
// two renames, the next OpenStopped finishes the exchange.
func (s *Stopped) replace(backup string, id uint64, first snapshot) error {
	next := s.o
	next.Dir += replacementSuffix
	if err := next.FS.RemoveAll(next.Dir); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(next.FS, next.Dir); err != nil {
		return fmt.Errorf("create %s: %w", next.Dir, err)
	}
	if err := next.writeFiles(identity{s.Cluster, s.Node, id}, first); err != nil {
		return err
	}
	if err := renameSync(next.FS, s.o.Dir, backup); err != nil {
		return err
	}
	return renameSync(next.FS, next.Dir, s.o.Dir)
}

func finishReplacement(fs vfs.FS, dir string) error {
	if _, err := fs.List(dir); !errors.Is(err, vfs.ErrNotExist) {
		return nil
	}
	if _, err := readIdentity(fs, dir+replacementSuffix); err != nil {
		return nil // there is no complete replacement
	}
	return renameSync(fs, dir+replacementSuffix, dir)
}

func renameSync(fs vfs.FS, from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return fmt.Errorf("rename %s: %w", from, err)
	}
	return fs.SyncDir(path.Dir(to))
}

// Close unlocks the directory.
func (s *Stopped) Close() error { return s.lock.Close() }
