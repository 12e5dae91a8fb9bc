package web

import (
	"net/http"
	"net/http/pprof"
	"path"
	"runtime"
	"sync"
	"time"
)

// Go records waits for locks and channels only while a program asks for it, because that slows each wait. The node asks while a
// request for one of these profiles runs.
const (
	mutexProfileFraction = 5
	blockProfileRate     = 10 * time.Microsecond
)

var contentionProfiles struct {
	sync.Mutex
	running int
}

// serveProfile is pprof.Index, with the profiles "mutex" and "block" turned on for their ?seconds=N.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	if name := path.Base(r.URL.Path); name == "mutex" || name == "block" {
		countContentionProfiles(1)
		defer countContentionProfiles(-1)
	}
	pprof.Index(w, r)
}

func countContentionProfiles(change int) {
	contentionProfiles.Lock()
	defer contentionProfiles.Unlock()
	fraction, rate := 0, 0
	if contentionProfiles.running += change; contentionProfiles.running > 0 {
		fraction, rate = mutexProfileFraction, int(blockProfileRate.Nanoseconds())
	}
	runtime.SetMutexProfileFraction(fraction)
	runtime.SetBlockProfileRate(rate)
}
