package streams

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

func TestOnlyBusyTasksFlushOnWorkers(t *testing.T) {
	idle := &runningTask{streamTask: &streamTask{}}
	busy := &runningTask{streamTask: &streamTask{caches: []*cacheState{{dirty: true}}}}
	s := &session{instance: &instance{config: Config{Workers: 2}}}
	if n := s.flushWorkers([]*runningTask{idle, busy, idle}); n != 1 {
		t.Errorf("one busy task has %d workers", n)
	}
	if n := s.flushWorkers([]*runningTask{busy, busy, busy}); n != 2 {
		t.Errorf("three busy tasks have %d workers", n)
	}
	s.rejecting = rejectingTopics{"out": {}}
	if n := s.flushWorkers([]*runningTask{busy, busy}); n != 1 {
		t.Errorf("%d workers share the rejecting topics", n)
	}
}

func TestWorkersRunAtOnceAndStopAtAnError(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var begun atomic.Int64
		release, result := make(chan struct{}), make(chan error)
		go func() {
			result <- onWorkers(3, make([]*runningTask, 10), func(*runningTask) error {
				begun.Add(1)
				<-release
				return errDisk
			})
		}()
		synctest.Wait()
		atOnce := begun.Load()
		close(release)
		if err := <-result; !errors.Is(err, errDisk) || atOnce != 3 || begun.Load() != 3 {
			t.Errorf("got %v after %d steps, %d of them at once", err, begun.Load(), atOnce)
		}
	})
}
