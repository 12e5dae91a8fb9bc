package raft

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// recovered is what Open finds in a metadata directory: the newest usable snapshot and the log after it.
type recovered struct {
	wal      *wal
	snapshot snapshot
	hard     hardState
	entries  []entry
}

// identify reads the node's identity from the metadata directory. If the directory is new, identify formats it.
func (o *Options) identify() (identity, error) {
	i, err := readIdentity(o.FS, o.Dir)
	if errors.Is(err, vfs.ErrNotExist) {
		i, err = o.format()
	}
	switch {
	case err != nil:
		return i, withAdvice(err, o.Dir)
	case i.node != o.Node:
		return i, fmt.Errorf("%s belongs to node %d, not to node %d: start the node with node.id=%d, or with a different directory",
			o.Dir, i.node, o.Node, i.node)
	case o.ClusterID != "" && i.cluster != o.ClusterID:
		return i, fmt.Errorf("%s belongs to cluster %s, not to cluster %s", o.Dir, i.cluster, o.ClusterID)
	}
	return i, nil
}

// withAdvice adds instructions for the operator to an error about a damaged directory.
func withAdvice(err error, dir string) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w: the directory cannot be repaired, because votes and acknowledged changes may be missing; "+
		"if the cluster has other nodes, remove %s and start this node with --join HOST:PORT of another node; "+
		"if this is the only node, restore the directory from a backup; the node keeps the records of newer topics, "+
		"and \"gregor topic adopt --all\" brings them back", err, dir)
}

func (o *Options) recover(i identity) (*recovered, error) {
	w, found, err := openWAL(o.FS, o.Dir, i.raft, o.Log)
	if err != nil {
		return nil, err
	}
	s, err := o.newestSnapshot()
	if err != nil {
		return nil, err
	}
	entries, err := found.after(s.id)
	if err != nil {
		return nil, err
	}
	hard := found.hard
	hard.commit = max(hard.commit, s.id.index)
	hard.term = max(hard.term, s.id.term)
	if last := s.id.index + uint64(len(entries)); hard.commit > last {
		return nil, fmt.Errorf("%w: entry %d was committed, but the log ends at entry %d", ErrDamaged, hard.commit, last)
	}
	return &recovered{w, s, hard, entries}, nil
}

// newestSnapshot returns the newest snapshot that is not damaged. Falling back to the previous snapshot loses nothing,
// because the log still has all entries since that snapshot. If the newest snapshot requires a newer version of Gregor,
// newestSnapshot returns an error.
func (o *Options) newestSnapshot() (snapshot, error) {
	indices, err := listSnapshots(o.FS, o.Dir)
	if err != nil {
		return snapshot{}, err
	}
	err = fmt.Errorf("%w: no snapshot in %s", ErrDamaged, o.Dir)
	var damaged []uint64
	for _, index := range indices {
		s, readErr := readSnapshot(o.FS, o.Dir, index)
		if readErr == nil {
			return s, o.setAside(damaged)
		}
		if !errors.Is(readErr, ErrDamaged) {
			return s, readErr
		}
		o.Log.Warn("metadata snapshot is damaged, trying an older one", "error", readErr)
		damaged = append(damaged, index)
		err = readErr
	}
	return snapshot{}, err
}

// setAside renames damaged snapshots, so that they do not count towards the number of snapshots to keep.
func (o *Options) setAside(damaged []uint64) error {
	for _, index := range damaged {
		name := snapshotName(o.Dir, index)
		if err := o.FS.Rename(name, name+".damaged"); err != nil {
			return fmt.Errorf("rename %s: %w", name, err)
		}
	}
	if len(damaged) == 0 {
		return nil
	}
	return o.FS.SyncDir(o.Dir)
}

// after returns the entries that follow a snapshot.
func (c *walContents) after(s snapshotID) ([]entry, error) {
	if len(c.entries) == 0 || c.entries[len(c.entries)-1].index <= s.index {
		return nil, nil
	}
	first := c.entries[0].index
	if first > s.index+1 {
		return nil, fmt.Errorf("%w: the log starts at entry %d, but the newest usable snapshot ends at entry %d",
			ErrDamaged, first, s.index)
	}
	entries := c.entries[s.index+1-first:]
	if entries[0].term < s.term {
		// The snapshot came from a leader that did not have these entries, so they are obsolete.
		return nil, nil
	}
	return entries, nil
}
