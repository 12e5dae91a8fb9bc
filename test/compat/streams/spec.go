package main

import (
	"fmt"
	"strings"
	"time"
)

// Spec describes a topology that both sides build: build.go with package streams, and Building.java with Kafka Streams.
// Both must call the operators in the order of Nodes, because the names of internal topics depend on this order. The
// input is divided into parts, and the application is restarted for each part.
type Spec struct {
	Name       string // the operator that the generator started with
	Partitions int    // of every topic
	OnDisk     bool   // whether the Go side keeps its stores on disk; Java always does
	Nodes      []Node
	Inputs     int           // number of input topics: in0, in1, …
	Idle       time.Duration // how long a task waits for records on an empty input
	Once       bool          // the first part contains the entire input
	Fresh      bool          // each part starts without the previous part's on-disk state
	Loose      bool          // several tasks write to the same topic, so its record order is not deterministic

	// See differences.go.
	InOrder      bool // no record is late
	IgnoresHolds bool // as in Java, no operator waits for the results that another holds back
}

// Node is an operator with its inputs and arguments. The operators and their arguments are:
//
//	stream topic | table topic store history | global topic
//	filter p | filterNot p | mapValues f | flatMapValues | selectKey f | map f | flatMap | peek | merge | repartition name
//	split p | branch n | seen store
//	toTable store | count by store | reduce by store | aggregate by how store | toStream
//	window by kind size advance grace emit how store | wfilter p | wsuppress | wgroup how | wstream
//	sjoin kind before after grace | stjoin kind grace name | sgjoin kind | cogroup store
//	cowindow kind size advance grace
//	tfilter p store | tfilterNot p | tmap f | tjoin kind store | fkjoin kind | tgroup f how store | suppress ms
//	to topic
//
// p, f and by are names of functions in functions.go. how is count, reduce, or an aggregation in functions.go. kind is
// tumbling, hopping, sliding or session for a window, and inner, left or outer for a join. emit says when a window emits
// results: "update" or "close". Times are in milliseconds. "-" means none: no name, no history, or the existing key.
type Node struct {
	Op   string
	In   []int
	Args []string
}

// storeHasTime reports whether the node's store tracks the highest timestamp it has seen and uses it to expire rows. In
// Java, a store forgets this timestamp when it is opened from disk, but not when it is restored from its changelog.
// After a restart, Java's handling of late records therefore depends on what is on disk.
func (n Node) storeHasTime() bool {
	switch n.Op {
	case "window", "cowindow", "sjoin":
		return true
	case "table":
		return n.Args[2] != "-"
	}
	return false
}

// losesStateOnRestart reports whether Java's results after a restart depend on when it last committed, or on the wall
// clock. If a row was emitted and buffered again between two commits, a restored suppression buffer puts it back in its
// old position. In a join with a grace period, a restored buffer treats the time at which a record was logged as stream
// time. An outer join forgets when it has to look for unmatched records, and Go does not.
func (n Node) losesStateOnRestart() bool {
	return n.Op == "suppress" || n.Op == "stjoin" && n.Args[1] != "-" || n.Op == "sjoin" && n.Args[0] != "inner"
}

// differsWithLateRecords reports whether Java's results can contradict the batch model if records are out of order.
func (n Node) differsWithLateRecords() bool {
	isSliding := n.Op == "window" && n.Args[1] == "sliding"
	return isSliding || n.Op == "cowindow" || n.Op == "sjoin" && n.Args[0] != "inner"
}

// holdsResults reports whether the node emits results after later ones, or with the timestamps of earlier records.
func (n Node) holdsResults() bool {
	isFinalWindow := n.Op == "window" && n.Args[5] == "close"
	return isFinalWindow || n.Op == "wsuppress" || n.losesStateOnRestart()
}

// foreignKeyTopics returns the topics of the left and right sides of foreign-key joins. If a left row or its right row
// changes before the response to the left row's previous change arrives, Java's final result depends on which side of
// the join is processed first. The result can even come from a deleted row. To avoid this, the inputs function writes
// each left row only once in the first part. The second part changes only right rows. The third part changes each left
// row at most once.
func (s Spec) foreignKeyTopics() (lefts, rights map[string]bool) {
	lefts, rights = map[string]bool{}, map[string]bool{}
	for _, n := range s.Nodes {
		if n.Op == "fkjoin" {
			lefts[s.Nodes[n.In[0]].Args[0]] = true
			rights[s.Nodes[n.In[1]].Args[0]] = true
		}
	}
	return lefts, rights
}

func (n Node) String() string {
	in := "-"
	if len(n.In) > 0 {
		in = strings.Trim(strings.ReplaceAll(fmt.Sprint(n.In), " ", ","), "[]")
	}
	return strings.Join(append([]string{n.Op, in}, n.Args...), " ")
}

// Lines returns the topology in the format that the Java side reads: one node per line. A node refers to its inputs by
// their line numbers, counted from 0.
func (s Spec) Lines() string {
	var b strings.Builder
	for _, n := range s.Nodes {
		fmt.Fprintln(&b, n)
	}
	return b.String()
}

// operators lists the topology's operators for the report.
func (s Spec) operators() string {
	var names []string
	for i, n := range s.Nodes {
		name := n.Op
		switch n.Op {
		case "to", "branch":
			continue
		case "window", "cowindow", "sjoin", "stjoin", "sgjoin", "tjoin", "fkjoin":
			name = fmt.Sprintf("%s(%s)", n.Op, strings.Join(n.Args, ","))
		}
		names = append(names, fmt.Sprintf("%d:%s", i, name))
	}
	return strings.Join(names, " ")
}
