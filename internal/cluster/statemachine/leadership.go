package statemachine

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Leadership runs a machine in a [Shard] for as long as this node leads the machine's log. If the shard ends with an
// error, the log is reloaded into a new machine. The reload is delayed, because the cause of the error may persist.
type Leadership[R any, M Machine[R]] interface {
	// Start starts loading the log. No other shard may use the log at the same time.
	Start()
	// Resign ends the leadership. When it returns, another shard can use the log.
	Resign()
	// Machine returns the current machine. Its state changes on the shard's loop, so callers may use only those parts that
	// are safe for concurrent use.
	Machine() M
	// Shard returns the current shard, or nil while the log is waiting to be reloaded.
	Shard() Shard[R, M]
}

type leadership[R any, M Machine[R]] struct {
	o LeadershipOptions[R, M]

	mu       sync.Mutex
	resigned bool
	machine  M
	codec    Codec[R]
	shard    *shard[R, M]
}

// LeadershipOptions configures a [Leadership].
type LeadershipOptions[R any, M Machine[R]] struct {
	Runtime loop.Runtime
	Name    string
	Epoch   int32
	Log     Log
	// CommitTimeout is how long a [Decision] waits for its records to be committed before it fails. Zero means no
	// timeout.
	CommitTimeout time.Duration
	// New returns an empty machine and the codec for its log.
	New func() (M, Codec[R])
	// Loaded is called on the shard's loop when a machine has replayed the log, before its first decision.
	Loaded func(Shard[R, M], M)
	// Ended is called on the shard's loop when a machine is no longer used. It may be nil.
	Ended  func(M)
	Logger *slog.Logger
}

// reloadDelay is how long to wait before reloading a log after an error.
const reloadDelay = time.Second

// NewLeadership returns a Leadership that does nothing until Start is called.
func NewLeadership[R any, M Machine[R]](o LeadershipOptions[R, M]) Leadership[R, M] {
	l := &leadership[R, M]{o: o}
	l.machine, l.codec = o.New()
	return l
}

func (l *leadership[R, M]) Start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.resigned {
		return
	}
	m := l.machine
	l.shard = lead(l.o.Runtime, l.o.Name, l.o.Epoch, l.o.Log, l.codec, m, func(err error) { l.ended(m, err) })
	shard := l.shard
	shard.OnLoaded(func(m M) {
		shard.commitTimeout = l.o.CommitTimeout
		l.o.Loaded(shard, m)
	})
}

func (l *leadership[R, M]) Resign() {
	l.mu.Lock()
	l.resigned = true
	shard := l.shard
	l.mu.Unlock()
	if shard != nil {
		shard.Resign()
	}
}

func (l *leadership[R, M]) ended(m M, err error) {
	if l.o.Ended != nil {
		l.o.Ended(m)
	}
	if err == nil || errors.Is(err, kafka.NotLeaderOrFollower) {
		return // this node no longer leads the log in this epoch
	}
	level := slog.LevelError
	if errors.Is(err, kafka.NotController) {
		level = slog.LevelInfo // the quorum is transferring leadership, and the transfer may yet fail
	}
	l.o.Logger.Log(context.Background(), level, "reloading a log after an error", "log", l.o.Name, "epoch", l.o.Epoch, "error", err)
	l.mu.Lock()
	l.machine, l.codec = l.o.New()
	l.shard = nil
	l.mu.Unlock()
	l.o.Runtime.Loop("reload "+l.o.Name).After(reloadDelay, l.Start)
}

func (l *leadership[R, M]) Machine() M {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.machine
}

func (l *leadership[R, M]) Shard() Shard[R, M] {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shard == nil {
		return nil
	}
	return l.shard
}
