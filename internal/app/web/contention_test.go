package web

import (
	"compress/gzip"
	"io"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// contend works in rounds, because Go does not time a lock whose queue has never been empty since profiling began.
func contend(t *testing.T) {
	for t.Context().Err() == nil {
		var lock sync.Mutex
		var round sync.WaitGroup
		for range 4 {
			round.Go(func() {
				lock.Lock()
				defer lock.Unlock()
				time.Sleep(time.Millisecond)
			})
		}
		round.Wait()
	}
}

func TestContentionIsRecordedOnlyDuringItsProfile(t *testing.T) {
	go contend(t)
	for _, name := range []string{"mutex", "block"} {
		response := httptest.NewRecorder()
		serveProfile(response, httptest.NewRequest("GET", "/debug/pprof/"+name+"?seconds=1", nil))
		compressed, err := gzip.NewReader(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		if profile, err := io.ReadAll(compressed); err != nil || !strings.Contains(string(profile), "web.contend") {
			t.Errorf("the %s profile does not name the function that waits: %v", name, err)
		}
	}
	if fraction := runtime.SetMutexProfileFraction(-1); fraction != 0 {
		t.Errorf("one in %d waits is still recorded", fraction)
	}
}
