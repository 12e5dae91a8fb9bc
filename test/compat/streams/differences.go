package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/simulation/batchmodel"
)

// Where Java contradicts the batch model, package streams differs on purpose. The random topologies and inputs avoid these
// cases, so their results must be equal without exception. Each case has a topology of its own instead, which runs after
// them. There, the model has to accept Go's results, and to reject Java's.

// A knownDifference is a case of the list in the README of package streams.
type knownDifference struct {
	name  string
	nodes []Node
	input []string // "topic key value time", in the order in which a task takes them; the values are unique
	model batchmodel.Operator
	ids   *regexp.Regexp // the values that are records for the model
}

func twoStreams(rest ...Node) []Node {
	return append([]Node{{"stream", nil, []string{"in0"}}, {"stream", nil, []string{"in1"}}}, rest...)
}

func node(op string, in []int, args string) Node { return Node{op, in, strings.Fields(args)} }

var anyValue, leftValue = regexp.MustCompile(`[lm]\d+`), regexp.MustCompile(`l\d+`)

var knownDifferences = []knownDifference{
	{
		name:  "unmatched only after the grace period",
		nodes: twoStreams(node("sjoin", []int{0, 1}, "left 10 10 30"), node("to", []int{2}, "out0")),
		input: []string{"in0 z l0 50", "in0 a l1 30", "in1 y m2 51", "in1 a m3 35", "in0 z l4 500"},
		model: batchmodel.Join{Before: 10, After: 10, Grace: 30, KeepsLeft: true}, ids: anyValue,
	},
	{
		name:  "no match after an unmatched result",
		nodes: twoStreams(node("sjoin", []int{0, 1}, "left 10 10 0"), node("to", []int{2}, "out0")),
		input: []string{"in0 a l0 10", "in1 y m1 30", "in1 a m2 15"},
		model: batchmodel.Join{Before: 10, After: 10, KeepsLeft: true}, ids: anyValue,
	},
	{
		name: "a window waits for unmatched records",
		nodes: twoStreams(node("sjoin", []int{0, 1}, "left 10 10 15"), node("window", []int{2}, "- tumbling 20 - 0 update list -"),
			node("wstream", []int{3}, ""), node("to", []int{4}, "out0")),
		input: []string{"in0 a l0 15", "in1 b m1 25", "in0 b l2 26", "in1 c m3 99", "in0 c l4 100"},
		model: batchmodel.TimeWindows{Size: 20, Advance: 20}, ids: leftValue,
	},
	{
		name: "one final result for an inclusive end",
		nodes: []Node{node("stream", nil, "in0"), node("window", []int{0}, "- sliding 15 - 0 update list -"), node("wsuppress", []int{1}, ""),
			node("wstream", []int{2}, ""), node("to", []int{3}, "out0")},
		input: []string{"in0 a l0 20", "in0 a l1 20", "in0 b l2 100"},
		model: batchmodel.SlidingWindows{Size: 15, IsFinal: true}, ids: anyValue,
	},
	{
		name: "a late record stays in its own sliding windows",
		nodes: []Node{node("stream", nil, "in0"), node("window", []int{0}, "- sliding 15 - 0 update list -"), node("wstream", []int{1}, ""),
			node("to", []int{2}, "out0")},
		input: []string{"in0 a l0 100", "in0 a l1 101", "in0 b l2 106", "in0 a l3 104", "in0 a l4 110", "in0 a l5 124"},
		model: batchmodel.SlidingWindows{Size: 15}, ids: anyValue,
	},
	{
		name:  "a cogroup forgets no records",
		nodes: twoStreams(node("cowindow", []int{0, 1}, "tumbling 20 - 0"), node("wstream", []int{2}, ""), node("to", []int{3}, "out0")),
		input: []string{"in0 a l0 5", "in0 z l1 25", "in1 null m2 26", "in1 a m3 6"},
		model: batchmodel.TimeWindows{Size: 20, Advance: 20}, ids: anyValue,
	},
}

func (d knownDifference) spec() Spec {
	inputs := slices.DeleteFunc(slices.Clone(d.nodes), func(n Node) bool { return n.Op != "stream" })
	return Spec{Name: "on purpose: " + d.name, Partitions: 1, Nodes: d.nodes, Inputs: len(inputs), Idle: time.Second, Once: true}
}

// records returns the input for the cluster and for the model. The model's times are relative to base, like those in results.
func (d knownDifference) records(base int64) (input [parts][]*kgo.Record, run batchmodel.Run) {
	now := int64(0)
	for _, line := range d.input {
		words := strings.Fields(line)
		at, _ := strconv.ParseInt(words[3], 10, 64)
		now = max(now, at)
		r := &kgo.Record{Topic: words[0], Key: []byte(words[1]), Value: []byte(words[2]), Timestamp: time.UnixMilli(base + at)}
		if words[1] == "null" {
			r.Key = nil
		} else if d.ids.MatchString(words[2]) {
			run.Records = append(run.Records, batchmodel.Record{ID: words[2], Key: words[1], Time: at, Now: now, Right: words[0] == "in1"})
		}
		input[0] = append(input[0], r)
	}
	return input, run
}

var windowKey = regexp.MustCompile(`^(.*)@(\d+)/(\d+)$`)

// check returns what the model has against the results.
func (d knownDifference) check(results []*kgo.Record, base int64) error {
	_, run := d.records(base)
	for _, r := range results {
		result := batchmodel.Result{Key: string(r.Key), Time: r.Timestamp.UnixMilli() - base, EmittedAt: batchmodel.Forever}
		if window := windowKey.FindStringSubmatch(result.Key); window != nil {
			result.Key, result.IDs = window[1], d.ids.FindAllString(string(r.Value), -1)
			result.Start, _ = strconv.ParseInt(window[2], 10, 64)
			result.End, _ = strconv.ParseInt(window[3], 10, 64)
		} else {
			result.IDs = strings.Split(strings.ReplaceAll(string(r.Value), "null", ""), "+")
		}
		run.Results = append(run.Results, result)
	}
	return d.model.Check(run)
}

// confirm compares the results of one order with the model. The side that runs the first part gets all input.
func (d knownDifference) confirm(order string, results []*kgo.Record, base int64) *comparison {
	c := &comparison{records: len(results)}
	switch err := d.check(results, base); {
	case order[0] == 'g' && err != nil:
		c.differ("the model rejects Go's results: %v", err)
	case order[0] == 'j' && err == nil:
		c.differ("the model accepts Java's results, so this is no reason to differ")
	}
	return c
}
