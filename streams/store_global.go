package streams

// AddReadOnlyStore adds a store that holds the latest value of each key in a topic, for processors to read
// (addReadOnlyStateStore, KIP-813). The topic also serves as the store's changelog. Connect the store to a processor
// with [WithStores].
func AddReadOnlyStore[K, V any](b *Builder, topic Topic[K, V], rows KVStore[K, V], opts ...Option) {
	if rows.name == "" {
		b.fail("a read-only store needs a name")
		return
	}
	table := TableFrom(b, topic, append(opts, rows)...)
	sourcesOf(table.node)[0].fillsTable = true
	if s := b.stores[rows.name]; s != nil && optionsOf(opts).repartition <= 0 {
		s.changelog, s.logged = topic.name, true
	}
}

// AddGlobalStore adds a store that every instance of the application holds in full (StreamsBuilder.addGlobalStore).
// A processor fills it from all partitions of a topic. Every other processor can read it without [WithStores].
func AddGlobalStore[K, V, SK, SV any](b *Builder, topic Topic[K, V], rows KVStore[SK, SV], supplier func() Processor[K, V, struct{}, struct{}], opts ...Option) {
	if rows.name == "" {
		b.fail("a global store needs a name")
		return
	}
	source := addSource(b, b.nextName("KSTREAM-SOURCE-"), []string{topic.name}, topic)
	source.global = true
	from := &Stream[K, V]{b: b, node: source, keys: topic.keys, values: topic.values}
	n := addProcessor(from, b.nodeName(optionsOf(opts).name, "KTABLE-SOURCE-"), supplier, false, []StateStore{rows})
	n.global = true
	if s := b.stores[rows.name]; s != nil {
		s.global, s.logged = true, false
	}
}
