package flow

// A Spring service writes each of its retry topics and reads it back, which makes a knot of arrows around one box. A failed
// record takes a simple path, though: from the service through each retry topic to the dead letters. This file draws that path.
// It is only for drawings, because a chain no longer says which group reads a retry topic.

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Chained returns the map with Spring's retry topics in chains. The arrow into a topic of a chain has the rate at which the
// service writes to the topic, and the service's lag in it.
func (m Map) Chained() Map {
	m.Boxes = slices.Clone(m.Boxes)
	m.markSpringDeadLetters()
	entries := m.Exits(Upstream)
	arrows := map[ends]Arrow{}
	for _, a := range m.Arrows {
		arrows[ends{a.From, a.To}] = a
	}
	absorbed := map[string]bool{} // the writers that have lost arrows
	for _, reads := range m.chains() {
		previous := reads[0].To
		for _, read := range reads {
			link := read
			link.Guessed = true
			if write := m.writeOfService(read.To, entries[read.From]); write != nil {
				link = *write
				link.Guessed = write.From != read.To
				link.Lag, link.LagUpTo, link.LagSeconds, link.Behind = read.Lag, read.LagUpTo, read.LagSeconds, read.Behind
				absorbed[write.From] = true
				delete(arrows, ends{write.From, write.To})
			}
			delete(arrows, ends{read.From, read.To})
			link.From, link.To, link.Retry = previous, read.From, true
			arrows[ends{link.From, link.To}] = link
			m.Box(link.To).Kind = stepOf(link.To).kind
			previous = link.To
		}
	}
	m.Arrows = slices.AppendSeq([]Arrow{}, maps.Values(arrows))
	slices.SortFunc(m.Arrows, compareArrows)
	for _, a := range m.Arrows {
		delete(absorbed, a.From)
	}
	m.Boxes = slices.DeleteFunc(m.Boxes, func(b Box) bool { return absorbed[b.ID] })
	return m
}

// markSpringDeadLetters finds the topics that have the default names of DeadLetterPublishingRecoverer.
func (m Map) markSpringDeadLetters() {
	topics := map[string]bool{}
	for _, box := range m.Boxes {
		topics[box.ID] = box.isTopic()
	}
	for i, box := range m.Boxes {
		for _, suffix := range []string{"-dlt", ".DLT"} {
			if main, ok := strings.CutSuffix(box.ID, suffix); ok && topics[main] {
				m.Boxes[i].Kind = DeadLetters
			}
		}
	}
}

// chains returns a service's reads of the retry topics of each main topic, in the order of the attempts. It leaves out the
// topics that several services retry, because one arrow cannot show the lag of each.
func (m Map) chains() (chains [][]Arrow) {
	byMain := map[string][]Arrow{}
	for _, a := range m.Arrows {
		if a.Retry && m.Box(a.From).isTopic() {
			main := stepOf(a.From).main
			byMain[main] = append(byMain[main], a)
		}
	}
	for _, reads := range byMain { // any order
		isShared := slices.ContainsFunc(reads, func(a Arrow) bool { return a.To != reads[0].To })
		if !isShared {
			slices.SortFunc(reads, func(a, b Arrow) int { return slices.Compare(stepOf(a.From).order, stepOf(b.From).order) })
			chains = append(chains, reads)
		}
	}
	return chains
}

// writeOfService returns the one of a retry topic's writes that is the service's, or nil. The producer of a service without
// spring.application.name has Java's default id, and so a box of its own.
func (m Map) writeOfService(service string, writes []*Arrow) *Arrow {
	var own, unnamed *Arrow
	for _, a := range writes {
		switch writer := m.Box(a.From); {
		case writer.ID == service:
			own = a
		case writer.Kind == Producer && wire.FoldClientID(writer.Name) == "producer-*":
			unnamed = a
		}
	}
	return cmp.Or(own, unnamed)
}

// retryStep is what the name of a topic in a chain says.
type retryStep struct {
	main  string
	kind  Kind
	order []int
}

// stepOf parses a name or an id. The numbers are delays or indexes. A retry topic without one takes all remaining attempts.
func stepOf(topic string) retryStep {
	suffix := retrySuffix.FindString(topic)
	step := retryStep{main: strings.TrimSuffix(topic, suffix), kind: Retries}
	switch suffix {
	case "-dlt":
		step.kind = DeadLetters
		step.order = []int{math.MaxInt}
	case "-retry":
		step.order = []int{math.MaxInt - 1}
	}
	for word := range strings.SplitSeq(suffix, "-") {
		if n, err := strconv.Atoi(word); err == nil {
			step.order = append(step.order, n)
		}
	}
	return step
}
