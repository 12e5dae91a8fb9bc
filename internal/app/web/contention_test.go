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

func contend(t *testing.T, lock *sync.Mutex) {
	for t.Context().Err() == nil {
		lock.Lock()
		time.Sleep(time.Millisecond)
		lock.Unlock()
	}
}

func TestContentionIsRecordedOnlyDuringItsProfile(t *testing.T) {
	var lock sync.Mutex
	for range 4 {
		go contend(t, &lock)
	}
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
