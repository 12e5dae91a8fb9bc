package icebergsink

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
)

var errInjected = errors.New("the connection broke")

// perCommit is how many records a task commits at a time in these tests. Successors take one more, so that their commits differ.
const perCommit = 4

// faults replace one call of a task. They return what to do after that task has ended, or nil.
var faults = map[string]func(k *task, do func() error) (func(), error){
	"killed": func(k *task, do func() error) (func(), error) {
		_ = do()
		k.kill()
		return nil, errInjected
	},
	"answer lost": func(_ *task, do func() error) (func(), error) {
		_ = do()
		return nil, errInjected
	},
	"wakes after its successor's commit": func(k *task, do func() error) (func(), error) {
		successor := k.lake.start()
		ok(successor.step(perCommit + 1))
		return func() { ok(successor.drain(perCommit + 1)) }, do()
	},
	"wakes before its successor's commit": func(k *task, do func() error) (func(), error) {
		successor := k.lake.start()
		ok(successor.put(perCommit + 1))
		return func() { ok(successor.step(0)) }, do()
	},
}

// atEachCall injects each fault at each call that a task makes to copy a lake's topic, and checks the table after another task
// has finished the work.
func atEachCall(t *testing.T, prepare func(t *testing.T) *lake, check func(*lake)) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kinds := map[string]int{}
			for n, kind := 1, "first"; kind != ""; n++ {
				kind = ""
				t.Run(fmt.Sprint(n), func(t *testing.T) {
					l := prepare(t)
					kind = l.copyWithFault(int64(n), fault)
					kinds[kind]++
					check(l)
				})
			}
			if t.Log(kinds); kinds["commit"] < 2 || kinds["write"] < 3 {
				t.Error("too few calls have failed")
			}
		})
	}
}

// copyWithFault returns the kind of the nth call, or "" if there are fewer.
func (l *lake) copyWithFault(n int64, fault func(*task, func() error) (func(), error)) (kind string) {
	var calls atomic.Int64
	var afterwards func()
	k := l.newTask()
	k.hook = func(call iceberg.Call, do func() error) (err error) {
		if k.ctx.Err() != nil {
			return errInjected
		}
		if call.Kind == "sync" && l.merges || calls.Add(1) != n { // the test of appends covers syncs
			return do()
		}
		kind = call.Kind
		afterwards, err = fault(k, do)
		return err
	}
	err := k.open()
	if err == nil {
		err = k.drain(perCommit)
	}
	if err != nil && k.ctx.Err() == nil {
		l.Fatalf("after the call %s: %v", cmp.Or(kind, "(none)"), err)
	}
	k.stop()
	if afterwards != nil {
		afterwards()
	}
	ok(l.start().drain(perCommit + 1))
	return kind
}

// produceTwoCommits gives the second commit a new column and a new day.
func (l *lake) produceTwoCommits() *lake {
	l.produceSome(perCommit + 2)
	l.pass(24 * time.Hour)
	l.produce(nil, object{"text": "late", "note": "new"})
	return l
}

func TestFaultAtEachCall(t *testing.T) {
	t.Parallel()
	atEachCall(t, func(t *testing.T) *lake { return newLake(t).produceTwoCommits() }, (*lake).wantEachRecordOnce)
}
