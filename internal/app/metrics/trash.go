package metrics

// trash reports what the node keeps for the trash, and the cluster's entries.
func (c *collector) trash(e *emitter) {
	var bytes, entries int64
	for _, d := range c.Node.Directories().Online() {
		bytes += d.TrashBytes()
	}
	image := c.Node.Image()
	for _, entry := range image.TrashEntries() {
		if entry.Gone == "" {
			entries++
		}
	}
	e.count("trash_bytes", "Bytes of deleted records that this node keeps for the trash.", bytes)
	e.count("trash_entries", "Entries in the cluster's trash. All nodes report the same number.", entries)
	e.count("trash_restores", "Restores from the trash that are running. All nodes report the same number.", int64(len(image.TrashRestores())))
	e.count("trash_evictions_total", "Copies of entries that this node has given up for lack of space.", c.Node.Trash.Evictions())
}
