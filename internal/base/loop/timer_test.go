package loop

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

func TestManyShortTimersAllFireAndNoneEarly(t *testing.T) {
	l, random := new(realLoop), rand.New(rand.NewPCG(1, 2))
	var fired sync.WaitGroup
	for range 10_000 {
		fired.Add(1)
		d, began := time.Duration(random.Int64N(int64(timerResolution))), time.Now()
		l.After(d, func() {
			if took := time.Since(began); took < d {
				t.Errorf("a timer for %v fired after %v", d, took)
			}
			fired.Done()
		})
	}
	fired.Wait()
}

// The flusher's timer must not wait behind the longer timers of share partitions.
func TestEarlierTimerWakesTheQueue(t *testing.T) {
	var q shortQueue
	l, fired := new(realLoop), make(chan struct{})
	for range 100 {
		q.add(shortTimer{time.Now().Add(time.Hour), l, func() {}})
		q.add(shortTimer{time.Now().Add(50 * time.Microsecond), l, func() { fired <- struct{}{} }})
		<-fired
	}
}
