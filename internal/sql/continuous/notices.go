package continuous

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/planversion"
)

// Notices returns what the records so far say about the query's inputs.
func (p *Plan) Notices() (warnings, notes []string) {
	for _, s := range p.Sources {
		warnings = append(warnings, s.Table.Doubts()...)
		if names := s.Types.Names(); names != "" && p.Version.Has(planversion.TypeColumn) {
			notes = append(notes, s.Table.MixNote(names))
		}
	}
	return slices.Compact(warnings), slices.Compact(notes)
}

// seenFaults returns the faults of the plan's version that the records so far have shown.
func (p *Plan) seenFaults() (faults []string) {
	for _, s := range p.Sources {
		faults = append(faults, s.Table.Faults()...)
		if names := s.Types.Names(); names != "" && p.Grouping != nil && !p.Version.Has(planversion.TypeColumn) {
			faults = append(faults, "no column has the type of a record, and "+s.Table.MixText(names))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(faults)))
}
