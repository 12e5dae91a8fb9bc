package raft

import (
	"fmt"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// disk writes raft's entries, hard state and snapshots to disk. Each call to disk.process takes everything that has
// queued up, writes it as one frame and syncs once. More work queues up during the sync, so the higher the load, the
// more entries share a sync. All methods run on the disk loop.
type disk struct {
	*env
	core *core
	fs   vfs.FS
	dir  string
	wal  *wal
	// installSnapshot is called with each snapshot from the leader, as soon as the snapshot is on disk.
	installSnapshot func(snapshot)
}

func (d *disk) process() {
	writes := d.core.takeWrites()
	if len(writes) == 0 {
		return
	}
	if err := d.write(writes); err != nil {
		d.fail(fmt.Errorf("write the metadata log: %w", err))
		return
	}
	d.core.written(writes)
}

func (d *disk) write(writes []*raftpb.Message) error {
	hard, sync := d.wal.hard, false
	var entries []entry
	for _, m := range writes {
		if m.Term != nil {
			h := hardState{m.GetTerm(), m.GetVote(), m.GetCommit()}
			sync = sync || h.term != hard.term || h.vote != hard.vote
			hard = h
		}
		if s := m.GetSnapshot(); !etcd.IsEmptySnap(s) {
			if err := d.writeSnapshot(s); err != nil {
				return err
			}
		}
		for _, e := range m.GetEntries() {
			entries = append(entries, entry{uint8(e.GetType()), e.GetIndex(), e.GetTerm(), e.GetData()})
		}
	}
	if !sync && len(entries) == 0 {
		// Only the commit index has changed. It is written with the next frame. If the node crashes before then, it
		// learns the commit index from the leader again.
		d.wal.hard = hard
		return nil
	}
	return d.wal.append(entries, hard)
}

// writeSnapshot writes a snapshot from the leader, which replaces the whole log.
func (d *disk) writeSnapshot(received *raftpb.Snapshot) error {
	s, err := parseSnapshot(received.GetData())
	if err != nil {
		return fmt.Errorf("snapshot from the leader: %w", err)
	}
	err = d.wal.space.retry(func() error { return writeSnapshot(d.fs, d.dir, s.id, s.members, visitAll(s.batches)) })
	if err != nil {
		return err
	}
	d.core.snapshotWritten(s.id, s.members)
	d.installSnapshot(s)
	return d.wal.replaced(s.id)
}

// truncate removes old snapshots and the log entries that are no longer needed. It keeps the entries after the second
// newest snapshot, in case the newest snapshot is damaged.
func (d *disk) truncate(newest snapshotID) error {
	oldest, err := dropSnapshots(d.fs, d.dir)
	if err == nil {
		err = d.wal.snapshotted(newest, oldest)
	}
	return err
}
