package metadata

// Migration is a change of behaviour that begins once, for the whole cluster, when all nodes have the version that knows it.
// It is also the name of the feature that those nodes advertise, which has only level 0.
//
// A config marks its beginning, and not a feature level, so that a node can go back to the version before.
type Migration string

// ReadersKeepToOwnGroups ends the permission of auth.ReaderRole to join any group.
const ReadersKeepToOwnGroups Migration = "reader.own.groups"

// Record returns the record that marks the migration as done.
func (m Migration) Record() Record {
	return &ConfigRecord{Resource: Resource{Type: MigrationResource}, Key: string(m), Value: new("done")}
}

// HasMigrated reports whether a migration has run.
func (i *Image) HasMigrated(m Migration) bool {
	_, done := i.Config(MigrationResource, "", string(m))
	return done
}
