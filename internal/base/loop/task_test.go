package loop_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func newGroup() (*sim.World, *loop.Group) {
	world := sim.New(1)
	return world, loop.NewGroup(world.Loop("tasks"))
}

func TestSecondAnswerDoesNotEndTheNextWait(t *testing.T) {
	world, group := newGroup()
	var got []int
	group.Start(func(task *loop.Task) {
		n, _ := loop.Await(task, func(done func(int, error)) {
			done(1, nil)
			done(2, nil)
		})
		got = append(got, n)
		task.Sleep(time.Hour)
		got = append(got, 0)
	})
	world.Run(time.Minute)
	group.Abandon()
	if fmt.Sprint(got) != "[1]" {
		t.Errorf("got %v", got)
	}
}

func TestEachKeepsItsWidthAndGoesOnAfterAnError(t *testing.T) {
	world, group := newGroup()
	failure := errors.New("failure")
	var running, most, ended int
	var err error
	group.Start(func(task *loop.Task) {
		err = loop.Each(task, []error{nil, failure, nil, nil, errors.New("later")}, 2, func(task *loop.Task, result error) error {
			running++
			most = max(most, running)
			task.Sleep(time.Second)
			running--
			ended++
			return result
		})
	})
	world.Run(time.Minute)
	if err != failure || most != 2 || ended != 5 {
		t.Errorf("got %v after %d calls, %d at a time", err, ended, most)
	}
}

func TestStopRunsOnlyDeferredCalls(t *testing.T) {
	world, group := newGroup()
	unwound := false
	group.Start(func(task *loop.Task) {
		defer func() { unwound = true }()
		task.Sleep(time.Second)
		t.Error("a stopped task went on")
	})
	group.Stop()
	group.Start(func(*loop.Task) { t.Error("a stopped group started a task") })
	world.Run(time.Minute)
	if !unwound {
		t.Error("the deferred call did not run")
	}
}

func breakInvariant(task *loop.Task) {
	task.Sleep(time.Second)
	panic("broken")
}

func TestPanicKeepsTheStackOfItsTask(t *testing.T) {
	world, group := newGroup()
	defer func() {
		text := fmt.Sprint(recover())
		if !strings.HasPrefix(text, "broken") || !strings.Contains(text, "breakInvariant") {
			t.Errorf("got %s", text)
		}
	}()
	group.Start(breakInvariant)
	world.Run(time.Minute)
}
