package daemon

import (
	"cmp"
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
	// From manyStackBytes on, which takes a few thousand connections, crowdedGCPercent is the high percentage. The garbage of
	// their start would otherwise set the node's size for minutes.
	crowdedGCPercent = 50
	manyStackBytes   = 16 << 20
)

// collectionPacer switches between the percentages. Each switch stops all goroutines briefly.
type collectionPacer struct {
	setPercent func(int) int // debug.SetGCPercent

	mu      sync.Mutex
	spent   time.Duration // on all collections so far
	timer   *time.Timer   // nil before the first collection
	percent int           // 0 for busyGCPercent, before the first switch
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
	percent := busyGCPercent
	if calm {
		percent = calmGCPercent
	} else if stackBytes() >= manyStackBytes {
		percent = crowdedGCPercent
	}
	if percent != cmp.Or(p.percent, busyGCPercent) {
		p.percent = percent
		p.setPercent(percent)
	}
}

func stackBytes() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

// collectionTime returns the CPU time of all collections, except that of processors which had nothing else to do.
func collectionTime() time.Duration {
	samples := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}, {Name: "/cpu/classes/gc/mark/idle:cpu-seconds"}}
	metrics.Read(samples)
	return time.Duration((samples[0].Value.Float64() - samples[1].Value.Float64()) * float64(time.Second))
}
