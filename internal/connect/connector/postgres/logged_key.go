package postgres

import "slices"

// loggedKey returns the primary key that a table had at the time of a change. flagged has its columns as the log marks them,
// which is in the order of the table. Only the catalog knows the order of the key, but it describes the present.
func loggedKey(logged []definition, flagged []string, present []definition, presentKey []string) []string {
	isFlagged := func(key []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(flagged)))
	}
	if len(flagged) == 0 || isFlagged(presentKey) { // the log does not mark a deferrable key
		return presentKey
	}
	var byPosition []string
	lacksColumn := false
	for _, name := range presentKey {
		isNamed := func(d definition) bool { return d.name == name }
		lacksColumn = lacksColumn || !slices.ContainsFunc(logged, isNamed)
		if at := slices.IndexFunc(present, isNamed); at >= 0 && at < len(logged) {
			byPosition = append(byPosition, logged[at].name)
		}
	}
	isPart := !slices.ContainsFunc(flagged, func(name string) bool { return !slices.Contains(presentKey, name) })
	switch {
	case lacksColumn && isPart: // the database may not send the other columns, and a part is not unique
		return presentKey
	case isFlagged(byPosition): // columns were renamed
		return byPosition
	}
	return flagged
}
