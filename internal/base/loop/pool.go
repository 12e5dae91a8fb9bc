package loop

import (
	"sync"
	"sync/atomic"
)

// Job is a piece of work for a Pool. Unlike a closure, a pointer to an existing object needs no allocation.
type Job interface{ Run() }

// Pool runs jobs on several loops at once. Jobs begin in the order in which they were added, and end in any order.
//
// Starting a loop may wake a thread, which costs more than most jobs. So only one loop is starting at any time, and it starts
// the next one if it leaves jobs in the queue. A caller pays for at most one wakeup however many jobs it adds, and a job that
// blocks holds up no other while the pool has an idle loop.
type Pool struct {
	size     int
	parallel bool // false in a simulation

	mu       sync.Mutex
	queue    []Job
	head     int // the jobs before it have begun
	idle     []*worker
	starting bool // a worker has been started, and has not looked at the queue yet
}

type worker struct {
	pool *Pool
	loop Loop
	work func() // w.run; stored, because each new method value allocates
}

// NewPool returns a pool of at least one loop. The name is for diagnostics.
func NewPool(rt Runtime, name string, size int) *Pool {
	p := &Pool{size: max(size, 1)}
	for range p.size {
		w := &worker{pool: p, loop: rt.Loop(name)}
		w.work = w.run
		_, p.parallel = w.loop.(*realLoop)
		p.idle = append(p.idle, w)
	}
	return p
}

// Do queues a job and returns immediately. A nil pool runs the job on the calling goroutine instead.
func (p *Pool) Do(job Job) {
	if p == nil {
		job.Run()
		return
	}
	p.mu.Lock()
	p.queue = append(p.queue, job)
	next := p.nextWorker()
	p.mu.Unlock()
	next.start()
}

// nextWorker returns a worker that the caller must start, or nil. The caller holds mu.
func (p *Pool) nextWorker() *worker {
	if p.head == len(p.queue) || p.starting || len(p.idle) == 0 {
		return nil
	}
	last := len(p.idle) - 1
	w := p.idle[last]
	p.idle, p.starting = p.idle[:last], true
	return w
}

// take removes the oldest job. The caller holds mu.
func (p *Pool) take() Job {
	job := p.queue[p.head]
	if p.head++; 2*p.head >= len(p.queue) {
		left := copy(p.queue, p.queue[p.head:])
		clear(p.queue[left:])
		p.queue, p.head = p.queue[:left], 0
	}
	return job
}

func (w *worker) start() {
	if w != nil {
		w.loop.Do(w.work)
	}
}

func (w *worker) run() {
	p := w.pool
	p.mu.Lock()
	p.starting = false
	for p.head < len(p.queue) {
		job := p.take()
		next := p.nextWorker()
		p.mu.Unlock()
		next.start()
		job.Run()
		p.mu.Lock()
	}
	p.idle = append(p.idle, w)
	p.mu.Unlock()
}

// Each calls do(0) to do(n-1), and returns when all calls have. Up to the given number of idle loops help the caller,
// which never waits for one of them to begin. In a simulation, the caller makes all calls.
func (p *Pool) Each(n, helpers int, do func(i int)) {
	s := &sharedWork{n: int64(n), do: do}
	s.unfinished.Add(n)
	if p.parallel {
		for range min(helpers, n-1, p.size-1, p.idleLoops()) {
			p.Do(s)
		}
	}
	s.Run()
	s.unfinished.Wait()
}

func (p *Pool) idleLoops() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.idle)
}

// sharedWork is one call of Pool.Each. A helper may come to it after that call has returned, and then finds nothing left.
type sharedWork struct {
	n          int64
	do         func(i int)
	begun      atomic.Int64
	unfinished sync.WaitGroup
}

func (s *sharedWork) Run() {
	for i := s.begun.Add(1) - 1; i < s.n; i = s.begun.Add(1) - 1 {
		s.do(int(i))
		s.unfinished.Done()
	}
}
