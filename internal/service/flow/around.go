package flow

import (
	"slices"
	"strings"
)

// Box returns the box with an id, or nil. For an application's internal topic, it returns the application.
func (m Map) Box(id string) *Box {
	i, found := slices.BinarySearchFunc(m.Boxes, id, func(b Box, id string) int { return strings.Compare(b.ID, id) })
	if found {
		return &m.Boxes[i]
	}
	topic, isTopic := strings.CutPrefix(id, TopicID(""))
	for i := range m.Boxes {
		if isTopic && slices.Contains(m.Boxes[i].Folded, topic) {
			return &m.Boxes[i]
		}
	}
	return nil
}

// Direction is a way to follow arrows.
type Direction bool

// The directions.
const (
	Downstream Direction = true
	Upstream   Direction = false
)

// Ends returns the box at which one enters an arrow in this direction, and the box that it leads to.
func (d Direction) Ends(a *Arrow) (near, far string) {
	if d == Downstream {
		return a.From, a.To
	}
	return a.To, a.From
}

// Exits returns, for each box, the arrows that lead away from it in a direction.
func (m Map) Exits(d Direction) map[string][]*Arrow {
	exits := map[string][]*Arrow{}
	for i := range m.Arrows {
		near, _ := d.Ends(&m.Arrows[i])
		exits[near] = append(exits[near], &m.Arrows[i])
	}
	return exits
}

// Around returns what is upstream and downstream of some boxes, up to depth arrows away. A depth of 0 has no limit.
func (m Map) Around(depth int, ids ...string) Map {
	boxes, arrows := map[string]bool{}, map[*Arrow]bool{}
	for _, d := range []Direction{Upstream, Downstream} {
		for _, a := range m.reach(d, depth, ids) {
			arrows[a], boxes[a.From], boxes[a.To] = true, true, true
		}
	}
	for _, id := range ids {
		boxes[id] = true
	}
	part := Map{Boxes: []Box{}, Arrows: []Arrow{}, Incomplete: m.Incomplete}
	for _, b := range m.Boxes {
		if boxes[b.ID] {
			part.Boxes = append(part.Boxes, b)
		}
	}
	for i := range m.Arrows {
		if arrows[&m.Arrows[i]] {
			part.Arrows = append(part.Arrows, m.Arrows[i])
		}
	}
	return part
}

// reach returns the arrows that a breadth-first search follows.
func (m Map) reach(d Direction, depth int, ids []string) (followed []*Arrow) {
	exits := m.Exits(d)
	for step := 1; len(ids) > 0 && (depth == 0 || step <= depth); step++ {
		var next []string
		for _, id := range ids {
			for _, a := range exits[id] {
				_, far := d.Ends(a)
				followed, next = append(followed, a), append(next, far)
			}
			delete(exits, id)
		}
		ids = next
	}
	return followed
}
