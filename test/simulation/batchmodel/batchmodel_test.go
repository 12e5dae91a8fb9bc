package batchmodel

import (
	"strings"
	"testing"
)

func TestEachKindOfWrongResultIsFound(t *testing.T) {
	a, b := Record{ID: "a", Key: "k", Time: 10, Now: 10}, Record{ID: "b", Key: "k", Time: 13, Now: 15, Right: true}
	dropped := b
	dropped.Dropped = true
	result := func(start, end, emittedAt int64, ids ...string) Result {
		return Result{Key: "k", Start: start, End: end, IDs: ids, EmittedAt: emittedAt}
	}
	joined := func(at, emittedAt int64, left, right string) Result {
		return Result{Key: "k", Time: at, IDs: []string{left, right}, EmittedAt: emittedAt}
	}
	tumbling, sessions := TimeWindows{Size: 10, Advance: 10, Grace: 2, IsFinal: true}, Sessions{Gap: 3, Grace: 2, IsFinal: true}
	sliding, join := SlidingWindows{Size: 5, Grace: 2}, Join{Before: 1, After: 3, Grace: 2, KeepsLeft: true}
	for _, test := range []struct {
		operator Operator
		second   Record
		results  []Result
		want     string
	}{
		{tumbling, b, []Result{result(10, 20, 22, "a", "b")}, ""},
		{tumbling, b, []Result{result(10, 20, 21, "a", "b")}, "while its window was open"},
		{tumbling, b, []Result{result(10, 20, 22, "a")}, "is missing"},
		{tumbling, b, []Result{result(10, 20, 22, "a", "b", "b")}, "twice"},
		{tumbling, b, []Result{result(10, 20, 22, "a"), result(10, 20, 22, "a", "b")}, "second final"},
		{tumbling, dropped, []Result{result(10, 20, 22, "a")}, "within its grace period"},
		{sessions, b, []Result{result(10, 13, 19, "a", "b")}, ""},
		{sessions, b, []Result{result(10, 10, 19, "a"), result(13, 13, 19, "b")}, "but"},
		{sessions, b, []Result{result(10, 10, 19, "a"), result(10, 13, 19, "a", "b")}, "counts in"},
		{sessions, b, nil, "in no result"},
		{sliding, b, []Result{result(5, 10, 0, "a"), result(8, 13, 0, "a", "b"), result(11, 16, 0, "b")}, ""},
		{sliding, b, []Result{result(5, 10, 0, "a"), result(8, 13, 0, "a", "b")}, "is missing"},
		{join, b, []Result{joined(13, 15, "a", "b")}, ""},
		{join, b, []Result{joined(10, 16, "a", "")}, "were not joined"},
		{join, b, []Result{joined(10, 16, "a", ""), joined(13, 16, "a", "b")}, "both with and without"},
		{Join{After: 2, Grace: 2, KeepsLeft: true}, b, []Result{joined(10, 14, "a", "")}, "before its grace period"},
		{Lookup{Grace: 2, History: 5}, Record{ID: "b", Key: "k", Time: 9, Now: 11, Right: true}, []Result{joined(10, 12, "a", "b")}, ""},
		{Lookup{Grace: 2, History: 5}, Record{ID: "b", Key: "k", Time: 9, Now: 11, Right: true}, []Result{joined(10, 12, "a", "")}, "want one of"},
		{Lookup{Grace: 2, History: 5}, b, []Result{joined(10, 12, "a", "b")}, "want one of"},
	} {
		err := test.operator.Check(Run{Records: []Record{a, test.second}, Results: test.results, Until: Forever})
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v with %+v: got %v, want %q", test.operator, test.results, err, test.want)
		}
	}
}
