package link

import (
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// crew runs tasks on one loop. Only one of them runs at a time, so they share state without locks.
type crew struct {
	*env
	loop    loop.Loop
	tasks   []*task
	stopped bool
}

// task is a coroutine. While it waits, its loop is free.
type task struct {
	*crew
	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
}

// errStopped unwinds the tasks of a crew that has stopped.
var errStopped = errors.New("the task has stopped")

func (e *env) newCrew(name string) *crew { return &crew{env: e, loop: e.Runtime.Loop(name)} }

// start starts a task. It may be called from any goroutine.
func (c *crew) start(body func(*task)) {
	c.loop.Do(func() {
		if c.stopped {
			return
		}
		t := &task{crew: c}
		t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
			defer func() {
				c.tasks = slices.DeleteFunc(c.tasks, func(other *task) bool { return other == t })
				if p := recover(); p != nil && p != errStopped {
					panic(p)
				}
			}()
			t.yield = yield
			body(t)
		})
		c.tasks = append(c.tasks, t)
		t.resume()
	})
}

// dismiss ends all tasks where they wait, and runs their deferred calls. None of them may be running.
func (c *crew) dismiss() {
	c.stopped = true
	for _, t := range slices.Clone(c.tasks) {
		t.stop()
	}
}

// await waits for the first call of a callback, which may come from any goroutine.
func await[T any](t *task, begin func(done func(T, error))) (result T, err error) {
	answered := false
	begin(func(r T, e error) {
		t.loop.Do(func() {
			if !answered {
				result, err, answered = r, e, true
				t.resume()
			}
		})
	})
	if !t.yield(struct{}{}) {
		panic(errStopped)
	}
	return result, err
}

func (t *task) wait(begin func(done func())) {
	_, _ = await(t, func(done func(struct{}, error)) { begin(func() { done(struct{}{}, nil) }) })
}

func (t *task) sleep(d time.Duration) { t.wait(func(done func()) { t.loop.After(d, done) }) }

// each calls do for all items, for up to width at a time, and returns the first error.
func each[T any](t *task, items []T, width int, do func(*task, T) error) (first error) {
	left := min(width, len(items))
	if left == 0 {
		return nil
	}
	t.wait(func(done func()) {
		for range left {
			t.start(func(t *task) {
				for len(items) > 0 {
					item := items[0]
					items = items[1:]
					if err := do(t, item); first == nil {
						first = err
					}
				}
				if left--; left == 0 {
					done()
				}
			})
		}
	})
	return first
}

// edit changes the metadata, and waits until this node has applied that.
func (t *task) edit(decide func(*controller.Editor) error) error {
	offset, err := await(t, func(done func(int64, error)) { t.Controller.Edit(decide, done) })
	if err == nil {
		t.wait(func(done func()) { t.AfterOffset(offset, done) })
	}
	return err
}

// editAll changes the metadata for each item, in decisions of a limited size.
func editAll[T any](t *task, items []T, decide func(*controller.Editor, T) error) error {
	for some := range slices.Chunk(items, 500) {
		err := t.edit(func(e *controller.Editor) (err error) {
			for i := 0; i < len(some) && err == nil; i++ {
				err = decide(e, some[i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

var errOutdated = kafka.Errorf(kafka.InvalidUpdateVersion, "the link has changed in the meantime")

// change changes the current state of topics, unless one has moved since the caller saw it.
func (t *task) change(topics []metadata.LinkedTopic, edit func(*controller.Editor, *metadata.LinkedTopic) error) error {
	return editAll(t, topics, func(e *controller.Editor, seen metadata.LinkedTopic) error {
		now, ok := e.Image().LinkedTopic(seen.Name)
		if !ok || now.ID != seen.ID || now.Run != seen.Run {
			return errOutdated
		}
		err := edit(e, &now)
		e.Add(now.Record())
		return err
	})
}

func (t *task) move(to wire.LinkState, reason string, topics ...metadata.LinkedTopic) error {
	return t.change(topics, func(_ *controller.Editor, topic *metadata.LinkedTopic) error {
		topic.Move(to, reason)
		return nil
	})
}
