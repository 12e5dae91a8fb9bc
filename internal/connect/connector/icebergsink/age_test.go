//go:build integration

package icebergsink

import "testing"

func TestGrowthOfCommitsWithAge(t *testing.T) {
	t.Parallel()
	l := newLake(t)
	k := l.start()
	produce := func() { l.produceSome(3) }
	k.age(700, produce)
	young := k.age(300, produce)
	k.age(3700, produce)
	old := k.age(300, produce)
	if t.Logf("a commit writes %d bytes after 1,000 commits, and %d after 5,000", young, old); old > young*5/4 {
		t.Error("that is not flat")
	}
	l.wantEachRecordOnce()
}
