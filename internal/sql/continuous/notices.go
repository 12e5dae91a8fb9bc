package continuous

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/planversion"
)

// TypeNotes names the inputs whose records have had several types.
func (p *Plan) TypeNotes() (notes []string) {
	for _, s := range p.Sources {
		if names := s.Types.Names(); names != "" && p.Version.Has(planversion.TypeColumn) {
			notes = append(notes, s.Table.MixNote(names))
		}
	}
	return slices.Compact(notes)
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
