package link

import (
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// worker is a part of the service with a loop of its own.
type worker struct {
	*env
	loop  loop.Loop
	tasks *loop.Group
}

// task is a task of a worker.
type task struct {
	*worker
	*loop.Task
}

func (e *env) newWorker(name string) *worker {
	l := e.Runtime.Loop(name)
	return &worker{e, l, loop.NewGroup(l)}
}

// start starts a task. It may be called from any goroutine.
func (w *worker) start(body func(*task)) {
	w.tasks.Start(func(t *loop.Task) { body(&task{w, t}) })
}

// each is loop.Each for the tasks of a worker.
func each[T any](t *task, items []T, width int, do func(*task, T) error) error {
	return loop.Each(t.Task, items, width, func(own *loop.Task, item T) error { return do(&task{t.worker, own}, item) })
}

// edit changes the metadata, and waits until this node has applied that.
func (t *task) edit(decide func(*controller.Editor) error) error {
	offset, err := loop.Await(t.Task, func(done func(int64, error)) { t.Controller.Edit(decide, done) })
	if err == nil {
		t.Wait(func(done func()) { t.AfterOffset(offset, done) })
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
