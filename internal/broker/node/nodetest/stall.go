package nodetest

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
)

// Stall holds up the work that is added to the process's loops of a name, as a slow disk would. Their timers still fire.
func (p *Process) Stall(name string, d time.Duration) {
	if p.stalled == nil {
		p.stalled = map[string][]func(){}
	}
	p.stalled[name] = nil
	p.Process.Loop("stall").After(d, func() {
		held := p.stalled[name]
		delete(p.stalled, name)
		for _, add := range held {
			add()
		}
	})
}

// Loop returns a loop that Stall can hold up.
func (p *Process) Loop(name string) loop.Loop { return &stallingLoop{p.Process.Loop(name), p, name} }

type stallingLoop struct {
	loop.Loop
	process *Process
	name    string
}

func (l *stallingLoop) Do(f func()) {
	if held, isStalled := l.process.stalled[l.name]; isStalled {
		l.process.stalled[l.name] = append(held, func() { l.Loop.Do(f) })
		return
	}
	l.Loop.Do(f)
}
