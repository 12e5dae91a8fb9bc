package metrics

// AliasSources returns the source of each alias in the sets.
func AliasSources(sets []string) map[string]string {
	all := map[string]string{}
	for _, a := range aliasesFor(sets) {
		all[a.name] = a.source
	}
	return all
}
