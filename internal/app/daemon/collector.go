package daemon

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

// Go lets garbage grow to a percentage of the live heap and all stacks. With thousands of connections, the stacks are large
// and garbage comes slowly, so a high percentage fills most of the node's memory with garbage, and saves little CPU time. A
// low one would be expensive whenever garbage comes fast. So each collection is followed by the high percentage, and by
// the low one once the collection's cost has been spread over enough time.
const (
	busyGCPercent = 200
	calmGCPercent = 40
	// calmFactor is the ratio of that time to the cost. Early collections thus take about 1% of a core at most.
	calmFactor = 100
)

// collectionPacer switches between the two percentages. Each switch stops all goroutines briefly.
type collectionPacer struct {
	setPercent func(int) int // debug.SetGCPercent

	mu    sync.Mutex
	spent time.Duration // on all collections so far
	timer *time.Timer   // nil before the first collection
	calm  bool
}

// watch calls collected after the next collection.
func (p *collectionPacer) watch() {
	runtime.AddCleanup(new(*byte), (*collectionPacer).collected, p) // with a pointer, the object shares no allocation
}

func (p *collectionPacer) collected() {
	p.watch()
	p.setCalm(false)
	spent := collectionTime()

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer != nil {
		p.timer.Stop()
	}
	p.timer = time.AfterFunc((spent-p.spent)*calmFactor, func() { p.setCalm(true) })
	p.spent = spent
}

func (p *collectionPacer) setCalm(calm bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if calm == p.calm {
		return
	}
	if p.calm = calm; calm {
		p.setPercent(calmGCPercent)
	} else {
		p.setPercent(busyGCPercent)
	}
}

// collectionTime returns the CPU time of all collections, except that of processors which had nothing else to do.
func collectionTime() time.Duration {
	samples := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}, {Name: "/cpu/classes/gc/mark/idle:cpu-seconds"}}
	metrics.Read(samples)
	return time.Duration((samples[0].Value.Float64() - samples[1].Value.Float64()) * float64(time.Second))
}
