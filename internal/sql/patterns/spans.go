package patterns

// span has the rows from one up to another, without the latter.
type span struct{ from, to int }

func (s span) len() int { return s.to - s.from }

// spans is a set of rows that forgets: it keeps only the latest span, and the longest earlier one. A search moves through neighboring
// rows, so the latest span serves the current try, and the longest has what earlier tries have found.
type spans [2]span

// around returns the span that has a row.
func (all *spans) around(row int) (_ span, exists bool) {
	for _, s := range all {
		if s.from <= row && row < s.to {
			return s, true
		}
	}
	return span{}, false
}

func (all *spans) add(added span) {
	var kept span
	for _, s := range all {
		switch {
		case s.len() == 0:
		case s.from <= added.to && added.from <= s.to:
			added = span{min(s.from, added.from), max(s.to, added.to)}
		case s.len() > kept.len():
			kept = s
		}
	}
	*all = spans{added, kept}
}

// keep removes the rows outside a span.
func (all *spans) keep(from, to int) {
	for i, s := range all {
		all[i].from = max(s.from, from)
		all[i].to = max(min(s.to, to), all[i].from)
	}
}
