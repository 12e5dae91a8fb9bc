package raft

import (
	"errors"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// reader reads the log from the beginning. The caller can stop partway and resume later, so one pass over the log may
// take several calls to read. Each call is one step of the pass.
type reader struct {
	core *core
	fs   vfs.FS
	dir  string

	mu      sync.Mutex
	content *logContent // saved by the first step for later steps; nil if no pass is in progress
}

// logContent is the content of the log at one moment: the newest snapshot, and the entries after it. The snapshot's
// batches have no offsets of their own, so they are given negative offsets that end at -1.
type logContent struct {
	batches [][]byte
	entries []*raftpb.Entry
}

// errInterrupted is returned if a read cannot resume because another reader has since read the log to the end.
var errInterrupted = errors.New("the log is being read by another reader")

// read implements Node.Read. All steps read the same content. If a later step read a newer snapshot, the caller would
// not notice what was deleted since the first step.
func (r *reader) read(from int64, visit func(offset int64, batch []byte) error) error {
	content, err := r.open(from)
	if err != nil {
		return err
	}
	for i, batch := range content.batches {
		if offset := int64(i - len(content.batches)); offset >= from || from == 0 {
			if err := visit(offset, batch); err != nil {
				return err
			}
		}
	}
	for _, e := range content.entries {
		if int64(e.GetIndex()) >= from && isBatch(e) {
			if err := visit(int64(e.GetIndex()), e.GetData()); err != nil {
				return err
			}
		}
	}
	r.keep(nil)
	return nil
}

func (r *reader) open(from int64) (*logContent, error) {
	if from != 0 {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.content == nil {
			return nil, errInterrupted
		}
		return r.content, nil
	}
	index, entries := r.core.log()
	s, err := readSnapshot(r.fs, r.dir, index)
	if err != nil {
		return nil, err
	}
	content := &logContent{s.batches, entries}
	r.keep(content)
	return content, nil
}

func (r *reader) keep(content *logContent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.content = content
}
