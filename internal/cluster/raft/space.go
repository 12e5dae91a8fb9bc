package raft

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// spaceRetry is the pause between two attempts to write to a full disk.
const spaceRetry = 250 * time.Millisecond

// spaceWait holds up the disk loop while the disk has no space for the log. To the rest of raft, that is a slow disk: the node
// acknowledges no entry and casts no vote. It still serves clients, and pulls what the other voters commit.
type spaceWait struct {
	*env
	core     *core
	enabled  bool   // see Options.AwaitSpace
	stepDown func() // makes another voter the leader, if this node leads and one is ready
	waiting  atomic.Bool
}

// retry calls write until it does not fail for lack of space, or the node is closed. write must be safe to repeat, which a sync
// of the log is not. A nil spaceWait does not wait.
func (s *spaceWait) retry(write func() error) error {
	err := write()
	if s == nil || !s.enabled || !vfs.IsNoSpace(err) {
		return err
	}
	s.log.Error("the metadata log waits for space; "+vfs.NoSpaceAdvice, "error", err)
	s.waiting.Store(true)
	defer s.waiting.Store(false)
	for vfs.IsNoSpace(err) && s.core.state().running {
		s.stepDown()
		s.runtime.Sleep(spaceRetry)
		err = write()
	}
	if err == nil {
		s.log.Info("the metadata log has space again")
	}
	return err
}
