package scan

import (
	"fmt"
	"maps"
	"slices"
)

// reportNotes tells what the records have said about the sources. None of that makes the result wrong.
func (r *run) reportNotes() {
	var notes []string
	for _, s := range r.Sources {
		f := r.findings[s]
		if f == nil {
			continue
		}
		if f.tombstones > 0 {
			notes = append(notes, fmt.Sprintf("skipped %d of the records of %s, which are tombstones; "+
				"the topic is not compacted, so they delete nothing", f.tombstones, s.Table.Name))
		}
		notes = append(notes, slices.Sorted(maps.Keys(f.notes))...)
	}
	for _, note := range slices.Compact(notes) {
		if r.Note != nil {
			r.Note(note)
		}
	}
}
