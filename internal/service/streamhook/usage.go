package streamhook

// UsageOf is what an instance of an application keeps and writes besides its results.
type UsageOf struct {
	// Stores has the approximate bytes of each store by name, summed over the instance's active tasks. Rows in files count as they
	// are compressed there. Overwritten and deleted rows count until a compaction has removed them.
	Stores map[string]int64
	// InternalBytes counts the keys, values and headers written to repartition topics and changelogs since the application started.
	InternalBytes int64
}

// Usage measures a *streams.App. If a call or an outage holds the application up for two seconds, it repeats its last result.
var Usage func(app any) UsageOf
