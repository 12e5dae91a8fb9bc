package loop

// Work of many steps, each of which waits for an answer, is hard to read as a chain of callbacks. A goroutine would read
// well, but its scheduling is not reproducible, and it would need locks. A task is a coroutine instead. It reads like
// blocking code, but runs only while its loop has called it, and frees the loop whenever it waits.

import (
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"time"
)

// Group runs tasks on one loop. They share state with each other, and with the loop's other functions, without locks. That
// state can change whenever a task waits.
type Group struct {
	loop    Loop
	tasks   []*Task // that have started and not ended
	stopped bool
}

// Task is a coroutine. Only its own body may wait with it.
type Task struct {
	group  *Group
	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
}

// TaskPanic is the value with which a task's panic reaches its loop, whose own stack does not show the task.
type TaskPanic struct {
	Value any
	Stack []byte
}

func (p *TaskPanic) Error() string { return fmt.Sprintf("%v\n\nin a task: %s", p.Value, p.Stack) }

// errStopped unwinds the tasks of a group that has stopped.
var errStopped = errors.New("the task has stopped")

// NewGroup returns a group without tasks.
func NewGroup(l Loop) *Group { return &Group{loop: l} }

// Start queues a task, which does not run if the group has stopped. It may be called from any goroutine.
func (g *Group) Start(body func(*Task)) {
	g.loop.Do(func() {
		if g.stopped {
			return
		}
		t := &Task{group: g}
		t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
			defer t.end()
			t.yield = yield
			body(t)
		})
		g.tasks = append(g.tasks, t)
		t.resume()
	})
}

func (t *Task) end() {
	t.group.tasks = slices.DeleteFunc(t.group.tasks, func(other *Task) bool { return other == t })
	if value := recover(); value != nil && value != errStopped {
		panic(&TaskPanic{value, debug.Stack()})
	}
}

// Stop ends all tasks where they wait, and runs their deferred calls. It may be called from any goroutine, and does not wait.
func (g *Group) Stop() { g.loop.Do(g.Abandon) }

// Abandon is like Stop, but does not use the loop. It frees the tasks of a simulated process that has died.
func (g *Group) Abandon() {
	g.stopped = true
	for _, t := range slices.Clone(g.tasks) {
		t.stop()
	}
}

// Await calls begin, and waits for the first call of done, which may come from any goroutine.
func Await[T any](t *Task, begin func(done func(T, error))) (result T, err error) {
	answered := false
	begin(func(r T, e error) {
		t.group.loop.Do(func() {
			if answered {
				return
			}
			answered = true
			result, err = r, e
			t.resume()
		})
	})
	if !t.yield(struct{}{}) {
		panic(errStopped)
	}
	return result, err
}

// Try is Await for work whose only result is an error.
func (t *Task) Try(begin func(done func(error))) error {
	_, err := Await(t, func(done func(struct{}, error)) {
		begin(func(err error) { done(struct{}{}, err) })
	})
	return err
}

// Wait is Await for work that cannot fail.
func (t *Task) Wait(begin func(done func())) {
	_ = t.Try(func(done func(error)) {
		begin(func() { done(nil) })
	})
}

// Loop returns the loop on which the task runs.
func (t *Task) Loop() Loop { return t.group.loop }

// Sleep waits for a duration.
func (t *Task) Sleep(d time.Duration) {
	t.Wait(func(done func()) { t.group.loop.After(d, done) })
}

// Each calls do for all items, in up to width tasks at a time. It waits for all calls, and returns the first error.
func Each[T any](t *Task, items []T, width int, do func(*Task, T) error) (first error) {
	running := min(max(width, 1), len(items))
	if running == 0 {
		return nil
	}
	t.Wait(func(done func()) {
		work := func(t *Task) {
			for len(items) > 0 {
				item := items[0]
				items = items[1:]
				err := do(t, item)
				if first == nil {
					first = err
				}
			}
			running--
			if running == 0 {
				done()
			}
		}
		for range running {
			t.group.Start(work)
		}
	})
	return first
}
