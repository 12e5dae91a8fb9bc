package simulation

import (
	"bytes"
	"errors"
	"io"
	"path"
	"strings"
	"testing/iotest"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/tier"
)

// objectStore is the bucket of a simulated cluster.
type objectStore struct {
	*bucket.Memory
	sim *simulation
	key *bucket.Key

	// The current fault affects one host, or all if victim is nil.
	victim   *host
	failures int           // in percent of the requests
	delay    time.Duration // before and after each piece of work, at most
	late     int           // changes that have failed, and will still arrive
	refused  string        // a directory in which all writes fail, or ""

	beforeDelete, beforePut func(name string) // may be nil
	markers                 *bucket.Memory    // see unguarded; usually nil
}

var errStore = errors.New("the store does not answer")

// attach returns the bucket as a process sees it, or nil if the run has none.
func (o *objectStore) attach(p *process) *archive.Bucket {
	if o == nil {
		return nil
	}
	answers, view := p.Loop("bucket"), storeView{o, p.host}
	return &archive.Bucket{URL: "memory:", Key: o.key, Run: func(work func(bucket.Store), done func()) {
		answers.After(view.latency(), func() {
			if o.markers != nil {
				work(unguarded{view, o.markers})
			} else {
				work(view)
			}
			answers.After(view.latency(), done)
		})
	}}
}

// disturb makes the store fail, falter or slow down now and then, until the faults end.
func (o *objectStore) disturb() {
	s := o.sim
	o.victim, o.failures, o.delay = nil, 0, 0
	s.after(s.between(0, 6*time.Second), func() {
		if s.healing {
			return
		}
		if s.rand.IntN(2) == 0 {
			o.victim = s.anyHost()
		}
		switch s.rand.IntN(3) {
		case 0:
			o.failures = 100
			s.fault("bucket down", "")
		case 1:
			o.failures = 5 + s.rand.IntN(30)
			s.fault("bucket errors", "%d%%", o.failures)
		default:
			o.delay = s.between(50*ms, 3*time.Second)
			s.fault("slow bucket", "%v", o.delay)
		}
		s.after(s.between(100*ms, 4*time.Second), o.disturb)
	})
}

// storeView is the store with the faults of one host.
type storeView struct {
	*objectStore
	host *host
}

func (v storeView) affected() bool { return !v.sim.healing && (v.victim == nil || v.victim == v.host) }

func (v storeView) fails() bool { return v.affected() && v.sim.rand.IntN(100) < v.failures }

func (v storeView) latency() time.Duration {
	if v.affected() {
		return v.sim.between(ms, 10*ms+v.delay)
	}
	return v.sim.between(ms, 10*ms)
}

// change applies a change. One that fails may still arrive, also after its sender has died.
func (v storeView) change(apply func() error) error {
	if !v.fails() {
		return apply()
	}
	if v.sim.rand.IntN(2) == 0 {
		v.late++
		v.sim.after(v.sim.between(0, 2*time.Second), func() {
			v.late--
			v.sim.count("late changes to the bucket", 1)
			_ = apply() // nobody waits for the answer
		})
	}
	return errStore
}

func (v storeView) Put(name string, size int64, body io.Reader) error {
	if v.beforePut != nil {
		v.beforePut(name)
	}
	if path.Dir(name) == v.refused {
		return errStore
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil {
		return err
	}
	return v.change(func() error {
		if v.sim.logf("host %d stores %s", v.host.number, name); strings.Contains(name, tier.Directory) {
			v.sim.count("tiered objects", 1)
		}
		return v.Memory.Put(name, size, bytes.NewReader(data))
	})
}

func (v storeView) Delete(name string) error {
	return v.change(func() error {
		if v.sim.logf("host %d deletes %s", v.host.number, name); v.beforeDelete != nil {
			v.beforeDelete(name)
		}
		return v.Memory.Delete(name)
	})
}

func (v storeView) Get(name string, offset, length int64) (io.ReadCloser, error) {
	if v.fails() {
		return nil, errStore
	}
	r, err := v.Memory.Get(name, offset, length)
	if err == nil && v.fails() {
		r = io.NopCloser(io.MultiReader(io.LimitReader(r, 10), iotest.ErrReader(errStore)))
	}
	return r, err
}

func (v storeView) List(dir, page string) ([]string, string, error) {
	if v.fails() {
		return nil, "", errStore
	}
	return v.Memory.List(dir, page)
}
