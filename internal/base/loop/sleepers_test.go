package loop

import (
	"sync"
	"testing"
)

func TestShortTimersFireWithoutFreeSleeper(t *testing.T) {
	l := new(realLoop)
	fireAll := func() {
		var fired sync.WaitGroup
		for range 10 * maxSleepers {
			fired.Add(1)
			l.After(timerResolution/2, fired.Done)
		}
		fired.Wait()
	}
	fireAll()
	for range maxSleepers { // blocks if a timer has not returned its element
		sleepers <- struct{}{}
	}
	fireAll()
	if len(sleepers) != maxSleepers {
		t.Errorf("%d timers have slept in the kernel beyond the limit", maxSleepers-len(sleepers))
	}
	for len(sleepers) > 0 {
		<-sleepers
	}
}
