package streams

// AsReleased returns the topology that 0.6 builds from the same calls, and its id for the application "app".
func AsReleased(t *Topology) (released *Topology, id string) {
	return t.separate, t.separate.published(Config{ApplicationID: "app"}).ID
}

// HasRocksDBExpiry reports whether the builder has that option.
func HasRocksDBExpiry(b *Builder) bool { return b.segmentedExpiry }
