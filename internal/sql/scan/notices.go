package scan

import "slices"

// noteType takes a row of the worker's source that the query uses.
func (w *worker) noteType() {
	if w.source != nil {
		w.source.Types.Add(w.decoder)
	}
}

// reportNotices warns of what the records have said about the sources, unless the sample has said it before.
func (r *run) reportNotices() {
	var warnings []string
	for _, s := range r.Sources {
		warnings = append(warnings, s.Table.Doubts()...)
		if names := s.Types.Names(); names != "" {
			warnings = append(warnings, s.Table.MixWarning(names))
		}
	}
	for _, warning := range slices.Compact(warnings) {
		if !slices.Contains(r.Warnings, warning) {
			r.warn("%s", warning)
		}
	}
}
